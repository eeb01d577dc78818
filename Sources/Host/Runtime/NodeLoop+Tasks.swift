import MeshNode
import Platform
import Primitives
import Tasks

/// Passes work between a node and the threads that run its tasks.
extension NodeLoop {
    /// Stops all running tasks and waits for them, so that none outlives the process.
    public func stopTasks() { tasks?.finish() }

    func start(_ work: TaskWork) {
        tasks?.start(work, disk: disk) { node.spareMemoryByteCount(for: $0) }
    }

    /// Tells the node about the tasks that have ended, and about decisions on clients' inquiries.
    mutating func takeTaskAnswers() {
        guard let tasks else { return }
        let now = SystemClock.now()
        while let answer = tasks.nextAnswer(at: now) {
            makeRoom()
            switch answer {
            case .decided(let inquiry, let client, let refusal):
                node.answerInquiry(
                    inquiry, of: client, refusal: refusal, at: now, into: &outbox)
            case .ended(let token, let ending):
                node.taskEnded(token, ending, at: now, into: &outbox)
            }
        }
        tasks.releaseMemory(at: now)
    }
}
