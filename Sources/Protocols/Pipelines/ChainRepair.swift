internal import Identity
public import Primitives
internal import Wire

/// Failure detection and failover for the stages of a chain, at the entry.
///
/// A stage is lost when it reports a failure, its session ends, its path stays silent after a step
/// is overdue, or it stops making progress (`lose`). The node receives a `broken` event and
/// supplies replacements with `replace`. They are set up like the stages of a new chain
/// (ChainOpening.swift).
extension ChainClient {
    // MARK: failure detection

    /// Handles a stage's report that it has failed or cannot reach the next stage.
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
            // The report may concern an earlier seat of that node. A status query settles it.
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
            // A successor has the KV cache but not its source's replay buffer. Its replacement,
            // which may be the same node, recomputes that from the previous stage's buffer.
            lose([place], .givenUp, of: &request, at: now)
        case .nextUnreachable:
            guard place + 1 < request.stages.count,
                request.stages[place + 1].seat == failure.nextSeat
            else { return }
            guard !request.excusesHop(behind: place, at: now) else {
                // The hop's session did not survive an outage, so reconnect it.
                request.stages[place].toldNext = nil
                request.disturb()
                requests[number] = request
                return connect(number, at: now, into: &outgoing)
            }
            // One report only triggers a status query. A report from a second seat is believed.
            if request.stages[place + 1].accuser ?? failure.seat == failure.seat {
                request.stages[place + 1].accuser = failure.seat
                request.askAt = now
            } else {
                lose([place + 1], .unreachable, of: &request, at: now)
            }
        case .computeFailed:
            let stage = request.stages[place]
            guard stage.isLost || request.retriesComputing() else {
                cancel(request.id, into: &outgoing)
                let loss = StageLoss(
                    node: stage.node, layers: stage.layers, cause: .failed(.computeFailed))
                return emit(.failed(request.id, .stageLost(loss)))
            }
            lose([place], .failed(.computeFailed), of: &request, at: now)
        default: lose([place], .failed(failure.reason), of: &request, at: now)
        }
        requests[number] = request
    }

    /// Marks a peer's stages as lost after its session ended.
    mutating func stagesLost(_ peer: NodeID, at now: Instant) {
        for number in requests.keys {
            guard var request = requests[number],
                let place = request.stages.firstIndex(where: { $0.node == peer && !$0.isLost })
            else { continue }
            lose([place], .unreachable, of: &request, at: now)
            requests[number] = request
        }
    }

    /// Marks a request's stages that are silent or make no progress as lost, and queries the
    /// stages' status again if that is due.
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

    /// Sends a status query to every stage of a request, including those given up as silent, which
    /// may come back.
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
        request.askAt = now + request.askInterval(at: now)
    }

    /// Handles, at the entry, a stage's report of its progress in a request, and revives the stage
    /// if it had gone silent.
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
            // The stage is back but has lost the request, so there is nothing to wait for.
            request.stages[place].standing = .serving
            lose([place], .failed(.unknownRequest), of: &request, at: now)
        // The query overtook the offer.
        case (.offered, .unknown), (.lost, .unknown): break
        case (.serving, .unknown):
            lose([place], .failed(.unknownRequest), of: &request, at: now)
        case (.lost(.silent), _):
            counters.stagesRevived += 1
            request.revive(place, isOpen: status.phase != .opening, at: now)
        case (.serving, _):
            // The stage is alive but its predecessor cannot reach it, so replace the predecessor.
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

    /// Marks stages of a request's chain as lost and notifies the node, which supplies replacements
    /// with `replace`.
    mutating func lose(
        _ places: [Int], _ cause: LossCause, of request: inout ClientRequest, at now: Instant
    ) {
        let fresh = places.filter { !request.stages[$0].isLost }
        guard !fresh.isEmpty else { return }
        // When many requests open at once, a stage may just be slow. Allow more time.
        if cause == .silent, !request.hasOpened { request.timeout.doubleAnswerTime() }
        if cause == .stuck { request.stuckCount += 1 }
        for place in fresh {
            request.stages[place].standing = .lost(cause)
            request.stages[place].silentSince = request.stages[place].askedAt ?? now
            request.stages[place].askedAt = nil
        }
        request.disturb()
        // Other stages may be lost too, so query them immediately.
        request.askAt = now
        counters.stagesLost += UInt64(fresh.count)
        let losses = fresh.map { place in
            StageLoss(
                node: request.stages[place].node, layers: request.stages[place].layers,
                cause: cause)
        }
        emit(.broken(request.id, losses))
    }

    /// Restarts a request from its first token on a new chain, because a replacement stage needs
    /// activations that are no longer buffered.
    mutating func rewind(_ number: UInt64, at now: Instant) {
        guard var request = requests[number] else { return }
        counters.requestsRewound += 1
        request.isRewinding = true
        (request.search, request.order, request.promptTagCount) = (nil, nil, 0)
        request.inFlight = []
        request.arrived = OrderedTable()
        request.nextPosition = 0
        request.history = StepHistory()
        request.toldFirst = nil
        senders[number] = HopSender(
            request.id, seat: 0, hop: StageHop(record: nil, seat: 0),
            precision: request.precision, hasImageValues: request.hasImageValues)
        lose(Array(request.stages.indices), .givenUp, of: &request, at: now)
        requests[number] = request
    }

    // MARK: replacing

    /// The nodes and layer ranges of a request's current chain, in order; empty if it has none.
    public func chain(of id: RequestID) -> [StageAssignment] {
        requests[id.number]?.stages.map(\.assignment) ?? []
    }

    /// The stages of a request's chain that are serving it or have been asked to.
    public func liveStages(of id: RequestID) -> [StageAssignment] {
        requests[id.number]?.stages.filter { !$0.isLost }.map(\.assignment) ?? []
    }

    /// Passes the node of each such stage of all other requests to a closure. It copies no request,
    /// because every choice of a chain calls it.
    public func forEachLiveStage(
        beside id: RequestID, _ body: (NodeID, _ isBackground: Bool) -> Void
    ) {
        let all = requests.values
        for index in all.indices where all[index].id.number != id.number {
            let stages = all[index].stages
            for place in stages.indices where !stages[place].isLost {
                body(stages[place].node, stages[place].assignment.terms.isBackground)
            }
        }
    }

    /// The stages that went silent during a request, and since when. Each still has its KV cache if
    /// it comes back.
    public func silentStages(of id: RequestID) -> [(node: NodeID, since: Instant)] {
        guard let request = requests[id.number], request.hasOpened else { return [] }
        return request.stages.filter { $0.standing == .lost(.silent) }
            .map { ($0.node, $0.silentSince) }
    }

    /// Whether a request has been assigned a chain of stages, even one that has since lost some.
    public func hasChain(_ id: RequestID) -> Bool { requests.contains(id.number) }

    /// Whether a request's chain has been fully connected at least once.
    public func hasOpened(_ id: RequestID) -> Bool { requests[id.number]?.hasOpened ?? false }

    /// The runs of adjacent lost stages in a request's chain, which need replacing. Each run is
    /// widened by `reach` healthy stages on either side.
    public func gaps(of id: RequestID, reach: Int = 0) -> [ChainGap] {
        requests[id.number]?.gaps(reach: reach) ?? []
    }

    /// Reassigns some layers of a request's chain to new stages, whether or not the old ones are
    /// lost. The new stages rebuild their KV caches from the activations that the previous stage
    /// kept. A `repaired` or another `broken` event follows.
    ///
    /// - Parameters:
    ///   - layers: A range that starts and ends at stage boundaries.
    ///   - assignments: Stages that cover exactly these layers, in order.
    /// - Returns: False if the range does not match the chain, or the limit on stages or stage
    ///   numbers would be exceeded.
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
        // An offer with a higher seat implicitly cancels the node's earlier seat.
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

    /// Releases all stages of a chain that is blocked by a missing stage, so that other requests
    /// can use them. The whole chain must then be reassigned with `replace`.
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
        // The node applies its own timeout to the wait.
        request.idleDeadline = .never
        requests[id.number] = request
    }
}

extension ClientRequest {
    /// Counts a stage's failure to compute a step, and returns whether a failover may still help.
    /// It can't if the entry runs all layers itself, or if replacements keep failing too.
    mutating func retriesComputing() -> Bool {
        let position = resumePoint.position
        if position > computeFailures.position { computeFailures = (position, 0) }
        computeFailures.count += 1
        return computeFailures.count < PipelineSettings.computeFailureCount
            && stages.contains { $0.node != id.entry }
    }

    /// Marks a request's chain as broken or changing, and excludes its steps in flight from
    /// round-trip time estimates.
    mutating func disturb() {
        phase = hasOpened ? .repairing : .opening
        for index in inFlight.indices { inFlight[index].isDisturbed = true }
    }

    /// Updates when each stage with an unanswered status query counts as lost. Any packet from it
    /// is a sign of life, even one that only acknowledges data.
    mutating func updateSilenceDeadlines(_ paths: PathLookup) {
        func deadline(of stage: AssignedStage) -> Instant {
            guard let askedAt = stage.askedAt else { return .never }
            guard let path = paths(stage.node) else { return askedAt + timeout.forAnswer }
            let least = isUnhurried ? PipelineSettings.backgroundSilenceTime : .zero
            return max(askedAt, path.heardAt)
                + max(least, timeout.forSilence(on: path, isOpening: !hasOpened))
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

    /// Whether a recent network outage at either of two adjacent stages explains why the session
    /// between them ended, so that they can be reconnected instead of replaced.
    func excusesHop(behind place: Int, at now: Instant) -> Bool {
        stages[place...place + 1].contains { stage in
            stage.standing == .lost(.silent)
                || stage.revivedAt.map { now < $0 + PipelineSettings.revivalGraceTime } ?? false
        }
    }

    /// The chain indices of stages that are alive but stuck: those that have left the entry's offer
    /// or status query unanswered for too long, and the one that has held the oldest step for too
    /// long.
    func stuckPlaces(at now: Instant) -> [Int] {
        guard !isLocal else { return [] }
        func extra(_ place: Int) -> Interval { layerPatience * stages[place].layers.count }
        var stuck = stages.indices.filter { place in
            let stage = stages[place]
            guard stage.standing != .offered else {
                return stage.offeredAt + PipelineSettings.openTimeout + extra(place) <= now
            }
            return stage.askedAt.map { $0 + PipelineSettings.stuckTimeout <= now } ?? false
        }
        guard phase == .running, let oldest = inFlight.first else { return stuck }
        let place = stages.firstIndex { stage in
            stage.isServing && stage.progress.nextStepIndex <= oldest.index
        }
        if let place, !stuck.contains(place), stuckAt(place, since: oldest.sentAt) <= now {
            stuck.append(place)
        }
        return stuck
    }

    /// When a stage counts as stuck if it holds a step that was sent at a given time. On shared
    /// stages, the step may have spent most of that time in the queues of earlier ones.
    ///
    /// The time doubles with each such loss. If all holders have long queues, a request would
    /// otherwise go to the back of one after the other, forever.
    func stuckAt(_ place: Int, since sentAt: Instant) -> Instant {
        let start = stages[(sharesStages ? 0 : place)...place].reduce(sentAt) {
            max($0, $1.progressAt)
        }
        return start + PipelineSettings.stuckTimeout * (1 << min(stuckCount, 4))
            + layerPatience * stages[place].layers.count
            + (isBackground ? PipelineSettings.backgroundWaitTime : .zero)
    }

    /// Reinstates a stage that went silent but replied before it was replaced. Any activations to
    /// or from it that may have been lost are resent.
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
        // Older steps may still complete through the previous chain; the stage needs them all.
        if status.phase == .waiting || status.phase == .computing,
            status.position >= stages[place].resumePosition,
            status.nextStepIndex >= stages[place].proofIndex
        {
            stages[place].isRebuilt = true
        }
    }

    /// The step and token position at which replacement stages upstream of chain index `place` must
    /// resume: at or before the oldest step in flight, and earlier if a downstream stage is still
    /// rebuilding its KV cache.
    func resumePoint(before place: Int) -> (index: Int, position: Int) {
        var point = history.resumePoint(notAfter: resumePoint.index) ?? resumePoint
        for stage in stages[place...] where !stage.isRebuilt && stage.resumeIndex < point.index {
            point = (stage.resumeIndex, stage.resumePosition)
        }
        return point
    }
}

extension ChainClient {
    /// Asks a node to load layers for which a running request has no holder. That node receives a
    /// `layersWanted` event.
    public func askToHold(
        _ layers: LayerRange, of model: Digest, by node: NodeID, into outgoing: inout MessageQueue
    ) {
        outgoing.send(LayersWanted(model: model, layers: layers).encode(), to: node)
    }
}

/// A run of adjacent stages in a request's chain that must be replaced in a failover.
public struct ChainGap: Hashable, Sendable {
    /// The indices, in a request's chain, of a run of adjacent stages that must be replaced.
    public var places: Range<Int>
    public var layers: LayerRange
    /// The nodes just before and after a run of stages that must be replaced; nil means the entry.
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
