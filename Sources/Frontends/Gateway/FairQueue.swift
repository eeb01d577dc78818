import Primitives

/// Jobs that wait for one worker. Each client gets an equal part of its time, however many jobs it
/// has and however large they are (self-clocked fair queueing, Golestani 1994).
public struct FairQueue<Job: Sendable>: Sendable {
    private struct Entry {
        var client: String
        var job: Job
        /// The cost of all that this client will have got with it.
        var end: Int
    }

    private var entries: [Entry] = []
    /// How far the worker is, by the job that it took last.
    private var now = 0
    private var ends = OrderedTable<String, Int>()

    public init() {}

    public var jobs: [Job] { entries.map(\.job) }

    /// - Parameter cost: in any measure, the same for all.
    public mutating func add(_ job: Job, of client: String, cost: Int) {
        let end = max(now, ends[client] ?? 0) + cost
        ends[client] = end
        entries.append(Entry(client: client, job: job, end: end))
    }

    /// The job whose turn it is.
    public mutating func next() -> Job? {
        guard let index = entries.indices.min(by: { entries[$0].end < entries[$1].end }) else {
            (now, ends) = (0, OrderedTable())
            return nil
        }
        let entry = entries.remove(at: index)
        now = entry.end
        // Whoever has got no more than others begins anew.
        ends.removeAll { [now] _, end in end <= now }
        return entry.job
    }

    public mutating func removeAll(where isUnwanted: (Job) -> Bool) {
        entries.removeAll { isUnwanted($0.job) }
    }
}
