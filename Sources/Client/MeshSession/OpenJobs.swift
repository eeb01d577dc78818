import Identity
import MeshNode
import Platform
import Primitives
import Runtime
import Synchronization
import Tasks

/// The jobs that are open on a client's node. It runs on the client's event loop.
struct OpenJobs {
    /// A job that another thread wants to open.
    struct Request: Sendable {
        let pool: MeshTaskPool
        let program: TaskProgram
        let scope: WorkerScope
        let publisher: NodeKeys?
        let customer: CustomerID
        let localNode: NodeID?
        /// What a job's workers get to see, for the notice about new nodes.
        let subject: String
    }

    /// Each job with its ID on the client's node, or nil if the node had no room for it.
    private var jobs: [(job: Request, id: JobID?)] = []
    /// Whether the client has ever opened a job.
    private(set) var hasHadAny = false

    mutating func open(_ job: Request, timeout: Interval, on loop: inout NodeLoop) {
        let id = loop.with { node, now, _ in
            node.openJob(
                job.program, scope: job.scope, publisher: job.publisher, customer: job.customer,
                patience: timeout, at: now)
        }
        jobs.append((job, id))
        hasHadAny = true
    }

    /// Passes new tasks to the node and ended ones back. Returns the other computers that have
    /// been sent their first task of a job, and what that shows them.
    mutating func advance(_ loop: inout NodeLoop) -> [(nodes: [NodeID], subject: String)] {
        var readers: [(nodes: [NodeID], subject: String)] = []
        jobs.removeAll { job, id in
            let (submitted, isClosed) = job.pool.state.withLock {
                (exchange(&$0.submitted, with: []), $0.isClosed)
            }
            guard let id else {
                let busy = submitted.map {
                    FinishedTask(number: $0.number, result: .failure(.noWorker(.busy)), worker: "")
                }
                Self.hand(busy, demand: 1, to: job.pool)
                job.pool.state.withLock { $0.conclusion = .done }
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
                let name = other.map(names.label) ?? FinishedTask.thisComputer
                var task = FinishedTask(number: report.number, result: report.result, worker: name)
                if let worker = report.worker, worker != loop.node.id {
                    task.authorship = Authorship(
                        [worker], isChecked: report.isConfirmed, at: SystemClock.wallSeconds())
                }
                return task
            }
            Self.hand(finished, demand: loop.node.demand(of: id), to: job.pool)
            Self.conclude(id, of: job.pool, &loop)
            return false
        }
        return readers
    }

    private static func conclude(_ id: JobID, of pool: MeshTaskPool, _ loop: inout NodeLoop) {
        let hasEnded = pool.state.withLock { state in
            if state.conclusion == .wanted {
                loop.with { node, now, _ in node.conclude(id, at: now) }
                state.conclusion = .running
            }
            guard state.conclusion == .running, !loop.node.isConcluding(id),
                !loop.isSettlingDispute
            else { return false }
            state.conclusion = .done
            return true
        }
        if hasEnded { pool.changes.signal() }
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
        for (job, _) in jobs { job.pool.close() }
        _ = advance(&loop)
        loop.stopTasks()
    }
}
