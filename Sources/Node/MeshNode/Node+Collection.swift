public import Primitives
internal import Sessions
internal import Wire

/// Lets a fleet's administrator read the vouchers in the ledgers of the fleet's nodes.
extension Node {
    /// Asks a node of the fleet for a page of its vouchers, which arrives as a `NodeEvent`.
    public mutating func send(
        _ query: VoucherQuery, to peer: NodeID, at now: Instant, into outbox: inout Outbox
    ) {
        outgoing.send(query.encoded, to: peer)
        settle(at: now, into: &outbox)
    }

    /// Sends a page of vouchers that the driver has read from the ledger to the collector that
    /// asked for it.
    public mutating func vouchersRead(
        _ page: VoucherPage, for peer: NodeID, at now: Instant, into outbox: inout Outbox
    ) {
        guard sessions.isEstablished(peer) else { return }
        outgoing.send(page.encoded, to: peer, priority: .bulk)
        settle(at: now, into: &outbox)
    }

    /// Handles a request for vouchers on a node, or a page of vouchers on a client. A request is
    /// dropped unless an administrator has signed it for its sender.
    mutating func receiveCollectionMessage(_ kind: MessageKind, _ bytes: [UInt8], from peer: NodeID)
    {
        guard let admission = sessions.admission, !isCrowded else { return }
        if kind == .vouchers, isTransient, let page = try? VoucherPage(decoding: bytes) {
            emit(event: .vouchersArrived(page, from: peer))
        } else if kind == .askVouchers, !isTransient,
            let query = try? VoucherQuery(decoding: bytes),
            query.permit.admits(peer, under: admission, suite: settings.suite)
        {
            emit(.readVouchers(after: query.position, for: peer))
        }
    }
}
