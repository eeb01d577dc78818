public import Identity
internal import Kademlia
public import Primitives

/// The sample size, traffic budget and time budget of a census, which estimates a swarm's size and
/// health from a sample.
public struct CensusSettings: Sendable {
    /// The number of points in the DHT key space that are looked up to estimate a swarm's size.
    /// Must be a power of two.
    public var placeCount = 32
    /// The number of concurrent DHT lookups while sampling a swarm.
    public var lookupCount = 12
    /// The total traffic after which the sampling of a swarm stops looking up DHT keys, searching
    /// for the holders of layers, and contacting those holders, respectively.
    public var placesByteCount = 1_900_000
    public var searchByteCount = 2_400_000
    public var meetingByteCount = 2_750_000
    /// Time limits for sampling a swarm, from its first query: for starting DHT lookups of nodes,
    /// for starting searches for holders, and overall.
    public var placesTime = Interval.seconds(16)
    public var searchTime = Interval.seconds(22)
    public var time = Interval.seconds(28)
    /// How long a sampled node has to reply. This is longer than the timeout of a handshake.
    public var answerTime = Interval.seconds(4)
    /// The number of sampled nodes that are asked for their state at once.
    public var questionCount = 32
    /// The number of holders per layer at which a swarm-wide health check stops searching for more.
    public var holderGoal = 4
    /// For how many models, starting with the most widespread, a swarm-wide health check searches
    /// for the holders of each layer.
    public var modelCount = 8

    public init() {}
}

extension NodeSettings {
    /// The settings for a client that estimates a swarm from a sample. Background DHT maintenance
    /// is all but disabled, because the sampling lookups do that work.
    public static func visitor(swarm: SwarmKey, firstSequence: UInt64) -> NodeSettings {
        var settings = NodeSettings(swarm: swarm, firstSequence: firstSequence)
        settings.flags = [.transient]
        settings.allowsPrefixCache = false
        settings.neighbourhoodLimit = Limits.surveyNodeCount
        settings.kademlia.joinLookupInterval = .hours(1)
        settings.kademlia.livenessInterval = .hours(1)
        settings.kademlia.livenessIntervalMaximum = .hours(1)
        return settings
    }
}
