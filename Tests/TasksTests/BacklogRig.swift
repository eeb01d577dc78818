import Identity
import Primitives
import Tasks

/// A client with a batch, and workers that keep its backlogs, in virtual time.
final class BacklogRig {
    final class Member {
        let keys: NodeKeys
        let record: NodeRecord
        var core: TaskCore
        /// Whether the member's messages get through.
        var isOnline = true
        var refusal: TaskRefusal?
        /// The time that a task takes, of which a worker runs two at once.
        var taskTime = Interval.seconds(120)
        /// Changes a response, or gives its task up.
        var tamper: ([Int]) -> [Int]? = { $0 }
        var running: [(task: StartedGeneration, endsAt: Instant)] = []
        /// The tasks that the member has started, and the number that it has finished.
        var started: [StartedGeneration] = []
        var finishedCount = 0
        var saved: [UInt8] = []

        init(_ number: Int) {
            keys = NodeKeys.seeded(UInt64(number + 1), suite: .simulated)
            record = NodeRecord(keys: keys, sequence: 1, addresses: [])
            core = TaskCore(keys: keys, slotCount: 1, seed: 0)
        }

        var profile: WorkerProfile {
            WorkerProfile(record, party: Party(keys.id), isTrusted: false)
        }
    }

    private static let model = Blob([1]).reference.digest

    let workers: [Member]
    private(set) var client = Member(1_000)
    private(set) var now = Instant.origin + .seconds(1)
    private(set) var job: JobID?
    var slice = Interval.seconds(1)
    var check = TaskCheck.none
    /// The share of the messages that are lost, and of those that come late, per million.
    var faultsPerMillion = 0
    private var random: SeededRandom
    private var letters: [(bytes: [UInt8], from: Member, to: NodeID)] = []

    private let tasks: [GenerationTask]
    private var unsubmitted: ArraySlice<Int> = []
    private var numbers: [UInt64: Int] = [:]
    private(set) var outcomes: [Int: [Int]?] = [:]
    private(set) var evidence: [TaskEvidence] = []
    private(set) var accusations: [TaskEvidence] = []
    private(set) var misbehaved: [NodeID] = []
    private(set) var paidCount = 0

    init(workerCount: Int, tasks: [GenerationTask], seed: UInt64 = 1) {
        (workers, self.tasks) = ((0..<workerCount).map(Member.init), tasks)
        random = SeededRandom(seed: seed)
        restartClient()
    }

    convenience init(workerCount: Int, taskCount: Int, seed: UInt64 = 1) {
        let tasks = (0..<taskCount).map { GenerationTask(prompt: [$0, 1], tokenLimit: 4) }
        self.init(workerCount: workerCount, tasks: tasks, seed: seed)
    }

    static func response(to task: GenerationTask) -> [Int] {
        (0..<task.tokenLimit).map { task.prompt.reduce($0, +) }
    }

    var isRight: Bool { tasks.indices.allSatisfy { outcomes[$0] == Self.response(to: tasks[$0]) } }
    var finishedCount: Int { workers.reduce(0) { $0 + $1.finishedCount } }
    private var unixSeconds: UInt64 { now.nanoseconds / 1_000_000_000 }

    /// Replaces the client with a process that has other keys, and submits what is left to do.
    func restartClient(secret: UInt8 = 1) {
        for worker in workers { worker.core.peerLost(client.keys.id, at: now) }
        client = Member(1_001 + random.below(1_000_000))
        let terms = BacklogTerms(
            model: Self.model, vocabularySize: 900_000, secret: Blob([secret]).reference.digest)
        job = client.core.openJob(terms, at: now)
        (unsubmitted, numbers) = (tasks.indices.filter { outcomes[$0] == nil }[...], [:])
    }

    func cancelAll() {
        guard let job else { return }
        for ticket in exchange(&numbers, with: [:]).keys.sorted() {
            client.core.backlogJobs.cancel(ticket, of: job, at: now)
        }
        unsubmitted = []
    }

    /// Replaces a worker's process with one that has only what was saved.
    func restart(_ worker: Member) throws {
        (worker.core, worker.running) = (TaskCore(keys: worker.keys, slotCount: 1, seed: 0), [])
        client.core.peerLost(worker.keys.id, at: now)
        guard !worker.saved.isEmpty else { return }
        try worker.core.backlogs.restore(worker.saved, at: now, unixSeconds: unixSeconds)
    }

    func run(for time: Interval) {
        let end = now + time
        while now < end { turn() }
    }

    /// Runs until every task has an outcome, and returns how long that took.
    @discardableResult
    func finish(within limit: Interval = .hours(8)) -> Interval {
        let start = now
        while outcomes.count < tasks.count, now.since(start) < limit { turn() }
        return now.since(start)
    }

    /// Runs the closing checks.
    func conclude() {
        guard let job else { return }
        let start = now
        client.core.conclude(job, at: now)
        while client.core.isConcluding(job), now.since(start) < .hours(8) { turn() }
    }

    private func turn() {
        now = now + slice
        guard let job else { return }
        for outcome in client.core.backlogJobs.takeOutcomes(of: job) {
            guard let number = numbers.removeValue(forKey: outcome.ticket) else { continue }
            precondition(outcomes.updateValue(outcome.response?.tokens, forKey: number) == nil)
        }
        while client.core.backlogJobs.hasRoom(in: job), let number = unsubmitted.popFirst() {
            numbers[client.core.backlogJobs.submit(tasks[number], to: job, at: now)] = number
        }
        for worker in workers {
            client.core.ask(worker.profile, for: job, at: now)
            compute(on: worker)
        }
        for member in workers + [client] {
            if member.core.nextDeadline <= now { member.core.fire(at: now) }
            takeEvents(of: member)
        }
        for letter in exchange(&letters, with: []) { deliver(letter) }
    }

    private func compute(on worker: Member) {
        let refusals = worker.core.backlogs.purposes.map { _ in worker.refusal }
        worker.core.setBacklogRefusals(refusals, at: now)
        worker.running.removeAll { !worker.core.backlogs.isRunning($0.task) }
        for (task, endsAt) in worker.running {
            let response = Self.response(to: task.task)
            worker.core.backlogs.note(Array(response.prefix(2)), of: task)
            guard endsAt <= now else { continue }
            worker.core.end(task, tokens: worker.tamper(response), at: now)
            worker.finishedCount += 1
        }
        worker.running.removeAll { $0.endsAt <= now }
        while worker.running.count < 2, let task = worker.core.backlogs.start() {
            worker.running.append((task, now + worker.taskTime))
            worker.started.append(task)
        }
    }

    private func takeEvents(of member: Member) {
        for event in member.core.output.takeEvents() {
            switch event {
            case .send(let message): letters.append((message.bytes, member, message.recipient))
            case .refuted(let proof): evidence.append(proof)
            case .disputed(let proof): accusations.append(proof)
            case .misbehaved(let worker): misbehaved.append(worker)
            case .received: paidCount += 1
            case .backlogsChanged:
                member.saved = member.core.backlogs.save(at: now, unixSeconds: unixSeconds)
            default: break
            }
        }
    }

    private func deliver(_ letter: (bytes: [UInt8], from: Member, to: NodeID)) {
        guard let target = (workers + [client]).first(where: { $0.keys.id == letter.to }),
            target.isOnline, letter.from.isOnline
        else { return letter.from.core.peerLost(letter.to, at: now) }
        guard !random.chance(perMillion: faultsPerMillion) else { return }
        guard !random.chance(perMillion: 4 * faultsPerMillion) else {
            return letters.append(letter)
        }
        var peer = TaskPeer(letter.from.profile)
        peer.refusal = target.refusal
        if target === client {
            target.core.receive(letter.bytes, from: peer, check: { check }, at: now)
        } else {
            target.core.receive(try? BacklogFill(decoding: letter.bytes), from: peer, at: now)
        }
        takeEvents(of: target)
    }
}
