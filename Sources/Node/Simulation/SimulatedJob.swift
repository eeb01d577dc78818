internal import Identity
internal import MeshNode
public import Primitives
internal import Tasks
public import Trust
internal import Wire

/// The settings of a simulated job: one client hands tasks to single-core workers, some of which
/// leave and return, or lie.
public struct JobScenario: Sendable {
    public var workerCount: Int
    public var seed: UInt64
    public var tasksPerWorker = 30
    /// The mean time that a simulated task takes. Each one takes between half and 1.5 times this.
    public var taskTime = Interval.seconds(20)
    /// The size of the input that all of a simulated job's tasks share, and of each result.
    public var blobByteCount = 1_000
    /// The percentage of simulated workers that leave during the rush hour. One in five of them
    /// stops without notice, and all return later at a new address.
    public var commuterPercent = 0
    /// The length of a simulated rush hour, which begins with the job.
    public var hour = Interval.minutes(10)
    /// The percentage of simulated workers that falsify a tenth of their results.
    public var liarPercent = 0
    public var check = TrustSettings.Check.none
    public var lossPerMillion = 10_000

    public init(workerCount: Int, seed: UInt64) {
        self.workerCount = workerCount
        self.seed = seed
    }
}

/// The results of a simulated job.
public struct JobReport: Hashable, Sendable {
    public var rightCount = 0
    /// The number of a simulated job's results that the client accepted although they were wrong.
    public var wrongCount = 0
    public var failedCount = 0
    /// The number of simulated workers that were banned for a wrong result, and how many of those
    /// were honest.
    public var convictionCount = 0
    public var falseConvictionCount = 0
    public var departureCount = 0
    public var virtualSeconds = 0.0
    /// The time that a job's tasks need, once each, as a share of the time for which workers were
    /// switched on. It includes finding the workers and waiting for the last task.
    public var efficiency = 0.0
}

extension World {
    /// Simulates a mesh that has settled, and then a job on it from start to finish.
    public static func job(_ scenario: JobScenario) -> JobReport {
        let world = World(
            WorldSettings(
                workerCount: scenario.workerCount, seed: scenario.seed, check: scenario.check))
        world.plan.link.lossPerMillion = scenario.lossPerMillion
        world.taskTime = scenario.taskTime
        world.run(for: .seconds(20))
        for liar in world.nodes.suffix(scenario.workerCount * scenario.liarPercent / 100) {
            liar.liesPerMillion = 100_000
        }
        var job = SimulatedJob(scenario, in: world)
        return job.run()
    }
}

/// Runs a job from a world's first node, and moves the commuting workers.
private struct SimulatedJob {
    private static let slice = Interval.milliseconds(250)

    private let scenario: JobScenario
    private let world: World
    private let input: Blob
    private let program: TaskProgram
    private var moves = EventQueue<Commute.Move>()
    private var report = JobReport()

    init(_ scenario: JobScenario, in world: World) {
        (self.scenario, self.world) = (scenario, world)
        var random = SeededRandom(seed: scenario.seed ^ 0x10B)
        input = Blob((0..<scenario.blobByteCount).map { _ in UInt8(random.below(256)) })
        program = TaskProgram(kind: TaskKind(0), digest: input.reference.digest)
        for index in 1...scenario.workerCount where random.below(100) < scenario.commuterPercent {
            let leaving = world.now + random.interval(.zero, scenario.hour)
            let isSudden = random.below(5) == 0
            if !isSudden { moves.add(.leave(index), at: leaving) }
            moves.add(.end(index), at: leaving + (isSudden ? .zero : NodeSettings.leaveTime))
            let away = random.interval(scenario.hour / 2, scenario.hour + scenario.hour / 2)
            moves.add(.comeBack(index), at: leaving + away)
        }
    }

    private func task(_ number: Int) -> TaskBundle {
        TaskBundle(program: program, parameters: Array("\(number)".utf8), inputs: [input])
    }

    mutating func run() -> JobReport {
        guard let pool = SimulatedTaskPool(program, in: world) else { return report }
        var feed = TaskFeed<TaskBundle, TaskResult>(pool, retry: .never) { $1 }
        var convicted: Set<NodeID> = []
        world.watch = { effect, _ in
            if case .keepConviction(let conviction, _) = effect, conviction.status == .proven {
                convicted.insert(conviction.node)
            }
        }
        let (start, total) = (world.now, scenario.workerCount * scenario.tasksPerWorker)
        let limit = start + scenario.taskTime * (20 * scenario.tasksPerWorker) + .minutes(10)
        var (submitted, ended, needed, available) = (0, 0, Interval.zero, Interval.zero)
        while ended < total, world.now < limit, world.verdict == nil {
            while submitted < total, feed.hasRoom {
                let task = task(submitted)
                feed.add(task, for: task)
                submitted += 1
            }
            world.run(for: Self.slice)
            commute()
            available = available + Self.slice * (world.nodes.count(where: \.isAlive) - 1)
            while let (task, outcome, _) = feed.next(within: .zero) {
                ended += 1
                needed = needed + count(outcome, of: task)
            }
        }
        let liars = world.nodes.filter { $0.liesPerMillion > 0 }.map(\.keys.id)
        report.convictionCount = convicted.count
        report.falseConvictionCount = convicted.subtracting(liars).count
        report.virtualSeconds = world.now.since(start).seconds
        report.efficiency = needed.seconds / available.seconds
        return report
    }

    /// Counts a task that has ended, and returns the time that its result is worth.
    private mutating func count(
        _ outcome: TaskFeed<TaskBundle, TaskResult>.Outcome, of task: TaskBundle
    ) -> Interval {
        switch outcome {
        case .done(let result) where result == .simulated(for: task):
            report.rightCount += 1
            return world.time(of: task)
        case .done: report.wrongCount += 1
        case .failed, .retryLocally: report.failedCount += 1
        }
        return .zero
    }

    private mutating func commute() {
        while let (_, move) = moves.next(before: world.now) {
            switch move {
            case .leave(let index): world.leave(index)
            case .end(let index):
                report.departureCount += 1
                world.stop(index)
            case .comeBack(let index): world.start(index)
            }
        }
    }
}
