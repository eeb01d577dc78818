public import Primitives

/// The sample size, traffic budget and time budget of a `Census`.
public struct CensusSettings: Sendable {
    /// The number of points in the key space to sample. Must be a power of two.
    public var placeCount = 32
    /// The number of concurrent lookups.
    public var lookupCount = 12
    /// The total traffic after which the census stops sampling points, searching blocks of layers
    /// and contacting holders, respectively.
    public var placesByteCount = 1_900_000
    public var searchByteCount = 2_400_000
    public var meetingByteCount = 2_750_000
    /// When sampling ends, when the last holder search may start, and when the census ends.
    public var placesTime = Interval.seconds(16)
    public var searchTime = Interval.seconds(22)
    public var time = Interval.seconds(28)
    /// The reply timeout, which is longer than that of a handshake.
    public var answerTime = Interval.seconds(4)
    /// The number of queries sent at once.
    public var questionCount = 32
    /// The number of holders per layer at which the search stops.
    public var holderGoal = 4
    /// How many of the most widespread models have their holders searched.
    public var modelCount = 8

    public init() {}
}
