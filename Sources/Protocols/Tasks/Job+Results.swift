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
        case .held: return confirm(ticket)
        // On a slow link, a renewal can overtake a large offer.
        case .refused(.notAsked)
        where attempt.offerByteCount > 0 && attempt.renewedAt > attempt.startedAt:
            return
        case .refused(let refusal): workers.rest(attempt.worker, refusal: refusal, at: now)
        case .gaveUp(let reason):
            tasks.update(attempt.number) { task in
                task.quitters = task.quitters.suffix(Limits.jobWorkerCount) + [attempt.worker]
                task.reason = reason
            }
        }
        close(ticket, at: now, &out)
        review(attempt.number, at: now, &out)
    }

    /// Records that an offer has reached its worker.
    private mutating func confirm(_ ticket: UInt64) {
        offerByteCount -= attempts[ticket]?.offerByteCount ?? 0
        attempts.update(ticket) { $0.offerByteCount = 0 }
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
        confirm(ticket)
        attempts.update(ticket) { $0.result = receipt.result }
        workers.removeTask(from: worker.id)
        let time = now.since(attempt.startedAt)
        typicalTime = typicalTime.map { ($0 * 7 + time) / 8 } ?? time
        let wasConfirmed = task.ballot.confirmed != nil
        let vote = Ballot.Vote(worker: worker, receipt: receipt)
        // The first result decides on the check. Later ones are that check, or duplicates.
        let needed = task.ballot.votes.isEmpty ? check() : .none
        tasks.update(attempt.number) { $0.ballot.add(vote, check: needed) }
        let hasReferee = tasks[attempt.number].map(hasReferee) ?? false
        tasks.update(attempt.number) { $0.ballot.hasReferee = hasReferee }
        judge(attempt.number, wasConfirmed: wasConfirmed, at: now, &out)
        review(attempt.number, at: now, &out)
    }

    private mutating func judge(
        _ number: Int, wasConfirmed: Bool, at now: Instant, _ out: inout TaskOutput
    ) {
        guard let task = tasks[number] else { return }
        for liar in task.ballot.judge(task.bundle, wasConfirmed: wasConfirmed, &out) {
            expel(liar, at: now, &out)
        }
    }

    /// Removes a dishonest worker from a job, together with its results that are still open.
    mutating func expel(_ worker: NodeID, at now: Instant, _ out: inout TaskOutput) {
        workers.ban(worker)
        samples.forget(worker)
        for (number, task) in zip(tasks.keys, tasks.values)
        where number < 0 && task.ballot.votes.first?.worker.id == worker {
            tasks.update(number) { $0.ballot = Ballot() }
            finish(number, .failure(.noAgreement), at: now, &out)
        }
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
        let isHopeless = task.quitters.count >= TaskSettings.giveUpCount
        if task.ballot.check == .ifPossible, !task.ballot.votes.isEmpty,
            isHopeless || !canCheck(task)
        {
            task.ballot.waiveCheck()
        }
        let (winner, runs) = (task.ballot.winner, task.tickets.compactMap { attempts[$0] })
        // Nobody waits for a closing check's result, nor for a worker that could do it.
        let isIdleCheck =
            number < 0 && task.ballot.confirmed == nil && (isHopeless || !canCheck(task))
        if isIdleCheck || winner == nil && task.ballot.votes.count >= TaskSettings.voteCount {
            return finish(number, .failure(.noAgreement), at: now, &out)
        }
        let hasResult = winner != nil && runs.contains { $0.result == winner }
        if number < 0, winner != nil, !hasResult {
            return finish(number, .failure(.noSecondWorker), at: now, &out)
        }
        let needsWorker = !hasResult && runs.allSatisfy { $0.result != nil }
        if needsWorker, isHopeless {
            return finish(number, .failure(.gaveUp(task.reason)), at: now, &out)
        }
        if needsWorker, !task.isQueued { queue.insert(number, at: 0) }
        if !needsWorker, task.isQueued { queue.removeAll { $0 == number } }
        task.isQueued = needsWorker
        tasks[number] = task
        if hasResult, !unfetched.contains(number) { unfetched.append(number) }
    }

    /// Starts to fetch the results that are decided, one at a time from each worker, as far as
    /// memory and the link allow.
    mutating func fetchResults(at now: Instant, _ out: inout TaskOutput) {
        guard !unfetched.isEmpty else { return }
        let current = downloads.compactMap { attempts[$0] }
        var busy = Set(current.map(\.worker))
        var memory = current.reduce(0) { $0 + ($1.result?.byteCount ?? 0) }
        var started: [UInt64] = []
        for number in exchange(&unfetched, with: []) {
            guard let task = tasks[number], let winner = task.ballot.winner else { continue }
            var holders = task.tickets.filter { attempts[$0]?.result == winner }
            if holders.contains(where: { isResponsive($0, at: now) }) {
                for ticket in holders where !isResponsive(ticket, at: now) {
                    close(ticket, at: now, &out)
                }
                holders.removeAll { !attempts.contains($0) }
            }
            guard !holders.isEmpty, !holders.contains(where: downloads.contains) else { continue }
            // The latest worker to report is the most likely to be still there.
            let ticket = holders.last { attempts[$0].map { !busy.contains($0.worker) } ?? false }
            guard memory < Limits.heldBlobByteCount,
                downloads.count < Limits.transitPartCounts.results,
                let ticket, let worker = attempts[ticket]?.worker
            else {
                unfetched.append(number)
                continue
            }
            let download = BlobDownload(winner, ticket: ticket, from: worker, at: now)
            attempts.update(ticket) { $0.download = download }
            downloads.append(ticket)
            started.append(ticket)
            busy.insert(worker)
            memory += winner.byteCount
        }
        for ticket in started { askForResult(ticket, &out) }
    }

    private func isResponsive(_ ticket: UInt64, at now: Instant) -> Bool {
        attempts[ticket].flatMap { workers[$0.worker] }?.isResponsive(at: now) ?? false
    }

    private mutating func askForResult(_ ticket: UInt64, _ out: inout TaskOutput) {
        let window = Self.window(of: Limits.transitPartCounts.results, among: downloads.count)
        attempts.update(ticket) { $0.download?.ask(window: window, &out) }
    }

    mutating func takeResult(
        _ part: [UInt8], of digest: Digest, offset: Int, ticket: UInt64, at now: Instant,
        _ out: inout TaskOutput
    ) {
        var progress: BlobDownload.Progress?
        attempts.update(ticket) {
            progress = $0.download?.take(part, of: digest, offset: offset, at: now)
        }
        if let progress { advanceResult(progress, ticket: ticket, at: now, &out) }
    }

    mutating func advanceResult(
        _ progress: BlobDownload.Progress, ticket: UInt64, at now: Instant, _ out: inout TaskOutput
    ) {
        guard let attempt = attempts[ticket] else { return }
        switch progress {
        case .ignored: return
        case .advanced: return askForResult(ticket, &out)
        case .complete(let blob):
            guard tasks[attempt.number]?.ballot.winner == blob.reference else {
                // A duplicate has contradicted the result in the meantime.
                close(ticket, at: now, &out)
                return review(attempt.number, at: now, &out)
            }
            guard let result = try? TaskResult(decoding: blob.bytes) else { break }
            return finish(attempt.number, .success(result), from: attempt.worker, at: now, &out)
        case .failed: break
        }
        out.emit(.misbehaved(attempt.worker))
        expel(attempt.worker, at: now, &out)
    }
}
