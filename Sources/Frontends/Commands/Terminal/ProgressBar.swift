import Chats
import Glibc
import Platform
import Primitives

/// A one-line progress bar on standard error. It is meant for terminals only, not for logs.
public struct ProgressBar {
    private var shownAt: Instant?

    /// Whether standard error is a terminal that can redraw a line.
    static var isPossible: Bool {
        Terminal.takesCodes(STDERR_FILENO)
    }

    /// Draws the terminal progress bar with the completed fraction, from 0 to 1, and a label.
    /// Redraws are rate-limited.
    mutating func show(_ share: Double, _ words: String) {
        let now = SystemClock.now()
        if let shownAt, now.since(shownAt) < .milliseconds(100), share < 1 { return }
        shownAt = now
        Self.write("\r" + Self.line(share, words, width: Self.width) + "\u{1B}[K")
    }

    mutating func show(_ progress: PromptProgress) {
        guard Self.isPossible else { return }
        Console.flush()
        show(progress.share, progress.text)
    }

    /// Erases the progress bar from the terminal if it is shown.
    mutating func clear() {
        guard shownAt != nil else { return }
        shownAt = nil
        Self.write("\r\u{1B}[K")
    }

    /// Formats a progress bar as `[#####.....]  50 %  label`, truncated to `width` because a
    /// wrapped line cannot be erased.
    public static func line(_ share: Double, _ words: String, width: Int) -> String {
        let count = 20
        let share = min(max(share, 0), 1)
        let done = Int(share * Double(count))
        let percent = String(Int(share * 100))
        let line =
            "[" + String(repeating: "#", count: done) + String(repeating: ".", count: count - done)
            + "] " + String(repeating: " ", count: 3 - percent.utf8.count) + percent + " %  "
            + words
        // In a narrow terminal, the words say more than the bar.
        if width < 80, line.count >= width, !words.isEmpty, words.count < width { return words }
        return String(line.prefix(max(1, width - 1)))
    }

    private static var width: Int {
        Terminal.columnCount(of: STDERR_FILENO) ?? Terminal.usualColumnCount
    }

    /// Writes the progress bar's text directly to standard error. Ignores short writes, because the
    /// next redraw replaces the line.
    private static func write(_ text: String) {
        let bytes = Array(text.utf8)
        // The count is the array's size.
        _ = unsafe Glibc.write(STDERR_FILENO, bytes, bytes.count)
    }
}
