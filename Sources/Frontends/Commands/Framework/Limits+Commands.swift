public import Primitives

/// Limits and timeouts of `bored batch` and `bored chat`.
extension Limits {
    /// The maximum length of a line in the request file of `bored batch`. Longer ones are rejected.
    public static let batchLineByteCount = 64 * 1_024 * 1_024
    /// The maximum number of lines in the request file of `bored batch`. A longer file is rejected
    /// and can be split.
    public static let batchRequestCount = 1_000_000
    /// The maximum number of invalid lines in the request file of `bored batch` that are reported
    /// individually. The rest are only counted.
    public static let shownProblemCount = 10
    /// How long `bored batch` waits for an unresponsive mesh before exiting. The job can be resumed
    /// later.
    public static let batchPatience = Interval.minutes(24 * 60)
    /// The longest backoff, in seconds, before `bored batch` retries its requests.
    public static let batchRestSeconds = 60
    /// How often `bored batch` writes its progress to a log.
    public static let batchNoteInterval = Interval.minutes(1)
    /// The maximum number of requests that `bored batch` runs at once.
    public static let batchAtOnceCount = 64
    /// The maximum number of embedding models and rerankers whose requests `bored batch` cuts into
    /// tasks. It computes the requests for any others one at a time.
    public static let batchSpreadModelCount = 4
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
    /// The maximum length of a line of input piped to `bored chat`. Longer ones are rejected.
    public static let pipedLineByteCount = 16 * 1_024 * 1_024
}
