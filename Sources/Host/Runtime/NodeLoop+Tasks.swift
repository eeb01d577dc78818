import MeshNode
import Platform
import Primitives
import Tasks
import Workloads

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
            case .decided(let inquiry, let client, var refusal):
                // Only training lasts long enough to be worth a download.
                if refusal == .missingModel, inquiry.program.kind == TrainingWorkload.kind,
                    node.downloadModel(inquiry.program.digest, forTasksOf: client, at: now)
                {
                    refusal = .busy
                }
                boxedNode.value.answerInquiry(
                    inquiry, of: client, refusal: refusal, at: now, into: &outbox)
            case .ended(let token, let ending):
                boxedNode.value.taskEnded(token, ending, at: now, into: &outbox)
            }
        }
        tasks.releaseMemory(at: now)
    }
}
