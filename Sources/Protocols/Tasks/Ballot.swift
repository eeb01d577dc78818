internal import Primitives

/// Whether a worker's result for a task has to be confirmed by a second worker.
public enum TaskCheck: Hashable, Sendable {
    case none
    /// Not now. The results with the lowest ranks, which are random, get a job's closing checks.
    case later(rank: UInt64)
    /// A task's result is confirmed if an independent worker is available.
    case ifPossible
    case required
}

/// The results that workers have signed for one task, and the rule that picks the right one.
struct Ballot: Sendable {
    struct Vote: Sendable {
        let worker: WorkerProfile
        let receipt: TaskReceipt

        fileprivate func evidence(for task: TaskBundle) -> TaskEvidence {
            TaskEvidence(record: worker.record, receipt: receipt, task: task)
        }
    }

    private(set) var votes: [Vote] = []
    /// The strictest check that any of a task's results has called for.
    private(set) var check = TaskCheck.none
    /// The rank of a result whose check was put off.
    private(set) var rank: UInt64?
    /// Whether a trusted worker is available to settle a dispute about a task, so that no majority
    /// of others does. Workers that share a fault would outvote an honest one.
    var hasReferee = false

    mutating func add(_ vote: Vote, check: TaskCheck) {
        votes.removeAll { $0.worker.id == vote.worker.id }
        votes.append(vote)
        if case .later(let rank) = check { return self.rank = rank }
        if self.check != .required, check != .none { self.check = check }
    }

    mutating func removeVote(of worker: NodeID) { votes.removeAll { $0.worker.id == worker } }

    /// Gives up on an optional check of a task's result, because nobody can do it.
    mutating func waiveCheck() { if check == .ifPossible { check = .none } }

    var isDisputed: Bool { votes.contains { $0.receipt.result != votes[0].receipt.result } }

    /// Whether a worker's result would add to what is known. One owner may control a whole network,
    /// and return the same wrong result from all of it.
    func isIndependent(_ worker: WorkerProfile) -> Bool {
        worker.isTrusted || !votes.contains { $0.worker.party.network == worker.party.network }
    }

    /// The result that a trusted worker or two independent ones have signed.
    var confirmed: BlobReference? {
        if let vote = votes.first(where: \.worker.isTrusted) { return vote.receipt.result }
        if hasReferee, isDisputed { return nil }
        return votes.first { vote in
            votes.contains {
                $0.receipt.result == vote.receipt.result
                    && $0.worker.party.network != vote.worker.party.network
            }
        }?.receipt.result
    }

    /// The result to accept for a task, or nil if it needs another vote.
    var winner: BlobReference? {
        confirmed ?? (check == .none && !isDisputed ? votes.first?.receipt.result : nil)
    }

    /// Reports which workers were right about a task and which were wrong, once that is known, and
    /// returns the latter.
    func judge(_ task: TaskBundle, wasConfirmed: Bool = false, _ out: inout TaskOutput) -> [NodeID]
    {
        guard votes.count > 1, let truth = confirmed else { return [] }
        let untrusted = votes.filter { !$0.worker.isTrusted }
        if !wasConfirmed {
            out.counters.checked += 1
            out.emit(.confirmed(untrusted.filter { $0.receipt.result == truth }.map(\.worker.id)))
        }
        let wrong = untrusted.filter { $0.receipt.result != truth }
        for vote in wrong {
            out.counters.wrongResults += 1
            out.emit(.refuted(vote.evidence(for: task)))
        }
        return wrong.map(\.worker.id)
    }

    /// Reports a disagreement that no further worker will settle.
    func reportDeadlock(over task: TaskBundle, _ out: inout TaskOutput) {
        guard isDisputed, confirmed == nil else { return }
        for vote in votes { out.emit(.disputed(vote.evidence(for: task))) }
    }
}
