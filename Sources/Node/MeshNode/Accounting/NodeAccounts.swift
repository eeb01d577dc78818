internal import Accounting
internal import Groups
internal import Identity
internal import Pipelines
internal import Primitives
internal import Trust
internal import Wire

/// A node's accounting state: its accounts as a stage and as a client, and what they need to know
/// about its requests and models.
struct NodeAccounts: Sendable {
    var journal: Journal
    var stage: StageAccounts
    var client: ClientAccounts
    /// A gateway's ended requests that still have steps in flight. Their stages could not be paid
    /// for those steps if the results never came back, and would hold that against the gateway.
    private var draining = OrderedTable<RequestID, (isCanceled: Bool, deadline: Instant)>()
    /// The work of each layer of the models that a node has recently used.
    private var models = OrderedTable<Digest, [LayerWork]>()

    /// How long a gateway keeps an ended request open for its steps in flight to come back.
    private static let drainTime = Interval.seconds(30)

    init(journal: Journal, settings: AccountingSettings, seed: UInt64) {
        (self.journal, stage, client) = (
            journal, StageAccounts(settings), ClientAccounts(seed: seed)
        )
    }

    var nextDeadline: Instant {
        draining.values.reduce(min(stage.nextDeadline, client.nextDeadline)) {
            min($0, $1.deadline)
        }
    }

    /// Whether claims or vouchers for ended requests are still on their way.
    var hasUnsettledWork: Bool { stage.awaitsVouchers || client.awaitsClaims || !draining.isEmpty }

    /// The work of each layer of a model, or nothing if `derive` can't tell.
    mutating func layerWork(of model: Digest, derive: () -> [LayerWork]?) -> [LayerWork] {
        if let known = models[model] { return known }
        guard let layers = derive() else { return [] }
        if models.count == Limits.modelsPerNode { models = OrderedTable() }
        models[model] = layers
        return layers
    }

    /// Where a fleet member stands under the fleet's payment terms.
    ///
    /// - Parameter signs: Whether the member's client is new enough to sign vouchers.
    mutating func payment(of member: NodeID, signs: Bool) -> PeerPayment {
        switch stage.admission(of: member, signs: signs, journal) {
        case .accepted: .accepted
        case .unpaid: signs ? .unpaid : .unpaidWithoutVouchers
        case .overdrawn: .overdrawn
        }
    }

    /// Passes a voucher to the stage's accounts, or a claim to the client's.
    mutating func receive(
        _ kind: MessageKind, _ bytes: [UInt8], from peer: NodeID, as member: NodeID,
        at now: Instant, into outgoing: inout MessageQueue
    ) {
        switch kind {
        case .voucher: stage.receive(bytes, from: peer, payer: member, &journal, at: now)
        case .claim: client.receive(bytes, from: peer, &journal, at: now, into: &outgoing)
        default: client.receive(groupClaim: bytes, from: peer, &journal)
        }
    }

    /// Counts steps that this node has computed, and returns whether their request may go on. Only
    /// short steps are shared with a group's helpers.
    mutating func add(
        _ steps: [CountedStep], of id: RequestID, groups: GroupCore, at now: Instant,
        into outgoing: inout MessageQueue
    ) -> Bool {
        let group = stage.groupModel(of: .init(id)).flatMap(groups.status(for:))
        var goesOn = true
        for step in steps {
            let pass: WorkMeter.Pass = step.isReplay ? .replay : step.isCached ? .cacheHit : .step
            let isShared = pass == .step && step.positions.count <= Limits.shortStepRowCount
            goesOn = stage.add(
                step.positions, as: pass, stepIndex: step.index, group: isShared ? group : nil,
                of: .init(id), &journal, at: now, into: &outgoing)
        }
        return goesOn
    }

    /// Counts steps that have come back from a request's stages.
    ///
    /// - Parameter first: The seat of the chain's first stage, paid or not.
    mutating func add(
        delivered steps: [CountedStep], of id: RequestID, by stages: [SeatedStage], first: Int?,
        at now: Instant, into outgoing: inout MessageQueue
    ) {
        let proven = stages.filter(\.isProven).map(\.seat)
        for step in steps {
            client.delivered(
                step.positions, stepIndex: step.index, of: id.number, provenSeats: proven,
                cachingSeat: step.isCached ? first : nil, &journal, at: now, into: &outgoing)
        }
    }

    /// Tells the client's accounts which stages run a request, and who is paid for each.
    mutating func setChain(
        _ stages: [SeatedStage], of request: RequestID, payee: (NodeID) -> NodeID?
    ) {
        let paid = stages.map {
            ClientAccounts.Stage(
                seat: $0.seat, record: $0.record, payee: payee($0.record.id), layers: $0.layers,
                firstStepIndex: $0.firstStepIndex, replayCount: $0.replayCount)
        }
        client.setChain(paid, of: request.number)
    }

    // MARK: draining

    /// Keeps an ended request open for its steps in flight, if this node pays for them and has
    /// room. Returns whether it does.
    mutating func beginDraining(_ id: RequestID, isCanceled: Bool, at now: Instant) -> Bool {
        guard journal.isPaying, draining.count < Limits.drainingRequestCount else { return false }
        draining[id] = draining[id] ?? (isCanceled, now + Self.drainTime)
        return true
    }

    /// Whether a draining request was canceled rather than closed. Nil if it is not draining.
    func isCanceled(draining id: RequestID) -> Bool? { draining[id]?.isCanceled }

    mutating func endDraining(_ id: RequestID) { draining[id] = nil }

    /// Runs the timers of both accounts, and returns the requests that have drained for too long.
    mutating func fire(at now: Instant, into outgoing: inout MessageQueue)
        -> [(id: RequestID, isCanceled: Bool)]
    {
        stage.fire(&journal, at: now, into: &outgoing)
        client.fire(at: now)
        return zip(draining.keys, draining.values).filter { $1.deadline <= now }
            .map { ($0, $1.isCanceled) }
    }
}

extension StageAccounts.Request {
    init(_ id: RequestID) { self.init(client: id.entry, number: id.number) }
}
