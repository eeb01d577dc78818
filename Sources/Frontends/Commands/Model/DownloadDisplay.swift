import Downloads
import Platform
import Presence
import Primitives

/// Shows download progress: a bar on a terminal, and periodic lines elsewhere.
final class DownloadDisplay {
    private let hasBar: Bool
    private var bar = ProgressBar()
    private var lineTime: Instant?
    private var jsonLines: ProgressLines?

    init(wantsBar: Bool, printsJSON: Bool) {
        hasBar = wantsBar && ProgressBar.isPossible
        jsonLines = printsJSON ? ProgressLines() : nil
    }

    func show(_ event: DownloadEvent) {
        switch event {
        case .note(let sentence):
            finish()
            Console.note(sentence)
        case .progress(let progress):
            jsonLines?.show(progress.byteCount, of: progress.totalByteCount)
            let share = Double(progress.byteCount) / Double(max(1, progress.totalByteCount))
            guard !hasBar else {
                bar.show(share, Self.words(progress))
                return
            }
            let now = SystemClock.now()
            // Short downloads print no progress lines.
            guard now.since(lineTime ?? now) >= .seconds(10) else {
                lineTime = lineTime ?? now
                return
            }
            lineTime = now
            Console.note("\(Int(100 * share))%, " + Self.words(progress))
        }
    }

    /// Erases the download's progress bar from the terminal.
    func finish() { bar.clear() }

    /// Formats a download's progress, as in `1.7 GiB of 4.1 GiB, 84.1 MiB/s, 29 s left`.
    private static func words(_ progress: DownloadProgress) -> String {
        var text = sizeText(progress.byteCount) + " of " + sizeText(progress.totalByteCount)
        if progress.step == .checking { return text + " verified" }
        if let speed = progress.bytesPerSecond { text += ", \(sizeText(Int(speed)))/s" }
        return text + timeLeftText(seconds: progress.secondsLeft)
    }
}
