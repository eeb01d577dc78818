internal import Identity
public import Primitives
public import Wire

/// The side that serves: this node as a stage of other nodes' requests, and of its own.
///
/// It takes offers, runs steps in their order and sends results to the next stage. It never
/// computes: `StageWork` is for the shell (or a simulated one), which answers with `StageResult`.
/// StageMigration.swift has how a stage that leaves hands its KV cache to another node.
public struct StageServer: ~Copyable {
    private let place = InMemory()
    let keys: NodeKeys
    let puzzleBitCount: Int
    /// For rows that wait to be run, of all requests together.
    let bufferByteLimit: Int
    var requests = OrderedTable<RequestID, StageRequest>()
    /// Towards the next stages. Changed in place only: copies would double many megabytes.
    var senders = OrderedTable<RequestID, HopSender>()
    /// What can be computed here; set by the node when layers are loaded or given up.
    private var holdings: [Holding] = []
    /// False while the owner is back or the node is leaving: nothing new is taken.
    var acceptsStages = true
    private var servesOthers = true
    /// What may be kept to be sent again; `PipelineCore` sets it before each input.
    var budget = RowBudget(perRequest: 0, left: 0)
    var events: [PipelineEvent] = []
    var counters = PipelineCounters()

    init(keys: NodeKeys, puzzleBitCount: Int, bufferByteLimit: Int) {
        self.bufferByteLimit = bufferByteLimit
        self.keys = keys
        self.puzzleBitCount = puzzleBitCount
    }

    /// - Parameter servesOthers: false where the layers are for this node's own requests alone.
    public mutating func setHoldings(
        _ holdings: [Holding], acceptsStages: Bool, servesOthers: Bool = true
    ) {
        self.holdings = holdings
        self.acceptsStages = acceptsStages
        self.servesOthers = servesOthers
    }

    /// Requests being served here.
    public var stageCount: Int { requests.count }

    /// Requests that this node serves as a stage of one model.
    public func stageCount(of model: Digest) -> Int {
        requests.values.count { $0.offer.model == model }
    }

    /// Bytes of rows kept to be sent again.
    public var keptByteCount: Int { senders.values.reduce(0) { $0 + $1.keptByteCount } }

    mutating func emit(_ event: PipelineEvent) { events.append(event) }

    /// The shell has done what it was asked to do.
    ///
    /// - Returns: whether the request is here still; its KV cache is for nobody otherwise.
    mutating func finish(
        _ result: StageResult, at now: Instant, into outgoing: inout MessageQueue
    ) -> Bool {
        switch result {
        case .cacheOpened(let id, let refusal, let hasCachedRows, let statePartCount):
            requests.update(id) { $0.statePartCount = statePartCount }
            cacheOpened(id, refusal: refusal, hasCachedRows: hasCachedRows, into: &outgoing)
        case .cacheDropped(let id):
            // While it opens, the word is about an earlier seat.
            if let request = requests[id], request.phase != .opening {
                abort(id, reason: .memory, into: &outgoing)
            }
        case .computed(let step, let output, let microseconds):
            computed(step, output: output, microseconds: microseconds, at: now, into: &outgoing)
        case .rowsNotKnown(let step): rowsNotKnown(step, into: &outgoing)
        case .cacheExported(let id, let position, let end, let bytes):
            cacheExported(id, from: position, upTo: end, bytes: bytes, into: &outgoing)
        case .cacheImported(let id, let position):
            cacheImported(id, position: position, into: &outgoing)
        }
        return requests.contains(result.request)
    }

    private mutating func remove(_ id: RequestID) -> StageRequest? {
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
        case .relinkStage:
            receiveRelink(try StageRelink(from: &reader), from: peer, at: now, into: &outgoing)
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

    /// A message of a few numbers: from the entry, or from the next stage about the rows it got.
    mutating func receive(
        _ message: SeatMessage, _ kind: MessageKind, from peer: NodeID, at now: Instant,
        into outgoing: inout MessageQueue
    ) throws(WireError) {
        switch kind {
        case .askTestimony: testify(message, to: peer, into: &outgoing)
        case .cancel: receiveCancel(message, from: peer)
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

    /// Every stage of this node ends: the owner is back, or the node is leaving.
    public mutating func refuseAll(into outgoing: inout MessageQueue) {
        acceptsStages = false
        while let id = requests.keys.last { abort(id, reason: .leaving, into: &outgoing) }
    }

    // MARK: becoming a stage

    mutating func receiveOffer(
        _ reader: inout ByteReader, _ bytes: [UInt8], from party: Party, at now: Instant,
        into outgoing: inout MessageQueue
    ) throws(WireError) {
        var offer = try StageOffer(from: &reader)
        offer.party = party
        let entry = offer.entryRecord
        guard entry.id == party.peer else {
            counters.wrongSender += 1
            return
        }
        // The session has proven who asks: what is refused anyway needs no signature checked.
        let digest = StageAnswer.digest(ofOffer: bytes)
        if let reason = refusalReason(for: offer) {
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
        guard requests.contains(offer.request) || makePlace(for: party, at: now, into: &outgoing)
        else { return answer(offer, digest: digest, refusal: .busy, into: &outgoing) }
        if remove(offer.request) != nil { emit(.stage(.closeCache(offer.request))) }
        requests[offer.request] = StageRequest(
            offer, digest: digest, place: Place(of: party, at: now),
            tableByteCount: tableGrant(for: offer),
            deadline: now + PipelineSettings.stageIdleTimeout)
        var sender = HopSender(
            offer.request, seat: offer.seat, hop: offer.next, activations: offer.activations)
        sender.beginHashing(
            PrefixHashes(
                entry: entry.id, model: offer.model, layer: offer.layers.upper,
                activations: offer.activations))
        senders[offer.request] = sender
        if let next = offer.next.record { emit(.meet(next)) }
        emit(.stage(.openCache(offer)))
    }

    private func refusalReason(for offer: StageOffer) -> RefusalReason? {
        guard acceptsStages else { return .leaving }
        let known = requests[offer.request]
        // A node stands once in a chain; beside itself only where it is the entry as well.
        guard known.map({ $0.seat < offer.seat }) ?? true,
            offer.next.record?.id != keys.id,
            offer.previousSeat == 0 || offer.previous != keys.id
        else { return .badOffer }
        let records = [offer.entryRecord, offer.next.record].compactMap { $0 }
        guard records.allSatisfy({ $0.computes(offer.activations) }) else { return .badOffer }
        let isHeld = holdings.contains {
            $0.model == offer.model && $0.layers.contains(offer.layers)
        }
        return isHeld && (servesOthers || offer.request.entry == keys.id) ? nil : .layersNotHeld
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

    /// The shell made room for the request's KV cache, or says why not.
    ///
    /// - Parameter hasCachedRows: whether it has cached what came of earlier rows of the entry.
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

    /// A packed step or replay, from the stage before.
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

    /// A step or a replay, from the stage before.
    mutating func receiveRows(
        _ step: Step, from peer: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        let id = step.request
        guard let request = requests[id] else {
            counters.unknownRequests += 1
            // The entry may live on: it must not wait for rows that nobody runs.
            let failure = StepFailure(id, seat: 0, reason: .unknownRequest)
            outgoing.send(failure.encode(), to: id.entry)
            return
        }
        guard request.previous == peer, request.previousSeat == step.seat else {
            counters.wrongSender += 1
            return
        }
        guard step.isHashed || step.rows.count == step.rowCount * request.offer.hiddenSize * 4,
            step.end <= request.offer.positionLimit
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
        let limit = step.isReplay ? PipelineSettings.replayWindowCount : Limits.stepsInFlight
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

    /// Whether the stage has run these rows, or has them: sent again to be sure.
    private func isOld(_ step: Step, for request: StageRequest) -> Bool {
        if step.isReplay {
            let known = request.waitingReplays[step.position]
            return step.end <= request.position || !request.isRebuilding
                || (known?.end ?? 0) >= step.end
        }
        return request.isOld(step)
    }

    /// Hands the next rows to the shell, when they are there: one step to run, and one behind it.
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
                if step.isReplay { request.settledPosition = step.end }
            }
            guard let step = next, hand(step, of: id, into: &outgoing) else { return }
        }
        requests.update(id) { next = $0.takeFollowing() }
        if let next { _ = hand(next, of: id, into: &outgoing) }
    }

    /// Gives a step to the shell; false where the stage ends instead.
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

    /// No entry goes back behind a step whose result it had: a successor may have these positions.
    private mutating func isAheadOfSuccessor(
        _ position: Int, of id: RequestID, into outgoing: inout MessageQueue
    ) -> Bool {
        guard position >= requests[id]?.migrationOut?.sentPosition ?? 0 else {
            abort(id, reason: .leaving, into: &outgoing)
            return false
        }
        return true
    }

    /// The shell ran rows through the stage's layers; nil where it could not.
    private mutating func computed(
        _ step: Step, output: [UInt8]?, microseconds: UInt32, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        let id = step.request
        guard let request = requests[id], request.seat == step.seat,
            request.phase == .computing(position: step.position)
        else { return }
        guard let output else {
            // Abandoned, because the owner is back: the step is the successor's.
            guard request.migrationOut != nil else {
                abort(id, reason: .computeFailed, into: &outgoing)
                return
            }
            requests.update(id) { request in
                request.begin(at: nil)
                // What it was to overwrite is gone.
                request.position = min(request.position, step.position)
                request.migrationOut?.isFrozen = true
            }
            senders.update(id) { $0.cut(at: step.position) }
            continueMigration(id, into: &outgoing)
            return
        }
        precondition(output.count == step.outputCount * request.offer.hiddenSize * 4)
        counters.stepsRun += 1
        requests.update(id) { request in
            request.transcript.add(step, output: output)
            request.receipt.add(step, request.transcript, microseconds: microseconds)
            request.handedByteCount -= step.rows.count
            request.place.use(at: now)
            request.position = step.end
            if !step.isReplay { request.nextStepIndex = step.index + 1 }
            // Its rows may have come while its hashes were looked up.
            if step.isHashed { request.waiting[step.index] = nil }
            request.begin(at: request.followingPosition)
            request.deadline = now + PipelineSettings.stageIdleTimeout
        }
        if step.isReplay { confirmReplay(step, of: request, into: &outgoing) }
        sendOn(
            step.result(output, microseconds: microseconds), mayBeCached: step.isHashed, of: id,
            into: &outgoing)
        if let following = request.followingPosition {
            guard isAheadOfSuccessor(following, of: id, into: &outgoing) else { return }
        }
        runNext(of: id, into: &outgoing)
        continueMigration(id, into: &outgoing)
    }

    /// The shell has not kept the results of the rows whose hashes a step has: its sender is asked
    /// to send them.
    private mutating func rowsNotKnown(_ step: Step, into outgoing: inout MessageQueue) {
        let id = step.request
        guard let request = requests[id], request.seat == step.seat, step.isHashed,
            request.phase == .computing(position: step.position)
        else { return }
        var isHere = false
        requests.update(id) { request in
            isHere = request.forgetHashes()
            // What the step was to overwrite is gone.
            request.position = min(request.position, step.position)
        }
        if !isHere {
            let message = SeatMessage(id, seat: request.previousSeat, number: step.index)
            outgoing.send(message.encode(.rowsWanted), to: request.previous)
        }
        runNext(of: id, into: &outgoing)
        continueMigration(id, into: &outgoing)
    }

    /// The next stage wants the rows of a step that it only got the hashes of, and of those
    /// behind.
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

    // MARK: sending on, and to whom

    /// Keeps a result, and sends it on where the next stage lacks it.
    ///
    /// - Parameter mayBeCached: it was cached here, and may be cached there as well.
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

    /// The entry tells who stands beside this stage now.
    mutating func receiveRelink(
        _ relink: StageRelink, from peer: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        let id = relink.request
        guard request(of: SeatMessage(id, seat: relink.seat), from: peer) != nil else {
            counters.unknownRequests += 1
            return
        }
        requests.update(id) { $0.deadline = now + PipelineSettings.stageIdleTimeout }
        switch relink.side {
        case .previous(let node, let seat):
            requests.update(id) { request in
                request.previous = node
                request.previousSeat = seat
                // Whoever stands there now sends them again.
                request.waitingReplays = OrderedTable()
            }
            let reply = SeatMessage(id, seat: relink.seat, number: seat)
            outgoing.send(reply.encode(.stageRelinked), to: peer)
        case .next(let hop):
            let isAuthentic =
                hop.record?.isAuthentic(suite: keys.suite, puzzleBitCount: puzzleBitCount) ?? true
            guard isAuthentic, hop.record?.id != keys.id else {
                counters.unsigned += 1
                return
            }
            // Whose results go to the entry has the last layers, and keeps only what is wanted.
            guard (hop.record == nil) == (senders[id]?.hop.record == nil) else {
                counters.malformed += 1
                return
            }
            if let record = hop.record { emit(.meet(record)) }
            var isServed = true
            senders.update(id) { isServed = $0.aim(at: hop, into: &outgoing) }
            if !isServed { reportRowsNotKept(id, into: &outgoing) }
        }
    }

    /// Tells the stage before that a replay was run, or was not needed.
    func confirmReplay(_ step: Step, of request: StageRequest, into outgoing: inout MessageQueue) {
        let message = SeatMessage(
            request.offer.request, seat: request.previousSeat, number: step.end)
        outgoing.send(message.encode(.replayTaken), to: request.previous)
    }

    /// The next stage has run replayed rows: more may follow.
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

    /// The entry asks how far its request has come. The question also shows that the entry lives.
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

    /// A lost entry ends its stages here; a lost next stage is the entry's to replace.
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

    /// Ends a request with a testimony. A stage that was given its KV cache does not vouch for it.
    private mutating func testify(
        _ message: SeatMessage, to peer: NodeID, into outgoing: inout MessageQueue
    ) {
        guard let request = request(of: message, from: peer) else { return }
        let offer = request.offer
        if offer.source == nil {
            let testimony = Attestation(
                request: offer.request, model: offer.model, layers: offer.layers,
                positionLimit: offer.positionLimit, activations: offer.activations,
                transcript: request.transcript, keys: keys)
            outgoing.send(testimony.encoded, to: peer)
        }
        forget(message.request)
    }

    mutating func receiveCancel(_ message: SeatMessage, from peer: NodeID) {
        guard request(of: message, from: peer) != nil else { return }
        forget(message.request)
    }

    /// The request that its entry speaks of; nil where this node has another seat by now.
    func request(of message: SeatMessage, from peer: NodeID) -> StageRequest? {
        guard message.request.entry == peer, let request = requests[message.request],
            request.seat == message.seat
        else { return nil }
        return request
    }

    /// Forgets a request, and lets the shell free its KV cache.
    mutating func forget(_ id: RequestID) {
        guard remove(id) != nil else { return }
        emit(.stage(.closeCache(id)))
    }

    /// Ends this node's part in a request and tells the entry why.
    mutating func abort(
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
