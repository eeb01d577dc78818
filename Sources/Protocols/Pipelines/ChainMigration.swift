internal import Identity
public import Primitives
internal import Wire

/// The client side of migration. When a stage leaves in the middle of a request, the client names a
/// successor and links it into the chain once it has received the KV cache.
extension ChainClient {
    /// Handles, at the entry, a stage's notice that it is about to leave a request and can migrate.
    mutating func receiveLeaving(_ message: StageLeaving, from peer: NodeID, at now: Instant) {
        let number = message.request.number
        guard message.request.entry == keys.id, let request = requests[number],
            let place = request.index(ofSeat: message.seat), request.stages[place].node == peer
        else {
            counters.unknownRequests += 1
            return
        }
        guard request.stages[place].isServing else { return }
        requests.update(number) {
            $0.leaving[message.seat] = now + .milliseconds(message.milliseconds)
        }
        emit(.leaving(request.id, peer, request.stages[place].layers))
    }

    public var requestsWithLeavingStages: [RequestID] {
        let all = requests.values
        return all.indices.filter { !all[$0].leaving.isEmpty }.map { all[$0].id }
    }

    /// The stages that are about to leave a request and have no node to migrate their KV cache to
    /// yet.
    public func leavingStages(of id: RequestID, at now: Instant) -> [StageAssignment] {
        guard let request = requests[id.number] else { return [] }
        return zip(request.leaving.keys, request.leaving.values).compactMap { old, until in
            guard until > now, !request.successors.contains(old),
                let place = request.index(ofSeat: old),
                request.stages[place].isServing
            else { return nil }
            let stage = request.stages[place]
            return stage.assignment
        }
    }

    /// Starts migrating a leaving stage: asks a successor node to take over its layers and KV
    /// cache. Success is reported with a `migrated` event; otherwise `broken` follows once the
    /// stage is gone.
    ///
    /// - Returns: False if no such stage is leaving, or the successor is already in the chain.
    @discardableResult
    public mutating func migrate(
        _ id: RequestID, from node: NodeID, to assignment: StageAssignment, at now: Instant,
        into outgoing: inout MessageQueue
    ) -> Bool {
        guard var request = requests[id.number], request.hasOpened,
            let place = request.stages.firstIndex(where: {
                $0.node == node && $0.layers == assignment.layers && $0.isServing
            }), let until = request.leaving[request.stages[place].seat], until > now,
            !request.stages.contains(where: { $0.node == assignment.record.id }),
            !request.successors.values.contains(where: { $0.node == assignment.record.id }),
            request.nextSeat < Limits.seatNumber
        else { return false }
        let old = request.stages[place]
        var successor = AssignedStage(
            seat: request.nextSeat, assignment, resume: request.resumePoint, at: now)
        request.nextSeat += 1
        offer(&successor, place, of: request, source: node, into: &outgoing)
        request.successors[old.seat] = successor
        requests[id.number] = request
        return true
    }

    /// Handles a node's answer to being asked to take over a leaving stage, and starts the KV cache
    /// transfer if it accepts. Returns false if the sender was not asked.
    mutating func successorAnswered(
        _ answer: StageAnswer, _ bytes: [UInt8], from peer: NodeID,
        into outgoing: inout MessageQueue
    ) -> Bool {
        guard var request = requests[answer.number],
            let old = request.source(ofSuccessor: answer.seat),
            var successor = request.successors[old],
            successor.node == peer, answer.offerDigest == successor.offerDigest,
            isSigned(bytes, by: successor.record.signingKey, suite: keys.suite)
        else { return false }
        guard successor.standing == .offered, answer.refusal == nil,
            let place = request.index(ofSeat: old)
        else {
            if let reason = answer.refusal {
                loseSuccessor(of: old, .refused(reason), answer.number, into: &outgoing)
            }
            return true
        }
        successor.standing = .serving
        successor.tableByteCount = answer.tableByteCount
        successor.confirmedPrevious = successor.toldPrevious
        request.successors[old] = successor
        requests[answer.number] = request
        let message = BeginMigration(
            request: request.id, seat: old, successor: successor.record,
            successorSeat: successor.seat,
            resumeIndex: request.resumePoint.index)
        outgoing.send(message.encode(), to: request.stages[place].node)
        return true
    }

    /// Handles a status report from a node that is taking over a leaving stage, and links it into
    /// the chain once it has the KV cache. Returns false if the sender is not such a node.
    mutating func successorReported(
        _ status: StageStatus, from peer: NodeID, at now: Instant, into outgoing: inout MessageQueue
    ) -> Bool {
        let number = status.request.number
        guard status.request.entry == keys.id, var request = requests[number],
            let old = request.source(ofSuccessor: status.seat),
            let successor = request.successors[old],
            successor.node == peer
        else { return false }
        requests.update(number) { $0.successors.update(old) { $0.askedAt = nil } }
        guard successor.isServing, status.phase == .waiting || status.phase == .computing,
            let place = request.index(ofSeat: old)
        else { return true }
        let source = request.stages[place]
        _ = request.successors.remove(old)
        _ = request.leaving.remove(old)
        var stage = successor
        stage.resumeIndex = status.nextStepIndex
        stage.resumePosition = status.position
        stage.isRebuilt = true
        stage.isSuccessor = true
        stage.askedAt = nil
        // Relinking makes the successor resend results that may have been lost with its source.
        stage.toldNext = nil
        stage.progress = StageProgress(
            nextStepIndex: status.nextStepIndex, position: status.position)
        stage.progressAt = now
        request.stages[place] = stage
        request.disturb()
        request.askAt = now + request.timeout.forStep
        requests[number] = request
        counters.migrations += 1
        end(source, .closeStage, of: request.id, into: &outgoing)
        emit(.migrated(request.id, from: source.node, to: stage.node))
        connect(number, at: now, into: &outgoing)
        return true
    }

    /// Abandons the migrations of stages to a peer whose session with the entry ended.
    mutating func successorsLost(_ peer: NodeID, into outgoing: inout MessageQueue) {
        for number in requests.keys {
            guard let request = requests[number] else { continue }
            for (old, successor) in zip(request.successors.keys, request.successors.values)
            where successor.node == peer {
                loseSuccessor(of: old, .unreachable, number, into: &outgoing)
            }
        }
    }

    /// Abandons a request's stage migrations whose target nodes did not answer a status query in
    /// time.
    mutating func successorsSilent(
        _ number: UInt64, at now: Instant, into outgoing: inout MessageQueue
    ) {
        guard let request = requests[number] else { return }
        for (old, successor) in zip(request.successors.keys, request.successors.values) {
            guard successor.askedAt != nil, successor.silentAt <= now else { continue }
            loseSuccessor(of: old, .silent, number, into: &outgoing)
        }
    }

    /// Abandons a stage's migration to a failed target node. Reports the stage as leaving again,
    /// because there may be time to try another target.
    private mutating func loseSuccessor(
        of old: Int, _ cause: LossCause, _ number: UInt64, into outgoing: inout MessageQueue
    ) {
        var successor: AssignedStage?
        requests.update(number) { successor = $0.successors.remove(old) }
        guard let successor, let request = requests[number] else { return }
        end(successor, .cancel, of: request.id, into: &outgoing)
        emit(.successorLost(request.id, successor.node, cause))
        guard let place = request.index(ofSeat: old), request.stages[place].isServing else {
            return
        }
        let source = request.stages[place]
        emit(.leaving(request.id, source.node, source.layers))
    }
}

extension ClientRequest {
    /// The number of the leaving stage whose KV cache migrates to the stage with the given number.
    func source(ofSuccessor seat: Int) -> Int? {
        zip(successors.keys, successors.values).first { $0.1.seat == seat }?.0
    }

    /// Removes the migration targets of stages that have since been replaced by failover, and
    /// returns them so that they can be canceled.
    mutating func dropOrphanedSuccessors() -> [AssignedStage] {
        var gone: [AssignedStage] = []
        for (old, successor) in zip(successors.keys, successors.values) {
            if index(ofSeat: old) != nil { continue }
            _ = successors.remove(old)
            _ = leaving.remove(old)
            gone.append(successor)
        }
        for old in leaving.keys where index(ofSeat: old) == nil { _ = leaving.remove(old) }
        return gone
    }
}
