internal import Identity
internal import Primitives

/// Takes in what workers report about a job's tasks, decides on the results and fetches them.
extension Job {
    /// Handles a worker's report that it holds a task, or has dropped it.
    mutating func take(
        _ status: TaskMessage.Status, of ticket: UInt64, at now: Instant, _ out: inout TaskOutput
    ) {
        guard let attempt = attempts[ticket] else { return }
        switch status {
        case .held: return attempts.update(ticket) { $0.isConfirmed = true }
        // On a slow link, a renewal can overtake a large offer.
        case .refused(.notAsked)
        where !attempt.isConfirmed && attempt.renewedAt > attempt.startedAt:
            return
        case .refused(let refusal): workers.rest(attempt.worker, refusal: refusal, at: now)
        case .gaveUp(let reason):
            tasks.update(attempt.number) { $0.quitters.append(attempt.worker) }
            if tasks[attempt.number]?.quitters.count == TaskSettings.giveUpCount {
                finish(attempt.number, .failure(.gaveUp(reason)), &out)
            }
        }
        close(ticket, &out)
        review(attempt.number, at: now, &out)
    }

    /// Counts a worker's signed result as a vote.
    ///
    /// - Parameter check: Decides whether the result has to be confirmed by another worker.
    mutating func take(
        _ receipt: TaskReceipt, of ticket: UInt64, suite: CryptoSuite, check: () -> TaskCheck,
        at now: Instant, _ out: inout TaskOutput
    ) {
        guard let attempt = attempts[ticket], attempt.result == nil,
            let task = tasks[attempt.number], let worker = workers[attempt.worker]?.profile
        else { return }
        let key = worker.record.signingKey
        guard receipt.isSigned(for: task.bundle.description, by: key, suite: suite) else {
            out.emit(.misbehaved(worker.id))
            return expel(worker.id, at: now, &out)
        }
        attempts.update(ticket) { ($0.result, $0.isConfirmed) = (receipt.result, true) }
        workers.changeActiveCount(of: worker.id, by: -1)
        let time = now.since(attempt.startedAt)
        typicalTime = typicalTime.map { ($0 * 7 + time) / 8 } ?? time
        let wasConfirmed = task.ballot.confirmed != nil
        let vote = Ballot.Vote(worker: worker, receipt: receipt)
        // The first result decides on the check. Later ones are that check, or duplicates.
        let needed = task.ballot.votes.isEmpty ? check() : .none
        tasks.update(attempt.number) { $0.ballot.add(vote, check: needed) }
        judge(attempt.number, wasConfirmed: wasConfirmed, at: now, &out)
        review(attempt.number, at: now, &out)
    }

    /// Reports which workers were right about a task and which were wrong, once that is known.
    private mutating func judge(
        _ number: Int, wasConfirmed: Bool, at now: Instant, _ out: inout TaskOutput
    ) {
        guard let task = tasks[number], task.ballot.votes.count > 1,
            let truth = task.ballot.confirmed
        else { return }
        let untrusted = task.ballot.votes.filter { !$0.worker.isTrusted }
        if !wasConfirmed {
            out.counters.checked += 1
            out.emit(.confirmed(untrusted.filter { $0.receipt.result == truth }.map(\.worker.id)))
        }
        for vote in untrusted where vote.receipt.result != truth {
            out.counters.wrongResults += 1
            out.emit(
                .refuted(
                    TaskEvidence(
                        record: vote.worker.record, receipt: vote.receipt, task: task.bundle)))
            expel(vote.worker.id, at: now, &out)
        }
    }

    /// Removes a dishonest worker from a job, together with its results that are still open.
    private mutating func expel(_ worker: NodeID, at now: Instant, _ out: inout TaskOutput) {
        workers.ban(worker)
        let voted = zip(tasks.keys, tasks.values).filter { _, task in
            task.ballot.votes.contains { $0.worker.id == worker }
        }.map(\.0)
        for number in voted { tasks.update(number) { $0.ballot.removeVote(of: worker) } }
        abandon(worker, tellsWorker: true, at: now, &out)
        for number in voted { review(number, at: now, &out) }
    }

    /// Decides what a task needs next: to have its result fetched, another worker, or patience.
    mutating func review(_ number: Int, at now: Instant, _ out: inout TaskOutput) {
        guard var task = tasks[number] else { return }
        if task.ballot.check == .ifPossible, !task.ballot.votes.isEmpty, !canCheck(task) {
            task.ballot.waiveCheck()
        }
        let (winner, runs) = (task.ballot.winner, task.tickets.compactMap { attempts[$0] })
        if winner == nil, task.ballot.votes.count >= TaskSettings.voteCount {
            return finish(number, .failure(.noAgreement), &out)
        }
        let hasResult = winner != nil && runs.contains { $0.result == winner }
        let needsWorker = !hasResult && runs.allSatisfy { $0.result != nil }
        if needsWorker, !task.isQueued { queue.insert(number, at: 0) }
        if !needsWorker, task.isQueued { queue.removeAll { $0 == number } }
        task.isQueued = needsWorker
        tasks[number] = task
        if hasResult, !unfetched.contains(number) { unfetched.append(number) }
    }

    /// Starts to fetch the results that are decided, as far as memory allows.
    mutating func fetchResults(at now: Instant, _ out: inout TaskOutput) {
        while downloadByteCount < Limits.heldBlobByteCount, !unfetched.isEmpty {
            guard let task = tasks[unfetched.removeFirst()], let winner = task.ballot.winner else {
                continue
            }
            let holders = task.tickets.filter { attempts[$0]?.result == winner }
            // The latest worker to report is the most likely to be still there.
            guard let ticket = holders.last, let worker = attempts[ticket]?.worker,
                holders.allSatisfy({ attempts[$0]?.download == nil })
            else { continue }
            let download = BlobDownload(winner, ticket: ticket, at: now)
            attempts.update(ticket) { $0.download = download }
            downloadByteCount += winner.byteCount
            workers.awaitReply(from: worker, at: now)
            out.send(download.request, to: worker)
        }
    }

    mutating func takeResult(
        _ part: [UInt8], of digest: Digest, offset: Int, ticket: UInt64, at now: Instant,
        _ out: inout TaskOutput
    ) {
        var progress: BlobDownload.Progress?
        attempts.update(ticket) {
            progress = $0.download?.take(part, of: digest, offset: offset, at: now)
        }
        guard let progress, let attempt = attempts[ticket] else { return }
        switch progress {
        case .ignored: return
        case .ask(let request): return out.send(request, to: attempt.worker)
        case .complete(let blob):
            guard tasks[attempt.number]?.ballot.winner == blob.reference else {
                // A duplicate has contradicted the result in the meantime.
                close(ticket, &out)
                return review(attempt.number, at: now, &out)
            }
            guard let result = try? TaskResult(decoding: blob.bytes) else { break }
            return finish(attempt.number, .success(result), from: attempt.worker, &out)
        case .failed: break
        }
        out.emit(.misbehaved(attempt.worker))
        expel(attempt.worker, at: now, &out)
    }
}
