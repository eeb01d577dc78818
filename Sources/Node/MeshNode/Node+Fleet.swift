internal import Gossip
public import Identity
internal import Placement
public import Primitives
internal import Sessions
internal import Trust
internal import Wire

/// Fleet membership: propagates revocations.
extension Node {
    /// The fleet's revocation lists that this node enforces; empty outside a fleet.
    public var revocations: RevocationHistory { sessions.revocations }

    /// The fleet membership certificate with which a connected peer was admitted.
    public func certificate(of peer: NodeID) -> Certificate? { sessions.certificate(of: peer) }

    /// Adopts a revocation list that the holder of the fleet key has just signed, and sends it to
    /// all peers.
    public mutating func publish(_ list: Revocations, at now: Instant, into outbox: inout Outbox) {
        adopt(list, from: nil, at: now, into: &outbox)
        settle(at: now, into: &outbox)
    }

    /// Sends the fleet's revocation lists to a peer. Every new peer receives them.
    mutating func tellRevocations(to peer: NodeID, at now: Instant, into outbox: inout Outbox) {
        for list in revocations.lists { tell(list, to: peer, at: now, into: &outbox) }
    }

    mutating func receiveRevocations(
        _ bytes: [UInt8], from peer: NodeID, at now: Instant, into outbox: inout Outbox
    ) {
        guard let list = try? Revocations(decoding: Array(bytes.dropFirst())) else { return }
        adopt(list, from: peer, at: now, into: &outbox)
    }

    private mutating func adopt(
        _ list: Revocations, from peer: NodeID?, at now: Instant, into outbox: inout Outbox
    ) {
        guard sessions.take(list) else { return }
        emit(.keepRevocations(list))
        // Revoked peers get the list too, so that they can tell their owners why they are alone.
        for other in sessions.establishedPeers where other != peer {
            tell(list, to: other, at: now, into: &outbox)
        }
        sessions.shutOut(at: now, into: &outbox)
    }

    private mutating func tell(
        _ list: Revocations, to peer: NodeID, at now: Instant, into outbox: inout Outbox
    ) {
        let bytes = [MessageKind.revocations.rawValue] + list.encoded
        deliver(OutgoingMessage(to: peer, priority: .control, bytes: bytes), at: now, into: &outbox)
    }
}
