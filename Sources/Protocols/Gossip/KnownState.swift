public import Primitives
public import Wire

/// Another node's gossiped state, with what this node knows of its freshness and distance.
public struct KnownState: Sendable {
    public internal(set) var signed: SignedState
    /// The latest local time at which the node behind a gossiped state is known to have been alive.
    public internal(set) var heardAt: Instant
    /// A node's distance in gossip hops: 1 for a neighbor, 2 for a neighbor's neighbor, else 3.
    public internal(set) var hopCount: Int
    /// The measured round-trip time to a node; nil if there has been no session to measure it.
    public internal(set) var roundTrip: Interval?

    /// When this version of a node's gossiped state was first seen. It expires unless re-signed.
    var signedAt: Instant
    /// The peer that last reported a node alive by gossip, and so needs no such report in return.
    var heardFrom: NodeID
    /// Until when a node known through gossip counts as two hops away, rather than three.
    var secondHopUntil: Instant
    /// The latest peers known to have this version of a node's state, so that gossip skips them.
    var toldTo: [NodeID]

    public var state: NodeState { signed.state }

    /// Records that a peer has this version of a node's gossiped state, having sent or received it.
    mutating func tell(_ peer: NodeID) {
        guard !toldTo.contains(peer) else { return }
        if toldTo.count >= Limits.gossipToldCount { toldTo.removeFirst() }
        toldTo.append(peer)
    }

    /// Records a gossiped report that a node was alive at a given time. Older reports are ignored.
    mutating func extend(to heardAt: Instant, from peer: NodeID) {
        guard heardAt > self.heardAt else { return }
        self.heardAt = heardAt
        heardFrom = peer
    }
}
