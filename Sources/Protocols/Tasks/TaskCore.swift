public import Identity
public import Primitives

/// Identifies one of a client's jobs.
public struct JobID: Hashable, Comparable, Sendable {
    /// The upper half of the tickets of a job's attempts.
    fileprivate let number: UInt32

    public static func < (one: JobID, other: JobID) -> Bool { one.number < other.number }
}

/// What a node knows about the sender of a task message.
public struct TaskPeer: Sendable {
    public var profile: WorkerProfile
    public var isInCircle = false
    /// Why this node would not run any task for a peer now, such as the return of its owner.
    public var refusal: TaskRefusal?

    public init(_ profile: WorkerProfile) { self.profile = profile }
}

/// The sans-I/O task protocol. A task is a pure function that runs whole on one node, so a client
/// checks it by comparing hashes. A node is a worker for others and a client for its own jobs.
public struct TaskCore: Sendable {
    public var output = TaskOutput()
    private let keys: NodeKeys
    private var worker: TaskWorker
    private var jobs = OrderedTable<JobID, Job>()
    private var nextJobNumber: UInt32

    /// - Parameters:
    ///   - slotCount: The number of tasks that this node runs at once.
    ///   - seed: Makes the tickets differ from those of an earlier process with the same keys.
    public init(keys: NodeKeys, slotCount: Int, seed: UInt64) {
        self.keys = keys
        worker = TaskWorker(keys: keys, slotCount: slotCount)
        nextJobNumber = UInt32(truncatingIfNeeded: seed)
    }

    public var nextDeadline: Instant {
        jobs.values.reduce(worker.nextDeadline) { min($0, $1.nextDeadline) }
    }

    public mutating func fire(at now: Instant) {
        if worker.nextDeadline <= now { worker.fire(at: now, &output) }
        for id in jobs.keys {
            jobs.update(id) { if $0.nextDeadline <= now { $0.fire(at: now, &output) } }
        }
    }

    /// Handles a task message from a peer.
    ///
    /// - Parameter check: Decides whether a result from this peer has to be confirmed.
    public mutating func receive(
        _ bytes: [UInt8], from peer: TaskPeer, check: () -> TaskCheck, at now: Instant
    ) {
        guard let message = try? TaskMessage(decoding: bytes) else {
            output.counters.malformed += 1
            return
        }
        let id = peer.profile.id
        func token(_ ticket: UInt64) -> TaskToken { TaskToken(client: id, ticket: ticket) }
        switch message {
        case .askWorker(let program, let signature):
            let inquiry = TaskInquiry(
                program: program, isInCircle: peer.isInCircle,
                publisher: signature?.signer(of: program, for: id, suite: keys.suite))
            worker.ask(inquiry, from: id, refusal: peer.refusal, &output)
        case .workerStatus(let program, let refusal, let slotCount):
            takeStatus(of: peer.profile, program, refusal, slotCount, at: now)
        case .offerTask(let ticket, let description):
            worker.offer(
                description, ticket: ticket, from: peer.profile.party, refusal: peer.refusal,
                at: now, &output)
        case .askTask(let ticket): worker.renew(token(ticket), at: now, &output)
        case .closeTask(let ticket): worker.close(token(ticket), at: now, &output)
        case .taskStatus(let ticket, let status):
            withJob(of: ticket, on: id, at: now) { $0.take(status, of: ticket, at: now, &$1) }
        case .taskDone(let ticket, let receipt):
            withJob(of: ticket, on: id, at: now) { [suite = keys.suite] in
                $0.take(receipt, of: ticket, suite: suite, check: check, at: now, &$1)
            }
        // Blobs travel both ways, and each side ignores those that it doesn't expect.
        case .askBlob(let ticket, let digest, let offset):
            worker.sendResult(of: token(ticket), digest, offset: offset, &output)
            withJob(of: ticket, on: id, at: now) {
                $0.sendInput(of: ticket, digest, offset: offset, &$1)
            }
        case .blobPart(let ticket, let digest, let offset, let part):
            worker.takeInput(part, of: digest, offset: offset, for: token(ticket), at: now, &output)
            withJob(of: ticket, on: id, at: now) {
                $0.takeResult(part, of: digest, offset: offset, ticket: ticket, at: now, &$1)
            }
        }
    }

    private mutating func takeStatus(
        of profile: WorkerProfile, _ program: TaskProgram, _ refusal: TaskRefusal?,
        _ slotCount: Int, at now: Instant
    ) {
        for id in jobs.keys {
            jobs.update(id) { job in
                guard job.program == program, job.workers[profile.id] != nil else { return }
                if refusal == nil, slotCount > 0 {
                    job.workers.enlist(profile, slotCount: slotCount)
                    job.workers.heard(from: profile.id)
                } else {
                    job.workers.rest(profile.id, refusal: refusal ?? .busy, at: now)
                }
                job.assign(at: now, &output)
            }
        }
    }

    /// Passes a worker's message to the job that owns its ticket, unless the attempt is another
    /// worker's or has ended.
    private mutating func withJob(
        of ticket: UInt64, on worker: NodeID, at now: Instant,
        _ body: (inout Job, inout TaskOutput) -> Void
    ) {
        jobs.update(JobID(number: UInt32(ticket >> 32))) { job in
            job.workers.heard(from: worker)
            if job.attempts[ticket]?.worker == worker { body(&job, &output) }
            job.assign(at: now, &output)
        }
    }

    /// Drops the tasks of a peer whose session has ended, and moves this node's tasks off it.
    public mutating func peerLost(_ peer: NodeID, at now: Instant) {
        worker.clientLost(peer, at: now, &output)
        for id in jobs.keys {
            jobs.update(id) { job in
                guard job.workers[peer] != nil else { return }
                job.workers.rest(peer, refusal: nil, at: now)
                job.abandon(peer, tellsWorker: false, at: now, &output)
                job.assign(at: now, &output)
            }
        }
    }

    // MARK: as a worker

    public var isWorkingForOthers: Bool { worker.isWorkingForOthers }
    /// The client of each task that this node holds.
    public var clients: [NodeID] { worker.clients }

    /// Limits the number of tasks that this node runs at once, or lifts the limit.
    public mutating func limitSlots(to count: Int?) { worker.slotLimit = count }

    /// Passes on the driver's decision whether this computer runs a program's tasks for a client.
    public mutating func answer(_ program: TaskProgram, of client: NodeID, refusal: TaskRefusal?) {
        worker.answer(program, of: client, refusal: refusal, &output)
    }

    public mutating func end(_ token: TaskToken, _ ending: TaskEnding, at now: Instant) {
        worker.end(token, ending, at: now, &output)
    }

    /// Pauses or resumes other nodes' tasks, so that interactive requests get the cores.
    public mutating func setPaused(_ isPaused: Bool, at now: Instant) {
        if isPaused != worker.isPaused { worker.setPaused(isPaused, at: now, &output) }
    }

    /// Stops the unfinished tasks of some clients, and tells those to run them elsewhere.
    public mutating func dismiss(where isUnwanted: (NodeID) -> Bool) {
        worker.dismiss(where: isUnwanted, &output)
    }

    // MARK: as a client

    /// Starts a job, which has neither tasks nor workers yet. Returns nil if too many are open.
    ///
    /// - Parameters:
    ///   - publisher: The keys that vouch for the program to workers that trust them.
    ///   - patience: How long a task waits for a suitable worker before it fails.
    public mutating func openJob(
        _ program: TaskProgram, publisher: NodeKeys?, patience: Interval, at now: Instant
    ) -> JobID? {
        guard jobs.count < Limits.jobCount else { return nil }
        let id = JobID(number: nextJobNumber)
        nextJobNumber &+= 1
        jobs[id] = Job(
            program: program,
            signature: publisher.map { ProgramSignature(of: program, for: keys.id, by: $0) },
            patience: patience, nextTicket: UInt64(id.number) << 32,
            nextDeadline: now + TaskSettings.tickInterval)
        return id
    }

    /// Cancels a job's unfinished tasks and forgets it.
    public mutating func closeJob(_ id: JobID) {
        guard var job = jobs.remove(id) else { return }
        for ticket in job.attempts.keys.reversed() { job.close(ticket, &output) }
    }

    /// Queues a task under a number that no other open task of its job has. The caller keeps the
    /// tasks that it has not collected within `Limits.openTaskCount`.
    public mutating func submit(_ task: TaskBundle, number: Int, to id: JobID, at now: Instant) {
        jobs.update(id) { $0.submit(task, number: number, at: now, &output) }
    }

    /// Removes and returns the reports on a job's tasks that have ended.
    public mutating func takeReports(of id: JobID) -> [TaskReport] {
        var reports: [TaskReport] = []
        jobs.update(id) { swap(&reports, &$0.reports) }
        return reports
    }

    /// How many unfinished tasks keep a job's workers busy.
    public func demand(of id: JobID) -> Int { jobs[id]?.demand ?? 0 }

    /// How many more nodes a job should ask to run its tasks.
    public func wantedWorkerCount(of id: JobID) -> Int { jobs[id]?.wantedWorkerCount ?? 0 }

    /// Whether a node is unknown to a job, or has been left alone for long enough to be asked
    /// again.
    public func mayAsk(_ node: NodeID, for id: JobID, at now: Instant) -> Bool {
        jobs[id]?.workers.mayAsk(node, at: now) ?? false
    }

    /// Asks a node whether it would run a job's tasks.
    public mutating func ask(_ profile: WorkerProfile, for id: JobID, at now: Instant) {
        jobs.update(id) { $0.ask(profile, at: now, &output) }
    }
}
