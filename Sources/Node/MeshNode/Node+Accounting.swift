internal import Accounting
internal import Circle
internal import Identity
internal import Pieces
internal import Pipelines
internal import Primitives
internal import Sessions
internal import Trust
public import Wire

/// Connects a node's pipelines to its accounts, and hands the driver what belongs in the ledger.
extension Node {
    // MARK: driver interface

    /// Whether a node has work or vouchers to add to its ledger.
    public var hasBookings: Bool { !accounting.journal.isEmpty }

    /// Removes and returns the work and the vouchers that a node has to add to its ledger.
    public mutating func takeBookings() -> Bookings { accounting.journal.take() }

    /// Tells a node what its fleet pays for work, or that nobody pays.
    public mutating func setPaymentTerms(_ terms: PaymentTerms?) {
        accounting.journal.terms = terms
    }

    /// Whether claims or vouchers for a node's ended requests are still on their way. A driver
    /// should wait briefly for them before the node leaves.
    public var hasUnsettledWork: Bool { accounting.hasUnsettledWork }

    /// Whether the fleet pays for work, but not for what this client signs today.
    public var isUnpaid: Bool { accounting.journal.terms != nil && !accounting.journal.isPaying }

    // MARK: both sides

    mutating func layerWork(of model: Digest) -> [LayerWork] {
        let describe = settings.layerWork
        return accounting.layerWork(of: model) {
            let signed =
                pieceCore.manifest(model) ?? pieceCore.manifest(hosting.aliases.resolve(model))
            return signed.flatMap { describe($0.manifest) }
        }
    }

    mutating func receiveAccounting(
        _ kind: MessageKind, _ bytes: [UInt8], from peer: NodeID, at now: Instant
    ) {
        // A stage may claim before any step has come back through it.
        var reader = ByteReader(bytes.dropFirst())
        if kind != .voucher, let number = try? reader.readUInt64() {
            noteChain(of: RequestID(entry: id, number: number))
        }
        accounting.receive(
            kind, bytes, from: peer, as: sessions.member(of: peer), at: now, into: &outgoing)
    }

    mutating func fireAccounting(at now: Instant) {
        for (id, isCanceled) in accounting.fire(at: now, into: &outgoing) {
            endChain(of: id, isCanceled: isCanceled, at: now)
        }
    }

    // MARK: as a stage

    /// Where a client stands under the payment terms of this node's fleet.
    mutating func payment(of peer: NodeID) -> PeerPayment {
        guard peer != id else { return .accepted }
        return accounting.payment(
            of: sessions.member(of: peer), signs: sessions.keepsAccounts(peer))
    }

    /// Opens or closes a stage's account of a request together with its KV cache.
    mutating func account(for work: StageWork, at now: Instant) {
        switch work {
        case .openCache(let offer)
        where offer.request.entry != id && !hosting.ownerClaims.contains(offer.model):
            let layers = layerWork(of: offer.model)
            guard offer.layers.upper <= layers.count else { return }
            let entry = offer.request.entry
            let payer = sessions.keepsAccounts(entry) ? sessions.member(of: entry) : nil
            let knowsGroups =
                circle.contains(entry) && offer.entryRecord.capabilities.contains(.tensorParallel)
            accounting.stage.open(
                .init(offer.request), seat: offer.seat, payer: payer,
                meter: WorkMeter(layers[offer.layers.range]),
                groupModel: knowsGroups ? hosting.aliases.resolve(offer.model) : nil)
        case .closeCache(let request):
            accounting.stage.close(
                .init(request), isConnected: sessions.isEstablished(request.entry),
                &accounting.journal, at: now, into: &outgoing)
        default: break
        }
    }

    mutating func account(forComputed steps: [CountedStep], of id: RequestID, at now: Instant) {
        let goesOn = accounting.add(steps, of: id, groups: groups, at: now, into: &outgoing)
        if !goesOn { pipelines.server.abort(id, reason: .busy, into: &outgoing) }
    }

    // MARK: as a client

    /// Tells the client's accounts about a request's current stages, and returns those stages.
    @discardableResult
    private mutating func noteChain(of request: RequestID) -> [SeatedStage] {
        let stages = pipelines.client.seatedStages(of: request).filter { stage in
            stage.record.id != id
                && !ownerLayers(on: stage.record.id).contains { $0.model == router[request]?.model }
        }
        guard !stages.isEmpty else { return [] }
        if !accounting.client.isOpen(request.number), let routed = router[request] {
            let layers = layerWork(of: routed.model)
            accounting.client.open(request.number, customer: routed.load.customer, layers: layers)
        }
        accounting.setChain(stages, of: request) { node in
            sessions.isEstablished(node) ? sessions.member(of: node) : nil
        }
        return stages
    }

    mutating func account(forDelivered steps: [CountedStep], of id: RequestID, at now: Instant) {
        let stages = noteChain(of: id)
        let first = pipelines.client.seatedStages(of: id).first?.seat
        accounting.add(delivered: steps, of: id, by: stages, first: first, at: now, into: &outgoing)
        if let isCanceled = accounting.isCanceled(draining: id),
            !pipelines.client.hasStepsInFlight(id)
        {
            endChain(of: id, isCanceled: isCanceled, at: now)
        }
    }

    mutating func pay(
        _ worker: NodeID, forTask work: UInt64, of customer: CustomerID, at now: Instant
    ) {
        guard worker != id, sessions.keepsAccounts(worker) else { return }
        accounting.client.pay(
            worker, as: sessions.member(of: worker), forTask: work, of: customer,
            &accounting.journal, at: now, into: &outgoing)
    }

    /// Closes or cancels one of this node's requests on its stages. A gateway first lets the steps
    /// in flight come back, so that it can pay for them.
    mutating func endRequest(_ id: RequestID, isCanceled: Bool, at now: Instant) {
        let hasPeers = !noteChain(of: id).isEmpty
        router.remove(id)
        router.wakeQueued(at: now)
        guard hasPeers, pipelines.client.hasStepsInFlight(id),
            accounting.beginDraining(id, isCanceled: isCanceled, at: now)
        else { return endChain(of: id, isCanceled: isCanceled, at: now) }
        pipelines.client.halt(id, into: &outgoing)
    }

    private mutating func endChain(of id: RequestID, isCanceled: Bool, at now: Instant) {
        accounting.endDraining(id)
        if isCanceled {
            pipelines.client.cancel(id, into: &outgoing)
        } else {
            pipelines.client.close(id, paths: { sessions.path(to: $0) }, at: now, into: &outgoing)
        }
    }
}
