/// A queue of jobs for one worker that gives each client an equal share of the worker's time,
/// regardless of the number and size of its jobs (self-clocked fair queueing, Golestani 1994).
public struct FairQueue<Job: Sendable>: Sendable {
    /// A job in the fair queue, with its client and its virtual finish time.
    private struct Entry {
        var client: String
        var job: Job
        /// A job's virtual finish time, which orders the fair queue: its client's cumulative cost,
        /// including this job.
        var end: Int
    }

    private var entries: [Entry] = []
    /// The fair queue's virtual clock: the virtual finish time of the job dequeued last.
    private var now = 0
    private var ends = OrderedTable<String, Int>()

    public init() {}

    public var jobs: [Job] { entries.map(\.job) }

    public func count(of client: String) -> Int { entries.count { $0.client == client } }

    /// Adds a client's job to the fair queue.
    ///
    /// - Parameter cost: the job's size, in any unit that all jobs share.
    public mutating func add(_ job: Job, of client: String, cost: Int) {
        let end = max(now, ends[client] ?? 0) + cost
        ends[client] = end
        entries.append(Entry(client: client, job: job, end: end))
    }

    /// Removes and returns the fair queue's next job: the one with the earliest virtual finish
    /// time.
    public mutating func next() -> Job? {
        guard let index = entries.indices.min(by: { entries[$0].end < entries[$1].end }) else {
            (now, ends) = (0, OrderedTable())
            return nil
        }
        let entry = entries.remove(at: index)
        now = entry.end
        // Forget clients that are no longer ahead of the virtual clock.
        ends.removeAll { [now] _, end in end <= now }
        return entry.job
    }

    public mutating func removeAll(where isUnwanted: (Job) -> Bool) {
        entries.removeAll { isUnwanted($0.job) }
    }
}
