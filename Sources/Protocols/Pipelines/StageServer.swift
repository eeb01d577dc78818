public import Identity
public import Primitives
public import Wire

/// The server side of the pipeline protocol: runs this node's stages for any entry, including
/// itself.
///
/// It accepts entries' offers, orders steps and forwards results to the next stage. It does no
/// computation: it emits `StageWork` for the real or simulated driver, which returns a
/// `StageResult`. StageMigration.swift hands the KV cache of a leaving stage to another node.
public struct StageServer: ~Copyable {
    private let place = InMemory()
    let keys: NodeKeys
    let puzzleBitCount: Int
    /// The limit in bytes on the activations queued on this node's stages, across all requests.
    let bufferByteLimit: Int
    var requests = OrderedTable<RequestID, StageRequest>()
    /// For each request, the sender that buffers this stage's output and passes it to the next
    /// stage. Mutate them in place: a copy would duplicate many megabytes.
    var senders = OrderedTable<RequestID, HopSender>()
    /// The model layers that this node has loaded, and so can run as stages. The node updates this
    /// when it loads or unloads layers.
    private var holdings: [Holding] = []
    /// Whether this node accepts new stages. False while its computer is not idle or the node is
    /// leaving.
    var acceptsStages = true
    private var servesOthers = true
    /// Further layers, which only the listed entries may use.
    public var reserved: (holdings: [Holding], entries: [NodeID]) = ([], [])
    /// The memory budget for the output activations that this node's stages keep for failover
    /// replay. `PipelineCore` sets it before each input.
    var budget = RowBudget(perRequest: 0, left: 0)
    /// The loaded models for which an entry has disputed this node's results since the driver last
    /// asked.
    private var disputedModels: [Digest] = []
    /// The stages that ended last, for observers.
    var ended: [(activity: StageActivity, steppedAt: Instant)] = []
    private var openedCount: UInt64 = 0
    var events: [PipelineEvent] = []
    var counters = PipelineCounters()

    init(keys: NodeKeys, puzzleBitCount: Int, bufferByteLimit: Int) {
        self.bufferByteLimit = bufferByteLimit
        self.keys = keys
        self.puzzleBitCount = puzzleBitCount
    }

    /// Sets which model layers this node has loaded, and whether it accepts new stages for them.
    ///
    /// - Parameter servesOthers: False if the layers are reserved for this node's own requests.
    public mutating func setHoldings(
        _ holdings: [Holding], acceptsStages: Bool, servesOthers: Bool = true
    ) {
        self.holdings = holdings
        self.acceptsStages = acceptsStages
        self.servesOthers = servesOthers
    }

    /// The number of inference requests for which this node is running a stage.
    public var stageCount: Int { requests.count }

    /// The entry of each request for which this node is running a stage.
    public var entries: [NodeID] { requests.keys.map(\.entry) }

    /// The request, model and layers of each stage that this node is running.
    public var stages: [(request: RequestID, model: Digest, layers: LayerRange)] {
        requests.values.map { ($0.offer.request, $0.offer.model, $0.offer.layers) }
    }

    public func model(of id: RequestID) -> Digest? { requests[id]?.offer.model }

    public func hasEntry(with capability: Capabilities) -> Bool {
        requests.values.contains { $0.offer.entryRecord.capabilities.contains(capability) }
    }

    /// The number of inference requests for one model for which this node is running a stage.
    public func stageCount(of model: Digest) -> Int {
        requests.values.count { $0.offer.model == model }
    }

    /// The bytes of output activations that this node's stages keep for replay after a failover.
    public var keptByteCount: Int { senders.values.reduce(0) { $0 + $1.keptByteCount } }

    /// Removes and returns the models for which an entry has disputed this node's results.
    public mutating func takeDisputedModels() -> [Digest] {
        defer { disputedModels = [] }
        return disputedModels
    }

    /// Notes that a client has disputed a result of a model.
    public mutating func dispute(_ model: Digest) {
        guard !disputedModels.contains(model), disputedModels.count < Limits.modelsPerNode else {
            return
        }
        disputedModels.append(model)
    }

    mutating func emit(_ event: PipelineEvent) { events.append(event) }

    /// Handles the driver's result of work that a stage asked for, such as computing a step or
    /// allocating a KV cache.
    ///
    /// - Returns: Whether the request still exists. If not, its KV cache is no longer needed.
    mutating func finish(
        _ result: StageResult, at now: Instant, into outgoing: inout MessageQueue
    ) -> Bool {
        switch result {
        case .cacheOpened(let id, let refusal, let hasCachedRows, let statePartCount):
            requests.update(id) { $0.statePartCount = statePartCount }
            cacheOpened(id, refusal: refusal, hasCachedRows: hasCachedRows, into: &outgoing)
        case .cacheDropped(let id):
            // While the request is opening, the result refers to an earlier seat.
            if let request = requests[id], request.phase != .opening {
                abort(id, reason: .memory, into: &outgoing)
            }
        case .computed(let step, let output, let microseconds):
            computed(step, output: output, microseconds: microseconds, at: now, into: &outgoing)
        case .generated(let id, let seat, let progress):
            generated(progress, for: id, seat: seat, at: now, into: &outgoing)
        case .rowsNotKnown(let step): rowsNotKnown(step, into: &outgoing)
        case .cacheExported(let id, let position, let end, let bytes):
            cacheExported(id, from: position, upTo: end, bytes: bytes, into: &outgoing)
        case .prefixRestored(let id, let count): prefixRestored(id, count: count, into: &outgoing)
        case .blocksMissing: break
        case .cacheImported(let id, let position):
            cacheImported(id, position: position, into: &outgoing)
        }
        return requests.contains(result.request)
    }

    private mutating func remove(_ id: RequestID) -> StageRequest? {
        noteEnd(of: id)
        senders[id] = nil
        return requests.remove(id)
    }

    // MARK: messages

    mutating func receive(
        _ kind: MessageKind, _ reader: inout ByteReader, _ bytes: [UInt8], from peer: NodeID,
        at now: Instant, into outgoing: inout MessageQueue
    ) throws(WireError) {
        switch kind {
        case .step, .replay, .hashedStep:
            receiveRows(try Step(from: &reader, kind), from: peer, at: now, into: &outgoing)
        case .generate:
            receiveOrder(try GenerationOrder(from: &reader), from: peer, at: now, into: &outgoing)
        case .relinkStage:
            receiveRelink(try StageRelink(from: &reader), from: peer, at: now, into: &outgoing)
        case .tagRows: receiveTags(try RowTags(from: &reader), from: peer)
        case .beginMigration:
            let message = try BeginMigration(from: &reader)
            receiveBeginMigration(message, from: peer, into: &outgoing)
        case .cachePart:
            receiveCachePart(try CachePart(from: &reader), from: peer, at: now, into: &outgoing)
        case .endMigration:
            receiveEndMigration(try EndMigration(from: &reader), from: peer, into: &outgoing)
        default:
            let message = try SeatMessage(from: &reader, kind)
            try receive(message, kind, from: peer, at: now, into: &outgoing)
        }
    }

    /// Handles a control message to a stage from its entry, the next stage, or the node that it is
    /// migrating to.
    mutating func receive(
        _ message: SeatMessage, _ kind: MessageKind, from peer: NodeID, at now: Instant,
        into outgoing: inout MessageQueue
    ) throws(WireError) {
        switch kind {
        case .askTestimony: testify(message, to: peer, into: &outgoing)
        case .cancel: receiveCancel(message, from: peer)
        case .halt: if request(of: message, from: peer) != nil { halt(message.request) }
        case .askStage: receiveQuestion(message, from: peer, at: now, into: &outgoing)
        case .replayTaken: receiveReplayTaken(message, from: peer, into: &outgoing)
        case .cacheTaken: receiveCacheTaken(message, from: peer, into: &outgoing)
        case .rowsWanted: receiveRowsWanted(message, from: peer, into: &outgoing)
        default: throw .invalid
        }
    }

    // MARK: time

    var nextDeadline: Instant {
        var earliest = Instant.never
        for request in requests.values {
            earliest = min(earliest, request.deadline)
            guard let migration = request.migrationOut else { continue }
            let next =
                migration.isFrozen ? migration.until : min(migration.computeUntil, migration.until)
            earliest = min(earliest, next)
        }
        return earliest
    }

    mutating func fire(at now: Instant, into outgoing: inout MessageQueue) {
        expireStages(at: now)
        expireMigrations(at: now, into: &outgoing)
    }

    /// Aborts all stages on this node and refuses new ones, because its computer is no longer idle
    /// or the node is leaving.
    public mutating func refuseAll(into outgoing: inout MessageQueue) {
        acceptsStages = false
        while let id = requests.keys.last { abort(id, reason: .leaving, into: &outgoing) }
    }

    // MARK: becoming a stage

    mutating func receiveOffer(
        _ reader: inout ByteReader, _ bytes: [UInt8], from party: Party,
        refusal: RefusalReason?, at now: Instant, into outgoing: inout MessageQueue
    ) throws(WireError) {
        var offer = try StageOffer(from: &reader)
        offer.party = party
        offer.isEntryLocal = party.isLoopback || party.peer == keys.id
        let entry = offer.entryRecord
        guard entry.id == party.peer else {
            counters.wrongSender += 1
            return
        }
        // The session authenticates the sender, so a refusal needs no signature check.
        let digest = StageAnswer.digest(ofOffer: bytes)
        if let reason = acceptsStages ? refusal ?? refusalReason(for: offer) : .leaving {
            return answer(offer, digest: digest, refusal: reason, into: &outgoing)
        }
        guard entry.isAuthentic(suite: keys.suite, puzzleBitCount: puzzleBitCount),
            offer.next.record?.isAuthentic(suite: keys.suite, puzzleBitCount: puzzleBitCount)
                ?? true,
            isSigned(bytes, by: entry.signingKey, suite: keys.suite)
        else {
            counters.unsigned += 1
            return
        }
        let place = Place(of: party, terms: offer.terms, at: now)
        guard requests.contains(offer.request) || makePlace(for: place, at: now, into: &outgoing)
        else { return answer(offer, digest: digest, refusal: .busy, into: &outgoing) }
        if remove(offer.request) != nil { emit(.stage(.closeCache(offer.request))) }
        openedCount += 1
        requests[offer.request] = StageRequest(
            offer, number: openedCount, digest: digest, place: place,
            tableByteCount: tableGrant(for: offer),
            deadline: now + PipelineSettings.stageIdleTimeout)
        var sender = HopSender(
            offer.request, seat: offer.seat, hop: offer.next, precision: offer.precision,
            hasImageValues: offer.hasImageValues)
        sender.beginHashing(
            PrefixHashes(
                entry: entry.id, model: offer.model, layer: offer.layers.upper,
                precision: offer.precision))
        senders[offer.request] = sender
        if let next = offer.next.record { emit(.meet(next)) }
        emit(.stage(.openCache(offer)))
    }

    private func refusalReason(for offer: StageOffer) -> RefusalReason? {
        let known = requests[offer.request]
        // A node appears once per chain. It can be its own neighbor only as the entry.
        guard known.map({ $0.seat < offer.seat }) ?? true,
            offer.next.record?.id != keys.id,
            offer.previousSeat == 0 || offer.previous != keys.id
        else { return .badOffer }
        let records = [offer.entryRecord, offer.next.record].compactMap { $0 }
        guard records.allSatisfy({ $0.computes(offer.precision) }) else { return .badOffer }
        let own = reserved.entries.contains(offer.request.entry) ? reserved.holdings : []
        let isHeld = (holdings + own).contains {
            $0.model == offer.model && $0.layers.contains(offer.layers)
        }
        guard isHeld, servesOthers || offer.request.entry == keys.id else { return .layersNotHeld }
        return exceedsLoadLimit(of: offer) ? .busy : nil
    }

    private mutating func answer(
        _ offer: StageOffer, digest: Digest, refusal: RefusalReason?, hasCachedRows: Bool = false,
        into outgoing: inout MessageQueue
    ) {
        if refusal == nil { counters.stagesOpened += 1 } else { counters.stagesRefused += 1 }
        let answer = StageAnswer(
            number: offer.request.number, seat: offer.seat, offerDigest: digest, refusal: refusal,
            hasCachedRows: hasCachedRows,
            tableByteCount: requests[offer.request]?.unpacker.grantedByteCount)
        outgoing.send(answer.encode(keys: keys), to: offer.request.entry)
    }

    /// Answers an entry's offer to run a stage, once the driver has allocated the KV cache or
    /// refused to.
    ///
    /// - Parameter hasCachedRows: Whether the prefix cache has data from this entry.
    private mutating func cacheOpened(
        _ id: RequestID, refusal: RefusalReason?, hasCachedRows: Bool,
        into outgoing: inout MessageQueue
    ) {
        guard let request = requests[id], request.phase == .opening else { return }
        if let refusal {
            _ = remove(id)
            answer(request.offer, digest: request.offerDigest, refusal: refusal, into: &outgoing)
            return
        }
        requests.update(id) { $0.phase = .ready }
        answer(
            request.offer, digest: request.offerDigest, refusal: nil, hasCachedRows: hasCachedRows,
            into: &outgoing)
        runNext(of: id, into: &outgoing)
    }

    // MARK: running steps

    /// Expands and queues compactly encoded activations from the previous stage, for a step or a
    /// failover replay.
    mutating func receivePacked(
        _ packed: PackedStep, from peer: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) throws(WireError) {
        let id = packed.step.request
        guard let request = requests[id], request.previous == peer,
            request.previousSeat == packed.step.seat
        else { return receiveRows(packed.step, from: peer, at: now, into: &outgoing) }
        guard makeRoom(for: packed.byteCount, of: id, into: &outgoing) else { return }
        var steps = Result<[Step], WireError>.success([])
        requests.update(id) { request in
            steps = Result { () throws(WireError) in
                try request.unpacker.take(packed, width: request.offer.hiddenSize)
            }
        }
        for step in try steps.get() { receiveRows(step, from: peer, at: now, into: &outgoing) }
    }

    /// Validates and queues activations from the previous stage, for a step or a failover replay.
    mutating func receiveRows(
        _ step: Step, from peer: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        let id = step.request
        guard let request = requests[id] else {
            counters.unknownRequests += 1
            // The entry may still be alive, and must not wait for a step that will never run.
            let failure = StepFailure(id, seat: 0, reason: .unknownRequest)
            outgoing.send(failure.encode(), to: id.entry)
            return
        }
        guard request.previous == peer, request.previousSeat == step.seat else {
            counters.wrongSender += 1
            return
        }
        guard step.isHashed || step.rows.count == step.rowCount * request.offer.hiddenSize * 4,
            step.rowCount <= request.offer.stepRowLimit, step.end <= request.offer.positionLimit
        else {
            counters.malformed += 1
            return
        }
        guard !isOld(step, for: request) else {
            counters.oldRows += 1
            if step.isReplay { confirmReplay(step, of: request, into: &outgoing) }
            return
        }
        let waitingCount = step.isReplay ? request.waitingReplays.count : request.waiting.count
        let limit = step.isReplay ? PipelineSettings.replayWindowCount : Limits.stepsQueued
        guard waitingCount < limit || request.waiting[step.index]?.isHashed == true else {
            counters.stepsRefused += 1
            abort(id, reason: .busy, into: &outgoing)
            return
        }
        guard makeRoom(for: step.rows.count, of: id, into: &outgoing) else { return }
        requests.update(id) { request in
            if step.isReplay {
                request.waitingReplays[step.position] = step
            } else {
                request.waiting[step.index] = step
            }
            request.deadline = now + PipelineSettings.stageIdleTimeout
        }
        runNext(of: id, into: &outgoing)
    }

    /// Whether incoming activations, for a step or a failover replay, duplicate ones that this
    /// stage has run or queued.
    private func isOld(_ step: Step, for request: StageRequest) -> Bool {
        if step.isReplay {
            let known = request.waitingReplays[step.position]
            return step.end <= request.position || !request.isRebuilding
                || (known?.end ?? 0) >= step.end
        }
        return request.isOld(step)
    }

    /// Hands a request's queued steps to the driver to compute: one to run now and one to follow
    /// it.
    mutating func runNext(of id: RequestID, into outgoing: inout MessageQueue) {
        guard let request = requests[id], request.phase != .opening,
            request.migrationIn == nil, request.migrationOut?.isFrozen != true
        else { return }
        var next: Step?
        if request.phase == .ready {
            requests.update(id) { request in
                next = request.takeNext()
                guard let step = next else { return }
                request.begin(at: step.position, isHashed: step.isHashed)
                if step.isReplay { request.lastStart = step.end }
            }
            guard let step = next, hand(step, of: id, into: &outgoing) else { return }
        }
        requests.update(id) { next = $0.takeFollowing() }
        if let next { _ = hand(next, of: id, into: &outgoing) }
    }

    /// Asks the driver to run this stage's layers on a step. Returns false if the stage was aborted
    /// instead.
    private mutating func hand(_ step: Step, of id: RequestID, into outgoing: inout MessageQueue)
        -> Bool
    {
        guard isAheadOfSuccessor(step.position, of: id, into: &outgoing),
            let offer = requests[id]?.offer
        else { return false }
        var step = step
        requests.update(id) { $0.handedByteCount += step.rows.count }
        step.seat = offer.seat
        step.isLast = senders[id]?.hop.record == nil
        emit(.stage(.compute(offer, step)))
        return true
    }

    /// Aborts a migrating stage and returns false if a step would overwrite KV cache positions that
    /// were already sent to the node taking over. Only the first rollback of a tentative step can.
    /// Positions that are still being exported will be exported again.
    private mutating func isAheadOfSuccessor(
        _ position: Int, of id: RequestID, into outgoing: inout MessageQueue
    ) -> Bool {
        guard let migration = requests[id]?.migrationOut else { return true }
        guard position >= migration.sentPosition else {
            abort(id, reason: .leaving, into: &outgoing)
            return false
        }
        if let export = migration.export, position < export.end {
            requests.update(id) { $0.migrationOut?.export?.isOverwritten = true }
        }
        return true
    }

    /// Handles a step that the driver has run through this stage's layers, and forwards its output.
    /// `output` is nil if the step did not complete.
    private mutating func computed(
        _ step: Step, output: [UInt8]?, microseconds: UInt32, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        let id = step.request
        guard let request = requests[id], request.seat == step.seat else { return }
        // An order's step comes back only if the driver has lost the KV cache.
        if request.phase == .generating { return abort(id, reason: .memory, into: &outgoing) }
        guard request.phase == .computing(position: step.position) else { return }
        guard let output else {
            // During a migration, the step was abandoned for the owner. The successor runs it.
            guard request.migrationOut != nil else {
                abort(id, reason: .computeFailed, into: &outgoing)
                return
            }
            requests.update(id) { request in
                request.begin(at: nil)
                // The positions that the step was overwriting are no longer valid.
                request.position = min(request.position, step.position)
                request.migrationOut?.isFrozen = true
            }
            senders.update(id) { $0.cut(at: step.position) }
            continueMigration(id, into: &outgoing)
            return
        }
        precondition(output.count == step.outputCount * request.offer.hiddenSize * 4)
        counters.stepsRun += 1
        let counted = CountedStep(
            index: step.index, positions: step.position..<step.end, isCached: step.isHashed,
            isReplay: step.isReplay)
        emit(.computed(id, [counted]))
        requests.update(id) { request in
            request.transcript.add(step, output: output)
            request.receipt.add(step, request.transcript, microseconds: microseconds)
            request.handedByteCount -= step.rows.count
            request.place.use(at: now)
            request.position = step.end
            if !step.isReplay { request.nextStepIndex = step.index + 1 }
            // The step's activations may have arrived while its hashes were being looked up.
            if step.isHashed { request.waiting[step.index] = nil }
            if step.resultCount > 0, !request.hasRunPrompt { request.promptEnd = step.end }
            request.steppedAt = now
            request.begin(at: request.followingPosition)
            request.deadline = now + PipelineSettings.stageIdleTimeout
        }
        if step.isReplay { confirmReplay(step, of: request, into: &outgoing) }
        if !request.hasRunPrompt, step.resultCount > 0, step.cachedRowCount > 0 {
            let report = SeatMessage(id, seat: request.seat, number: step.cachedRowCount)
            outgoing.send(report.encode(.rowsCached), to: id.entry)
        }
        sendOn(
            step.result(output, microseconds: microseconds), mayBeCached: step.isHashed, of: id,
            into: &outgoing)
        if let following = request.followingPosition {
            guard isAheadOfSuccessor(following, of: id, into: &outgoing) else { return }
        }
        runNext(of: id, into: &outgoing)
        continueMigration(id, into: &outgoing)
    }

    /// Handles a prefix cache miss by asking the previous stage for the step's activations.
    private mutating func rowsNotKnown(_ step: Step, into outgoing: inout MessageQueue) {
        let id = step.request
        guard let request = requests[id], request.seat == step.seat, step.isHashed,
            request.phase == .computing(position: step.position)
        else { return }
        var isHere = false
        requests.update(id) { request in
            isHere = request.forgetHashes()
            // The positions that the step was overwriting are no longer valid.
            request.position = min(request.position, step.position)
        }
        if !isHere {
            let message = SeatMessage(id, seat: request.previousSeat, number: step.index)
            outgoing.send(message.encode(.rowsWanted), to: request.previous)
        }
        runNext(of: id, into: &outgoing)
        continueMigration(id, into: &outgoing)
    }

    /// Handles a prefix cache miss at the next stage, which got only hashes for a step and now
    /// needs the activations of that step and all later ones.
    private mutating func receiveRowsWanted(
        _ message: SeatMessage, from peer: NodeID, into outgoing: inout MessageQueue
    ) {
        let id = message.request
        guard requests[id]?.seat == message.seat, senders[id]?.hop.record?.id == peer else {
            counters.unknownRequests += 1
            return
        }
        var outcome = HopSender.WishOutcome.unasked
        senders.update(id) { outcome = $0.sendRows(from: message.number, into: &outgoing) }
        switch outcome {
        case .sent: counters.hashesUnknown += 1
        case .unasked: counters.oldRows += 1
        case .notKept: reportRowsNotKept(id, into: &outgoing)
        }
    }

    // MARK: forwarding and relinking

    /// Buffers this stage's output activations for failover, and forwards them unless the next
    /// stage already has them.
    ///
    /// - Parameter mayBeCached: Whether the step was a prefix cache hit here, and so may be one
    ///   there too.
    private mutating func sendOn(
        _ result: Step, mayBeCached: Bool, of id: RequestID, into outgoing: inout MessageQueue
    ) {
        var (budget, hashCount, isServed) = (budget, 0, true)
        senders.update(id) { sender in
            hashCount = sender.send(result, mayBeCached: mayBeCached, &budget, into: &outgoing)
            isServed = sender.replay(into: &outgoing)
        }
        self.budget = budget
        counters.rowsHashed += UInt64(hashCount)
        if !isServed { reportRowsNotKept(id, into: &outgoing) }
    }

    private func reportRowsNotKept(_ id: RequestID, into outgoing: inout MessageQueue) {
        guard let seat = requests[id]?.seat else { return }
        let failure = StepFailure(id, seat: seat, reason: .rowsNotKept)
        outgoing.send(failure.encode(), to: id.entry)
    }

    /// Handles the entry's notice that this stage has a new previous or next stage in the chain.
    /// Notices can arrive out of order, but a later neighbor always has a higher seat.
    mutating func receiveRelink(
        _ relink: StageRelink, from peer: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        let id = relink.request
        guard let known = request(of: SeatMessage(id, seat: relink.seat), from: peer)?.previousSeat
        else {
            counters.unknownRequests += 1
            return
        }
        requests.update(id) { $0.deadline = now + PipelineSettings.stageIdleTimeout }
        switch relink.side {
        case .previous(let node, let seat):
            requests.update(id) { request in
                guard seat >= known else { return }
                request.previous = node
                request.previousSeat = seat
                // The new predecessor will resend them.
                request.waitingReplays = OrderedTable()
            }
            let reply = SeatMessage(id, seat: relink.seat, number: max(seat, known))
            outgoing.send(reply.encode(.stageRelinked), to: peer)
        case .next(let hop):
            let isAuthentic =
                hop.record?.isAuthentic(suite: keys.suite, puzzleBitCount: puzzleBitCount) ?? true
            guard isAuthentic, hop.record?.id != keys.id else {
                counters.unsigned += 1
                return
            }
            // Only the last stage sends to the entry, and it buffers only the requested results.
            guard (hop.record == nil) == (senders[id]?.hop.record == nil) else {
                counters.malformed += 1
                return
            }
            guard hop.seat >= senders[id]?.hop.seat ?? 0 else { return }
            if let record = hop.record { emit(.meet(record)) }
            var isServed = true
            senders.update(id) { isServed = $0.aim(at: hop, into: &outgoing) }
            if !isServed { reportRowsNotKept(id, into: &outgoing) }
        }
    }

    /// Tells the previous stage that the activations it replayed to rebuild this stage's KV cache
    /// have been run or were not needed.
    func confirmReplay(_ step: Step, of request: StageRequest, into outgoing: inout MessageQueue) {
        let message = SeatMessage(
            request.offer.request, seat: request.previousSeat, number: step.end)
        outgoing.send(message.encode(.replayTaken), to: request.previous)
    }

    /// Handles the next stage's confirmation that it has rebuilt part of its KV cache from replayed
    /// activations, and replays more.
    mutating func receiveReplayTaken(
        _ message: SeatMessage, from peer: NodeID, into outgoing: inout MessageQueue
    ) {
        let id = message.request
        guard requests[id]?.seat == message.seat, senders[id]?.hop.record?.id == peer else {
            counters.unknownRequests += 1
            return
        }
        var isServed = true
        senders.update(id) {
            isServed = $0.confirmReplay(upTo: message.number, into: &outgoing)
        }
        if !isServed { reportRowsNotKept(id, into: &outgoing) }
    }

    /// Answers an entry's query for this stage's progress in a request. The query also serves as a
    /// keepalive.
    mutating func receiveQuestion(
        _ message: SeatMessage, from peer: NodeID, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        guard message.request.entry == peer else {
            counters.wrongSender += 1
            return
        }
        requests.update(message.request) { $0.deadline = now + PipelineSettings.stageIdleTimeout }
        let unknown = StageStatus(
            request: message.request, seat: message.seat, phase: .unknown, nextStepIndex: 0,
            position: 0)
        let status = request(of: message, from: peer)?.status ?? unknown
        outgoing.send(status.encode(), to: peer)
    }

    /// Handles the loss of a peer's session on this node's stages. Drops the requests that the peer
    /// was the entry of, and reports it to the entry wherever it was the next stage.
    mutating func peerLost(_ peer: NodeID, into outgoing: inout MessageQueue) {
        for id in requests.keys {
            guard let request = requests[id] else { continue }
            if id.entry == peer {
                counters.stagesExpired += 1
                forget(id)
            } else if let hop = senders[id]?.hop, hop.record?.id == peer {
                let failure = StepFailure(
                    id, seat: request.seat, reason: .nextUnreachable, nextSeat: hop.seat)
                outgoing.send(failure.encode(), to: id.entry)
            }
        }
    }

    // MARK: ending

    mutating func receiveClose(
        _ message: SeatMessage, from peer: NodeID, paths: PathLookup,
        into outgoing: inout MessageQueue
    ) {
        guard let request = request(of: message, from: peer) else { return }
        let next = senders[message.request]?.hop.record?.id ?? peer
        if request.offer.entryRecord.isLinkAware, let path = paths(next) {
            let report = HopReport(message.request, from: keys.id, to: next, path: path)
            outgoing.send(report.encode(), to: peer)
        }
        outgoing.send(request.receipt.encode(keys: keys), to: peer)
        forget(message.request)
    }

    /// Ends a request on this stage, and sends the entry a signed statement of the activations
    /// received and produced. A stage whose KV cache comes from migration, tags or an order has no
    /// such record, and sends none.
    private mutating func testify(
        _ message: SeatMessage, to peer: NodeID, into outgoing: inout MessageQueue
    ) {
        guard let request = request(of: message, from: peer) else { return }
        let offer = request.offer
        dispute(offer.model)
        if offer.source == nil, request.taggedCount == 0, request.order == nil {
            let testimony = Attestation(
                request: offer.request, model: offer.model, layers: offer.layers,
                positionLimit: offer.positionLimit, precision: offer.precision,
                transcript: request.transcript, keys: keys)
            outgoing.send(testimony.encoded, to: peer)
        }
        forget(message.request)
    }

    mutating func receiveCancel(_ message: SeatMessage, from peer: NodeID) {
        guard request(of: message, from: peer) != nil else { return }
        forget(message.request)
    }

    /// This stage's state for the request that a control message refers to; nil unless `peer` is
    /// its entry and the message has the current stage number.
    func request(of message: SeatMessage, from peer: NodeID) -> StageRequest? {
        guard message.request.entry == peer, let request = requests[message.request],
            request.seat == message.seat
        else { return nil }
        return request
    }

    /// Removes a request from this stage and tells the driver to free its KV cache.
    mutating func forget(_ id: RequestID) {
        guard remove(id) != nil else { return }
        emit(.stage(.closeCache(id)))
    }

    /// Ends this node's part in a request and tells the entry why.
    public mutating func abort(
        _ id: RequestID, reason: RefusalReason, into outgoing: inout MessageQueue
    ) {
        guard let seat = requests[id]?.seat else { return }
        forget(id)
        outgoing.send(StepFailure(id, seat: seat, reason: reason).encode(), to: id.entry)
    }

    mutating func expireStages(at now: Instant) {
        for id in requests.keys {
            guard let request = requests[id], request.deadline <= now else { continue }
            counters.stagesExpired += 1
            forget(id)
        }
    }
}
