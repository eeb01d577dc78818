public import Identity
import Mailboxes
import MeshNode
import Platform
import Primitives
import Runtime
import Store
import Synchronization
public import Tasks
import Trust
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
        // A task reveals its whole input, so `--private` leaves only the trusted nodes.
        let isPrivate = settings.privateLayerCount != .none
        let trusted = neighbors + settings.loop.node.trust.trusted
        let scope = WorkerScope(
            includesSelf: runsLocally, peers: staysHere ? neighbors : isPrivate ? trusted : nil)
        return settings.openPool(program, scope, publisher, localNode: node?.id, messages)
    }
}

extension ServiceSettings {
    /// Starts a job that encodes the tiles of an image on other computers only, since this one's
    /// cores work on that image already. The caller has checked that the image may leave.
    func openPoolElsewhere(
        for program: TaskProgram, _ messages: Mailbox<AnswerLoop.Message>
    ) -> any TaskPool {
        var scope = WorkerScope(includesSelf: false)
        scope.excluded = findNode()?.id
        return openPool(program, scope, nil, localNode: scope.excluded, messages, subject: "image")
    }

    fileprivate func openPool(
        _ program: TaskProgram, _ scope: WorkerScope, _ publisher: NodeKeys?, localNode: NodeID?,
        _ messages: Mailbox<AnswerLoop.Message>, subject: String = "job"
    ) -> any TaskPool {
        let pool = MeshTaskPool(messages)
        messages.require { [patience] answers in
            answers.withJobs { jobs, loop in
                let id = loop.with { node, now, _ in
                    node.openJob(
                        program, scope: scope, publisher: publisher, patience: patience, at: now)
                }
                jobs.add(pool, id, localNode: localNode, subject: subject)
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
        /// The numbers of a job's tasks that have not ended.
        var open: Set<Int> = []
        var isClosed = false
    }

    let state = Mutex(State())
    let changes = Wakeup()
    private let messages: Mailbox<AnswerLoop.Message>

    init(_ messages: Mailbox<AnswerLoop.Message>) { self.messages = messages }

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

    private func wakeLoop() { messages.post({ _ in }, leaving: Limits.answerMessageCount / 2) }
}

/// The jobs that are open on a client's node. It runs on the client's event loop.
struct OpenJobs {
    private struct Job {
        let pool: MeshTaskPool
        /// A job's ID on the client's node, or nil if the node had no room for it.
        let id: JobID?
        let localNode: NodeID?
        /// What a job's workers get to see, for the notice about new nodes.
        let subject: String
    }

    private var jobs: [Job] = []
    /// Whether the client has ever opened a job.
    private(set) var hasHadAny = false

    fileprivate mutating func add(
        _ pool: MeshTaskPool, _ id: JobID?, localNode: NodeID?, subject: String
    ) {
        jobs.append(Job(pool: pool, id: id, localNode: localNode, subject: subject))
        hasHadAny = true
    }

    /// Passes new tasks to the node and ended ones back. Returns the other computers that have
    /// been sent their first task of a job, and what that shows them.
    mutating func advance(_ loop: inout NodeLoop) -> [(nodes: [NodeID], subject: String)] {
        var readers: [(nodes: [NodeID], subject: String)] = []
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
            let (reports, new) = loop.with { node, _, _ in
                (node.takeReports(of: id), node.takeNewReaders(of: id))
            }
            let here = [loop.node.id, job.localNode]
            if !new.isEmpty { readers.append((new.filter { !here.contains($0) }, job.subject)) }
            let names = reports.isEmpty ? NodeNames() : loop.node.names
            let finished = reports.map { report in
                let other = here.contains(report.worker) ? nil : report.worker
                let name = other.map(names.label) ?? "this computer"
                return FinishedTask(number: report.number, result: report.result, worker: name)
            }
            Self.hand(finished, demand: loop.node.demand(of: id), to: job.pool)
            return false
        }
        return readers
    }

    private static func hand(_ finished: [FinishedTask], demand: Int, to pool: MeshTaskPool) {
        let isNew = pool.state.withLock { state in
            state.finished += finished.filter { state.open.remove($0.number) != nil }
            return exchange(&state.demand, with: demand) < demand || !finished.isEmpty
        }
        if isNew { pool.changes.signal() }
    }

    /// Cancels all jobs' tasks, because the client is shutting down.
    mutating func closeAll(_ loop: inout NodeLoop) {
        for job in jobs { job.pool.close() }
        _ = advance(&loop)
        loop.stopTasks()
    }
}
