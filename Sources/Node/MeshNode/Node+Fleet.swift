internal import Gossip
internal import Identity
internal import Placement
internal import Primitives
internal import Sessions
internal import Trust
internal import Wire

/// This node as a member of a fleet: it hands on who is shut out, and keeps requests in a region.
extension Node {
    /// Everybody whom this node meets gets the list.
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

    /// By the fleet's word alone, which a node shows when it is met.
    func isInRegion(_ peer: NodeID) -> Bool {
        guard let region = settings.trust.region, peer != id else { return true }
        return sessions.certificate(of: peer)?.region == region
    }

    /// Meets holders that say that they are in the region, to see their certificates.
    mutating func meetRegion(for request: RoutedRequest, at now: Instant) {
        guard let region = settings.trust.region else { return }
        let unmet = holders(of: request.model, at: now).map(\.id).filter {
            !sessions.isKnown($0) && knownRecord(of: $0)?.region == region
        }
        for peer in unmet.prefix(NodeSettings.spareAskCountOfAll) {
            gossip.askOwnState(of: peer, into: &outgoing)
        }
    }
}
