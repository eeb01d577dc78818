internal import Identity
internal import Primitives

/// Takes in what a job's workers report, and decides which responses count.
extension BacklogJob {
    /// - Parameter check: Decides whether a result from this worker has to be confirmed.
    mutating func receive(
        _ status: BacklogStatus, from profile: WorkerProfile, suite: CryptoSuite,
        check: () -> TaskCheck, at now: Instant, _ out: inout TaskOutput
    ) {
        guard let index = indexOfWorker[profile.id], workers[index].backlog == status.backlog,
            workers[index].state != .banned
        else { return }
        workers[index].profile = profile
        if workers[index].take(status, at: now), let inventory = status.inventory {
            reconcile(inventory, of: index, at: now)
        }
        if !status.progress.isEmpty {
            let started = Set(workers[index].tickets.prefix(2 * Limits.backlogLookaheadCount))
            for progress in status.progress where started.contains(progress.ticket) {
                take(progress)
            }
        }
        for result in status.results where workers[index].state != .banned {
            take(result, of: index, suite: suite, check: check, at: now, &out)
        }
        if !workers[index].isWorking {
            reclaim(workers[index].undelivered, from: profile.id, at: now)
        }
        schedulePass(at: now)
    }

    /// Brings the job in line with what a worker really has, after a lost message or a restart of
    /// either side.
    private mutating func reconcile(_ inventory: [UInt64], of index: Int, at now: Instant) {
        let worker = workers[index].id
        let (missing, unknown) = workers[index].take(inventory: inventory)
        reclaim(missing, from: worker, at: now)
        for ticket in unknown where orphans[ticket] != worker {
            if let task = tasks[ticket], task.isQueued, Self.mayRun(task, workers[index].profile) {
                give(ticket, to: index)
            } else if tasks[ticket] == nil, orphans[ticket] == nil, !workers[index].hasRead,
                orphans.count < Limits.openGenerationCount
            {
                orphans[ticket] = worker
                workers[index].orphanCount += 1
                orphansEnd = now + BacklogSettings.adoptionTime
            } else {
                workers[index].close(ticket)
            }
        }
    }

    private mutating func take(_ progress: BacklogStatus.Progress) {
        guard let task = tasks[progress.ticket], task.ballot.votes.isEmpty,
            progress.offset <= task.hint.count,
            progress.offset + progress.tokens.count <= Limits.hintTokenCount
        else { return }
        tasks[progress.ticket]?.hint = task.hint[..<progress.offset] + progress.tokens
    }

    private mutating func take(
        _ result: BacklogStatus.Result, of index: Int, suite: CryptoSuite, check: () -> TaskCheck,
        at now: Instant, _ out: inout TaskOutput
    ) {
        let (ticket, worker) = (result.ticket, workers[index].profile)
        guard let open = tasks[ticket], open.holders.contains(worker.id),
            let task = try? GenerationTask(decoding: open.description.parameters)
        else { return }
        take(ticket, from: worker.id, at: now)
        guard case .finished(let tokens, let cachedCount, let receipt) = result.outcome else {
            tasks[ticket]?.quitters.append(worker.id)
            noteGivingUp(of: index, at: now)
            return review(ticket, at: now, &out)
        }
        guard task.mayEnd(with: tokens), tokens.allSatisfy({ $0 < terms.vocabularySize }),
            receipt.result == Blob(GenerationTask.result(of: tokens).encoded).reference,
            receipt.isSigned(for: open.description, by: worker.record.signingKey, suite: suite)
        else {
            out.emit(.misbehaved(worker.id))
            expel(worker.id, at: now, &out)
            return review(ticket, at: now, &out)
        }
        workers[index].giveUpCount = 0
        if let work = task.work(of: result.outcome, with: terms.model) {
            out.emit(.received(work, worker: worker.id, customer: terms.customer))
        }
        var new = open
        new.holders.removeAll { $0 == worker.id }
        // The check is drawn once the worker has signed. A checker gets no hint to repeat.
        new.ballot.add(
            .init(worker: worker, receipt: receipt),
            check: new.ballot.votes.isEmpty ? check() : .none
        )
        new.ballot.hasReferee = hasReferee(for: new)
        new.responses.append((receipt.result, tokens, min(cachedCount, task.prompt.count - 1)))
        new.hint = []
        tasks[ticket] = new
        voted.insert(ticket)
        for liar in new.ballot.judge(TaskBundle(new.description, inputs: []), &out) {
            expel(liar, at: now, &out)
        }
        review(ticket, at: now, &out)
    }

    /// Stops using a worker for a while if it keeps giving up, as it would on its other tasks.
    private mutating func noteGivingUp(of index: Int, at now: Instant) {
        workers[index].giveUpCount += 1
        guard workers[index].giveUpCount == TaskSettings.giveUpCount else { return }
        workers[index].enter(.refusing(.unsupported), at: now)
        reclaim(workers[index].tickets, from: workers[index].id, at: now)
    }

    /// Whether the job has a trusted worker that could settle a dispute about a task.
    func hasReferee(for task: OpenTask) -> Bool {
        task.ballot.isDisputed
            && workers.contains {
                $0.isWorking && $0.profile.isTrusted && !task.quitters.contains($0.id)
            }
    }

    /// Ends a task that is decided or hopeless, and otherwise makes sure that a worker gets it.
    private mutating func review(_ ticket: UInt64, at now: Instant, _ out: inout TaskOutput) {
        guard let task = tasks[ticket] else { return }
        if task.ballot.winner != nil || task.ballot.votes.count >= TaskSettings.voteCount {
            return end(ticket, at: now, &out)
        }
        guard task.holders.isEmpty else { return }
        guard task.quitters.count < TaskSettings.giveUpCount else {
            return endWithoutWorker(ticket, at: now, &out)
        }
        tasks[ticket]?.isUrgent = true
        enqueue(ticket)
    }

    /// Ends a task that no further worker can run. Its check is skipped if that is optional.
    mutating func endWithoutWorker(_ ticket: UInt64, at now: Instant, _ out: inout TaskOutput) {
        tasks[ticket]?.ballot.waiveCheck()
        end(ticket, at: now, &out)
    }

    private mutating func end(_ ticket: UInt64, at now: Instant, _ out: inout TaskOutput) {
        guard let task = tasks[ticket] else { return }
        defer { remove(ticket, at: now) }
        let (bundle, winner) = (TaskBundle(task.description, inputs: []), task.ballot.winner)
        task.ballot.reportDeadlock(over: bundle, &out)
        guard !closingTickets.contains(ticket) else { return }
        var response: GenerationOutcome.Response?
        if let (_, tokens, cachedCount) = task.responses.first(where: { $0.result == winner }) {
            let votes = task.ballot.votes.filter { $0.receipt.result == winner }
            response = .init(
                tokens: tokens, cachedCount: cachedCount,
                signers: votes.map { ($0.worker.record, $0.receipt) },
                isConfirmed: task.ballot.confirmed != nil)
            samples.note(bundle, task.ballot)
        }
        outcomes.append(GenerationOutcome(ticket: ticket, response: response))
    }

    /// Removes a dishonest worker from the job, together with its results that are still open.
    mutating func expel(_ worker: NodeID, at now: Instant, _ out: inout TaskOutput) {
        guard let index = indexOfWorker[worker], workers[index].state != .banned else { return }
        release(workers[index], &out)
        workers[index].enter(.banned, at: now)
        reclaim(workers[index].tickets, from: worker, at: now)
        orphans = orphans.filter { $0.value != worker }
        _ = workers[index].take(inventory: [])
        samples.forget(worker)
        for ticket in closingTickets.sorted()
        where tasks[ticket]?.ballot.votes.first?.worker.id == worker {
            remove(ticket, at: now)
        }
        for ticket in voted.sorted()
        where tasks[ticket]?.ballot.votes.contains(where: { $0.worker.id == worker }) == true {
            tasks[ticket]?.ballot.removeVote(of: worker)
            review(ticket, at: now, &out)
        }
    }
}
