public import Identity
internal import Policies
public import Primitives
internal import Sessions

/// Connects the revocations and renewals of a node's fleet to its sessions and its driver.
extension Node {
    /// The fleet certificate that this node presents; nil outside a fleet.
    public var ownCertificate: Certificate? { sessions.admission?.certificate }

    /// The fleet's revocation lists that this node enforces; empty outside a fleet.
    public var revocations: RevocationHistory { sessions.revocations }

    /// The fleet membership certificate with which a connected peer was admitted.
    public func certificate(of peer: NodeID) -> Certificate? { sessions.certificate(of: peer) }

    /// Adopts a revocation list that the holder of the fleet key has just signed, and sends it to
    /// all peers.
    public mutating func publish(_ list: Revocations, at now: Instant, into outbox: inout Outbox) {
        apply(membership.adopt(list, from: nil, &sessions.admission), at: now, into: &outbox)
        settle(at: now, into: &outbox)
    }

    /// Sends a peer renewed fleet certificates: its own, or those of others for it to pass on.
    public mutating func send(
        _ certificates: [Certificate], to peer: NodeID, at now: Instant, into outbox: inout Outbox
    ) {
        apply(membership.send(certificates, to: peer), at: now, into: &outbox)
        settle(at: now, into: &outbox)
    }

    /// Messages bypass `outgoing`: a broadcast could overflow it, and must reach a revoked peer
    /// before its session ends.
    mutating func apply(_ events: [MembershipEvent], at now: Instant, into outbox: inout Outbox) {
        for event in events {
            switch event {
            case .send(let bytes, let peer):
                let message = OutgoingMessage(to: peer, priority: .control, bytes: bytes)
                deliver(message, at: now, into: &outbox)
            case .broadcast(let bytes, let source):
                let peers = sessions.establishedPeers.filter { $0 != source }
                apply(peers.map { .send(bytes, to: $0) }, at: now, into: &outbox)
            case .keepRevocations(let list): emit(.keepRevocations(list))
            // A list that is not saved now is saved within the hour.
            case .keepMembers(let list): if !isCrowded { emit(.keepMembers(list)) }
            case .disconnectRevoked: sessions.endUnauthorizedSessions(at: now, into: &outbox)
            case .keepCertificate(let certificate): emit(.keepCertificate(certificate))
            case .peerRenewed(let peer, let certificate): sessions.renew(certificate, of: peer)
            case .renewalsArrived:
                for peer in sessions.establishedPeers {
                    let renewal = membership.renewal(
                        for: peer, presenting: certificate(of: peer), sessions.admission)
                    apply(renewal, at: now, into: &outbox)
                }
            }
        }
    }
}
