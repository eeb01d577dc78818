public import Identity
public import Primitives
internal import Wire

/// What all generation tasks of one job have in common.
public struct BacklogTerms: Sendable {
    public var model: Digest
    public var vocabularySize: Int
    public var customer = CustomerID.owner
    public var allowsPrefixCache = true
    /// Names the job's backlogs. A later process with the same secret takes them over.
    public var secret: Digest

    public init(model: Digest, vocabularySize: Int, secret: Digest) {
        (self.model, self.vocabularySize, self.secret) = (model, vocabularySize, secret)
    }
}

/// How a generation task has ended, as a client's node reports it.
public struct GenerationOutcome: Sendable {
    public struct Response: Sendable {
        /// The tokens, including a stop token.
        public let tokens: [Int]
        /// The number of the prompt's tokens that came from the worker's prefix cache.
        public let cachedCount: Int
        /// The workers that have signed these tokens, the first to do so first.
        public let signers: [(record: NodeRecord, receipt: TaskReceipt)]
        /// Whether the worker is trusted, or another has computed the same tokens.
        public let isConfirmed: Bool

        public var worker: NodeID { signers[0].record.id }
    }

    public let ticket: UInt64
    /// Nil if the workers gave up, or could not confirm a result.
    public let response: Response?
}

/// A client's generation tasks for one model, which it spreads over its workers' backlogs.
/// `BacklogJob+Scheduling.swift` hands out the tasks, and `BacklogJob+Results.swift` takes in the
/// workers' reports.
///
/// A job may have a thousand workers and a hundred tasks on each, so no message costs a pass over
/// either. Passes over the workers are paced.
struct BacklogJob: Sendable {
    struct OpenTask: Sendable {
        let description: TaskDescription
        let prefixKey: UInt64?
        /// The response so far, according to a worker.
        var hint: [Int] = []
        var ballot = Ballot()
        /// The tokens behind the ballot's votes.
        var responses: [(result: BlobReference, tokens: [Int], cachedCount: Int)] = []
        /// The workers that have the task in their backlogs.
        var holders: [NodeID] = []
        var quitters: [NodeID] = []
        /// Whether the task has been with a worker before.
        var isUrgent = false
        var isQueued = false
    }

    let terms: BacklogTerms
    var workers: [BacklogHolder] = []
    var indexOfWorker: [NodeID: Int] = [:]
    var tasks: [UInt64: OpenTask] = [:]
    private var byteCount = 0
    /// The tasks that need a worker: new ones, and those that have been with a worker. An entry
    /// counts only while its task `isQueued`.
    var queue: ArraySlice<UInt64> = []
    var retries: ArraySlice<UInt64> = []
    var queuedCount = 0
    /// The open tasks that have votes.
    var voted: Set<UInt64> = []
    var samples = ClosingChecks()
    /// The open tasks that are closing checks, and when the job gives up on them.
    var closingTickets: Set<UInt64> = []
    var closingEnd = Instant.never
    /// The tickets that an earlier process has left with the workers, until when they are kept.
    var orphans: [UInt64: NodeID] = [:]
    var orphansEnd = Instant.never
    /// The worker of the latest tasks with each prefix, and how many of them it has got.
    var prefixRuns: [UInt64: (worker: NodeID, count: Int)] = [:]
    /// The room of all workers, as of the last pass.
    var roomCount = 0
    var submittedAt: Instant
    var passedAt = Instant.origin
    /// When the next pass over the workers is due.
    var nextDeadline: Instant
    var outcomes: [GenerationOutcome] = []
    /// The workers that have been sent their first task since the client last took this list.
    var newReaders: [NodeID] = []

    init(_ terms: BacklogTerms, at now: Instant) {
        (self.terms, submittedAt, nextDeadline) = (terms, now, now)
    }

    /// Whether the workers could use another task.
    var hasRoom: Bool {
        tasks.count + outcomes.count < Limits.openGenerationCount
            && byteCount < Limits.openGenerationByteCount
            && (queuedCount < Limits.leastBacklogCapacity + roomCount || !orphans.isEmpty)
    }

    /// Whether any worker runs the job's tasks, or may be about to.
    var hasWorkers: Bool { workers.contains { $0.isWorking || $0.state == .asked } }

    /// Whether a node runs the job's tasks, or nil if it has not said.
    func isWorker(_ node: NodeID) -> Bool? {
        indexOfWorker[node].flatMap { workers[$0].state == .asked ? nil : workers[$0].isWorking }
    }

    // MARK: tasks

    /// Queues a task, and returns its ticket. The ticket follows from the task, so that the workers
    /// recognize one that an earlier process has given them.
    mutating func submit(_ task: GenerationTask, at now: Instant) -> UInt64 {
        let description = GenerationTask.description(of: task.encoded, model: terms.model)
        let ticket = add(description, prefixKey: task.prefixKey)
        submittedAt = now
        if let index = orphans.removeValue(forKey: ticket).flatMap({ indexOfWorker[$0] }) {
            workers[index].orphanCount -= 1
            orphansEnd = now + BacklogSettings.adoptionTime
            give(ticket, to: index)
        } else {
            enqueue(ticket)
        }
        schedulePass(at: now)
        return ticket
    }

    mutating func add(_ description: TaskDescription, prefixKey: UInt64?) -> UInt64 {
        var ticket = Digest.of(terms.secret.bytes + description.id.bytes, for: .token).raw.first
        // Another request may be the same.
        while tasks[ticket] != nil || outcomes.contains(where: { $0.ticket == ticket }) {
            ticket &+= 1
        }
        tasks[ticket] = OpenTask(description: description, prefixKey: prefixKey)
        byteCount += description.parameters.count
        return ticket
    }

    /// Forgets a task, and has its workers forget it.
    mutating func remove(_ ticket: UInt64, at now: Instant) {
        guard let task = tasks[ticket] else { return }
        for holder in task.holders { take(ticket, from: holder, at: now) }
        dequeue(ticket)
        tasks[ticket] = nil
        voted.remove(ticket)
        closingTickets.remove(ticket)
        byteCount -= task.description.parameters.count
        schedulePass(at: now)
    }

    mutating func enqueue(_ ticket: UInt64) {
        guard let task = tasks[ticket], !task.isQueued else { return }
        if task.isUrgent { retries.append(ticket) } else { queue.append(ticket) }
        tasks[ticket]?.isQueued = true
        queuedCount += 1
    }

    mutating func dequeue(_ ticket: UInt64) {
        guard tasks[ticket]?.isQueued == true else { return }
        tasks[ticket]?.isQueued = false
        queuedCount -= 1
    }

    mutating func give(_ ticket: UInt64, to index: Int) {
        guard let task = tasks[ticket] else { return }
        dequeue(ticket)
        tasks[ticket]?.holders.append(workers[index].id)
        workers[index].add(
            ticket, byteCount: task.description.parameters.count, isUrgent: task.isUrgent)
    }

    mutating func take(_ ticket: UInt64, from worker: NodeID, at now: Instant) {
        guard let index = indexOfWorker[worker], let task = tasks[ticket] else { return }
        workers[index].remove(ticket, byteCount: task.description.parameters.count, at: now)
        tasks[ticket]?.holders.removeAll { $0 == worker }
    }

    /// Takes tasks from a worker that will not run them, and queues those that no other has.
    mutating func reclaim(_ tickets: [UInt64], from worker: NodeID, at now: Instant) {
        for ticket in tickets {
            take(ticket, from: worker, at: now)
            tasks[ticket]?.isUrgent = true
            if tasks[ticket]?.holders.isEmpty == true { enqueue(ticket) }
        }
    }

    // MARK: workers

    /// How many more nodes the job should ask. A check may need two extra workers.
    var wantedWorkerCount: Int {
        max(3, tasks.count) - workers.count { $0.isWorking || $0.state == .asked }
    }

    /// Whether a node is unknown, or may have returned. Those with tasks are asked regardless.
    func mayAsk(_ node: NodeID, at now: Instant) -> Bool {
        guard let index = indexOfWorker[node] else { return true }
        guard workers[index].state != .banned else {
            return now.since(workers[index].stateSince) >= TaskSettings.expulsionTime
        }
        return workers[index].isAway && workers[index].hasFillDue(at: now)
    }

    mutating func ask(_ profile: WorkerProfile, at now: Instant, _ out: inout TaskOutput) {
        guard mayAsk(profile.id, at: now) else { return }
        if indexOfWorker[profile.id] == nil {
            let secret = terms.secret.bytes + profile.id.bytes
            let new = BacklogHolder(profile, backlog: Digest.of(secret, for: .token), at: now)
            if workers.count < Limits.jobWorkerCount {
                indexOfWorker[profile.id] = workers.count
                workers.append(new)
            } else if let spare = workers.firstIndex(where: { $0.isAway && !$0.holdsAny }) {
                (indexOfWorker[workers[spare].id], indexOfWorker[profile.id]) = (nil, spare)
                workers[spare] = new
            }
        }
        guard let index = indexOfWorker[profile.id] else { return }
        if workers[index].state == .banned {
            workers[index] = BacklogHolder(profile, backlog: workers[index].backlog, at: now)
        }
        workers[index].profile = profile
        sendFill(to: index, at: now, &out)
    }

    mutating func sendFill(to index: Int, at now: Instant, _ out: inout TaskOutput) {
        var fill = workers[index].fill(terms.model, at: now) { [tasks] ticket in
            tasks[ticket].map {
                .init(
                    ticket: ticket, isUrgent: $0.isUrgent, parameters: $0.description.parameters,
                    hint: $0.hint)
            }
        }
        fill.allowsPrefixCache = terms.allowsPrefixCache
        out.counters.offered += UInt64(fill.offers.count)
        if !fill.offers.isEmpty, !exchange(&workers[index].hasRead, with: true) {
            newReaders.append(workers[index].id)
        }
        out.send(backlogMessage: fill.encoded, to: workers[index].id)
    }

    /// Notes that a worker's session has ended. It keeps its tasks, since it may go on with them.
    mutating func peerLost(_ peer: NodeID, at now: Instant) {
        guard let index = indexOfWorker[peer] else { return }
        workers[index].fallSilent(at: now)
        reclaim(workers[index].undelivered, from: peer, at: now)
        schedulePass(at: now)
    }

    /// Has a worker forget its backlog.
    func release(_ worker: BacklogHolder, _ out: inout TaskOutput) {
        var fill = BacklogFill(backlog: worker.backlog, model: terms.model)
        fill.isLast = true
        if worker.holdsAny { out.send(backlogMessage: fill.encoded, to: worker.id) }
    }
}
