internal import Sessions
internal import Gossip
package import Identity
package import Primitives
package import Wire

/// A snapshot of what sessions, gossip and the trust policy know about one node, taken in order to
/// choose the stages of a request.
package struct PeerProfile: Sendable {
    let id: NodeID
    let record: NodeRecord?
    /// The peer's network coordinate, or nil if gossip has not delivered its state.
    package var coordinate: Coordinate?
    /// When gossip last had evidence that the peer was alive.
    package var gossipHeardAt: Instant?
    /// When the last packet from the peer arrived, or nil without an established session.
    package var sessionHeardAt: Instant?
    package var measuredRoundTrip: Interval?
    package var minimumRoundTrip: Interval?
    /// A candidate stage's node together with its IP network. Two chains that check each other's
    /// results must not share a network.
    var party: Party
    /// Whether the peer recently failed to reply, and has not been heard of since.
    package var isSuspected = false
    /// Whether the peer is in the region to which the owner restricts requests, if there is one.
    package var isInRegion = true
    /// Whether the peer's results are spot-checked, and its reputation affects chain selection.
    var isStranger = false

    package init(_ id: NodeID, record: NodeRecord?) {
        self.id = id
        self.record = record
        party = Party(id)
    }
}

extension PeerProfile {
    init(
        _ id: NodeID, record: NodeRecord?, _ gossip: borrowing GossipCore,
        _ sessions: borrowing SessionCore
    ) {
        self.init(id, record: record)
        let known = gossip.known[id]
        (coordinate, gossipHeardAt) = (known?.signed.state.coordinate, known?.heardAt)
        sessionHeardAt = sessions.path(to: id)?.heardAt
        measuredRoundTrip = sessions.roundTrip(to: id)
        minimumRoundTrip = sessions.minimumRoundTrip(to: id)
    }
}
