internal import Primitives

/// Decides which worker runs which of a job's tasks.
extension Job {
    /// Hands queued tasks to workers: first one for each core, then a second one that hides the
    /// time of transfers.
    mutating func assign(at now: Instant, _ out: inout TaskOutput) {
        fetchResults(at: now, &out)
        for depth in 1...2 where !queue.isEmpty {
            var free = workers.withRoom(depth: depth, at: now)
            var index = 0
            while index < queue.count, !free.isEmpty, mayOffer {
                guard let place = choose(among: free, for: queue[index]) else {
                    index += 1
                    continue
                }
                let (number, worker) = (queue.remove(at: index), free.remove(at: place))
                tasks.update(number) { ($0.isQueued, $0.strandedSince) = (false, nil) }
                offer(number, to: worker, at: now, &out)
                if workers[worker]?.hasRoom(depth: depth, at: now) == true { free.append(worker) }
            }
        }
    }

    /// Hands out queued tasks, and then moves tasks that wait behind others to idle workers.
    mutating func rebalance(at now: Instant, _ out: inout TaskOutput) {
        assign(at: now, &out)
        var free = workers.withRoom(depth: 1, at: now)
        for ticket in attempts.keys.reversed() where !free.isEmpty && mayOffer {
            guard let attempt = attempts[ticket], attempt.result == nil,
                let holder = workers[attempt.worker], holder.slotCount > 0,
                holder.activeCount > holder.slotCount, lastInLine(on: attempt.worker) == ticket,
                tasks[attempt.number]?.ballot.isDisputed == false,
                let place = choose(among: free, for: attempt.number)
            else { continue }
            let worker = free.remove(at: place)
            close(ticket, at: now, &out)
            out.counters.moved += 1
            offer(attempt.number, to: worker, at: now, &out)
            if workers[worker]?.hasRoom(depth: 1, at: now) == true { free.append(worker) }
        }
    }

    /// The ticket of the task that a worker would start last, or nil until all offers have
    /// arrived. It starts them in the order of arrival, and fetches a shared input under the first.
    private func lastInLine(on worker: NodeID) -> UInt64? {
        let held = zip(attempts.keys, attempts.values).filter {
            $1.worker == worker && $1.result == nil
        }
        guard held.allSatisfy({ $1.offerByteCount == 0 }) else { return nil }
        return (held.last { !$1.hasFetched } ?? held.last)?.0
    }

    private var mayOffer: Bool { offerByteCount < Limits.transitOfferByteCount }

    /// The age at which an attempt takes unusually long for its job.
    var stragglerAge: Interval {
        typicalTime.map { $0 + $0 / 2 + .seconds(1) } ?? TaskSettings.firstStragglerAge
    }

    /// Whether a job has a trusted worker that could settle a dispute about a task.
    func hasReferee(for task: OpenTask) -> Bool {
        task.ballot.isDisputed
            && workers.hasAvailable { $0.isTrusted && !task.quitters.contains($0.id) }
    }

    /// The index of the first worker that may run a task. One that has given up on it gets it again
    /// only if there is no other.
    private func choose(among free: [NodeID], for number: Int) -> Int? {
        guard let task = tasks[number] else { return nil }
        let isFresh = { (worker: WorkerProfile) in
            isEligible(worker, for: task) && !task.quitters.contains(worker.id)
        }
        let hasReferee = task.isQueued && task.ballot.winner == nil && hasReferee(for: task)
        let hasFresh =
            task.quitters.isEmpty || !task.isQueued || workers.hasAvailable(where: isFresh)
        return free.firstIndex { id in
            guard let worker = workers[id]?.profile, worker.isTrusted || !hasReferee else {
                return false
            }
            return hasFresh ? isFresh(worker) : isEligible(worker, for: task)
        }
    }

    private func isEligible(_ worker: WorkerProfile, for task: OpenTask) -> Bool {
        // If a task's result is decided but was lost, anyone may compute it again.
        (task.ballot.winner != nil || task.ballot.isIndependent(worker))
            && !task.tickets.contains { attempts[$0]?.worker == worker.id }
    }

    private mutating func offer(
        _ number: Int, to worker: NodeID, at now: Instant, _ out: inout TaskOutput
    ) {
        guard let bundle = tasks[number]?.bundle else { return }
        let ticket = nextTicket
        nextTicket += 1
        let byteCount = 1 + bundle.description.parameters.count
        offerByteCount += byteCount
        attempts[ticket] = Attempt(
            number: number, worker: worker, startedAt: now, renewedAt: now,
            inputs: BlobUpload(bundle.inputs), offerByteCount: byteCount)
        tasks.update(number) { $0.tickets.append(ticket) }
        workers.addTask(to: worker, at: now)
        out.counters.offered += 1
        out.send(.offerTask(ticket: ticket, bundle.description), to: worker)
    }

    /// Gives idle workers copies of the tasks that take unusually long or whose workers have gone
    /// quiet, oldest first.
    mutating func duplicateStragglers(at now: Instant, _ out: inout TaskOutput) {
        var free = workers.withRoom(depth: 1, at: now)
        let age = stragglerAge
        for attempt in attempts.values where !free.isEmpty && mayOffer {
            guard let task = tasks[attempt.number] else { continue }
            let runs = task.tickets.compactMap { attempts[$0] }
                .filter { workers[$0.worker]?.isResponsive(at: now) == true }
            // A decided result is computed again only if nobody who holds it answers.
            if let result = attempt.result,
                result != task.ballot.winner || runs.contains(where: { $0.result == result })
            {
                continue
            }
            let ages = runs.filter { $0.result == nil }.map { now.since($0.startedAt) }
            // Workers that never finish must not use up a task's copies.
            guard ages.allSatisfy({ $0 >= age }),
                ages.count < TaskSettings.duplicateCount || ages.allSatisfy({ $0 >= age * 20 }),
                let place = choose(among: free, for: attempt.number)
            else { continue }
            out.counters.duplicated += 1
            offer(attempt.number, to: free.remove(at: place), at: now, &out)
        }
    }

    /// Fails a queued task that has had no suitable worker for too long, or skips its check if that
    /// is optional.
    mutating func checkStranded(_ number: Int, at now: Instant, _ out: inout TaskOutput) {
        guard let task = tasks[number], task.isQueued else { return }
        guard !workers.hasAvailable(where: { isEligible($0, for: task) }) else {
            return tasks.update(number) { $0.strandedSince = nil }
        }
        let (since, ballot) = (task.strandedSince ?? now, task.ballot)
        tasks.update(number) { $0.strandedSince = since }
        if ballot.check == .ifPossible, !ballot.votes.isEmpty, !ballot.isDisputed {
            tasks.update(number) { $0.ballot.waiveCheck() }
            return review(number, at: now, &out)
        }
        guard now.since(since) >= patience else { return }
        let failure: TaskFailure =
            ballot.votes.isEmpty || ballot.winner != nil
            ? .noWorker(workers.refusal) : ballot.isDisputed ? .noAgreement : .noSecondWorker
        finish(number, .failure(failure), at: now, &out)
    }

    /// Whether a job has a worker that could confirm a task's results so far.
    func canCheck(_ task: OpenTask) -> Bool {
        workers.hasAvailable(where: task.ballot.isIndependent)
    }
}
