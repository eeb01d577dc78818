internal import Identity
internal import Primitives

/// Decides which worker keeps which of a job's generation tasks.
extension BacklogJob {
    /// The most tasks that an idle worker takes from one that is away at a time.
    private static let inheritedCount = 8

    /// Makes a pass over the workers due, as soon as the last one's cost allows.
    mutating func schedulePass(at now: Instant) {
        nextDeadline = min(nextDeadline, max(now, passedAt + .microseconds(100) * workers.count))
    }

    /// Makes a pass over the workers: checks their timeouts, gives them tasks, and sends the fills.
    mutating func fire(at now: Instant, _ out: inout TaskOutput) {
        passedAt = now
        for index in workers.indices { checkTimeouts(of: index, at: now) }
        if orphansEnd <= now { closeOrphans() }
        dropStrandedChecks(at: now, &out)
        assign(at: now, &out)
        if queuedCount == 0, now.since(submittedAt) >= BacklogSettings.dryTime {
            feedIdleWorkers(at: now, &out)
        }
        var retryCount = 0
        for index in workers.indices where workers[index].hasFillDue(at: now) {
            // The search for workers finds the others, once their states say that they are back.
            guard !workers[index].isAway || workers[index].holdsAny else { continue }
            if workers[index].state == .silent {
                guard retryCount < Limits.backlogRetryCount else { continue }
                retryCount += 1
                out.emit(.sought(workers[index].profile.record))
            }
            sendFill(to: index, at: now, &out)
        }
        roomCount = workers.reduce(0) { $0 + $1.room }
        nextDeadline = now + BacklogSettings.tickInterval
    }

    private mutating func checkTimeouts(of index: Int, at now: Instant) {
        if now.since(workers[index].awaitedSince ?? now) >= BacklogSettings.replyTime {
            peerLost(workers[index].id, at: now)
        }
        guard now.since(workers[index].heardAt) >= BacklogSettings.leaseTime,
            workers[index].holdsAny
        else { return }
        reclaim(workers[index].tickets, from: workers[index].id, at: now)
        _ = workers[index].take(inventory: [])
    }

    private mutating func closeOrphans() {
        for (ticket, worker) in exchange(&orphans, with: [:]).sorted(by: { $0.key < $1.key }) {
            if let index = indexOfWorker[worker] { workers[index].close(ticket) }
        }
        for index in workers.indices { workers[index].orphanCount = 0 }
        orphansEnd = .never
    }

    // MARK: queued tasks

    /// Hands out the queued tasks in rounds, starting with the workers that would run out first.
    private mutating func assign(at now: Instant, _ out: inout TaskOutput) {
        guard queuedCount > 0 else {
            (queue, retries) = ([], [])
            return
        }
        var order = workers.indices.filter { workers[$0].isWorking }
            .map { (load: workers[$0].load, index: $0) }.sorted { $0 < $1 }.map(\.index)
        assignRetries(among: order, at: now, &out)
        var place = 0
        while !order.isEmpty, let ticket = queue.first {
            guard tasks[ticket]?.isQueued == true else {
                queue.removeFirst()
                continue
            }
            place %= order.count
            guard workers[order[place]].room > 0 else {
                order.remove(at: place)
                continue
            }
            let index = worker(forPrefixOf: ticket, otherwise: order[place])
            give(queue.removeFirst(), to: index)
            if index == order[place] { place += 1 }
        }
    }

    /// Hands out checks and lost tasks. They don't wait for room, as there are few of them.
    private mutating func assignRetries(
        among order: [Int], at now: Instant, _ out: inout TaskOutput
    ) {
        var free = order.filter { workers[$0].takesRetry }
        let isSearching = workers.contains { $0.state == .asked }
        var (place, stranded) = (0, [UInt64]())
        while !free.isEmpty, let ticket = retries.popFirst() {
            guard let task = tasks[ticket], task.isQueued else { continue }
            let needsReferee = hasReferee(for: task)
            func isEligible(_ index: Int) -> Bool {
                Self.mayRun(task, workers[index].profile)
                    && (workers[index].profile.isTrusted || !needsReferee)
            }
            let found = (place..<place + free.count).first { isEligible(free[$0 % free.count]) }
            if let found = found.map({ $0 % free.count }) {
                give(ticket, to: free[found])
                place = found + 1
                if !workers[free[found]].takesRetry { free.remove(at: found) }
            } else if isSearching || order.contains(where: isEligible) {
                stranded.append(ticket)
            } else {
                endWithoutWorker(ticket, at: now, &out)
            }
        }
        retries.insert(contentsOf: stranded, at: retries.startIndex)
    }

    static func mayRun(_ task: OpenTask, _ worker: WorkerProfile) -> Bool {
        task.ballot.isIndependent(worker) && !task.holders.contains(worker.id)
            && !task.quitters.contains(worker.id)
    }

    /// The worker that has got the latest tasks with the same prefix, unless it has had enough.
    private mutating func worker(forPrefixOf ticket: UInt64, otherwise next: Int) -> Int {
        guard let key = tasks[ticket]?.prefixKey else { return next }
        if let run = prefixRuns[key], run.count < Limits.prefixRunCount,
            let index = indexOfWorker[run.worker], workers[index].room > 0
        {
            prefixRuns[key]?.count += 1
            return index
        }
        if prefixRuns.count >= Limits.prefixKeyCount { prefixRuns = [:] }
        prefixRuns[key] = (workers[next].id, 1)
        return next
    }

    // MARK: the end of a batch

    /// The workers with tasks, from the one that would finish first to those that are away.
    private var holdersByLoad: [Int] {
        workers.indices.filter { !workers[$0].tickets.isEmpty }
            .map { (load: workers[$0].isWorking ? workers[$0].load : .infinity, index: $0) }
            .sorted { $0 < $1 }.map(\.index)
    }

    /// Gives the workers that have no task waiting those of others.
    private mutating func feedIdleWorkers(at now: Instant, _ out: inout TaskOutput) {
        let idle = workers.indices.filter {
            workers[$0].room > 0 && workers[$0].tickets.count <= workers[$0].runningCount
        }
        guard !idle.isEmpty else { return }
        var sources = holdersByLoad
        for index in idle {
            var place = sources.count - 1
            // Looking no further bounds the pass. The others get their turn in later ones.
            while place >= max(0, sources.count - Limits.backlogRetryCount),
                !feed(index, from: sources[place], at: now, &out)
            {
                place -= 1
            }
            if place >= 0 { sources.insert(sources.remove(at: place), at: 0) }
        }
    }

    /// Moves or copies tasks from one worker to an idle one. Returns whether there were any.
    private mutating func feed(
        _ index: Int, from source: Int, at now: Instant, _ out: inout TaskOutput
    ) -> Bool {
        guard index != source else { return false }
        let (idle, busy) = (workers[index].summary, workers[source].summary)
        var (count, isCopy) = (Self.inheritedCount, false)
        if busy.state == .silent, idle.since > busy.since,
            now.since(idle.since) < BacklogSettings.returnTime
        {
            return false
        } else if busy.state == .working {
            // Both should then need the same time.
            let share = (busy.count + idle.count) * idle.capacity / (idle.capacity + busy.capacity)
            count = min(share - idle.count, busy.count - busy.runningCount)
            if count <= 0 {
                // A copy is worth it once the wait has been as long as computing it would be.
                let time = BacklogSettings.workTime / idle.capacity * Self.inheritedCount
                guard idle.count == 0,
                    now.since(workers[index].idleSince) >= max(time, BacklogSettings.stragglerTime)
                else { return false }
                (count, isCopy) = (Self.inheritedCount, true)
            }
        }
        let profile = workers[index].profile
        let chosen = Array(
            workers[source].tickets.suffix(2 * count).filter { ticket in
                guard let task = tasks[ticket], Self.mayRun(task, profile) else { return false }
                return !task.ballot.isDisputed
                    && (!isCopy || task.holders.count < TaskSettings.duplicateCount)
            }.suffix(count))
        for ticket in chosen where workers[index].room > 0 {
            if isCopy { out.counters.duplicated += 1 } else { out.counters.moved += 1 }
            if !isCopy { take(ticket, from: workers[source].id, at: now) }
            give(ticket, to: index)
        }
        return !chosen.isEmpty
    }

    /// Removes the task that would start last, for the client to run in another way. Returns nil if
    /// all are running.
    mutating func withdraw(at now: Instant) -> UInt64? {
        let isStranded = !hasWorkers
        func isFree(_ ticket: UInt64) -> Bool {
            !voted.contains(ticket) || isStranded && !closingTickets.contains(ticket)
        }
        func isQueued(_ ticket: UInt64) -> Bool {
            tasks[ticket]?.isQueued == true && isFree(ticket)
        }
        var ticket = queue.last(where: isQueued) ?? retries.last(where: isQueued)
        // The working ones take over from those that are away.
        for index in ticket == nil ? holdersByLoad.reversed() : []
        where ticket == nil && (isStranded || workers[index].isWorking) {
            let startedCount = isStranded ? 0 : max(1, workers[index].runningCount)
            ticket = workers[index].tickets.dropFirst(startedCount).last(where: isFree)
        }
        if let ticket { remove(ticket, at: now) }
        return ticket
    }
}

extension BacklogHolder {
    fileprivate var summary:
        (state: State, since: Instant, count: Int, runningCount: Int, capacity: Int)
    { (state, stateSince, tickets.count, runningCount, max(1, capacity)) }
}
