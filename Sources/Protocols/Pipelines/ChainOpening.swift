internal import Identity
public import Primitives
internal import Wire

/// Chain setup at the entry, both for a new request and around replacement stages.
///
/// Each new stage accepts an offer to run its layers (`assign`, `receiveAnswer`). The downstream
/// stage then confirms its new predecessor. Only after that is the upstream stage told where to
/// send its results, and it resends whatever the new stage lacks (`connect`).
extension ChainClient {
    /// Opens an inference request by asking every stage of `chain` to run its layers. An `opened`
    /// or `broken` event follows.
    ///
    /// - Parameters:
    ///   - chain: Stages that cover all layers, in order.
    ///   - positionLimit: The maximum number of token positions in the request.
    ///   - imageValueCount: The floats that each token carries after the model's `hiddenSize`, to
    ///     tell layers about images.
    ///   - layerPatience: The extra time for each of its layers before a stage counts as stuck.
    public mutating func open(
        _ id: RequestID, model: Digest, chain: [StageAssignment], hiddenSize: Int,
        imageValueCount: Int = 0, positionLimit: Int, precision: Precision = .full,
        isLocal: Bool = false, layerPatience: Interval = .zero, customer: CustomerID = .owner,
        at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        precondition(!chain.isEmpty && chain.count <= Limits.chainStageCount)
        senders[id.number] = HopSender(
            id, seat: 0, hop: StageHop(record: chain[0].record, seat: 1), precision: precision,
            hasImageValues: imageValueCount > 0)
        var request = ClientRequest(
            id: id, model: model, hiddenSize: hiddenSize + imageValueCount,
            positionLimit: positionLimit, precision: precision,
            unpacker: RowUnpacker(grantedByteCount: nil, hasImageValues: imageValueCount > 0),
            askAt: now,
            idleDeadline: now + PipelineSettings.requestIdleTimeout)
        (request.isLocal, request.layerPatience) = (isLocal, layerPatience)
        request.customer = customer
        assign(0..<0, of: &request, with: chain, at: now, into: &outgoing)
        request.toldFirst = request.stages[0].seat
        requests[id.number] = request
    }

    // MARK: offers

    /// Replaces a range of stages in a request's chain, and asks the new ones to run their layers.
    mutating func assign(
        _ range: Range<Int>, of request: inout ClientRequest, with assignments: [StageAssignment],
        at now: Instant, into outgoing: inout MessageQueue
    ) {
        let resume = request.resumePoint(before: range.upperBound)
        let fresh = assignments.enumerated().map { offset, assignment in
            AssignedStage(seat: request.nextSeat + offset, assignment, resume: resume, at: now)
        }
        request.nextSeat += assignments.count
        request.stages.replaceSubrange(range, with: fresh)
        for place in range.lowerBound..<range.lowerBound + assignments.count {
            var stage = request.stages[place]
            offer(&stage, place, of: request, into: &outgoing)
            request.stages[place] = stage
        }
        request.askAt = now + request.timeout.forStep
    }

    /// Sends a node the entry's signed offer to run a stage of a request.
    ///
    /// - Parameter source: For a migration, the leaving stage that supplies the KV cache.
    func offer(
        _ stage: inout AssignedStage, _ place: Int, of request: ClientRequest,
        source: NodeID? = nil, into outgoing: inout MessageQueue
    ) {
        let previous = place > 0 ? request.stages[place - 1] : nil
        let next = request.hop(behind: place)
        let hasOwnCache = request.hasOwnCache(at: stage.record)
        var offer = StageOffer(
            request: request.id, entryRecord: record, model: request.model,
            layers: stage.layers, seat: stage.seat, hiddenSize: request.hiddenSize,
            positionLimit: request.positionLimit, resumeIndex: stage.resumeIndex,
            resumePosition: stage.resumePosition, previous: previous?.node ?? keys.id,
            previousSeat: previous?.seat ?? 0, next: next, source: source,
            allowsPrefixCache: allowsPrefixCache && hasOwnCache)
        if hasOwnCache { offer.customer = request.customer }
        offer.precision = request.precision
        if stage.record.capabilities.contains(.stageTerms) { offer.terms = stage.assignment.terms }
        offer.hasImageValues = request.hasImageValues
        let bytes = offer.encode(keys: keys)
        stage.offerDigest = StageAnswer.digest(ofOffer: bytes)
        stage.toldPrevious = offer.previousSeat
        stage.toldNext = next.seat
        outgoing.send(bytes, to: stage.node)
    }

    /// Handles, at the entry, a node's acceptance or refusal to run a stage of a request.
    mutating func receiveAnswer(
        _ answer: StageAnswer, _ bytes: [UInt8], from peer: NodeID, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        if successorAnswered(answer, bytes, from: peer, into: &outgoing) { return }
        guard var request = requests[answer.number],
            let place = request.index(ofSeat: answer.seat)
        else {
            counters.unknownRequests += 1
            return decline(answer, from: peer, into: &outgoing)
        }
        let stage = request.stages[place]
        guard stage.node == peer, answer.offerDigest == stage.offerDigest else {
            counters.wrongSender += 1
            return
        }
        guard isSigned(bytes, by: stage.record.signingKey, suite: keys.suite) else {
            counters.unsigned += 1
            return
        }
        guard stage.standing == .offered || stage.standing == .lost(.silent) else {
            if stage.isLost { decline(answer, from: peer, into: &outgoing) }
            return
        }
        if let reason = answer.refusal {
            guard !stage.isLost else { return }
            lose([place], .refused(reason), of: &request, at: now)
        } else {
            request.stages[place].standing = .serving
            request.stages[place].hasCachedRows =
                answer.hasCachedRows && request.hasOwnCache(at: stage.record)
            request.stages[place].tableByteCount = answer.tableByteCount
            request.stages[place].askedAt = nil
            request.stages[place].confirmedPrevious = stage.toldPrevious
        }
        requests[answer.number] = request
        connect(answer.number, at: now, into: &outgoing)
    }

    /// Cancels a stage that a node accepted but that the entry no longer needs, so that the node
    /// frees its resources.
    private func decline(
        _ answer: StageAnswer, from peer: NodeID, into outgoing: inout MessageQueue
    ) {
        guard answer.refusal == nil else { return }
        let id = RequestID(entry: keys.id, number: answer.number)
        outgoing.send(SeatMessage(id, seat: answer.seat).encode(.cancel), to: peer)
    }

    /// Handles a stage's confirmation that it now accepts activations from a new previous stage.
    mutating func receiveRelinked(
        _ message: SeatMessage, from peer: NodeID, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        let number = message.request.number
        guard message.request.entry == keys.id, var request = requests[number],
            let place = request.index(ofSeat: message.seat), request.stages[place].node == peer
        else {
            counters.unknownRequests += 1
            return
        }
        request.stages[place].askedAt = nil
        if request.stages[place].toldPrevious == message.number {
            request.stages[place].confirmedPrevious = message.number
        }
        requests[number] = request
        connect(number, at: now, into: &outgoing)
    }

    // MARK: connecting neighbors

    /// Links new stages into a request's chain: first the stage after each one confirms its new
    /// predecessor, then the stage before it is redirected. After that the request is running.
    mutating func connect(_ number: UInt64, at now: Instant, into outgoing: inout MessageQueue) {
        guard var request = requests[number], request.phase != .running,
            !request.stages.contains(where: \.isLost)
        else { return }
        tellPrevious(&request, into: &outgoing)
        let isReady = request.stages.indices.allSatisfy { place in
            let wanted = place == 0 ? 0 : request.stages[place - 1].seat
            return request.stages[place].isServing
                && request.stages[place].confirmedPrevious == wanted
        }
        guard isReady else {
            requests[number] = request
            return
        }
        let resumeIndex = request.resumePoint(before: 0).index
        guard request.search == nil, !request.mayRestoreLostCaches,
            request.order.map({ $0.order.seat == request.stages[0].seat }) ?? true,
            request.supportsTentativeSteps || request.history.lastTentativeIndex < resumeIndex
        else {
            // An older stage can't resend a step that a later one has overwritten, a search for a
            // prefix may have lost a question or an answer, and an order leaves nothing to replay.
            // Restoring is faster than a replay, but possible only before the first step.
            requests[number] = request
            return rewind(number, at: now)
        }
        tellNext(&request, into: &outgoing)
        let isRewound = request.isRewinding
        request.isRewinding = false
        let wasOpened = request.hasOpened
        request.hasOpened = true
        request.phase = .running
        request.askAt =
            now
            + (request.inFlight.isEmpty
                ? PipelineSettings.keepAliveInterval : request.timeout.forStep)
        request.idleDeadline =
            request.inFlight.isEmpty ? now + PipelineSettings.requestIdleTimeout : .never
        for index in request.inFlight.indices { request.inFlight[index].sentAt = now }
        for place in request.stages.indices where request.stages[place].proofIndex == .max {
            request.stages[place].proofIndex = request.nextStepIndex
        }
        let canServe = tellFirst(&request, into: &outgoing)
        requests[number] = request
        guard canServe else { return rewind(number, at: now) }
        if !wasOpened, request.stages[0].hasCachedRows {
            let hashes = PrefixHashes(
                entry: keys.id, model: request.model, layer: request.stages[0].layers.lower,
                precision: request.precision)
            senders.update(number) { $0.beginHashing(hashes) }
        }
        if wasOpened { counters.requestsRepaired += 1 }
        emit(wasOpened ? .repaired(request.id) : .opened(request.id))
        if isRewound { emit(.rewound(request.id)) }
    }

    /// Tells each stage whose predecessor in the chain has changed which node now sends it
    /// activations. Each one confirms.
    private func tellPrevious(_ request: inout ClientRequest, into outgoing: inout MessageQueue) {
        for place in request.stages.indices where request.stages[place].isServing {
            let previous = place > 0 ? request.stages[place - 1] : nil
            let seat = previous?.seat ?? 0
            guard request.stages[place].toldPrevious != seat else { continue }
            request.stages[place].toldPrevious = seat
            let relink = StageRelink(
                request: request.id, seat: request.stages[place].seat,
                side: .previous(previous?.node ?? keys.id, seat: seat))
            outgoing.send(relink.encode(), to: request.stages[place].node)
        }
    }

    /// Tells each stage whose next stage has changed where to send its activations. It then resends
    /// whatever the new recipient lacks.
    private func tellNext(_ request: inout ClientRequest, into outgoing: inout MessageQueue) {
        for place in request.stages.indices {
            let hop = request.hop(behind: place)
            guard request.stages[place].toldNext != hop.seat else { continue }
            request.stages[place].toldNext = hop.seat
            let relink = StageRelink(
                request: request.id, seat: request.stages[place].seat, side: .next(hop))
            outgoing.send(relink.encode(), to: request.stages[place].node)
        }
    }

    /// Resends the entry's buffered activations to a request's new first stage. Returns false if
    /// they are no longer buffered.
    private mutating func tellFirst(
        _ request: inout ClientRequest, into outgoing: inout MessageQueue
    ) -> Bool {
        let first = request.stages[0]
        if exchange(&request.tableSeat, with: first.seat) != first.seat {
            senders.update(request.id.number) { $0.beginTable(byteCount: first.tableByteCount) }
        }
        guard request.toldFirst != first.seat else { return true }
        request.toldFirst = first.seat
        guard request.order == nil else {
            request.sendOrder(into: &outgoing)
            return true
        }
        let hop = request.hop(behind: -1)
        var isServed = false
        senders.update(request.id.number) { isServed = $0.aim(at: hop, into: &outgoing) }
        return isServed
    }
}

extension ClientRequest {
    /// Where the stage at index `place` of a chain sends its output, and from which step on. Index
    /// -1 is the entry.
    func hop(behind place: Int) -> StageHop {
        guard place + 1 < stages.count else {
            return StageHop(record: nil, seat: 0, resumeIndex: resumePoint.index)
        }
        let next = stages[place + 1]
        return next.isRebuilt
            ? StageHop(
                record: next.record, seat: next.seat, resumeIndex: resumePoint.index)
            : StageHop(
                record: next.record, seat: next.seat, resumeIndex: next.resumeIndex,
                replayPosition: next.resumePosition)
    }
}
