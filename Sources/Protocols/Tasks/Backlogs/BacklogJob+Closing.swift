internal import Primitives

/// Runs a job's closing checks, as tasks that have their first vote and no outcome.
extension BacklogJob {
    mutating func beginClosingChecks(at now: Instant) {
        for sample in samples.take() {
            let ticket = add(sample.task.description, prefixKey: nil)
            tasks[ticket]?.ballot = sample.ballot
            tasks[ticket]?.isUrgent = true
            voted.insert(ticket)
            closingTickets.insert(ticket)
            closingEnd = now + TaskSettings.closingTime
            enqueue(ticket)
        }
        schedulePass(at: now)
    }

    /// Gives up the closing checks that no worker is there to do, or that take too long.
    mutating func dropStrandedChecks(at now: Instant, _ out: inout TaskOutput) {
        for ticket in closingTickets.sorted() {
            guard let task = tasks[ticket] else { continue }
            let isRunning = task.holders.contains { isWorker($0) == true }
            guard closingEnd <= now || !isRunning,
                closingEnd <= now
                    || !workers.contains(where: { $0.isWorking && Self.mayRun(task, $0.profile) })
            else { continue }
            endWithoutWorker(ticket, at: now, &out)
        }
    }
}
