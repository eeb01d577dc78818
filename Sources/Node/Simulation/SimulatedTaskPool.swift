internal import Identity
internal import MeshNode
public import Primitives
public import Tasks
internal import Trust

/// A job on a simulated mesh. Waiting for its tasks advances the world's virtual time, so a
/// client's own code runs on it unchanged.
public final class SimulatedTaskPool: TaskPool {
    private static let slice = Interval.milliseconds(50)

    private let world: World
    private let index: Int
    private let client: Machine
    private let job: JobID
    private var reports: ArraySlice<TaskReport> = []

    /// Restarts one of a world's computers as a client, and opens a job there for the others to
    /// run. Nil if its node has no room for a job.
    public init?(_ program: TaskProgram, in world: World, client index: Int = 0) {
        world.stop(index)
        world.nodes[index].isClient = true
        world.start(index)
        guard let client = world.nodes[index].machine,
            let job = client.node.openJob(
                program, scope: WorkerScope(includesSelf: false), patience: .seconds(60),
                at: world.now)
        else { return nil }
        (self.world, self.index, self.client, self.job) = (world, index, client, job)
    }

    public var demand: Int { client.node.demand(of: job) }

    public func submit(_ task: TaskBundle, number: Int) {
        client.node.submit(task, number: number, to: job, at: world.now, into: &world.outbox)
        world.performEffects(of: index)
    }

    public func next(within time: Interval) -> FinishedTask? {
        let (end, before) = (world.now + time, demand)
        reports += client.node.takeReports(of: job)
        // The caller has more to submit when workers have joined.
        while reports.isEmpty, demand <= before, world.now < end, world.verdict == nil {
            world.advance(to: min(end, world.now + Self.slice))
            reports += client.node.takeReports(of: job)
        }
        return reports.popFirst().map {
            FinishedTask(number: $0.number, result: $0.result, worker: $0.worker?.short ?? "")
        }
    }

    public func close() {
        client.node.closeJob(job, at: world.now, into: &world.outbox)
        world.performEffects(of: index)
    }
}

/// Simulated computers as single-core workers for tasks.
extension World {
    /// Creates a settled mesh whose computers run tasks. Computer 0 is meant for the client.
    ///
    /// - Parameters:
    ///   - taskTime: The mean virtual time of a task. Each takes between half and 1.5 times this.
    ///   - run: Computes a task's result, for example with a real workload.
    public static func ofWorkers(
        count: Int, seed: UInt64, taskTime: Interval, run: @escaping (TaskBundle) -> TaskResult
    ) -> World {
        let world = World(WorldSettings(workerCount: count, seed: seed, check: .none))
        (world.taskTime, world.runTask) = (taskTime, run)
        world.run(for: .seconds(20))
        return world
    }

    public var virtualTime: Instant { now }

    /// The computers that are running a task.
    public var busyWorkers: [Int] {
        nodes.indices.filter { nodes[$0].isAlive && nodes[$0].runningTask != nil }
    }

    func time(of task: TaskBundle) -> Interval {
        let mean = taskTime ?? .zero
        return mean / 2 + mean * Int(task.description.id.bytes[1]) / 255
    }

    /// Performs a simulated node's work as a worker for tasks.
    package func start(_ work: TaskWork, on index: Int) {
        let simulated = nodes[index]
        switch work {
        case .inquire(let inquiry, let client):
            simulated.machine?.node.answerInquiry(
                inquiry, of: client, refusal: nil, at: now, into: &outbox)
        case .run(let token, let task):
            var result = runTask(task)
            if random.chance(perMillion: simulated.liesPerMillion) {
                result = TaskResult(work: random.next(), output: result.output)
            }
            simulated.runningTask = token
            add(
                .taskEnded(token, TaskEnding(.finished(result))), for: index,
                after: time(of: task))
        case .stop(let token):
            add(.taskEnded(token, .stopped), for: index, after: .milliseconds(50))
        case .setPaused, .setSuspended: break
        }
    }
}

extension WorldSettings {
    /// The settings of a calm mesh with some workers and one client, and without prompts.
    init(workerCount: Int, seed: UInt64, check: TrustSettings.Check) {
        self.init(nodeCount: workerCount + 1, seed: seed)
        (isCalm, promptInterval) = (true, .hours(1_000_000))
        (layerCount, layersPerNode, trust.check) = (1, 1, check)
    }
}

extension TaskResult {
    /// The correct result of a task without a real workload. It depends on the task's parameters
    /// and its input.
    static func simulated(for task: TaskBundle) -> TaskResult {
        let mask = task.description.id.bytes[0]
        return TaskResult(
            work: task.description.id.raw.first, output: task.inputs[0].bytes.map { $0 ^ mask })
    }
}
