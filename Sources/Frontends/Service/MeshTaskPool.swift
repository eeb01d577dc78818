public import Identity
import Mailboxes
import MeshNode
import Platform
import Primitives
import Runtime
import Store
import Synchronization
public import Tasks
public import Workloads

extension AnswerService {
    /// Starts a job whose tasks run on the mesh, under the same privacy rules as prompts. It may
    /// read files.
    ///
    /// - Parameters:
    ///   - publisher: The keys that vouch for the program to nodes that trust them.
    ///   - runsLocally: Whether this process runs tasks too, so that the job needs no peers.
    public func openTaskPool(
        for program: TaskProgram, signedBy publisher: NodeKeys? = nil, runsLocally: Bool
    ) -> any TaskPool {
        let node = settings.findNode()
        let staysHere =
            settings.isAlone || node?.hasChosenMesh != true && !settings.hasChosenMesh()
        // The local node would only compete with this process for the same cores.
        let neighbors = runsLocally ? [] : node.map { [$0.id] } ?? []
        let scope = WorkerScope(includesSelf: runsLocally, peers: staysHere ? neighbors : nil)
        let pool = MeshTaskPool(messages)
        messages.require { [patience = settings.patience] answers in
            answers.withJobs { jobs, loop in
                let id = loop.with { node, now, _ in
                    node.openJob(
                        program, scope: scope, publisher: publisher, patience: patience, at: now)
                }
                jobs.add(pool, id, localNode: node?.id)
            }
        }
        return pool
    }
}

/// A job on the mesh, as the thread that submits its tasks sees it. `OpenJobs` is its other end.
private final class MeshTaskPool: TaskPool {
    struct State {
        var demand = 4
        /// The tasks that the client's event loop has yet to pass to its node.
        var submitted: [(task: TaskBundle, number: Int)] = []
        var finished: [FinishedTask] = []
        var isClosed = false
    }

    let state = Mutex(State())
    let changes = Wakeup()
    private let messages: Mailbox<AnswerLoop.Message>

    init(_ messages: Mailbox<AnswerLoop.Message>) { self.messages = messages }

    var demand: Int { state.withLock { $0.demand } }

    func submit(_ task: TaskBundle, number: Int) {
        let isFirst = state.withLock { state in
            state.submitted.append((task, number))
            return state.submitted.count == 1
        }
        if isFirst { wakeLoop() }
    }

    func next(within time: Interval) -> FinishedTask? {
        let before = demand
        // The caller has more to submit when workers have joined.
        changes.wait(until: SystemClock.now() + time) {
            state.withLock { !$0.finished.isEmpty || $0.demand > before }
        }
        return state.withLock { $0.finished.isEmpty ? nil : $0.finished.removeFirst() }
    }

    func close() {
        state.withLock { $0.isClosed = true }
        wakeLoop()
    }

    private func wakeLoop() { messages.post({ _ in }, leaving: Limits.answerMessageCount / 2) }
}

/// The jobs that are open on a client's node. It runs on the client's event loop.
struct OpenJobs {
    private struct Job {
        let pool: MeshTaskPool
        /// A job's ID on the client's node, or nil if the node had no room for it.
        let id: JobID?
        let localNode: NodeID?
    }

    private var jobs: [Job] = []

    fileprivate mutating func add(_ pool: MeshTaskPool, _ id: JobID?, localNode: NodeID?) {
        jobs.append(Job(pool: pool, id: id, localNode: localNode))
    }

    /// Passes new tasks to the node and ended ones back. Returns the other computers whose results
    /// have arrived.
    mutating func advance(_ loop: inout NodeLoop) -> [NodeID] {
        var workers: [NodeID: String] = [:]
        jobs.removeAll { job in
            let (submitted, isClosed) = job.pool.state.withLock {
                (exchange(&$0.submitted, with: []), $0.isClosed)
            }
            guard let id = job.id else {
                let busy = submitted.map {
                    FinishedTask(number: $0.number, result: .failure(.noWorker(.busy)), worker: "")
                }
                Self.hand(busy, demand: 1, to: job.pool)
                return isClosed
            }
            guard !isClosed else {
                loop.with { node, now, outbox in node.closeJob(id, at: now, into: &outbox) }
                return true
            }
            for (task, number) in submitted {
                loop.with { node, now, outbox in
                    node.submit(task, number: number, to: id, at: now, into: &outbox)
                }
            }
            let reports = loop.with { node, _, _ in node.takeReports(of: id) }
            let finished = reports.map { report in
                var name = "this computer"
                if let worker = report.worker, worker != loop.node.id, worker != job.localNode {
                    if workers[worker] == nil {
                        workers[worker] = loop.node.names.label(of: worker)
                    }
                    name = workers[worker] ?? name
                }
                return FinishedTask(number: report.number, result: report.result, worker: name)
            }
            Self.hand(finished, demand: loop.node.demand(of: id), to: job.pool)
            return false
        }
        return workers.keys.sorted()
    }

    private static func hand(_ finished: [FinishedTask], demand: Int, to pool: MeshTaskPool) {
        let isNew = pool.state.withLock { state in
            state.finished += finished
            return exchange(&state.demand, with: demand) < demand || !finished.isEmpty
        }
        if isNew { pool.changes.signal() }
    }

    /// Cancels all jobs' tasks, because the client is shutting down.
    mutating func closeAll(_ loop: inout NodeLoop) {
        for job in jobs { job.pool.close() }
        _ = advance(&loop)
    }
}
