internal import Identity
internal import MeshNode
internal import Pipelines
public import Primitives
internal import Wire

/// The settings of a simulated day of commuting. By default, half of the nodes leave during one
/// morning hour and again during one evening hour, and return later at a new address. Requests run
/// all day.
public struct CommuteSettings: Sendable {
    public var world: WorldSettings
    /// How much virtual time one hour of a simulated day of commuting takes. Protocol timers are
    /// not scaled, so a shorter hour makes the test harder.
    public var hour: Interval
    /// The percentage of simulated nodes that leave in the morning and the evening, and return
    /// later.
    public var commuterPercent: Int
    /// The percentage of simulated commuters' departures in which the node stops without notifying
    /// its peers.
    public var suddenPercent: Int
    /// The mean time between requests, across the whole swarm.
    public var promptInterval: Interval
    public var lossPerMillion: Int

    public init(nodeCount: Int, seed: UInt64) {
        world = WorldSettings(nodeCount: nodeCount, seed: seed)
        world.isCalm = true
        // `Commute` starts requests itself, so the world's own schedule is disabled.
        world.promptInterval = .hours(1_000_000)
        hour = .minutes(1)
        commuterPercent = 50
        suddenPercent = 20
        promptInterval = .milliseconds(1_000)
        lossPerMillion = 20_000
    }

    /// The hours of a simulated day during which commuting nodes leave the swarm.
    static let waves = [7, 17]
    static let hoursOfDay = 24
    /// The number of hours of a simulated day that nodes get to start up before the first request.
    static let startHours = 1
}

/// The results of a simulated day of commuting.
public struct CommuteReport: Hashable, Sendable {
    /// A description of the first invariant violation in a simulated day of commuting, or nil if
    /// there was none.
    public var fault: String?
    public var digest: UInt64
    public var nodeCount: Int
    public var virtualSeconds: Double
    public var departures: Int
    public var suddenDepartures: Int
    public var promptsAsked: Int
    public var promptsFinished: Int
    /// The number of simulated requests that ended because the node that had sent them left.
    public var promptsGoneWithEntry: Int
    /// The number of simulated requests that failed while one of their layers had no holder.
    public var promptsUncovered: Int
    /// The number of simulated requests that failed although every layer had a holder. Must be
    /// zero.
    public var promptsFailedCovered: Int
    /// The number of requests that were still running long after the simulated day ended. Must be
    /// zero.
    public var promptsHung: Int
    /// The number of stages and KV caches that remained after the simulated day ended. Must be
    /// zero.
    public var stagesLeaked: Int
    /// The total time after startup during which some layer had no holder.
    public var uncoveredSeconds: Double
    /// How many times simulated nodes chose layers to hold, including each node's first choice.
    public var placementMoves: Int
    /// Message bytes sent per node per 3,600 s, by protocol.
    public var gossipBytesPerNodeHour: Int
    public var dhtBytesPerNodeHour: Int
    public var pieceBytesPerNodeHour: Int
    public var requestBytesPerNodeHour: Int
    /// Total datagram bytes sent per node per 3,600 s, including packet headers.
    public var bytesPerNodeHour: Int

    /// The exit code of `bored simulate --commute`: 0 on success, 3 after an invariant violation.
    public var exitCode: Int32 { fault == nil ? 0 : 3 }

    /// Failed requests per million, excluding requests whose entry left.
    public var failedPerMillion: Int {
        let judged = promptsAsked - promptsGoneWithEntry
        return judged == 0
            ? 0 : (promptsUncovered + promptsFailedCovered + promptsHung) * 1_000_000 / judged
    }
}

/// A churn scenario that runs a `World` through a day of commuting. It reports wrong results, hung
/// requests, requests that fail although their layers had holders, and leaked stages or KV caches.
public struct Commute: ~Copyable {
    private let settings: CommuteSettings
    private let world: World
    private var random: SeededRandom
    private var plan = EventQueue<Move>()
    private var nextPrompt: Instant
    private var asksPrompts = true
    private var departures = (inOrder: 0, sudden: 0)
    private var goneWithEntry = 0
    private let statistics = CommuteStatistics()
    private var uncovered = Interval.zero
    private let start: Instant

    /// An event in the timetable of a simulated commuting node, with the index of the node.
    enum Move: Hashable, Sendable {
        case leave(Int)
        /// A commuting node's process exits, shortly after the node announced its departure.
        case end(Int)
        case comeBack(Int)
    }

    /// How often a simulated day of commuting checks that every layer has a holder, and applies
    /// departures and returns.
    private static let slice = Interval.milliseconds(250)
    /// A request that is still running this long after a simulated day of commuting ends counts as
    /// hung.
    private static let endLimit = Interval.minutes(3)

    public init(_ settings: CommuteSettings) {
        self.settings = settings
        world = World(settings.world)
        world.plan.link.lossPerMillion = settings.lossPerMillion
        random = SeededRandom(seed: settings.world.seed ^ 0xC0_44_07E5)
        start = world.now
        nextPrompt = start + settings.hour * CommuteSettings.startHours
        for index in 0..<settings.world.nodeCount where random.below(100) < settings.commuterPercent
        {
            for wave in CommuteSettings.waves {
                let leaving = start + settings.hour * wave + random.interval(.zero, settings.hour)
                let away = random.interval(settings.hour / 2, settings.hour + settings.hour / 2)
                plan.add(.leave(index), at: leaving)
                plan.add(.comeBack(index), at: leaving + away)
            }
        }
        let (world, statistics) = (world, statistics)
        world.watch = { [unowned world] effect, _ in
            if case .event(.requestFailed(_, let end)) = effect {
                statistics.failed(end, at: world.now)
            }
        }
    }

    /// Simulates a day of commuting, then waits until every request and stage has ended.
    public consuming func run() -> CommuteReport {
        let evening = start + settings.hour * CommuteSettings.hoursOfDay
        while world.now < evening, world.verdict == nil { step() }
        asksPrompts = false
        let limit = world.now + Self.endLimit
        while promptsUnderWay > 0, world.now < limit, world.verdict == nil { step() }
        let hung = promptsUnderWay
        let idle = world.now + PipelineSettings.stageIdleTimeout + .seconds(10)
        while world.now < idle, hung == 0, world.leftOver > 0, world.verdict == nil { step() }
        return report(hung: hung)
    }

    private var promptsUnderWay: Int { world.nodes.reduce(0) { $0 + $1.prompts.count } }

    /// Advances a simulated day of commuting by one time slice: applies departures and returns,
    /// starts requests, and checks that every layer has a holder.
    private mutating func step() {
        world.advance(to: world.now + Self.slice)
        while let (_, move) = plan.next(before: world.now) { make(move) }
        while asksPrompts, nextPrompt <= world.now {
            let interval = settings.promptInterval
            nextPrompt = nextPrompt + random.interval(interval / 2, interval + interval / 2)
            world.prompt()
        }
        let isEarly = world.now < start + settings.hour * CommuteSettings.startHours
        if world.noteCoverage(in: statistics), !isEarly { uncovered = uncovered + Self.slice }
    }

    private mutating func make(_ move: Move) {
        switch move {
        case .leave(let index):
            guard world.nodes[index].isAlive else { return }
            if random.below(100) < settings.suddenPercent {
                departures.sudden += 1
                end(index)
            } else {
                departures.inOrder += 1
                world.leave(index)
                plan.add(.end(index), at: world.now + NodeSettings.leaveTime)
            }
        case .end(let index): end(index)
        case .comeBack(let index): world.start(index)
        }
    }

    private mutating func end(_ index: Int) {
        guard world.nodes[index].isAlive else { return }
        goneWithEntry += world.nodes[index].prompts.count
        world.noteTraffic(of: index, in: statistics)
        world.stop(index)
    }

    private consuming func report(hung: Int) -> CommuteReport {
        for index in world.nodes.indices { world.noteTraffic(of: index, in: statistics) }
        let leaked = hung == 0 ? world.leftOver : 0
        var fault: String?
        if case .wrong(let what)? = world.verdict { fault = what }
        if fault == nil, statistics.failedCovered > 0 {
            fault =
                "\(statistics.failedCovered) requests failed though their layers were held: "
                + (statistics.firstFailure ?? "")
        }
        if fault == nil, hung > 0 { fault = "\(hung) requests hang" }
        if fault == nil, leaked > 0 { fault = "\(leaked) stages or caches are left over" }
        let seconds = world.now.since(start).seconds
        let nodeHours = max(1e-9, statistics.nodeSeconds / 3_600)
        func perHour(_ bytes: UInt64) -> Int { Int(Double(bytes) / nodeHours) }
        return CommuteReport(
            fault: fault, digest: world.digest, nodeCount: settings.world.nodeCount,
            virtualSeconds: seconds, departures: departures.inOrder + departures.sudden,
            suddenDepartures: departures.sudden,
            promptsAsked: world.promptsFinished + statistics.failedCount + goneWithEntry + hung,
            promptsFinished: world.promptsFinished, promptsGoneWithEntry: goneWithEntry,
            promptsUncovered: statistics.uncovered, promptsFailedCovered: statistics.failedCovered,
            promptsHung: hung, stagesLeaked: leaked, uncoveredSeconds: uncovered.seconds,
            placementMoves: statistics.moves,
            gossipBytesPerNodeHour: perHour(statistics.traffic.gossip),
            dhtBytesPerNodeHour: perHour(statistics.traffic.kademlia),
            pieceBytesPerNodeHour: perHour(statistics.traffic.pieces),
            requestBytesPerNodeHour: perHour(statistics.traffic.pipelines),
            bytesPerNodeHour: perHour(world.datagramByteCount))
    }
}

/// The request failures, traffic and times without a holder of some layer, accumulated during a
/// simulated day of commuting.
final class CommuteStatistics {
    /// A simulated request is allowed to fail if a layer had no holder this recently, because news
    /// of a new holder takes time to spread.
    private static let excuse = Interval.seconds(10)

    private(set) var failedCovered = 0
    private(set) var uncovered = 0
    private(set) var firstFailure: String?
    private(set) var traffic = ModuleTraffic()
    private(set) var nodeSeconds = 0.0
    private(set) var moves = 0
    /// For each layer, the last time at which it had no holder.
    private var lastUncovered: [Instant?] = []

    var failedCount: Int { failedCovered + uncovered }

    func saw(holderCounts: [Int], at now: Instant) {
        if lastUncovered.isEmpty { lastUncovered = holderCounts.map { _ in nil } }
        for layer in holderCounts.indices where holderCounts[layer] == 0 {
            lastUncovered[layer] = now
        }
    }

    /// Records a request that failed in a simulation. The failure is excused if some layer recently
    /// had no holder.
    func failed(_ end: RequestEnd, at now: Instant) {
        let isExcused = lastUncovered.contains { last in
            last.map { now.since($0) < Self.excuse } ?? false
        }
        if isExcused {
            uncovered += 1
        } else {
            failedCovered += 1
            firstFailure = firstFailure ?? "\(end) at \(now.seconds)"
        }
    }

    func add(_ life: ModuleTraffic, seconds: Double, moves count: Int) {
        traffic.add(life)
        nodeSeconds += seconds
        moves += count
    }
}

/// The operations on a simulated swarm that the commuting scenario needs.
extension World {
    /// Counts the available holders of each layer, and returns true if some layer has none.
    func noteCoverage(in statistics: CommuteStatistics) -> Bool {
        var counts = Array(repeating: 0, count: model.layerCount)
        for simulated in nodes {
            guard let state = simulated.machine?.ownState, state.presence == .idle,
                let holding = state.holding(of: model.digest)
            else { continue }
            for layer in holding.layers.range { counts[layer] += 1 }
        }
        statistics.saw(holderCounts: counts, at: now)
        return counts.contains(0)
    }

    /// Starts a node's graceful shutdown. The caller stops the node shortly afterward.
    func leave(_ index: Int) {
        nodes[index].machine?.node.leave(at: now, into: &outbox)
        performEffects(of: index)
    }

    /// Adds the traffic that a node has sent since its last start to `statistics`.
    func noteTraffic(of index: Int, in statistics: CommuteStatistics) {
        guard nodes[index].isAlive else { return }
        let sent = nodes[index].machine?.sent
        statistics.add(
            sent ?? ModuleTraffic(), seconds: now.since(nodes[index].startedAt).seconds,
            moves: nodes[index].machine?.placementMoveCount ?? 0)
    }

    /// The number of stages that are still open across all simulated nodes.
    var leftOver: Int { nodes.reduce(0) { $0 + ($1.machine?.stageCount ?? 0) } }
}

extension Instant {
    /// The seconds since the origin of virtual time, for use in messages.
    fileprivate var seconds: Double { since(.origin).seconds }
}
