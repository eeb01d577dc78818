import Mailboxes
import Platform
import Primitives
import Synchronization
import Tasks

/// A job on the mesh, as the thread that submits its tasks sees it. `OpenJobs` is its other end.
final class MeshTaskPool: TaskPool, Sendable {
    struct State {
        var demand = 4
        /// The tasks that the client's event loop has yet to pass to its node.
        var submitted: [(task: TaskBundle, number: Int)] = []
        var finished: [FinishedTask] = []
        /// The numbers of a job's tasks that have not ended.
        var open: Set<Int> = []
        var isClosed = false
    }

    let state = Mutex(State())
    let changes = Wakeup()
    private let messages: Mailbox<SessionLoop.Message>

    init(_ messages: Mailbox<SessionLoop.Message>) { self.messages = messages }

    var demand: Int { state.withLock { $0.demand } }

    func submit(_ task: TaskBundle, number: Int) {
        let isFirst = state.withLock { state in
            state.open.insert(number)
            state.submitted.append((task, number))
            return state.submitted.count == 1
        }
        if isFirst { wakeLoop() }
    }

    /// Fails a job's open tasks if the client has shut down, because nothing will run them.
    private func failIfShutDown(_ state: inout State) {
        guard state.isClosed else { return }
        state.submitted = []
        state.finished += exchange(&state.open, with: []).map {
            FinishedTask(
                number: $0, result: .failure(.gaveUp("the client has shut down")), worker: "")
        }
    }

    func next(within time: Interval) -> FinishedTask? {
        let before = demand
        // The caller has more to submit when workers have joined.
        changes.wait(until: SystemClock.now() + time) {
            state.withLock { state in
                failIfShutDown(&state)
                return !state.finished.isEmpty || state.demand > before
            }
        }
        return state.withLock { $0.finished.isEmpty ? nil : $0.finished.removeFirst() }
    }

    func close() {
        state.withLock { $0.isClosed = true }
        changes.signal()
        wakeLoop()
    }

    private func wakeLoop() { messages.post({ _ in }, leaving: Limits.sessionMessageCount / 2) }
}
