internal import Identity
public import Primitives
internal import Wire

/// How a lost stage is noticed and replaced.
///
/// A stage is lost when it says so, when its session ends, when its path shows no sign of life
/// after a step is overdue, or when it makes no progress (`lose`). The node is told with `broken`
/// and names others with `replace`. They are offered their parts and connected as those of a new
/// chain (ChainOpening.swift).
extension ChainClient {
    // MARK: noticing

    /// A stage says that it can't go on, or that the one behind it is gone.
    mutating func receiveFailure(
        _ failure: StepFailure, from peer: NodeID, at now: Instant,
        into outgoing: inout MessageQueue
    ) {
        let number = failure.request.number
        guard failure.request.entry == keys.id, var request = requests[number] else {
            counters.unknownRequests += 1
            return
        }
        if failure.reason == .unknownRequest {
            // It may mean an earlier seat of that node: its answer will tell.
            request.askAt = now
            requests[number] = request
            return
        }
        guard let place = request.index(ofSeat: failure.seat), request.stages[place].node == peer
        else {
            counters.wrongSender += 1
            return
        }
        switch failure.reason {
        case .rowsNotKept:
            guard request.stages[place].isSuccessor else { return rewind(number, at: now) }
            // A successor got a KV cache, and not the rows that its source had sent. Whoever takes
            // its place, perhaps itself, makes them again from those of the stage before.
            lose([place], .givenUp, of: &request, at: now)
        case .nextUnreachable:
            guard place + 1 < request.stages.count,
                request.stages[place + 1].seat == failure.nextSeat
            else { return }
            guard !request.excusesHop(behind: place, at: now) else {
                // The session between the two has not survived an outage: a new one is made.
                request.stages[place].toldNext = nil
                request.disturb()
                requests[number] = request
                return connect(number, at: now, into: &outgoing)
            }
            // One neighbour's word is not enough: the accused is asked. A second one is believed.
            if request.stages[place + 1].accuser ?? failure.seat == failure.seat {
                request.stages[place + 1].accuser = failure.seat
                request.askAt = now
            } else {
                lose([place + 1], .unreachable, of: &request, at: now)
            }
        default: lose([place], .failed(failure.reason), of: &request, at: now)
        }
        requests[number] = request
    }

    /// The session with a peer ended.
    mutating func stagesLost(_ peer: NodeID, at now: Instant) {
        for number in requests.keys {
            guard var request = requests[number],
                let place = request.stages.firstIndex(where: { $0.node == peer && !$0.isLost })
            else { continue }
            lose([place], .unreachable, of: &request, at: now)
            requests[number] = request
        }
    }

    /// Stages that are silent or make no progress are lost; the others are asked again when it is
    /// time for that.
    mutating func checkStages(
        of number: UInt64, paths: PathLookup, at now: Instant, into outgoing: inout MessageQueue
    ) {
        guard var request = requests[number] else { return }
        request.updateSilenceDeadlines(paths)
        lose(request.silentPlaces(at: now), .silent, of: &request, at: now)
        lose(request.stuckPlaces(at: now), .stuck, of: &request, at: now)
        if request.askAt <= now {
            ask(&request, at: now, into: &outgoing)
            request.updateSilenceDeadlines(paths)
        }
        requests[number] = request
        successorsSilent(number, at: now, into: &outgoing)
    }

    /// Asks every stage how far it has come, also those that were silent before.
    private mutating func ask(
        _ request: inout ClientRequest, at now: Instant, into outgoing: inout MessageQueue
    ) {
        for place in request.stages.indices {
            switch request.stages[place].standing {
            case .lost(.silent): break
            case .lost: continue
            case .offered, .serving:
                request.stages[place].askedAt = request.stages[place].askedAt ?? now
            }
            let question = SeatMessage(request.id, seat: request.stages[place].seat)
            outgoing.send(question.encode(.askStage), to: request.stages[place].node)
        }
        if request.isWaiting { emit(.overdue(request.id)) }
        for old in request.successors.keys {
            request.successors.update(old) { $0.askedAt = $0.askedAt ?? now }
            guard let successor = request.successors[old] else { continue }
            let question = SeatMessage(request.id, seat: successor.seat)
            outgoing.send(question.encode(.askStage), to: successor.node)
        }
        request.askAt =
            now
            + (request.isWaiting
                ? PipelineSettings.askInterval : PipelineSettings.keepAliveInterval)
    }

    /// A stage answers how far it has come.
    mutating func receiveStatus(
        _ status: StageStatus, from peer: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) {
        if successorReported(status, from: peer, at: now, into: &outgoing) { return }
        let number = status.request.number
        guard status.request.entry == keys.id, var request = requests[number],
            let place = request.index(ofSeat: status.seat), request.stages[place].node == peer
        else {
            counters.unknownRequests += 1
            return
        }
        request.stages[place].askedAt = nil
        switch (request.stages[place].standing, status.phase) {
        case (.lost(.silent), .unknown) where request.hasOpened:
            // It is back without the request, so there is nothing to wait for.
            request.stages[place].standing = .serving
            lose([place], .failed(.unknownRequest), of: &request, at: now)
        // The question has overtaken the offer.
        case (.offered, .unknown), (.lost, .unknown): break
        case (.serving, .unknown):
            lose([place], .failed(.unknownRequest), of: &request, at: now)
        case (.lost(.silent), _):
            counters.stagesRevived += 1
            request.revive(place, isOpen: status.phase != .opening, at: now)
        case (.serving, _):
            // It lives, and the two can't work together: who said otherwise goes.
            guard place > 0, request.stages[place].accuser == request.stages[place - 1].seat else {
                break
            }
            lose([place - 1], .failed(.nextUnreachable), of: &request, at: now)
        default: break
        }
        request.note(status, of: place, at: now)
        requests[number] = request
        connect(number, at: now, into: &outgoing)
    }

    /// Takes stages out of service and tells the node, which names others with `replace`.
    mutating func lose(
        _ places: [Int], _ cause: LossCause, of request: inout ClientRequest, at now: Instant
    ) {
        let fresh = places.filter { !request.stages[$0].isLost }
        guard !fresh.isEmpty else { return }
        // Where many open requests at once, a stage may only be slow: it gets more time.
        if cause == .silent, !request.hasOpened { request.timeout.doubleAnswerTime() }
        for place in fresh {
            request.stages[place].standing = .lost(cause)
            request.stages[place].silentSince = request.stages[place].askedAt ?? now
            request.stages[place].askedAt = nil
        }
        request.disturb()
        // Where one is lost, others may be: they are asked at once.
        request.askAt = now
        counters.stagesLost += UInt64(fresh.count)
        let losses = fresh.map { place in
            StageLoss(
                node: request.stages[place].node, layers: request.stages[place].layers,
                cause: cause)
        }
        emit(.broken(request.id, losses))
    }

    /// Gives all stages up: rows that a new stage needs are kept nowhere, so that every position is
    /// run again on a new chain.
    mutating func rewind(_ number: UInt64, at now: Instant) {
        guard var request = requests[number] else { return }
        counters.requestsRewound += 1
        request.isRewinding = true
        request.inFlight = []
        request.arrived = OrderedTable()
        request.nextPosition = 0
        request.lastDone = nil
        request.toldFirst = nil
        senders[number] = HopSender(
            request.id, seat: 0, hop: StageHop(record: nil, seat: 0),
            activations: request.activations)
        lose(Array(request.stages.indices), .givenUp, of: &request, at: now)
        requests[number] = request
    }

    // MARK: replacing

    /// The chain of a request as it stands; empty where it has none.
    public func chain(of id: RequestID) -> [StageAssignment] {
        requests[id.number]?.stages.map(\.assignment) ?? []
    }

    /// Stages that went silent in the middle of a request, and since when. Each still has its KV
    /// cache if it comes back.
    public func silentStages(of id: RequestID) -> [(node: NodeID, since: Instant)] {
        guard let request = requests[id.number], request.hasOpened else { return [] }
        return request.stages.filter { $0.standing == .lost(.silent) }
            .map { ($0.node, $0.silentSince) }
    }

    /// Whether a request has a chain, be it whole or not.
    public func hasChain(_ id: RequestID) -> Bool { requests.contains(id.number) }

    /// Whether every stage of a request has said yes once.
    public func hasOpened(_ id: RequestID) -> Bool { requests[id.number]?.hasOpened ?? false }

    /// The parts of a chain that lost their stages, each with `reach` sound stages on either side.
    public func gaps(of id: RequestID, reach: Int = 0) -> [ChainGap] {
        requests[id.number]?.gaps(reach: reach) ?? []
    }

    /// Gives a part of a chain to other stages, whether it is lost or not: they rebuild their KV
    /// caches from what the stage before them sent. `repaired`, or `broken` again, follows.
    ///
    /// - Parameters:
    ///   - layers: from one stage's first layer to one stage's last.
    ///   - assignments: stages that cover exactly these layers, in order.
    /// - Returns: false where the chain has no such part, or as many stages as a request may have.
    @discardableResult
    public mutating func replace(
        _ id: RequestID, layers: LayerRange, with assignments: [StageAssignment], at now: Instant,
        into outgoing: inout MessageQueue
    ) -> Bool {
        guard var request = requests[id.number],
            let lower = request.stages.firstIndex(where: { $0.layers.lower == layers.lower }),
            let upper = request.stages.firstIndex(where: { $0.layers.upper == layers.upper }),
            lower <= upper, assignments.first?.layers.lower == layers.lower,
            assignments.last?.layers.upper == layers.upper,
            request.stages.count - (upper + 1 - lower) + assignments.count
                <= Limits.chainStageCount,
            request.nextSeat + assignments.count < Limits.seatNumber
        else { return false }
        for stage in request.stages[lower...upper]
        // An offer with a higher seat ends a node's part by itself.
        where !assignments.contains(where: { $0.record.id == stage.node }) {
            end(stage, .cancel, of: id, into: &outgoing)
        }
        request.disturb()
        assign(lower..<upper + 1, of: &request, with: assignments, at: now, into: &outgoing)
        for successor in request.dropOrphanedSuccessors()
        where !assignments.contains(where: { $0.record.id == successor.node }) {
            end(successor, .cancel, of: id, into: &outgoing)
        }
        requests[id.number] = request
        return true
    }

    /// Gives back the places of a chain that can't run for want of one stage: meanwhile others use
    /// them. All its layers are a gap then, for `replace`.
    public mutating func giveBack(_ id: RequestID, into outgoing: inout MessageQueue) {
        guard var request = requests[id.number] else { return }
        for place in request.stages.indices where !request.stages[place].isLost {
            end(request.stages[place], .cancel, of: id, into: &outgoing)
            request.stages[place].standing = .lost(.givenUp)
            request.stages[place].askedAt = nil
        }
        for successor in request.successors.values {
            end(successor, .cancel, of: id, into: &outgoing)
        }
        request.successors = OrderedTable()
        request.disturb()
        // The node's patience decides how long it waits.
        request.idleDeadline = .never
        requests[id.number] = request
    }
}

extension ClientRequest {
    /// The chain is broken or changes: times of steps under way say nothing of it.
    mutating func disturb() {
        phase = hasOpened ? .repairing : .opening
        for index in inFlight.indices { inFlight[index].isDisturbed = true }
    }

    /// Any packet is a sign of life, also one that only acknowledges data.
    mutating func updateSilenceDeadlines(_ paths: PathLookup) {
        func deadline(of stage: AssignedStage) -> Instant {
            guard let askedAt = stage.askedAt else { return .never }
            guard let path = paths(stage.node) else { return askedAt + timeout.forAnswer }
            return max(askedAt, path.heardAt) + timeout.forSilence(on: path, isOpening: !hasOpened)
        }
        for place in stages.indices { stages[place].silentAt = deadline(of: stages[place]) }
        for (old, successor) in zip(successors.keys, successors.values) {
            let silentAt = deadline(of: successor)
            successors.update(old) { $0.silentAt = silentAt }
        }
    }

    func silentPlaces(at now: Instant) -> [Int] {
        stages.indices.filter { stages[$0].askedAt != nil && stages[$0].silentAt <= now }
    }

    /// Whether an outage of either end explains why a hop's session has ended.
    func excusesHop(behind place: Int, at now: Instant) -> Bool {
        stages[place...place + 1].contains { stage in
            stage.standing == .lost(.silent)
                || stage.revivedAt.map { now < $0 + PipelineSettings.revivalGraceTime } ?? false
        }
    }

    /// Stages that live but leave their offer or a question unanswered, and the stage at which the
    /// oldest step has been for too long.
    func stuckPlaces(at now: Instant) -> [Int] {
        var stuck = stages.indices.filter { place in
            let stage = stages[place]
            guard stage.standing != .offered else {
                return stage.offeredAt + PipelineSettings.openTimeout <= now
            }
            return stage.askedAt.map { $0 + PipelineSettings.stuckTimeout <= now } ?? false
        }
        guard phase == .running, let oldest = inFlight.first else { return stuck }
        let place = stages.firstIndex { stage in
            stage.isServing && stage.progress.nextStepIndex <= oldest.index
        }
        if let place, !stuck.contains(place),
            max(stages[place].progressAt, oldest.sentAt) + PipelineSettings.stuckTimeout <= now
        {
            stuck.append(place)
        }
        return stuck
    }

    /// A stage that was silent speaks again before anybody took its place: it goes on, and what
    /// may have been lost on either side of it is sent again.
    mutating func revive(_ place: Int, isOpen: Bool, at now: Instant) {
        stages[place].standing = isOpen ? .serving : .offered
        stages[place].revivedAt = now
        for side in place..<min(place + 2, stages.count) { stages[side].accuser = nil }
        guard isOpen else { return }
        stages[place].toldPrevious = nil
        stages[place].confirmedPrevious = nil
        stages[place].toldNext = nil
        if place > 0 { stages[place - 1].toldNext = nil } else { toldFirst = nil }
    }

    mutating func note(_ status: StageStatus, of place: Int, at now: Instant) {
        let progress = StageProgress(
            nextStepIndex: status.nextStepIndex, position: status.position)
        if stages[place].progress != progress {
            stages[place].progress = progress
            stages[place].progressAt = now
        }
        // Steps from before its time may yet come back by the old way, and it needs them all.
        if status.phase == .waiting || status.phase == .computing,
            status.position >= stages[place].resumePosition,
            status.nextStepIndex >= stages[place].proofIndex
        {
            stages[place].isRebuilt = true
        }
    }

    /// Where the part of new stages begins that stand before a place: at the oldest step that has
    /// not come back, or earlier, where a stage behind them is itself not rebuilt. Where none is
    /// under way, at the last one: nobody knows yet which of its drafted rows the next one keeps.
    func resumePoint(before place: Int) -> (index: Int, position: Int) {
        var point = inFlight.isEmpty ? lastDone ?? resumePoint : resumePoint
        for stage in stages[place...] where !stage.isRebuilt && stage.resumeIndex < point.index {
            point = (stage.resumeIndex, stage.resumePosition)
        }
        return point
    }
}

extension ChainClient {
    /// Asks a node to hold layers that a request lacks; `layersWanted` follows there.
    public func askToHold(
        _ layers: LayerRange, of model: Digest, by node: NodeID, into outgoing: inout MessageQueue
    ) {
        outgoing.send(LayersWanted(model: model, layers: layers).encode(), to: node)
    }
}

/// Stages of a chain that stand side by side and are to be replaced.
public struct ChainGap: Hashable, Sendable {
    /// Their indices in the chain.
    public var places: Range<Int>
    public var layers: LayerRange
    /// The stages on either side; nil stands for the entry.
    public var previous: NodeID?
    public var next: NodeID?
}

extension ClientRequest {
    func gaps(reach: Int) -> [ChainGap] {
        var gaps: [ChainGap] = []
        for place in stages.indices
        where stages[max(0, place - reach)..<min(stages.count, place + reach + 1)]
            .contains(where: \.isLost)
        {
            if let last = gaps.last, last.places.upperBound == place {
                gaps[gaps.count - 1].places = last.places.lowerBound..<place + 1
                gaps[gaps.count - 1].layers.upper = stages[place].layers.upper
            } else {
                gaps.append(
                    ChainGap(
                        places: place..<place + 1, layers: stages[place].layers,
                        previous: place > 0 ? stages[place - 1].node : nil))
            }
            gaps[gaps.count - 1].next = place + 1 < stages.count ? stages[place + 1].node : nil
        }
        return gaps
    }
}
