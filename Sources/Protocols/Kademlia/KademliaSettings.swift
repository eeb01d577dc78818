public import Identity
public import Primitives
public import Wire

/// The timeouts, intervals and fan-out of the DHT. The defaults are for an unmetered connection.
public struct KademliaSettings: Sendable {
    /// The number of concurrent requests per lookup (Kademlia's alpha).
    public var concurrency = 3
    /// The concurrency of a lookup that a user is waiting for.
    public var urgentConcurrency = 5
    /// The number of nodes that a lookup finds, and that store a provider record (Kademlia's k).
    public var closestCount = 16
    /// The maximum number of nodes behind NAT that are sent a provider record.
    public var hiddenKeeperCount = 4
    /// Whether provider records are also stored at, and requested from, all nodes in their topic's
    /// region.
    public var keepsRegions = true
    /// The interval between liveness checks, regardless of table size. A failure resets it to
    /// `livenessInterval`, and each answered check lengthens it by half, up to the maximum.
    public var livenessInterval = Interval.seconds(5)
    public var livenessIntervalMaximum = Interval.minutes(10)
    /// Nodes heard from within this time are not checked.
    public var quietInterval = Interval.seconds(30)
    /// The interval between self-lookups once the node has joined.
    public var selfLookupInterval = Interval.hours(2)
    /// The delay before the second self-lookup. It quadruples each time until it exceeds
    /// `joinTime`, after which `selfLookupInterval` applies.
    public var joinLookupInterval = Interval.milliseconds(500)
    public var joinTime = Interval.minutes(1)
    /// The longest interval between self-lookups while the table is empty.
    public var emptyLookupInterval = Interval.seconds(10)
    /// The interval between bucket refreshes. Each refresh covers one bucket.
    public var refreshInterval = Interval.hours(1)
    /// How long the nodes found for a topic are reused when a provider record is republished.
    public var replicaMemory = Interval.hours(2)
    /// A slower request frees its concurrency slot in the lookup, but its reply still counts.
    public var softTimeoutMinimum = Interval.milliseconds(150)
    /// The soft timeout if the round-trip time is unknown.
    public var softTimeoutUnknown = Interval.milliseconds(500)
    /// A request that is unanswered for this long counts as a miss.
    public var hardTimeout = Interval.seconds(2)
    /// The hard timeout for a node behind NAT, whose home relay has to be contacted first.
    public var channelTimeout = Interval.seconds(5)
    /// A node that just failed is not asked again for this long.
    public var failureMemory = Interval.seconds(30)
    /// The maximum duration of a lookup.
    public var lookupTimeout = Interval.seconds(30)
    /// The maximum time for which a received provider record is stored.
    public var adLifetimeMaximum = Interval.minutes(60)

    public init() {}

    /// These settings, with longer intervals for a metered connection.
    var onMeteredLine: KademliaSettings {
        var settings = self
        settings.livenessInterval = .seconds(30)
        settings.livenessIntervalMaximum = .hours(1)
        settings.selfLookupInterval = .hours(12)
        settings.refreshInterval = .hours(12)
        settings.replicaMemory = .hours(12)
        return settings
    }
}

/// Identifies a lookup from its start until its result event.
public struct LookupID: Hashable, Comparable, Sendable {
    public let number: UInt64

    public init(number: UInt64) { self.number = number }

    public static func < (left: LookupID, right: LookupID) -> Bool { left.number < right.number }
}

/// The result of a lookup or publication, reported by `KademliaCore` to its node.
public enum KademliaEvent: Sendable {
    /// The nodes that answered, closest to the target first. May be empty.
    case foundNodes(LookupID, [NodeRecord])
    /// One verified provider record per holder, ordered by holder. The caller must check that a
    /// record is relevant, because only layer topics can be recomputed from a record.
    case foundAds(LookupID, [Ad])
    /// The number of nodes that confirmed storing the provider record. The caller must republish it
    /// before it expires.
    case published(topic: NodeID, holderCount: Int)
}

/// Counters for DHT activity since the core was created.
public struct KademliaCounters: NamedCounters, Hashable {
    public var requestsSent: UInt64 = 0
    public var requestsAnswered: UInt64 = 0
    public var requestsMissed: UInt64 = 0
    /// Incoming requests that were answered, and those dropped by the rate limit.
    public var requestsServed: UInt64 = 0
    public var requestsRefused: UInt64 = 0
    public var lookupsFinished: UInt64 = 0
    /// Lookups that ended early because too many were under way.
    public var lookupsCutShort: UInt64 = 0
    /// Requests sent to nodes without a session, each of which cost a handshake.
    public var strangersAsked: UInt64 = 0
    /// The total, over all lookups, of the hops to the closest node that answered.
    public var hopCount: UInt64 = 0
    public var messagesMalformed: UInt64 = 0
    /// Replies that matched no request or came from the wrong peer.
    public var repliesUnexpected: UInt64 = 0
    /// Messages from peers for which `peerEstablished` was not called.
    public var messagesOfStrangers: UInt64 = 0
    public var recordsForged: UInt64 = 0
    /// Records at a distance that was not requested.
    public var recordsMisplaced: UInt64 = 0
    public var recordsOfOurselves: UInt64 = 0
    public var recordsTransient: UInt64 = 0
    /// Records without an address that could be reached from here.
    public var recordsUnreachable: UInt64 = 0
    /// Records with a known sequence number but different contents. The first version is kept.
    public var recordsConflicting: UInt64 = 0
    public var adsForged: UInt64 = 0
    public var adsStored: UInt64 = 0
    public var adsRefused: UInt64 = 0
    public var entriesAdmitted: UInt64 = 0
    public var entriesDropped: UInt64 = 0
    /// Nodes that were not admitted because their /24 or /48 has reached its limit.
    public var entriesRefused: UInt64 = 0

    public init() {}

    public var named: KeyValuePairs<String, UInt64> {
        [
            "requestsSent": requestsSent,
            "requestsAnswered": requestsAnswered,
            "requestsMissed": requestsMissed,
            "requestsServed": requestsServed,
            "requestsRefused": requestsRefused,
            "lookupsFinished": lookupsFinished,
            "lookupsCutShort": lookupsCutShort,
            "strangersAsked": strangersAsked,
            "hopCount": hopCount,
            "messagesMalformed": messagesMalformed,
            "repliesUnexpected": repliesUnexpected,
            "messagesOfStrangers": messagesOfStrangers,
            "recordsForged": recordsForged,
            "recordsMisplaced": recordsMisplaced,
            "recordsOfOurselves": recordsOfOurselves,
            "recordsTransient": recordsTransient,
            "recordsUnreachable": recordsUnreachable,
            "recordsConflicting": recordsConflicting,
            "adsForged": adsForged,
            "adsStored": adsStored,
            "adsRefused": adsRefused,
            "entriesAdmitted": entriesAdmitted,
            "entriesDropped": entriesDropped,
            "entriesRefused": entriesRefused,
        ]
    }
}
