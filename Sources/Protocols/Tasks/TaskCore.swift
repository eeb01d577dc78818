public import Identity
public import Primitives
internal import Wire

/// Identifies one of a client's jobs.
public struct JobID: Hashable, Comparable, Sendable {
    /// The upper half of the tickets of a job's attempts.
    fileprivate let number: UInt32

    public static func < (one: JobID, other: JobID) -> Bool { one.number < other.number }
}

/// What a node knows about the sender of a task message.
public struct TaskPeer: Sendable {
    public var profile: WorkerProfile
    /// A client and its network as far as they are proven, for fair shares of a worker.
    public var party: Party
    public var isInCircle = false
    /// Why this node would not run any task for a peer now, such as the return of its owner.
    public var refusal: TaskRefusal?
    public var zone = PeerZone.internet
    /// Whether the owner's settings let this node forward its clients' inputs to a peer now.
    public var mayGetInputs = true

    public init(_ profile: WorkerProfile) { (self.profile, party) = (profile, profile.party) }
}

/// The sans-I/O task protocol. A task is a pure function that runs whole on one node, so a client
/// checks it by comparing hashes. A node is a worker for others and a client for its own jobs.
public struct TaskCore: Sendable {
    public var output = TaskOutput()
    private let keys: NodeKeys
    private var worker: TaskWorker
    private var jobs = OrderedTable<JobID, Job>()
    /// The generation tasks that this node keeps for others, and those that it has handed out.
    public var backlogs: BacklogWorker
    public var backlogJobs = BacklogJobs()
    private var nextJobNumber: UInt32

    /// - Parameters:
    ///   - slotCount: The number of tasks that this node runs at once.
    ///   - seed: Makes the tickets differ from those of an earlier process with the same keys.
    public init(keys: NodeKeys, slotCount: Int, seed: UInt64) {
        self.keys = keys
        worker = TaskWorker(keys: keys, slotCount: slotCount)
        backlogs = BacklogWorker(keys: keys)
        nextJobNumber = UInt32(truncatingIfNeeded: seed)
    }

    public var nextDeadline: Instant {
        let own = jobs.values.reduce(worker.nextDeadline) { min($0, $1.nextDeadline) }
        return backlogJobs.table.values.reduce(min(own, backlogs.nextDeadline)) {
            min($0, $1.nextDeadline)
        }
    }

    public mutating func fire(at now: Instant) {
        if worker.nextDeadline <= now { worker.fire(at: now, &output) }
        for id in jobs.keys {
            jobs.update(id) { if $0.nextDeadline <= now { $0.fire(at: now, &output) } }
        }
        backlogs.fire(at: now, &output)
        backlogJobs.forEach { if $0.nextDeadline <= now { $0.fire(at: now, &output) } }
    }

    /// Handles a client's changes to its backlog, or a fill that could not be decoded.
    public mutating func receive(_ fill: BacklogFill?, from peer: TaskPeer, at now: Instant) {
        guard let fill else { return output.counters.malformed += 1 }
        backlogs.receive(fill, from: peer.party, refusal: peer.refusal, at: now, &output)
    }

    /// Handles a task message from a peer.
    ///
    /// - Parameter check: Decides whether a result from this peer has to be confirmed.
    public mutating func receive(
        _ bytes: [UInt8], from peer: TaskPeer, check: () -> TaskCheck, at now: Instant
    ) {
        if let status = try? BacklogStatus(decoding: bytes) {
            return backlogJobs.forEach { [suite = keys.suite] in
                $0.receive(status, from: peer.profile, suite: suite, check: check, at: now, &output)
            }
        }
        if bytes.first == MessageKind.dispute.rawValue, bytes.count == 33 {
            return output.emit(.doubted(Digest(Bytes32(Array(bytes[1...])))))
        }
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
            worker.offer(description, ticket: ticket, from: peer, at: now, &output)
        case .askTask(let ticket): worker.renew(token(ticket), at: now, &output)
        case .closeTask(let ticket): worker.close(token(ticket), at: now, &output)
        case .taskStatus(let ticket, let status):
            withJob(of: ticket, on: id, at: now) {
                $0.take(status, of: ticket, at: now, &$1)
                $0.rebalance(at: now, &$1)
            }
        case .taskDone(let ticket, let receipt):
            withJob(of: ticket, on: id, at: now) { [suite = keys.suite] in
                $0.take(receipt, of: ticket, suite: suite, check: check, at: now, &$1)
                $0.rebalance(at: now, &$1)
            }
        case .askBlob(let ticket, let digest, _) where id == keys.id:
            handOver(digest, ticket: ticket, at: now)
        // Blobs travel both ways, and each side ignores those that it doesn't expect.
        case .askBlob(let ticket, let digest, let offset):
            worker.sendPart(of: digest, offset: offset, ticket: ticket, to: peer, at: now, &output)
            withJob(of: ticket, on: id, at: now) {
                $0.sendInput(
                    of: ticket, digest, offset: offset, to: peer.profile.record, at: now, &$1)
            }
        case .blobPart(let ticket, let digest, let offset, let part):
            worker.takeInput(
                part, of: digest, offset: offset, ticket: ticket, from: id, at: now, &output)
            withJob(of: ticket, on: id, at: now) {
                $0.takeResult(part, of: digest, offset: offset, ticket: ticket, at: now, &$1)
            }
        case .sharesBlobs: noteSharing(of: id, in: peer.zone)
        case .blobSource(let ticket, let digest, let window, let referral):
            worker.direct(token(ticket), digest, window: window, to: referral, &output)
        case .shareBlob(let ticket, let digest, let other):
            guard peer.mayGetInputs else { return }
            worker.share(
                .init(peer: other, ticket: ticket, digest: digest), for: peer.party, at: now,
                &output)
        case .blobProgress(let ticket, let digest, let partCount):
            withJob(of: ticket, on: id, at: now) { job, _ in
                job.takeProgress(partCount, of: digest, on: id, at: now)
            }
        }
    }

    private mutating func noteSharing(of worker: NodeID, in zone: PeerZone) {
        for job in jobs.keys { jobs.update(job) { $0.workers.noteSharing(of: worker, in: zone) } }
    }

    /// Passes a blob between this node's own job and worker, without copying or hashing it.
    private mutating func handOver(_ digest: Digest, ticket: UInt64, at now: Instant) {
        let token = TaskToken(client: keys.id, ticket: ticket)
        if let result = worker.result(of: token, digest) {
            return withJob(of: ticket, on: keys.id, at: now) {
                $0.advanceResult(.complete(result), ticket: ticket, at: now, &$1)
            }
        }
        var input: Blob?
        withJob(of: ticket, on: keys.id, at: now) { job, _ in
            input = job.attempts[ticket]?.inputs.blob(digest)
        }
        if let input { worker.advanceInput(.complete(input), of: token, at: now, &output) }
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
                job.rebalance(at: now, &output)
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
        worker.peerLost(peer, at: now, &output)
        backlogs.peerLost(peer)
        backlogJobs.forEach { $0.peerLost(peer, at: now) }
        for id in jobs.keys {
            jobs.update(id) { job in
                guard job.workers[peer] != nil else { return }
                job.workers.rest(peer, refusal: nil, at: now)
                job.abandon(peer, tellsWorker: false, at: now, &output)
                job.assign(at: now, &output)
            }
        }
    }

    /// Whether tasks would be lost with a peer's session, so that it should outlast an outage.
    public func dependsOn(_ peer: NodeID) -> Bool {
        worker.clients.contains(peer)
            || jobs.values.contains { $0.attempts.values.contains { $0.worker == peer } }
    }

    // MARK: as a worker

    public var isWorkingForOthers: Bool { worker.isWorkingForOthers }
    /// The client of each task that this node holds.
    public var clients: [NodeID] { worker.clients }

    /// The nodes that this one works for: its clients, and the peers that may fetch their inputs.
    public var servedPeers: [NodeID] { worker.clients + worker.forwardingParties }
    /// The size of the complete inputs that this node holds.
    public var inputByteCount: Int { worker.inputByteCount }

    /// Limits the number of tasks that this node runs at once, or lifts the limit.
    public mutating func limitSlots(to count: Int?) { worker.slotLimit = count }

    /// Passes on the driver's decision whether this computer runs a program's tasks for a client.
    public mutating func answer(_ inquiry: TaskInquiry, of client: NodeID, refusal: TaskRefusal?) {
        worker.answer(inquiry, of: client, refusal: refusal, &output)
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

    /// Stops and resumes backlogs, and tells their clients.
    ///
    /// - Parameter refusals: Why the node would not now work for each of the backlogs' `purposes`.
    public mutating func setBacklogRefusals(_ refusals: [TaskRefusal?], at now: Instant) {
        backlogs.setRefusals(refusals, at: now, &output)
    }

    /// Signs the response of a backlog's task, or gives the task up if there is none.
    public mutating func end(
        _ started: StartedGeneration, tokens: [Int]?, cachedCount: Int = 0, at now: Instant
    ) {
        backlogs.end(started, tokens: tokens, cachedCount: cachedCount, at: now, &output)
    }

    // MARK: as a client

    /// Starts a job, which has neither tasks nor workers yet. Returns nil if too many are open.
    ///
    /// - Parameters:
    ///   - publisher: The keys that vouch for the program to workers that trust them.
    ///   - patience: How long a task waits for a suitable worker before it fails.
    public mutating func openJob(
        _ program: TaskProgram, publisher: NodeKeys?, customer: CustomerID = .owner,
        patience: Interval, at now: Instant
    ) -> JobID? {
        guard let id = newJobID() else { return nil }
        jobs[id] = Job(
            program: program, customer: customer,
            signature: publisher.map { ProgramSignature(of: program, for: keys.id, by: $0) },
            patience: patience, nextTicket: UInt64(id.number) << 32,
            nextDeadline: now + TaskSettings.tickInterval)
        return id
    }

    /// Starts a job of generation tasks. Returns nil if too many jobs are open.
    public mutating func openJob(_ terms: BacklogTerms, at now: Instant) -> JobID? {
        guard let id = newJobID() else { return nil }
        backlogJobs.table[id] = BacklogJob(terms, at: now)
        return id
    }

    private mutating func newJobID() -> JobID? {
        guard jobs.count + backlogJobs.table.count < Limits.jobCount else { return nil }
        defer { nextJobNumber &+= 1 }
        return JobID(number: nextJobNumber)
    }

    /// Cancels a job's unfinished tasks and forgets it.
    public mutating func closeJob(_ id: JobID) {
        if let job = backlogJobs.table.remove(id) {
            for worker in job.workers { job.release(worker, &output) }
        }
        guard let job = jobs.remove(id) else { return }
        for (ticket, attempt) in zip(job.attempts.keys, job.attempts.values).reversed() {
            output.send(.closeTask(ticket: ticket), to: attempt.worker)
        }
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

    /// Removes and returns the workers that have been sent their first task of a job.
    public mutating func takeNewReaders(of id: JobID) -> [NodeID] {
        var readers: [NodeID] = []
        jobs.update(id) { swap(&readers, &$0.workers.newReaders) }
        backlogJobs.table.update(id) { swap(&readers, &$0.newReaders) }
        return readers
    }

    /// Starts a job's closing checks of its results so far.
    public mutating func conclude(_ id: JobID, at now: Instant) {
        backlogJobs.table.update(id) { $0.beginClosingChecks(at: now) }
        jobs.update(id) { job in
            job.closingChecks += job.samples.take()
            job.nextDeadline = now
        }
    }

    public func isConcluding(_ id: JobID) -> Bool {
        jobs[id]?.isConcluding ?? (backlogJobs.table[id]?.closingTickets.isEmpty == false)
    }

    /// Tells a worker that a result of its was wrong, so that it checks the model's weights.
    public mutating func dispute(_ model: Digest, with worker: NodeID) {
        output.send(backlogMessage: [MessageKind.dispute.rawValue] + model.bytes, to: worker)
    }

    /// Removes a banned worker from all jobs, together with its results that are still open.
    public mutating func expel(_ peer: NodeID, at now: Instant) {
        backlogJobs.forEach { $0.expel(peer, at: now, &output) }
        for id in jobs.keys {
            jobs.update(id) { job in
                guard let known = job.workers[peer], known.restsUntil != .never else { return }
                job.expel(peer, at: now, &output)
            }
        }
    }

    /// How many unfinished tasks keep a job's workers busy.
    public func demand(of id: JobID) -> Int { jobs[id]?.demand ?? 0 }

    /// How many more nodes a job should ask to run its tasks.
    public func wantedWorkerCount(of id: JobID) -> Int {
        jobs[id]?.wantedWorkerCount ?? backlogJobs.table[id]?.wantedWorkerCount ?? 0
    }

    /// Whether a node is unknown to a job, or has been left alone for long enough to be asked
    /// again.
    public func mayAsk(_ node: NodeID, for id: JobID, at now: Instant) -> Bool {
        jobs[id]?.workers.mayAsk(node, at: now) ?? backlogJobs.table[id]?.mayAsk(node, at: now)
            ?? false
    }

    /// Asks a node whether it would run a job's tasks.
    public mutating func ask(_ profile: WorkerProfile, for id: JobID, at now: Instant) {
        jobs.update(id) { $0.ask(profile, at: now, &output) }
        backlogJobs.table.update(id) { $0.ask(profile, at: now, &output) }
    }
}
