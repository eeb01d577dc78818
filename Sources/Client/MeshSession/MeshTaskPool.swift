import Mailboxes
import Platform
import Primitives
import Synchronization
import Tasks
import Trust

/// A job on the mesh, as the thread that submits its tasks sees it. `OpenJobs` is its other end.
final class MeshTaskPool: TaskPool, Sendable {
    /// How far the closing checks of the results so far have come.
    enum Conclusion { case due, wanted, running, done }

    struct State {
        var demand = 4
        /// The tasks that the client's event loop has yet to pass to its node.
        var submitted: [(task: TaskBundle, number: Int)] = []
        var finished: [FinishedTask] = []
        /// The numbers of a job's tasks that have not ended.
        var open: Set<Int> = []
        var isClosed = false
        var conclusion = Conclusion.done
    }

    let state = Mutex(State())
    let changes = Wakeup()
    private let messages: Mailbox<SessionLoop.Message>
    private let board: ConvictionBoard

    init(_ messages: Mailbox<SessionLoop.Message>, _ board: ConvictionBoard) {
        (self.messages, self.board) = (messages, board)
    }

    var demand: Int { state.withLock { $0.demand } }

    func submit(_ task: TaskBundle, number: Int) {
        let isFirst = state.withLock { state in
            state.open.insert(number)
            state.conclusion = .due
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

    func conclude(within time: Interval) -> Bool {
        state.withLock { if $0.conclusion == .due { $0.conclusion = .wanted } }
        wakeLoop()
        func isDone() -> Bool { state.withLock { $0.conclusion == .done || $0.isClosed } }
        changes.wait(until: SystemClock.now() + time, for: isDone)
        return isDone()
    }

    func recalls(_ result: Authorship) -> Bool { board.current.recalls(result) }

    func close() {
        state.withLock { $0.isClosed = true }
        changes.signal()
        wakeLoop()
    }

    private func wakeLoop() { messages.post({ _ in }, leaving: Limits.sessionMessageCount / 2) }
}
