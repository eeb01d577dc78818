internal import Gossip
internal import Identity
internal import Placement
internal import Primitives
internal import Sessions
internal import Trust
internal import Wire

/// Fleet membership: propagates revocations and keeps requests within a region.
extension Node {
    /// Sends the fleet's list of revoked certificates to a peer. Every new peer receives it.
    mutating func tellRevocations(to peer: NodeID, at now: Instant, into outbox: inout Outbox) {
        guard let list = sessions.revocations else { return }
        let bytes = [MessageKind.revocations.rawValue] + list.encoded
        deliver(OutgoingMessage(to: peer, priority: .control, bytes: bytes), at: now, into: &outbox)
    }

    mutating func receiveRevocations(
        _ bytes: [UInt8], from peer: NodeID, at now: Instant, into outbox: inout Outbox
    ) {
        guard let list = try? Revocations(decoding: Array(bytes.dropFirst())),
            sessions.take(list, at: now, into: &outbox)
        else { return }
        emit(.keepRevocations(list))
        for other in sessions.establishedPeers where other != peer {
            tellRevocations(to: other, at: now, into: &outbox)
        }
    }

    /// Whether a peer is in the region to which the owner restricts requests, judging only by the
    /// fleet certificate from its handshake.
    func isInRegion(_ peer: NodeID) -> Bool {
        guard let region = settings.trust.region, peer != id else { return true }
        return sessions.certificate(of: peer)?.region == region
    }

    /// Contacts the holders that claim to be in the region to which requests are restricted, to
    /// obtain the fleet certificates that prove it.
    mutating func meetRegion(for request: RoutedRequest, at now: Instant) {
        guard let region = settings.trust.region else { return }
        let unmet = holders(of: request.model, at: now).candidates.map(\.id).filter {
            !sessions.isKnown($0) && knownRecord(of: $0)?.region == region
        }
        for peer in unmet.prefix(NodeSettings.spareAskCountOfAll) {
            gossip.askOwnState(of: peer, into: &outgoing)
        }
    }
}
