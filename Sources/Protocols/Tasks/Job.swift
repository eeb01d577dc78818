internal import Identity
public import Primitives

/// A task's result or failure, as a client's node reports it.
public struct TaskReport: Sendable {
    /// The number under which a task was submitted.
    public let number: Int
    public let result: Result<TaskResult, TaskFailure>
    /// The node from which a task's result came.
    public let worker: NodeID?
    /// Whether that node is trusted, or another has computed the same result.
    public let isConfirmed: Bool
}

/// A client's tasks for one program, and its attempts to get them run. `Job+Scheduling.swift` hands
/// out the tasks, `Job+Inputs.swift` their inputs, and `Job+Results.swift` takes in the results.
struct Job: Sendable {
    struct OpenTask: Sendable {
        let bundle: TaskBundle
        var ballot = Ballot()
        /// The tickets of the attempts that are under way for a task, or that hold a result.
        var tickets: [UInt64] = []
        /// The workers that have given up on a task, once for each time.
        var quitters: [NodeID] = []
        /// Why the last worker gave up on a task.
        var reason = ""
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
        /// The size of a task's offer until its worker confirms that it has arrived, and then zero.
        var offerByteCount: Int
        /// The result that a worker has signed and holds, or nil while the task is unfinished.
        var result: BlobReference?
        var download: BlobDownload?
        /// Whether a worker has asked for an input under an attempt's ticket.
        var hasFetched = false
    }

    let program: TaskProgram
    let customer: CustomerID
    let signature: ProgramSignature?
    /// How long a task waits for a suitable worker before it fails.
    let patience: Interval
    var nextTicket: UInt64
    var workers = JobWorkers()
    var tasks = OrderedTable<Int, OpenTask>()
    var attempts = OrderedTable<UInt64, Attempt>()
    /// The tasks that need a worker. Retries and checks go to the front.
    var queue: [Int] = []
    /// The tasks whose results are decided, but wait for their turn to be fetched.
    var unfetched: [Int] = []
    /// The tickets whose results are being fetched.
    var downloads: [UInt64] = []
    /// How the large inputs of the current attempts reach their workers.
    var trees: [BlobTree] = []
    /// The size of the offers that their workers have yet to confirm.
    var offerByteCount = 0
    /// A moving average of the time from offering one of a job's tasks to its receipt.
    var typicalTime: Interval?
    var reports: [TaskReport] = []
    var samples = ClosingChecks()
    /// The closing checks that wait for room. Those under way are tasks with negative numbers.
    var closingChecks: [ClosingChecks.Sample] = []
    var closingNumber = 0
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

    var isConcluding: Bool { !closingChecks.isEmpty || tasks.keys.first ?? 0 < 0 }

    /// Turns closing checks into tasks, as far as the workers can use them.
    mutating func startClosingChecks(at now: Instant, _ out: inout TaskOutput) {
        while tasks.count + reports.count < demand, let sample = closingChecks.popLast() {
            guard workers[sample.vote.worker.id]?.restsUntil != .never else { continue }
            closingNumber -= 1
            tasks[closingNumber] = OpenTask(bundle: sample.task, ballot: sample.ballot)
            review(closingNumber, at: now, &out)
        }
    }

    mutating func ask(_ profile: WorkerProfile, at now: Instant, _ out: inout TaskOutput) {
        guard workers.mayAsk(profile.id, at: now), workers.ask(profile, at: now) else { return }
        out.send(.askWorker(program, signature), to: profile.id)
    }

    /// Ends an attempt to run a task, and optionally tells the worker to forget it.
    mutating func close(
        _ ticket: UInt64, tellsWorker: Bool = true, at now: Instant, _ out: inout TaskOutput
    ) {
        guard let attempt = attempts.remove(ticket) else { return }
        releaseInputs(of: attempt, ticket: ticket, at: now, &out)
        tasks.update(attempt.number) { $0.tickets.removeAll { $0 == ticket } }
        if attempt.result == nil { workers.removeTask(from: attempt.worker) }
        offerByteCount -= attempt.offerByteCount
        downloads.removeAll { $0 == ticket }
        if tellsWorker { out.send(.closeTask(ticket: ticket), to: attempt.worker) }
    }

    /// Ends all attempts on a worker, and moves their tasks elsewhere.
    mutating func abandon(
        _ worker: NodeID, tellsWorker: Bool, at now: Instant, _ out: inout TaskOutput
    ) {
        let lost = zip(attempts.keys, attempts.values).filter { $0.1.worker == worker }
        for (ticket, _) in lost { close(ticket, tellsWorker: tellsWorker, at: now, &out) }
        for (_, attempt) in lost.reversed() { review(attempt.number, at: now, &out) }
    }

    mutating func finish(
        _ number: Int, _ result: Result<TaskResult, TaskFailure>, from worker: NodeID? = nil,
        at now: Instant, _ out: inout TaskOutput
    ) {
        guard let task = tasks.remove(number) else { return }
        for ticket in task.tickets { close(ticket, at: now, &out) }
        if task.isQueued { queue.removeAll { $0 == number } }
        if number < 0 {
            task.ballot.reportDeadlock(over: task.bundle, &out)
        } else {
            let isConfirmed = task.ballot.confirmed != nil
            reports.append(
                TaskReport(number: number, result: result, worker: worker, isConfirmed: isConfirmed)
            )
        }
        guard case .success(let taken) = result else { return }
        if number >= 0 { samples.note(task.bundle, task.ballot) }
        let work = min(taken.work, task.bundle.workLimit)
        // The first vote of a closing check has been paid for.
        for vote in task.ballot.votes.dropFirst(number < 0 ? 1 : 0)
        where vote.receipt.result == task.ballot.winner {
            out.emit(.earned(work, worker: vote.worker.id, customer: customer))
        }
    }

    mutating func fire(at now: Instant, _ out: inout TaskOutput) {
        nextDeadline = now + TaskSettings.tickInterval
        for worker in workers.silent(at: now) {
            if workers[worker]?.activeCount ?? 0 > 0 { out.emit(.timedOut(worker)) }
            workers.rest(worker, refusal: nil, at: now)
            abandon(worker, tellsWorker: true, at: now, &out)
        }
        let isTail =
            attempts.count <= TaskSettings.tail.attemptCount
            && !workers.withRoom(depth: 1, at: now).isEmpty
        let interval = isTail ? TaskSettings.tail.renewalInterval : TaskSettings.renewalInterval
        for ticket in attempts.keys { renew(ticket, every: interval, at: now, &out) }
        serveLateWorkers(at: now, &out)
        startClosingChecks(at: now, &out)
        for number in queue { checkStranded(number, at: now, &out) }
        rebalance(at: now, &out)
        duplicateStragglers(at: now, &out)
    }

    /// Renews the lease of an attempt when that is due, and handles its overdue replies.
    private mutating func renew(
        _ ticket: UInt64, every interval: Interval, at now: Instant, _ out: inout TaskOutput
    ) {
        guard let attempt = attempts[ticket], now.since(attempt.renewedAt) >= interval else {
            return
        }
        let age = now.since(attempt.startedAt)
        guard attempt.offerByteCount == 0 || age < TaskSettings.transferTime,
            attempt.download?.isStalled(at: now) != true
        else { return take(.refused(.busy), of: ticket, at: now, &out) }
        attempts.update(ticket) { $0.renewedAt = now }
        workers.awaitReply(from: attempt.worker, at: now)
        out.send(.askTask(ticket: ticket), to: attempt.worker)
        // A worker that never finishes must not hold up a result by being its only possible check.
        guard attempt.result == nil, age >= stragglerAge * 4,
            let ballot = tasks[attempt.number]?.ballot, ballot.check == .ifPossible
        else { return }
        tasks.update(attempt.number) { $0.ballot.waiveCheck() }
        review(attempt.number, at: now, &out)
    }
}
