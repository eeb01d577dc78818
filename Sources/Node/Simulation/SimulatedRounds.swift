internal import Identity
internal import MeshNode
internal import Primitives
internal import Tasks
internal import Trust
internal import Wire

/// The settings of a simulated job that runs in rounds, like training. Each round has one task for
/// each worker, and a new input that all of them read.
public struct RoundScenario: Sendable {
    public var workerCount: Int
    public var seed: UInt64
    public var roundCount = 2
    /// The size of each round's input, and of each result.
    public var blobByteCount = 5_000_000
    /// Whether the workers are all over the world, mostly behind NAT, and on mixed connections.
    /// Otherwise they are on cable like the client: 20 Mbit/s up and 100 Mbit/s down.
    public var isInternet = false
    /// Whether the workers' connections are metered, so that they forward no inputs.
    public var isMetered = false

    public init(workerCount: Int, seed: UInt64) {
        self.workerCount = workerCount
        self.seed = seed
    }
}

/// What one round of a simulated job took.
public struct RoundReport: Hashable, Sendable {
    public var resultCount = 0
    /// The bytes of task messages that the client sent.
    public var clientByteCount = 0
    public var referralCount = 0
    public var failedReferralCount = 0
    /// The time until the last task started, and until the last result arrived.
    public var inputSeconds = 0.0
    public var virtualSeconds = 0.0
}

extension World {
    /// Simulates a mesh that has settled, and then a job's rounds. Tasks take 10 to 30 s.
    public static func rounds(_ scenario: RoundScenario) -> [RoundReport] {
        var settings = WorldSettings(
            workerCount: scenario.workerCount, seed: scenario.seed, check: .none)
        settings.isInternet = scenario.isInternet
        let (world, client) = (World(settings), scenario.workerCount)
        world.taskTime = .seconds(20)
        world.run(for: .seconds(20) + (scenario.isInternet ? internetJoinTime : .zero))
        for index in 0...client where index == client || !scenario.isInternet {
            world.connectByCable(index)
        }
        for index in 0..<client where scenario.isMetered {
            world.nodes[index].machine?.node.setLine(
                isSpared: true, at: world.now, into: &world.outbox)
            world.performEffects(of: index)
        }
        let program = TaskProgram(kind: TaskKind(0), digest: Blob([]).reference.digest)
        guard let pool = SimulatedTaskPool(program, in: world, client: client) else { return [] }
        var feed = TaskFeed<Void, TaskResult>(pool, retry: .never) { $1 }
        return (0..<scenario.roundCount).map { _ in world.runRound(&feed, program, scenario) }
    }

    private func connectByCable(_ index: Int) {
        var link: AccessLink
        repeat {
            link = AccessLink(isServer: false, random: &random)
        } while link.up.bytesPerSecond != 2_500_000 || link.up.lossPerMillion > 0
        nodes[index].link = link
    }

    private func runRound(
        _ feed: inout TaskFeed<Void, TaskResult>, _ program: TaskProgram, _ scenario: RoundScenario
    ) -> RoundReport {
        var report = RoundReport()
        guard let client = nodes[scenario.workerCount].machine else { return report }
        var writer = ByteWriter(reserving: scenario.blobByteCount)
        for _ in 0..<scenario.blobByteCount / 8 { writer.write(random.next()) }
        let (input, start) = (Blob(writer.bytes), now)
        func counts() -> (bytes: Int, referrals: Int, failures: Int) {
            (
                client.count("tasks", of: "sent"), client.count("referrals", of: "tasks"),
                client.count("failedReferrals", of: "tasks")
            )
        }
        let before = counts()
        var started: Set<Digest> = []
        watch = { [unowned self] effect, _ in
            if case .task(.run(_, let task)) = effect, started.insert(task.description.id).inserted
            {
                report.inputSeconds = now.since(start).seconds
            }
        }
        defer { watch = nil }
        for number in 0..<scenario.workerCount {
            let task = TaskBundle(
                program: program, parameters: Array("\(number)".utf8), inputs: [input])
            feed.add(task, for: ())
        }
        while !feed.isEmpty, now < start + .minutes(30), verdict == nil {
            if case .done = feed.next(within: .seconds(1))?.outcome { report.resultCount += 1 }
        }
        let after = counts()
        report.clientByteCount = after.bytes - before.bytes
        report.referralCount = after.referrals - before.referrals
        report.failedReferralCount = after.failures - before.failures
        report.virtualSeconds = now.since(start).seconds
        return report
    }
}
