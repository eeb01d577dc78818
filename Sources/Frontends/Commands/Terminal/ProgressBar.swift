import Glibc
import Primitives
import Runtime

/// A line at the bottom of a terminal that shows how far something is. Elsewhere there is none:
/// a log has no use for it.
public struct ProgressBar {
    private var shownAt: Instant?

    /// Whether the standard error is a terminal that can write a line anew.
    static var isPossible: Bool {
        Terminal.takesCodes(STDERR_FILENO)
    }

    /// Shows the finished share, from 0 to 1, and a few words; a few times a second at most.
    mutating func show(_ share: Double, _ words: String) {
        let now = SystemClock.now()
        if let shownAt, now.since(shownAt) < .milliseconds(100), share < 1 { return }
        shownAt = now
        Self.write("\r" + Self.line(share, words, width: Self.width) + "\u{1B}[K")
    }

    /// Takes the line away. Does nothing if there is none.
    mutating func clear() {
        guard shownAt != nil else { return }
        shownAt = nil
        Self.write("\r\u{1B}[K")
    }

    /// `[#####.....]  50 %  words`, cut to one line: a longer one would stay on the screen.
    public static func line(_ share: Double, _ words: String, width: Int) -> String {
        let count = 20
        let share = min(max(share, 0), 1)
        let done = Int(share * Double(count))
        let percent = String(Int(share * 100))
        let line =
            "[" + String(repeating: "#", count: done) + String(repeating: ".", count: count - done)
            + "] " + String(repeating: " ", count: 3 - percent.utf8.count) + percent + " %  "
            + words
        return String(line.prefix(max(1, width - 1)))
    }

    private static var width: Int {
        Terminal.columnCount(of: STDERR_FILENO) ?? Terminal.usualColumnCount
    }

    /// What does not fit is left out: the next line replaces it.
    private static func write(_ text: String) {
        let bytes = Array(text.utf8)
        // The count is that of the array.
        _ = unsafe Glibc.write(STDERR_FILENO, bytes, bytes.count)
    }
}
