public import Identity
public import Primitives
public import Wire

/// The timeouts, intervals and fan-out of the DHT. The defaults are for an unmetered connection.
public struct KademliaSettings: Sendable {
    /// The number of concurrent requests per lookup (Kademlia's alpha).
    public var concurrency = 3
    /// The number of concurrent requests in a DHT lookup that a user is waiting for.
    public var urgentConcurrency = 5
    /// The number of nodes that a lookup finds, and that store a provider record (Kademlia's k).
    public var closestCount = 16
    /// The maximum number of nodes behind NAT that are asked to store a provider record, since each
    /// costs a relay circuit.
    public var hiddenKeeperCount = 4
    /// Whether provider records are stored at, and requested from, all nodes within a radius of
    /// their DHT key and not just the k closest, as a defense against Sybil IDs.
    public var keepsRegions = true
    /// The initial and maximum interval between liveness checks of routing table nodes, regardless
    /// of table size. Each answered check lengthens it by half, and a failure resets it.
    public var livenessInterval = Interval.seconds(5)
    public var livenessIntervalMaximum = Interval.minutes(10)
    /// Routing table nodes that were heard from within this time get no liveness check.
    public var quietInterval = Interval.seconds(30)
    /// The interval between a node's DHT lookups of its own ID, once it has joined.
    public var selfLookupInterval = Interval.hours(2)
    /// The delay before a joining node's second DHT lookup of its own ID. It quadruples each time
    /// until it exceeds `joinTime`, after which the regular interval applies.
    public var joinLookupInterval = Interval.milliseconds(500)
    public var joinTime = Interval.minutes(1)
    /// The longest interval between a node's DHT lookups of its own ID while its routing table is
    /// empty.
    public var emptyLookupInterval = Interval.seconds(10)
    /// The interval between refreshes of the Kademlia routing table. Each refresh covers one
    /// bucket.
    public var refreshInterval = Interval.hours(1)
    /// How long the DHT nodes found for a topic are reused, without a new lookup, when a provider
    /// record is republished.
    public var replicaMemory = Interval.hours(2)
    /// For this long after a lookup has stopped short of a topic, another goes all the way.
    let topicRetryTime = Interval.seconds(10)
    /// The minimum soft timeout of a DHT request. After its soft timeout, a request frees its
    /// concurrency slot in the lookup, but its reply still counts.
    public var softTimeoutMinimum = Interval.milliseconds(150)
    /// The time after which a DHT lookup stops waiting for a peer with an unknown round-trip time,
    /// and queries another. A late reply still counts.
    public var softTimeoutUnknown = Interval.milliseconds(500)
    /// A DHT request that is unanswered for this long counts as failed.
    public var hardTimeout = Interval.seconds(2)
    /// The timeout of a DHT request to a node behind NAT, whose home relay has to be contacted
    /// first.
    public var channelTimeout = Interval.seconds(5)
    /// How long DHT lookups avoid a node after it has failed to answer.
    public var failureMemory = Interval.seconds(30)
    /// The maximum duration of a DHT lookup, after which it ends with its partial results.
    public var lookupTimeout = Interval.seconds(30)
    /// The maximum time for which a received provider record is stored.
    public var adLifetimeMaximum = Interval.minutes(60)

    public init() {}

    /// A copy of the DHT settings with longer maintenance intervals, which saves traffic on a
    /// metered connection.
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

/// Identifies a DHT lookup from its start until the event that reports its result.
public struct LookupID: Hashable, Comparable, Sendable {
    public let number: UInt64

    public init(number: UInt64) { self.number = number }

    public static func < (left: LookupID, right: LookupID) -> Bool { left.number < right.number }
}

/// The result of a lookup or publication, reported by `KademliaCore` to its node.
public enum KademliaEvent: Sendable {
    /// The result of a DHT node lookup: the nodes that answered, closest to the target first. May
    /// be empty.
    case foundNodes(LookupID, [NodeRecord])
    /// The result of a DHT topic lookup: one verified provider record per publishing node, ordered
    /// by node ID. The caller must check that each record is relevant, because a record shows which
    /// layer topics it belongs to, but not which model name topics.
    case foundAds(LookupID, [Ad])
    /// The result of publishing a provider record under a DHT topic: the number of nodes that
    /// confirmed storing it. The caller must republish the record before it expires.
    case published(topic: NodeID, holderCount: Int)
}

/// Counters for DHT activity since the core was created.
public struct KademliaCounters: NamedCounters, Hashable {
    public var requestsSent: UInt64 = 0
    public var requestsAnswered: UInt64 = 0
    public var requestsMissed: UInt64 = 0
    /// The number of incoming DHT requests that were answered, and of those dropped by the rate
    /// limit.
    public var requestsServed: UInt64 = 0
    public var requestsRefused: UInt64 = 0
    public var lookupsFinished: UInt64 = 0
    /// The number of DHT lookups that ended early, because they timed out or too many were under
    /// way.
    public var lookupsCutShort: UInt64 = 0
    /// The number of DHT requests sent to nodes without a session, each of which cost a handshake.
    public var strangersAsked: UInt64 = 0
    /// The total, over all DHT lookups, of the hops to the closest node that answered.
    public var hopCount: UInt64 = 0
    public var messagesMalformed: UInt64 = 0
    /// The number of DHT replies that matched no request or came from the wrong peer.
    public var repliesUnexpected: UInt64 = 0
    /// The number of DHT messages that were dropped because the DHT had not been told of a session
    /// with their sender.
    public var messagesOfStrangers: UInt64 = 0
    public var recordsForged: UInt64 = 0
    /// The number of node records in DHT replies that were at a log-distance that was not
    /// requested.
    public var recordsMisplaced: UInt64 = 0
    public var recordsOfOurselves: UInt64 = 0
    public var recordsTransient: UInt64 = 0
    /// The number of node records that the DHT ignored because they had no address that this node
    /// could reach.
    public var recordsUnreachable: UInt64 = 0
    /// The number of node records in DHT replies that had a known sequence number but different
    /// contents. The first version is kept.
    public var recordsConflicting: UInt64 = 0
    public var adsForged: UInt64 = 0
    public var adsStored: UInt64 = 0
    public var adsRefused: UInt64 = 0
    public var entriesAdmitted: UInt64 = 0
    public var entriesDropped: UInt64 = 0
    /// The number of nodes that were not admitted to the routing table because it has too many from
    /// their /24 or /48.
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
