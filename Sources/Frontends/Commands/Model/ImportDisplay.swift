import Platform
import Presence
import Primitives
import Store

/// Shows an import's progress: a bar on a terminal, and a line for each piece elsewhere.
struct ImportDisplay {
    private let isQuiet: Bool
    private var timeLeft = TimeLeft()
    private var bar = ProgressBar()
    private var lines: ProgressLines?
    private var finishedPieceCount = 0

    /// - Parameter printsJSON: whether to print the progress as JSON lines, even if `isQuiet`.
    init(isQuiet: Bool, printsJSON: Bool) {
        self.isQuiet = isQuiet
        lines = printsJSON ? ProgressLines() : nil
    }

    mutating func show(_ progress: ImportProgress) {
        lines?.show(Int(progress.byteCount), of: Int(progress.totalByteCount))
        guard !isQuiet else { return }
        let now = SystemClock.now()
        timeLeft.record(remaining: Double(progress.totalByteCount - progress.byteCount), at: now)
        let bytes =
            "\(size(progress.byteCount)) of \(size(progress.totalByteCount))"
            + timeLeftText(seconds: timeLeft.seconds(at: now))
        let share = Double(progress.byteCount) / Double(max(1, progress.totalByteCount))
        if ProgressBar.isPossible {
            bar.show(share, bytes)
        } else if progress.finishedPieceCount > finishedPieceCount {
            Console.note(
                "\(progress.finishedPieceCount) of \(progress.pieceCount) pieces, "
                    + "\(progress.finishedTensorCount) of \(progress.tensorCount) tensors, "
                    + bytes)
        }
        finishedPieceCount = progress.finishedPieceCount
    }

    /// Erases the progress bar from the terminal.
    mutating func finish() { bar.clear() }
}
