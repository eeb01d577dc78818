public import Identity
public import Primitives
public import Wire

/// Timeouts, intervals and widths; the defaults are for a line that is not metered.
public struct KademliaSettings: Sendable {
    /// Requests of one lookup that may wait for an answer at once (Kademlia's alpha).
    public var concurrency = 3
    /// The same where a person waits.
    public var urgentConcurrency = 5
    /// Nodes that a lookup wants to hear of, and nodes that store an ad (Kademlia's k).
    public var closestCount = 16
    /// Of those, how many behind routers get the ad.
    public var hiddenKeeperCount = 4
    /// Whether ads are also kept by, and looked for at, all nodes of their topic's region.
    public var keepsRegions = true
    /// Between two liveness checks, whatever the size of the table. After a failed one the gap is
    /// `livenessInterval`; it grows by half with each answered one, up to the maximum.
    public var livenessInterval = Interval.seconds(5)
    public var livenessIntervalMaximum = Interval.minutes(10)
    /// Nodes heard from within this time are not checked.
    public var quietInterval = Interval.seconds(30)
    /// Between two lookups of the own id, once the node has joined.
    public var selfLookupInterval = Interval.hours(2)
    /// Before the second lookup of the own id; the gap grows fourfold until it is longer than
    /// `joinTime`, and is `selfLookupInterval` then.
    public var joinLookupInterval = Interval.milliseconds(500)
    public var joinTime = Interval.minutes(1)
    /// The longest gap between lookups of the own id while the table is empty.
    public var emptyLookupInterval = Interval.seconds(10)
    /// Between two bucket refreshes, one bucket each.
    public var refreshInterval = Interval.hours(1)
    /// How long the nodes found near a topic are taken for its replicas when an ad is published
    /// again.
    public var replicaMemory = Interval.hours(2)
    /// A slower answer frees its place in the lookup, and still counts when it comes.
    public var softTimeoutMinimum = Interval.milliseconds(150)
    /// The soft timeout where no round trip is known.
    public var softTimeoutUnknown = Interval.milliseconds(500)
    /// No answer by then is a miss.
    public var hardTimeout = Interval.seconds(2)
    /// The same of a node behind a router: its anchor has to be met first.
    public var channelTimeout = Interval.seconds(5)
    /// A node that just failed is not asked again for this long.
    public var failureMemory = Interval.seconds(30)
    /// The longest life of a lookup.
    public var lookupTimeout = Interval.seconds(30)
    /// The longest that an ad is kept after it came.
    public var adLifetimeMaximum = Interval.minutes(60)

    public init() {}

    /// The same for a node whose owner pays for each byte.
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

/// One lookup of this node, from its start until its event.
public struct LookupID: Hashable, Comparable, Sendable {
    public let number: UInt64

    public init(number: UInt64) { self.number = number }

    public static func < (left: LookupID, right: LookupID) -> Bool { left.number < right.number }
}

/// What a caller learns of the work it asked for.
public enum KademliaEvent: Sendable {
    /// The nodes that answered, nearest to the target first; empty where nobody did.
    case foundNodes(LookupID, [NodeRecord])
    /// One authentic ad for each holder, in the holders' order. The caller judges whether an ad
    /// concerns what it looked for: only the topic of layers can be recomputed from an ad.
    case foundAds(LookupID, [Ad])
    /// Nodes that said they keep the ad. Publishing again before it expires is the caller's part.
    case published(topic: NodeID, holderCount: Int)
}

/// What happened since the start.
public struct KademliaCounters: NamedCounters, Hashable {
    public var requestsSent: UInt64 = 0
    public var requestsAnswered: UInt64 = 0
    public var requestsMissed: UInt64 = 0
    /// Requests of others that got a reply, and those dropped because a peer sent too many.
    public var requestsServed: UInt64 = 0
    public var requestsRefused: UInt64 = 0
    public var lookupsFinished: UInt64 = 0
    /// Lookups that ended early because too many were under way.
    public var lookupsCutShort: UInt64 = 0
    /// Of the requests, those to nodes without a session: each cost a handshake.
    public var strangersAsked: UInt64 = 0
    /// Steps from this node's table to the nearest node that answered, over all lookups.
    public var hopCount: UInt64 = 0
    public var messagesMalformed: UInt64 = 0
    /// Replies to nothing that was asked, or from somebody else.
    public var repliesUnexpected: UInt64 = 0
    /// Messages of peers that no session was announced for.
    public var messagesOfStrangers: UInt64 = 0
    public var recordsForged: UInt64 = 0
    /// Records at a distance that was not asked for.
    public var recordsMisplaced: UInt64 = 0
    public var recordsOfOurselves: UInt64 = 0
    public var recordsTransient: UInt64 = 0
    /// Records without an address that could be reached from here.
    public var recordsUnreachable: UInt64 = 0
    /// Two records with one sequence and different bytes; the first is kept.
    public var recordsConflicting: UInt64 = 0
    public var adsForged: UInt64 = 0
    public var adsStored: UInt64 = 0
    public var adsRefused: UInt64 = 0
    public var entriesAdmitted: UInt64 = 0
    public var entriesDropped: UInt64 = 0
    /// Nodes not admitted because their /24 or /48 has its share.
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
