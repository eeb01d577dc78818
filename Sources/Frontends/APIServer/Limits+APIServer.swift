public import Primitives

/// Limits on what the API server queues and measures.
extension Limits {
    /// An embedding or reranking request with more text than this counts as large, and is tokenized
    /// on a thread that small requests don't wait for.
    static let smallSequenceCallByteCount = 128 * 1_024
    /// The number of large embedding and reranking requests that the API server computes at once.
    static let largeSequenceCallCount = 4
    /// The maximum number of large embedding and reranking requests that wait for their turn.
    /// Further clients are told to retry.
    static let waitingSequenceCallCount = 64
    /// The maximum number of concurrent API requests that are timed for Prometheus metrics. Further
    /// ones are served but not measured.
    public static let metricsRequestCount = 4_096
    /// The maximum number of models with their own Prometheus metrics. The rest are aggregated as
    /// `other`.
    public static let metricsModelCount = 64
    /// The maximum number of customers with their own Prometheus metrics. The rest are aggregated
    /// as `other`.
    public static let metricsCustomerCount = 256
    /// The maximum number of connections to the Prometheus metrics server. Further clients wait.
    public static let metricsConnectionCount = 16
    /// How many bytes of a `bored model` command's standard error the API server keeps, for the
    /// error message of a model action.
    static let actionMessageByteCount = 4_096
    /// How many bytes of a command's JSON output the API server reads. More is a failure.
    static let commandOutputByteCount = 1_024 * 1_024
    /// The maximum size of a request to join a fleet, which has room for any invite code.
    static let pairingBodyByteCount = 16 * 1_024
    /// How many bytes of an unfinished line of a `bored model` command's output the API server
    /// keeps. A longer line is ignored.
    static let actionLineByteCount = 65_536
}
