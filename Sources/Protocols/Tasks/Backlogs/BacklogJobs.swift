public import Primitives

/// A client's jobs of generation tasks, as its driver uses them. Calls about a job that is not open
/// do nothing.
public struct BacklogJobs: Sendable {
    var table = OrderedTable<JobID, BacklogJob>()

    /// Whether a job's workers could use another task.
    public func hasRoom(in id: JobID) -> Bool { table[id]?.hasRoom ?? false }

    /// Whether any worker runs a job's tasks, or may be about to.
    public func hasWorkers(_ id: JobID) -> Bool { table[id]?.hasWorkers ?? false }

    /// Whether all workers have confirmed that they have none of a job's tasks.
    public func isSettled(_ id: JobID) -> Bool {
        table[id]?.workers.contains(where: \.holdsAny) != true
    }

    /// Whether a node runs a job's tasks, or nil if it has not said.
    public func isWorker(_ node: NodeID, of id: JobID) -> Bool? { table[id]?.isWorker(node) }

    /// Queues a task, and returns the ticket under which its outcome will be reported. The caller
    /// submits only while the job has room.
    public mutating func submit(_ task: GenerationTask, to id: JobID, at now: Instant) -> UInt64 {
        var ticket: UInt64 = 0
        table.update(id) { ticket = $0.submit(task, at: now) }
        return ticket
    }

    public mutating func cancel(_ ticket: UInt64, of id: JobID, at now: Instant) {
        table.update(id) { job in
            job.remove(ticket, at: now)
            job.outcomes.removeAll { $0.ticket == ticket }
        }
    }

    /// Cancels the task that would start last, for the caller to run in another way, and returns
    /// its ticket. Returns nil if all tasks are running.
    public mutating func withdraw(from id: JobID, at now: Instant) -> UInt64? {
        var ticket: UInt64?
        table.update(id) { ticket = $0.withdraw(at: now) }
        return ticket
    }

    /// Removes and returns the outcomes of a job's tasks that have ended.
    public mutating func takeOutcomes(of id: JobID) -> [GenerationOutcome] {
        var outcomes: [GenerationOutcome] = []
        table.update(id) { swap(&outcomes, &$0.outcomes) }
        return outcomes
    }

    mutating func forEach(_ body: (inout BacklogJob) -> Void) {
        for index in 0..<table.count { table.update(at: index, body) }
    }
}
