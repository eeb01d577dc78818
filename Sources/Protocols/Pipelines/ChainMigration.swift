internal import Identity
public import Primitives
internal import Wire

/// A stage that leaves in the middle of a request is followed by another node, which gets its KV
/// cache: the client names this successor, and puts it into the chain once it has the cache.
extension ChainClient {
    /// A stage will be gone soon.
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

    /// Leaving stages of a request that have no successor yet.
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

    /// Offers a leaving stage's part to another node, which gets its KV cache. `migrated`
    /// follows, or, where that fails, `broken` as soon as the stage is gone.
    ///
    /// - Returns: false where no such stage leaves, or the node has a part in the chain already.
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

    /// A successor says yes or no to its offer. False where the answer is no successor's.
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

    /// A successor says that it has the cache: it takes its place in the chain. False where the
    /// status is no successor's.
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
        // It is told where its results go, and sends again what its source may have lost.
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

    /// Successors whose session ended.
    mutating func successorsLost(_ peer: NodeID, into outgoing: inout MessageQueue) {
        for number in requests.keys {
            guard let request = requests[number] else { continue }
            for (old, successor) in zip(request.successors.keys, request.successors.values)
            where successor.node == peer {
                loseSuccessor(of: old, .unreachable, number, into: &outgoing)
            }
        }
    }

    /// Successors that did not answer when they were asked.
    mutating func successorsSilent(
        _ number: UInt64, at now: Instant, into outgoing: inout MessageQueue
    ) {
        guard let request = requests[number] else { return }
        for (old, successor) in zip(request.successors.keys, request.successors.values) {
            guard successor.askedAt != nil, successor.silentAt <= now else { continue }
            loseSuccessor(of: old, .silent, number, into: &outgoing)
        }
    }

    /// Goes on without a successor: there may be time for another.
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
    /// The seat whose KV cache a successor gets.
    func source(ofSuccessor seat: Int) -> Int? {
        zip(successors.keys, successors.values).first { $0.1.seat == seat }?.0
    }

    /// Forgets the successors of stages that have been replaced, and returns them: they are to be
    /// told.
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
