import Identity
import Primitives
import Tasks
import Wire

/// A few task cores in virtual time. Messages arrive at once, except parts of blobs from a node
/// with a limited uplink.
final class TaskRig {
    /// One node, and how its driver behaves.
    final class Member {
        let keys: NodeKeys
        let record: NodeRecord
        var core: TaskCore
        var address: PeerAddress?
        var isTrusted = false
        /// Whether the node is frozen: it receives nothing, and its timers don't fire.
        var isSilent = false
        var refusal: (TaskInquiry) -> TaskRefusal? = { _ in nil }
        var taskTime = Interval.seconds(1)
        var compute: (TaskBundle) -> TaskOutcome = { .finished(TaskRig.result(of: $0)) }
        /// Changes the messages that the node sends.
        var tamper: ([UInt8]) -> [UInt8] = { $0 }
        var running: [(token: TaskToken, task: TaskBundle, left: Interval, isPaused: Bool)] = []
        /// The client of each task that the node has started.
        var served: [NodeID] = []
        var sentByteCount = 0
        var zone = PeerZone.internet
        /// When clients first learn of the node.
        var foundAt = Instant.origin
        var reachesWorkers = true
        var forwardsInputs = true
        var uplinkBytesPerSecond: Int?
        var sendsNewestFirst = false
        /// The parts that wait for the uplink, for each peer in the order of their turns.
        fileprivate var queues: [(peer: NodeID, parts: [[UInt8]])] = []
        fileprivate var uplinkCredit = 0

        func queuedCount(for peer: Member) -> Int {
            queues.first { $0.peer == peer.id }?.parts.count ?? 0
        }

        init(_ number: Int, slotCount: Int) {
            keys = NodeKeys.seeded(UInt64(number + 1), suite: .simulated)
            record = NodeRecord(keys: keys, sequence: 1, addresses: [])
            core = TaskCore(keys: keys, slotCount: slotCount, seed: UInt64(number))
        }

        var id: NodeID { keys.id }
        var profile: WorkerProfile {
            WorkerProfile(record, party: Party(id, at: address), isTrusted: isTrusted)
        }
    }

    /// A job, its client and what has come of its tasks.
    final class Job {
        let id: JobID
        let client: Member
        var tasks: [TaskBundle] = []
        var results: [Int: Result<TaskResult, TaskFailure>] = [:]

        init(_ id: JobID, client: Member) { (self.id, self.client) = (id, client) }

        var isRight: Bool {
            tasks.indices.allSatisfy { results[$0] == .success(TaskRig.result(of: tasks[$0])) }
        }
    }

    static let program = TaskProgram(kind: TaskKind(9), digest: Blob([1]).reference.digest)
    private static let slice = Interval.milliseconds(100)

    let client = Member(100, slotCount: 0)
    let workers: [Member]
    private(set) var members: [Member]
    private(set) var now = Instant.origin + .seconds(1)
    private(set) var evidence: [TaskEvidence] = []
    private(set) var accusations: [TaskEvidence] = []
    private(set) var misbehaved: [NodeID] = []
    private(set) var timedOut: [NodeID] = []
    /// The work for which clients pay each worker.
    private(set) var earned: [NodeID: UInt64] = [:]
    private var jobs: [Job] = []
    var check = TaskCheck.none

    init(workerCount: Int, slotCount: Int = 1) {
        workers = (0..<workerCount).map { Member($0, slotCount: slotCount) }
        members = workers + [client]
    }

    static func result(of task: TaskBundle) -> TaskResult {
        TaskResult(
            work: 1, output: task.description.parameters + task.inputs.compactMap(\.bytes.first))
    }

    func addClient() -> Member {
        members.append(Member(100 + members.count, slotCount: 0))
        return members[members.count - 1]
    }

    func start(
        taskCount: Int, inputs: [Blob] = [], from other: Member? = nil, publisher: NodeKeys? = nil
    ) -> Job {
        let client = other ?? client
        guard
            let id = client.core.openJob(
                Self.program, publisher: publisher, patience: .seconds(15), at: now)
        else { preconditionFailure("a test opens few jobs") }
        let job = Job(id, client: client)
        submit(taskCount: taskCount, inputs: inputs, to: job)
        jobs.append(job)
        return job
    }

    func submit(taskCount: Int, inputs: [Blob] = [], to job: Job) {
        for index in 0..<taskCount {
            let task = TaskBundle(
                program: Self.program, parameters: [UInt8(index)], inputs: inputs, workLimit: 2)
            job.client.core.submit(task, number: job.tasks.count, to: job.id, at: now)
            job.tasks.append(task)
        }
    }

    func run(for time: Interval) {
        let end = now + time
        while now < end { step() }
    }

    /// Runs until all of a job's tasks have ended, and returns how long that took.
    @discardableResult
    func finish(_ job: Job) -> Interval {
        let start = now
        while job.results.count < job.tasks.count, now.since(start) < .minutes(30) { step() }
        return now.since(start)
    }

    private func step() {
        for job in jobs where job.client.core.wantedWorkerCount(of: job.id) > 0 {
            for worker in workers where worker.foundAt <= now {
                job.client.core.ask(worker.profile, for: job.id, at: now)
            }
        }
        settle()
        now = now + Self.slice
        for member in members where !member.isSilent {
            sendQueuedParts(of: member)
            for index in member.running.indices where !member.running[index].isPaused {
                member.running[index].left = member.running[index].left - Self.slice
            }
            for run in member.running where run.left == .zero {
                member.core.end(run.token, TaskEnding(member.compute(run.task)), at: now)
            }
            member.running.removeAll { $0.left == .zero }
            if member.core.nextDeadline <= now { member.core.fire(at: now) }
        }
        settle()
        for job in jobs {
            for report in job.client.core.takeReports(of: job.id) {
                precondition(job.results.updateValue(report.result, forKey: report.number) == nil)
            }
        }
    }

    func settle() {
        while let member = members.first(where: { !$0.core.output.isEmpty }) {
            for event in member.core.output.takeEvents() { handle(event, of: member) }
        }
    }

    private func handle(_ event: TaskEvent, of member: Member) {
        switch event {
        case .send(let message):
            member.sentByteCount += message.bytes.count
            guard member.uplinkBytesPerSecond != nil,
                message.bytes[0] == MessageKind.blobPart.rawValue
            else { return deliver(message.bytes, from: member, to: message.recipient) }
            if let index = member.queues.firstIndex(where: { $0.peer == message.recipient }) {
                member.queues[index].parts.append(message.bytes)
            } else {
                member.queues.append((message.recipient, [message.bytes]))
            }
        case .work(let work): perform(work, on: member)
        case .refuted(let proof): evidence.append(proof)
        case .disputed(let proof): accusations.append(proof)
        case .misbehaved(let id): misbehaved.append(id)
        case .timedOut(let id): timedOut.append(id)
        case .earned(let work, let worker, _): earned[worker, default: 0] += work
        case .worked, .confirmed, .referred, .sought, .generated, .received, .backlogsChanged,
            .doubted:
            break
        }
    }

    /// Sends what a node's uplink carries in one slice, with a part for each peer in turn.
    private func sendQueuedParts(of member: Member) {
        member.uplinkCredit += (member.uplinkBytesPerSecond ?? 0) / 10
        while var next = member.queues.first {
            let index = member.sendsNewestFirst ? next.parts.count - 1 : 0
            // A part's header is free, which keeps the expected times round.
            let byteCount = min(next.parts[index].count, 256 * 1_024)
            guard byteCount <= member.uplinkCredit else { return }
            member.uplinkCredit -= byteCount
            deliver(next.parts.remove(at: index), from: member, to: next.peer)
            member.queues = member.queues.dropFirst() + (next.parts.isEmpty ? [] : [next])
        }
        member.uplinkCredit = 0
    }

    private func deliver(_ bytes: [UInt8], from member: Member, to recipient: NodeID) {
        guard let peer = members.first(where: { $0.id == recipient }), !peer.isSilent,
            !member.isSilent,
            peer === client || member === client || peer.reachesWorkers && member.reachesWorkers
        else { return }
        var sender = TaskPeer(member.profile)
        (sender.zone, sender.mayGetInputs) = (member.zone, peer.forwardsInputs)
        peer.core.receive(
            member.tamper(bytes), from: sender, check: { member.isTrusted ? .none : check }, at: now
        )
    }

    private func perform(_ work: TaskWork, on member: Member) {
        switch work {
        case .inquire(let inquiry, let client):
            member.core.answer(inquiry, of: client, refusal: member.refusal(inquiry))
        case .run(let token, let task):
            member.running.append((token, task, member.taskTime, false))
            member.served.append(token.client)
        case .setPaused(let isPaused, _):
            for index in member.running.indices { member.running[index].isPaused = isPaused }
        case .setSuspended(let token, let isSuspended):
            for index in member.running.indices where member.running[index].token == token {
                member.running[index].isPaused = isSuspended
            }
        case .stop(let token):
            member.running.removeAll { $0.token == token }
            member.core.end(token, .stopped, at: now)
        }
    }
}
