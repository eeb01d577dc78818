import MeshNode
import MeshSession
import Primitives
import Runtime
import Tasks

/// Runs the closing checks of a batch's workers, and tells the batch when they have ended.
extension AnswerLoop {
    mutating func conclude(
        for customer: CustomerID, then completion: @escaping @Sendable () -> Void
    ) {
        for (key, job) in delegated.jobs where key.customer == customer { conclude(job) }
        delegated.conclusions.append((customer, completion))
    }

    /// Starts a job's closing checks, and returns whether any are under way.
    @discardableResult
    mutating func conclude(_ job: DelegatedRequests.Job) -> Bool {
        session.loop.with { node, now, _ in node.conclude(job.id, at: now) }
        return session.loop.node.isConcluding(job.id)
    }

    mutating func reportConclusions() {
        guard !delegated.conclusions.isEmpty, !session.loop.isSettlingDispute else { return }
        let busy = delegated.jobs.filter { session.loop.node.isConcluding($1.id) }.keys
        for entry in exchange(&delegated.conclusions, with: []) {
            if busy.contains(where: { $0.customer == entry.customer }) {
                delegated.conclusions.append(entry)
            } else {
                entry.completion()
            }
        }
    }
}
