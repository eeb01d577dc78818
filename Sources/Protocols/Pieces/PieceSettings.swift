internal import Primitives

/// The timeouts, backoff intervals and retry limits of piece downloads.
enum PieceSettings {
    /// The limit on outstanding requests, and on reads for peers, while this node runs inference.
    static let yieldingRequestCount = 2
    /// The backoff after a source has reached its data limit.
    static let budgetRest = Interval.minutes(1)
    /// The timeout of a request for a chunk or chunk list.
    static let chunkTimeout = Interval.seconds(20)
    /// Past its timeout, a request is kept while data from its source arrives at least this often,
    /// up to the second limit. A source that yields to its owner's traffic sends a few kB a second.
    static let trickleTimeout = Interval.seconds(3)
    static let slowChunkTimeout = Interval.minutes(3)
    /// The timeout of a manifest request.
    static let manifestTimeout = Interval.seconds(3)
    /// The backoff after a source was busy, and after it timed out.
    static let busyRest = Interval.seconds(1)
    static let silenceRest = Interval.seconds(5)
    /// A source is dropped after this many consecutive timeouts, or busy refusals.
    static let silencesPerSource = 3
    static let refusalsPerSource = 60
    /// How long a piece without sources waits for new ones.
    static let fetchPatience = Interval.seconds(30)
    /// How long a source that sent invalid data is banned.
    static let sourceBan = Interval.minutes(10)
}
