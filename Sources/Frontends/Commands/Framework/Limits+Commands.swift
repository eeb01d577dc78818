public import Primitives

/// Limits and timeouts of `bored job run` and `bored chat`.
extension Limits {
    /// The longest time between two lines about a command's progress in a log.
    static let progressLineInterval = Interval.minutes(1)
    /// The number of a job's failed tasks whose standard error is shown.
    static let shownJobLogCount = 3
    /// The number of bytes that `bored chat` reads from the end of its input history file. A file
    /// twice this size is truncated to it.
    public static let historyByteCount = 1_024 * 1_024
    /// The maximum length of a message that `bored chat` saves in its input history. Longer ones
    /// are not saved.
    public static let historyLineByteCount = 64 * 1_024
    /// The maximum number of characters in a message typed or pasted into `bored chat`. The rest
    /// are dropped.
    public static let typedCharacterCount = 1_000_000
    /// The maximum number of earlier input lines that the arrow keys can recall in `bored chat`.
    /// The oldest are dropped.
    public static let historyLineCount = 1_000
    /// The number of chats that `bored chat` keeps. The least recently used are erased.
    public static let keptChatCount = 50
    /// The total size of the chats that `bored chat` keeps. The least recently used are erased.
    public static let keptChatByteCount = 128 * 1_024 * 1_024
    /// The number of characters that a terminal holds back while emphasis, code or a link is open.
    /// A longer one is shown with its markers.
    static let markdownSpanLength = 300
    /// The same for a heading or a table's row, which is rendered once its line is complete.
    static let markdownLineLength = 2_000
    /// The maximum length of a line of input piped to `bored chat`. Longer ones are rejected.
    public static let pipedLineByteCount = 16 * 1_024 * 1_024
}
