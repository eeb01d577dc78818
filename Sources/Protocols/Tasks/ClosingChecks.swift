internal import Primitives

/// The unchecked results that a job checks when its work ends, so that each worker has had several
/// checks however little it did. They include each worker's latest, which reveals a fault that
/// began on the way.
struct ClosingChecks: Sendable {
    /// A result that has been delivered, with what it takes to check it.
    struct Sample: Sendable {
        let task: TaskBundle
        let vote: Ballot.Vote

        fileprivate var byteCount: Int {
            task.inputs.reduce(task.description.parameters.count) { $0 + $1.bytes.count }
        }

        /// A ballot that waits for a second vote.
        var ballot: Ballot {
            var ballot = Ballot()
            ballot.add(vote, check: .ifPossible)
            return ballot
        }
    }

    private struct Worker: Sendable {
        var checkedCount = 0
        /// The results with the lowest ranks, lowest first.
        var drawn: [(rank: UInt64, sample: Sample)] = []
        /// The latest result, unless that was checked.
        var latest: (rank: UInt64, sample: Sample)?

        var byteCount: Int {
            drawn.reduce(latest?.sample.byteCount ?? 0) { $0 + $1.sample.byteCount }
        }
    }

    private var workers = OrderedTable<NodeID, Worker>()
    private var byteCount = 0

    /// Notes a task that has ended with a result.
    mutating func note(_ task: TaskBundle, _ ballot: Ballot) {
        guard let vote = ballot.votes.first, !vote.worker.isTrusted,
            ballot.rank != nil || ballot.confirmed != nil,
            workers.count < Limits.jobWorkerCount || workers.contains(vote.worker.id)
        else { return }
        var worker = workers[vote.worker.id] ?? Worker()
        let before = worker.byteCount
        if let earlier = worker.latest.take() {
            let place = worker.drawn.firstIndex { $0.rank > earlier.rank } ?? worker.drawn.count
            worker.drawn.insert(earlier, at: place)
        }
        if let rank = ballot.rank, ballot.confirmed == nil {
            worker.latest = (rank, Sample(task: task, vote: vote))
        } else {
            worker.checkedCount += 1
        }
        let planned = worker.checkedCount + (worker.latest == nil ? 0 : 1)
        worker.drawn = Array(worker.drawn.prefix(max(0, TaskSettings.leastCheckCount - planned)))
        if byteCount + worker.byteCount - before > Limits.closingCheckByteCount {
            worker.drawn = []
            if byteCount + worker.byteCount - before > Limits.closingCheckByteCount { return }
        }
        byteCount += worker.byteCount - before
        workers[vote.worker.id] = worker
    }

    mutating func forget(_ worker: NodeID) { byteCount -= workers.remove(worker)?.byteCount ?? 0 }

    /// Removes and returns the results to check.
    mutating func take() -> [Sample] {
        exchange(&self, with: ClosingChecks()).workers.values.flatMap { worker in
            (worker.drawn + [worker.latest].compactMap(\.self)).map(\.sample)
        }
    }
}

extension Limits {
    /// The size of the tasks that a job keeps for its closing checks.
    static let closingCheckByteCount = 256 << 20
}
