import Mailboxes
import MeshNode
import Platform
import Primitives
import Store
import Synchronization
import Tasks
import Workloads

/// Runs a node's tasks, each on a thread of its own. The node decides how many run at once.
final class TaskEngine: Sendable {
    /// A result that a task's thread or the disk thread posts to the node's event loop.
    enum Answer: Sendable {
        case decided(TaskInquiry, client: NodeID, TaskRefusal?)
        case ended(TaskToken, TaskEnding)
    }

    private struct State {
        var running: [TaskToken: (control: TaskControl, thread: PlainThread)] = [:]
        /// The tasks that have given their cores to others.
        var suspended: Set<TaskToken> = []
        /// While tasks are paused for interactive requests, the one client whose tasks are not.
        var pausedExcept: NodeID?
        /// When to free the models that tasks have loaded.
        var releaseAt = Instant.never
    }

    private let answers: Mailbox<Answer>
    private let workloads: Workloads
    private let isBackground: Bool
    /// Whether the tasks are other people's. A client runs only its own.
    private let isLent: Bool
    private let state = Mutex(State())

    init?(_ settings: NodeLoopSettings, store: ModelStore?, doorbell: Doorbell) {
        guard let store else { return nil }
        var context = WorkloadContext(store: store, kernels: settings.kernels, jobs: settings.jobs)
        isLent = settings.presence != nil
        if isLent { context.memoryByteLimit = Int(clamping: settings.node.memoryByteCount) }
        workloads = Workloads(context)
        isBackground = settings.isBackground
        answers = Mailbox(capacity: 4 * Limits.taskSlotCount, doorbell: doorbell)
    }

    /// Starts what a node asks for as a worker. Decisions read the store, so they run on `disk`.
    ///
    /// - Parameter spareMemory: The memory that the node has for a program's model and tasks.
    func start(_ work: TaskWork, disk: WorkerThread, spareMemory: (Digest) -> UInt64) {
        switch work {
        // If a queue is full, the client asks again.
        case .inquire(let inquiry, let client):
            disk.submit { [self] in
                let refusal = workloads.refusal(of: inquiry)
                answers.post(
                    .decided(inquiry, client: client, refusal),
                    leaving: Limits.taskSlotCount)
            }
        case .run(let token, let task):
            let limit = isLent ? Int(clamping: spareMemory(task.description.program.digest)) : nil
            run(task, token, TaskControl(memoryByteLimit: limit))
        case .setPaused(let isPaused, let exempt):
            giveOrders { $0.pausedExcept = isPaused ? exempt : nil }
        case .setSuspended(let token, let isSuspended):
            giveOrders {
                $0.suspended = $0.suspended.subtracting([token]).union(isSuspended ? [token] : [])
            }
        case .stop(let token): state.withLock { $0.running[token]?.control.give(.stop) }
        }
    }

    private func giveOrders(after change: (inout State) -> Void) {
        state.withLock { state in
            change(&state)
            for (token, task) in state.running {
                let yields = state.pausedExcept.map { $0 != token.client } ?? false
                task.control.give(yields || state.suspended.contains(token) ? .pause : .run)
            }
        }
    }

    private func run(_ task: TaskBundle, _ token: TaskToken, _ control: TaskControl) {
        do {
            let thread = try PlainThread(name: "bored-task", isBackground: isBackground) { [self] in
                answers.require(.ended(token, TaskEnding(workloads.run(task, control: control))))
            }
            state.withLock { state in
                (state.running[token], state.releaseAt) = ((control, thread), .never)
                // The end of a pause is not announced if it finds no task of another node.
                if state.pausedExcept != token.client { state.pausedExcept = nil }
            }
        } catch {
            answers.require(.ended(token, .gaveUp("\(error)")))
        }
    }

    /// The next decision or ended task that the node has to hear of.
    func nextAnswer(at now: Instant) -> Answer? {
        let answer = answers.next()
        guard case .ended(let token, let ending) = answer else { return answer }
        state.withLock { state in
            state.running.removeValue(forKey: token)?.thread.join()
            state.suspended.remove(token)
            guard state.running.isEmpty else { return }
            // An owner who has returned gets the memory back at once.
            let isStopped = if case .stopped = ending { true } else { false }
            state.releaseAt = now + (isStopped ? .seconds(1) : RuntimeSettings.taskMemoryTime)
        }
        return answer
    }

    var nextDeadline: Instant { state.withLock { $0.releaseAt } }

    /// Frees the models that tasks have loaded, once no task has run for a while.
    func releaseMemory(at now: Instant) {
        guard nextDeadline <= now else { return }
        state.withLock { $0.releaseAt = .never }
        workloads.releaseMemory()
    }

    /// Stops all tasks and waits for their threads.
    func finish() {
        let running = state.withLock { exchange(&$0.running, with: [:]) }.values
        for task in running { task.control.give(.stop) }
        for task in running { task.thread.join() }
    }
}
