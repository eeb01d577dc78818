import Platform
import Primitives
import Store

/// Shows an import's progress: a bar on a terminal, and a line for each piece elsewhere.
struct ImportDisplay {
    private let isQuiet: Bool
    private let start = SystemClock.now()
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
        let bytes = Self.bytes(progress, after: SystemClock.now().since(start).seconds)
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

    /// Formats a model import's progress, as in `1.2 MiB of 3.4 MiB, 2 s left`.
    private static func bytes(_ progress: ImportProgress, after seconds: Double) -> String {
        let rest = Double(progress.totalByteCount - progress.byteCount)
        let left = rest * seconds / Double(max(1, progress.byteCount))
        return "\(size(progress.byteCount)) of \(size(progress.totalByteCount)), "
            + "\(decimal(left, left < 10 ? 1 : 0)) s left"
    }
}
