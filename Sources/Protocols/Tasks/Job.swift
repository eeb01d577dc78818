internal import Identity
public import Primitives

/// A task's result or failure, as a client's node reports it.
public struct TaskReport: Sendable {
    /// The number under which a task was submitted.
    public let number: Int
    public let result: Result<TaskResult, TaskFailure>
    /// The node from which a task's result came.
    public let worker: NodeID?
}

/// A client's tasks for one program, and its attempts to get them run. `Job+Scheduling.swift` hands
/// out the tasks, and `Job+Results.swift` takes in the results.
struct Job: Sendable {
    struct OpenTask: Sendable {
        let bundle: TaskBundle
        var ballot = Ballot()
        /// The tickets of the attempts that are under way for a task, or that hold a result.
        var tickets: [UInt64] = []
        /// The workers that have given up on a task, once for each time.
        var quitters: [NodeID] = []
        /// Since when no worker has been available that could run a queued task.
        var strandedSince: Instant?
        var isQueued = false
    }

    /// One worker's run of one task.
    struct Attempt: Sendable {
        let number: Int
        let worker: NodeID
        let startedAt: Instant
        var renewedAt: Instant
        var inputs: BlobUpload
        /// Whether a worker has confirmed that it holds a task.
        var isConfirmed = false
        /// The result that a worker has signed and holds, or nil while the task is unfinished.
        var result: BlobReference?
        var download: BlobDownload?
    }

    let program: TaskProgram
    let signature: ProgramSignature?
    /// How long a task waits for a suitable worker before it fails.
    let patience: Interval
    var nextTicket: UInt64
    var workers = JobWorkers()
    var tasks = OrderedTable<Int, OpenTask>()
    var attempts = OrderedTable<UInt64, Attempt>()
    /// The tasks that need a worker. Retries and checks go to the front.
    var queue: [Int] = []
    /// The tasks whose results are decided, but wait for memory to be fetched into.
    var unfetched: [Int] = []
    var downloadByteCount = 0
    /// A moving average of the time from offering one of a job's tasks to its receipt.
    var typicalTime: Interval?
    var reports: [TaskReport] = []
    var nextDeadline: Instant

    /// How many unfinished tasks keep a job's workers busy: for each core, one that runs, one that
    /// is queued and one whose result is checked or fetched.
    var demand: Int { min(Limits.openTaskCount, 4 + 3 * workers.slotCount) }

    /// How many more nodes a job should ask to run its tasks. A check may need two extra workers.
    var wantedWorkerCount: Int {
        guard !tasks.isEmpty else { return 0 }
        let isStranded = queue.prefix(16).contains { tasks[$0]?.strandedSince != nil }
        let useful = workers.table.values.count { $0.slotCount > 0 } < 3 || isStranded ? 3 : 0
        return max(useful, tasks.count - workers.slotCount)
            - min(workers.askedCount, tasks.count / 2)
    }

    mutating func submit(
        _ bundle: TaskBundle, number: Int, at now: Instant, _ out: inout TaskOutput
    ) {
        precondition(bundle.description.program == program && !tasks.contains(number))
        precondition(tasks.count + reports.count < Limits.openTaskCount)
        tasks[number] = OpenTask(bundle: bundle, isQueued: true)
        queue.append(number)
        assign(at: now, &out)
    }

    mutating func ask(_ profile: WorkerProfile, at now: Instant, _ out: inout TaskOutput) {
        guard workers.mayAsk(profile.id, at: now), workers.ask(profile, at: now) else { return }
        out.send(.askWorker(program, signature), to: profile.id)
    }

    mutating func sendInput(
        of ticket: UInt64, _ digest: Digest, offset: Int, _ out: inout TaskOutput
    ) {
        attempts.update(ticket) { attempt in
            guard let part = attempt.inputs.part(of: digest, offset: offset, ticket: ticket)
            else { return }
            out.send(part, to: attempt.worker)
        }
    }

    /// Ends an attempt to run a task, and optionally tells the worker to forget it.
    mutating func close(_ ticket: UInt64, tellsWorker: Bool = true, _ out: inout TaskOutput) {
        guard let attempt = attempts.remove(ticket) else { return }
        tasks.update(attempt.number) { $0.tickets.removeAll { $0 == ticket } }
        if attempt.result == nil { workers.changeActiveCount(of: attempt.worker, by: -1) }
        downloadByteCount -= attempt.download?.reference.byteCount ?? 0
        if tellsWorker { out.send(.closeTask(ticket: ticket), to: attempt.worker) }
    }

    /// Ends all attempts on a worker, and moves their tasks elsewhere.
    mutating func abandon(
        _ worker: NodeID, tellsWorker: Bool, at now: Instant, _ out: inout TaskOutput
    ) {
        let lost = zip(attempts.keys, attempts.values).filter { $0.1.worker == worker }
        for (ticket, _) in lost { close(ticket, tellsWorker: tellsWorker, &out) }
        for (_, attempt) in lost.reversed() { review(attempt.number, at: now, &out) }
    }

    mutating func finish(
        _ number: Int, _ result: Result<TaskResult, TaskFailure>, from worker: NodeID? = nil,
        _ out: inout TaskOutput
    ) {
        guard let task = tasks.remove(number) else { return }
        for ticket in task.tickets { close(ticket, &out) }
        if task.isQueued { queue.removeAll { $0 == number } }
        reports.append(TaskReport(number: number, result: result, worker: worker))
    }

    mutating func fire(at now: Instant, _ out: inout TaskOutput) {
        nextDeadline = now + TaskSettings.tickInterval
        for worker in workers.silent(at: now) {
            if workers[worker]?.activeCount ?? 0 > 0 { out.emit(.timedOut(worker)) }
            workers.rest(worker, refusal: nil, at: now)
            abandon(worker, tellsWorker: true, at: now, &out)
        }
        for ticket in attempts.keys { renew(ticket, at: now, &out) }
        for number in queue { checkStranded(number, at: now, &out) }
        assign(at: now, &out)
        duplicateStragglers(at: now, &out)
    }

    /// Renews the lease of an attempt when that is due, and handles its overdue replies.
    private mutating func renew(_ ticket: UInt64, at now: Instant, _ out: inout TaskOutput) {
        guard let attempt = attempts[ticket],
            now.since(attempt.renewedAt) >= TaskSettings.renewalInterval
        else { return }
        guard attempt.isConfirmed || now.since(attempt.startedAt) < TaskSettings.offerTime else {
            return take(.refused(.busy), of: ticket, at: now, &out)
        }
        var progress: BlobDownload.Progress?
        attempts.update(ticket) { ($0.renewedAt, progress) = (now, $0.download?.tick(at: now)) }
        workers.awaitReply(from: attempt.worker, at: now)
        out.send(.askTask(ticket: ticket), to: attempt.worker)
        if case .failed = progress { return take(.refused(.busy), of: ticket, at: now, &out) }
        if case .ask(let request) = progress { out.send(request, to: attempt.worker) }
    }
}
