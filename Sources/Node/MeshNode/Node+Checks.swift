internal import Identity
public import Pipelines
internal import Primitives
internal import Sessions
internal import Trust

/// Checks of this node's own requests by a second chain (`CheckedRequest`). Each lane is a request
/// like any other, with its own repairs; the shell sees one request, and proven results alone.
extension Node {
    /// To be asked before the request is closed.
    public func checkOutcome(of id: RequestID) -> CheckOutcome {
        checks[id]?.outcome ?? requests[id]?.outcome ?? .unchecked
    }

    /// Tells what became of a request to whoever opened it: the shell, a check or an inquest.
    mutating func tell(_ effect: NodeEffect, of id: RequestID) {
        if place(ofLane: id) != nil || inquests.contains(where: { $0.rerun == id }) {
            laneNews.append((id, effect))
        } else {
            emit(effect)
        }
    }

    /// Hands on what `tell` has left; true when there was something.
    mutating func drainLaneNews(at now: Instant) -> Bool {
        guard !laneNews.isEmpty else { return false }
        let (lane, effect) = laneNews.removeFirst()
        if let (id, index) = place(ofLane: lane) {
            handle(effect, inLane: index, of: id, at: now)
        } else {
            handle(effect, ofRerun: lane, at: now)
        }
        return true
    }

    private func place(ofLane lane: RequestID) -> (id: RequestID, index: Int)? {
        for (id, check) in zip(checks.keys, checks.values) {
            if let index = check.lanes.firstIndex(where: { $0.id == lane }) { return (id, index) }
        }
        return nil
    }

    /// Who has a part in a chain, and is not believed anyway.
    private func strangers(in id: RequestID) -> [Party] {
        pipelines.client.chain(of: id).map(\.node).filter { !isTrusted($0) }.map { party(of: $0) }
    }

    /// Those in the other lanes of the same request.
    func rivals(ofLane lane: RequestID) -> [Party] {
        guard let (id, _) = place(ofLane: lane), let check = checks[id] else { return [] }
        return check.lanes.filter { $0.id != lane }.flatMap { $0.strangers + strangers(in: $0.id) }
    }

    // MARK: beginning and end

    /// A request of the shell has its chain, and no step yet.
    mutating func considerCheck(of id: RequestID, at now: Instant) {
        guard let request = requests[id], !request.isAuxiliary else { return }
        let strangers = strangers(in: id)
        guard !strangers.isEmpty else { return requests.update(id) { $0.outcome = .trusted } }
        guard drawsCheck(of: strangers.map(\.peer)) else { return }
        var check = CheckedRequest(like: request, isRequired: settings.trust.check == .twice)
        check.lanes = [CheckedRequest.Lane(id: id, strangers: strangers)]
        checks[id] = check
        let witness = RoutedRequest(pipelines.client.newRequest(), beside: request, at: now)
        checks.update(id) { $0.lanes.append(CheckedRequest.Lane(id: witness.id)) }
        if check.isRequired { return open(witness, at: now) }
        guard areHeld([request.layers], for: witness, at: now) else {
            checks[id] = nil
            return requests.update(id) { $0.outcome = .noWitness }
        }
        open(witness.waiting(TrustSettings.witnessPatience, at: now), loadsHere: false, at: now)
    }

    /// Ends a request of the shell; the lanes that it had, or itself.
    mutating func endCheck(of id: RequestID) -> [RequestID] {
        guard let check = checks.remove(id) else { return [id] }
        if check.isVoting, !check.proofs.isEmpty, !check.isDisputed {
            let lanes = check.lanes.filter { !$0.digests.isEmpty }
            remember(.right, of: lanes.flatMap(\.strangers).map(\.peer))
        }
        return check.lanes.map(\.id)
    }

    private mutating func fail(_ id: RequestID, _ end: RequestEnd) {
        for lane in checks.remove(id)?.lanes ?? [] { drop(lane.id) }
        emit(.requestFailed(id, end))
    }

    // MARK: steps

    /// False where as many steps as may be are under way.
    mutating func add(_ step: Step, mayBeCached: Bool, toCheck id: RequestID, at now: Instant)
        -> Bool
    {
        let isKept = checks.values.reduce(0) { $0 + $1.byteCount } < Limits.checkedByteCount
        var isAdded = false
        checks.update(id) { isAdded = $0.add(step, mayBeCached: mayBeCached, isKept: isKept) }
        feedLanes(of: id, at: now)
        return isAdded
    }

    private mutating func feedLanes(of id: RequestID, at now: Instant) {
        guard let check = checks[id] else { return }
        for (index, lane) in check.lanes.enumerated() {
            let count = send(
                check.steps[lane.sentCount...], as: lane.id, cacheableCount: check.cacheableCount,
                at: now)
            checks.update(id) { $0.lanes[index].sentCount += count }
        }
    }

    /// Sends steps as far as a chain takes them; how many that were.
    ///
    /// - Parameter cacheableCount: steps with a lower index may go out as prefix hashes.
    mutating func send(
        _ steps: ArraySlice<Step>, as id: RequestID, cacheableCount: Int = 0, at now: Instant
    ) -> Int {
        steps.indices.prefix { index in
            let step = steps[index]
            return pipelines.step(
                id, position: step.position, rowCount: step.rowCount, resultCount: step.resultCount,
                rows: step.rows, embeddings: step.embeddings, mayBeCached: index < cacheableCount,
                at: now, into: &outgoing)
        }.count
    }

    private mutating func handle(
        _ effect: NodeEffect, inLane index: Int, of id: RequestID, at now: Instant
    ) {
        let present = checks[id].map { strangers(in: $0.lanes[index].id) } ?? []
        checks.update(id) { check in
            let known = check.lanes[index].strangers
            check.lanes[index].strangers += present.filter { one in
                !known.contains { $0.peer == one.peer }
            }
        }
        switch effect {
        case .stepDone(let result): checks.update(id) { $0.take(result, inLane: index) }
        case .requestRepaired(_, let chain) where index == 0: emit(.requestRepaired(id, chain))
        case .requestRewound: rewind(lane: index, of: id, at: now)
        case .requestFailed(_, let end): giveUp(lane: index, of: id, end, at: now)
        case .requestWaiting(_, let missing):
            guard let check = checks[id], !check.isRequired, !check.isDisputed else { break }
            // No answer waits for a spot check.
            if check.lanes.count > 1 {
                giveUp(lane: index, of: id, .layersMissing(missing), at: now)
            } else {
                emit(.requestWaiting(id, missing: missing))
            }
        default: break
        }
        countVotes(of: id, at: now)
        feedLanes(of: id, at: now)
    }

    /// Hands out what is proven, takes wrong lanes out, and opens another one where two differ.
    private mutating func countVotes(of id: RequestID, at now: Instant) {
        let lead = checks[id]?.lanes.first?.id
        while true {
            var (wrong, proven): (CheckedRequest.Lane?, Step?)
            checks.update(id) { check in
                wrong = check.nextOutvoted()
                if wrong == nil { proven = check.nextProven() }
            }
            if let wrong {
                beginInquest(of: wrong, in: id, at: now)
            } else if var proven {
                proven.request = id
                emit(.stepDone(proven))
            } else {
                break
            }
        }
        guard let check = checks[id] else { return }
        for index in inquests.indices where inquests[index].pattern.id == id && check.isVoting {
            inquests[index].proofs = check.proofs
        }
        if let first = check.lanes.first?.id, first != lead {
            emit(.requestRepaired(id, pipelines.client.chain(of: first)))
        }
        guard check.needsLane else { return }
        guard check.hasAllSteps, check.openedCount < Limits.laneCount else {
            return fail(id, .disputed)
        }
        let third = RoutedRequest(pipelines.client.newRequest(), beside: check.pattern, at: now)
        checks.update(id) { check in
            check.lanes.append(CheckedRequest.Lane(id: third.id))
            check.openedCount += 1
        }
        open(third, at: now)
    }

    /// A lane's chain is empty again.
    private mutating func rewind(lane index: Int, of id: RequestID, at now: Instant) {
        guard let check = checks[id] else { return }
        guard check.hasAllSteps || check.lanes.count == 1 else {
            return giveUp(lane: index, of: id, .unconfirmed, at: now)
        }
        let old = check.lanes[index]
        checks.update(id) { $0.lanes[index] = .init(id: old.id, strangers: old.strangers) }
        guard !check.hasAllSteps else { return }
        checks.update(id) { $0.rewind() }
        emit(.requestRewound(id))
    }

    /// A lane can't go on. A spot check ends with it, unless it has found something.
    private mutating func giveUp(
        lane index: Int, of id: RequestID, _ end: RequestEnd, at now: Instant
    ) {
        guard let check = checks[id] else { return }
        guard check.lanes.count > 1 else { return fail(id, end) }
        guard !check.isDisputed else {
            let parties = check.lanes.filter { !$0.unproven.isEmpty }.flatMap(\.strangers)
            remember(.doubted, of: parties.map(\.peer))
            return fail(id, .disputed)
        }
        guard !check.isRequired || check.lanes.count > 2 else { return fail(id, .unconfirmed) }
        drop(check.lanes[index].id)
        checks.update(id) { check in
            check.lanes.remove(at: index)
            check.isVoting = check.lanes.count > 1
        }
        guard index == 0 else { return }
        let lead = check.lanes[1].id
        requests.update(lead) { $0 = $0.waiting(check.pattern.patience, at: now) }
        emit(.requestRepaired(id, pipelines.client.chain(of: lead)))
    }
}
