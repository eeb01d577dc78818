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
            while index < queue.count, !free.isEmpty {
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

    /// The index of the first worker that may run a task. A trusted worker settles a dispute if the
    /// job has one, because workers that share a fault would outvote an honest one.
    private func choose(among free: [NodeID], for number: Int) -> Int? {
        guard let task = tasks[number] else { return nil }
        let isFresh = { (worker: WorkerProfile) in
            isEligible(worker, for: task) && !task.quitters.contains(worker.id)
        }
        let hasReferee =
            task.ballot.isDisputed && workers.hasAvailable { $0.isTrusted && isFresh($0) }
        let hasFresh = task.quitters.isEmpty || workers.hasAvailable(where: isFresh)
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
        attempts[ticket] = Attempt(
            number: number, worker: worker, startedAt: now, renewedAt: now,
            inputs: BlobUpload(bundle.inputs))
        tasks.update(number) { $0.tickets.append(ticket) }
        workers.changeActiveCount(of: worker, by: 1)
        workers.awaitReply(from: worker, at: now)
        out.counters.offered += 1
        out.send(.offerTask(ticket: ticket, bundle.description), to: worker)
    }

    /// Gives idle workers copies of the tasks that take unusually long, oldest first.
    mutating func duplicateStragglers(at now: Instant, _ out: inout TaskOutput) {
        var free = workers.withRoom(depth: 1, at: now)
        let age = typicalTime.map { $0 + $0 / 2 + .seconds(1) } ?? TaskSettings.firstStragglerAge
        for attempt in attempts.values where attempt.result == nil {
            guard !free.isEmpty, now.since(attempt.startedAt) >= age else { return }
            let runs = (tasks[attempt.number]?.tickets ?? []).compactMap { attempts[$0] }
                .filter { $0.result == nil }
            guard runs.count < TaskSettings.duplicateCount,
                runs.allSatisfy({ now.since($0.startedAt) >= age }),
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
        finish(number, .failure(failure), &out)
    }

    /// Whether a job has a worker that could confirm a task's results so far.
    func canCheck(_ task: OpenTask) -> Bool {
        workers.hasAvailable(where: task.ballot.isIndependent)
    }
}
