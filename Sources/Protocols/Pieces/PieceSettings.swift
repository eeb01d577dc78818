internal import Primitives

/// How fetching pieces goes on, and when a source is given up.
enum PieceSettings {
    /// The same, and reads for others, while requests run on this node.
    static let yieldingRequestCount = 2
    /// How long a source whose owner allows no more bytes is left alone.
    static let budgetRest = Interval.minutes(1)
    /// A chunk or a list must have come by then.
    static let chunkTimeout = Interval.seconds(20)
    /// Past its timeout, a request is kept while data of its source arrives at least this often,
    /// up to the second limit. A source that yields to its owner's traffic sends a few kB a second.
    static let trickleTimeout = Interval.seconds(3)
    static let slowChunkTimeout = Interval.minutes(3)
    /// A manifest must have come by then.
    static let manifestTimeout = Interval.seconds(3)
    /// How long a source is left alone after a refusal for want of time, and after a silence.
    static let busyRest = Interval.seconds(1)
    static let silenceRest = Interval.seconds(5)
    /// Silences, and refusals for want of time, in a row; then the source is given up.
    static let silencesPerSource = 3
    static let refusalsPerSource = 60
    /// How long a piece without sources waits for new ones.
    static let fetchPatience = Interval.seconds(30)
    /// How long a source of wrong bytes is not asked again.
    static let sourceBan = Interval.minutes(10)
}
