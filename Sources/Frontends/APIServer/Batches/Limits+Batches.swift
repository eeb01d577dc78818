public import Primitives

/// Limits of a batch, whether `bored batch` or the server runs it.
extension Limits {
    /// The requests of `bored batch`. A longer input is rejected, and can be split.
    public static let batchRequestCount = 1_000_000
    /// The different models that a batch may name.
    static let batchModelCount = 256
    /// The invalid or failed requests that are reported one by one. The rest are only counted.
    public static let shownProblemCount = 10
    /// How long `bored batch` waits for an unresponsive mesh. It can be resumed later.
    public static let batchRetryTimeout = Interval.minutes(24 * 60)
    /// The longest backoff, in seconds, before a batch retries its requests.
    static let batchRestSeconds = 60
    /// The most requests that a batch runs at once on chains.
    public static let batchAtOnceCount = backgroundRequestCount
    /// The embedding models and rerankers whose requests a batch cuts into tasks. It computes the
    /// requests for any others one at a time.
    static let batchSpreadModelCount = 4
    /// How long a batch waits or works before its owner can stop it.
    static let batchTurnTime = Interval.milliseconds(200)
}

/// Limits of the Batch API.
extension Limits {
    /// OpenAI's limit on the requests in an input file.
    static let servedBatchRequestCount = 50_000
    /// What one API key may store. Further uploads and batches are refused.
    static let storedByteCountPerKey = 16 << 30
    static let storedFileCountPerKey = 10_000
    static let storedBatchCountPerKey = 10_000
    static let openBatchCountPerKey = 100
    /// The batches that a server runs at once, in all and for one key. The others wait.
    static let runningBatchCount = 8
    static let runningBatchCountPerKey = 2
}
