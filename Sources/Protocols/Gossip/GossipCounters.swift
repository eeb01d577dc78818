public import Primitives

/// Counters for gossip activity. At 64 bits they never wrap in practice.
public struct GossipCounters: NamedCounters, Hashable {
    public var received: UInt64 = 0
    public var sent: UInt64 = 0
    public var sentByteCount: UInt64 = 0
    public var malformed: UInt64 = 0
    /// Counts gossiped node records and states with an invalid signature. Their sender is banned.
    public var forged: UInt64 = 0
    public var ignored: UInt64 = 0
    public var flooded: UInt64 = 0
    /// Counts gossiped node states that were no newer than the stored version, or whose node has
    /// left.
    public var stale: UInt64 = 0
    public var ownStatesEchoed: UInt64 = 0
    public var transientRefused: UInt64 = 0
    public var unsolicited: UInt64 = 0
    public var statesRefused: UInt64 = 0
    public var statesAdopted: UInt64 = 0
    public var statesExpired: UInt64 = 0
    public var signaturesChecked: UInt64 = 0
    public var probesSent: UInt64 = 0
    public var probesMissed: UInt64 = 0
    public var suspicions: UInt64 = 0
    public var refutations: UInt64 = 0
    public var downs: UInt64 = 0
    public var stalls: UInt64 = 0

    public init() {}

    public var named: KeyValuePairs<String, UInt64> {
        [
            "received": received,
            "sent": sent,
            "sentByteCount": sentByteCount,
            "malformed": malformed,
            "forged": forged,
            "ignored": ignored,
            "flooded": flooded,
            "stale": stale,
            "ownStatesEchoed": ownStatesEchoed,
            "transientRefused": transientRefused,
            "unsolicited": unsolicited,
            "statesRefused": statesRefused,
            "statesAdopted": statesAdopted,
            "statesExpired": statesExpired,
            "signaturesChecked": signaturesChecked,
            "probesSent": probesSent,
            "probesMissed": probesMissed,
            "suspicions": suspicions,
            "refutations": refutations,
            "downs": downs,
            "stalls": stalls,
        ]
    }
}

/// A change in the set of nearby nodes or in their states, which gossip reports to its node.
public enum GossipEvent: Hashable, Sendable {
    case stateChanged(NodeID)
    case stateGone(NodeID)
    case neighborUp(NodeID)
    /// A link was lost, as opposed to replaced by a better one.
    case neighborDown(NodeID)
    case statesAnswered(from: NodeID, count: Int)
}
