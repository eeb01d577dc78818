internal import Sessions
package import Identity
package import Primitives
internal import Reachability

/// A snapshot of a peer with which this node has a session without a relay. Such peers can help
/// with NAT traversal and with measuring the uplink.
package struct DirectPeer: Sendable {
    let record: NodeRecord
    let address: PeerAddress
    /// Whether the peer is one of the few nodes with which this node exchanges gossip.
    package var isGossipLink = false
    /// When the last packet from a directly connected peer arrived.
    package var heardAt: Instant?
    package var minimumRoundTrip: Interval?

    package init(_ record: NodeRecord, at address: PeerAddress) {
        self.record = record
        self.address = address
    }

    var id: NodeID { record.id }

    /// Whether the peer qualifies as a home relay: it is on the internet, is not known to be behind
    /// NAT, and is neither a client nor on a metered connection.
    package var canBeHomeRelay: Bool {
        !address.isPrivate && !record.isTransient && !record.isMetered
            && record.reach?.isHidden == false
    }

    /// Whether the peer could be a home relay in a LAN: others can dial it where this node does.
    var canBeLocalRelay: Bool {
        address.isPrivate && !record.isTransient && record.addresses.contains(address)
    }

    /// Whether the peer can help measure this node's NAT mapping timeout, which needs a session
    /// that stays silent. Home relays and gossip links can't, because their mappings must stay
    /// open.
    package func canTimeMapping(homeRelays: [NodeID], at now: Instant) -> Bool {
        canBeHomeRelay && record.reach?.isOpen == true && !isGossipLink && !homeRelays.contains(id)
            && now.since(heardAt ?? now) >= NodeSettings.helperSilence
    }

    /// The message with which a relay tells one end of a circuit that this peer is at the other.
    func introduction(number: UInt32, wasAsked: Bool) -> ChannelMessage {
        .channelOpened(
            ChannelEnd(wasAsked: wasAsked, number: number, address: address, record: record))
    }
}

extension SessionCore {
    func directPeers(gossipLinks: [NodeID]) -> [DirectPeer] {
        establishedPeers.compactMap { id in
            var peer = directPeer(id)
            peer?.isGossipLink = gossipLinks.contains(id)
            return peer
        }
    }
}
