internal import Identity
internal import MeshNode
internal import Pipelines
public import Primitives
internal import Wire

/// A day of commuters: half of all nodes leave within one hour of the morning, and again within one
/// of the evening, and come back later at another address. Requests run all day.
public struct CommuteSettings: Sendable {
    public var world: WorldSettings
    /// How long one hour of the timetable lasts. Protocols keep their own time, so a shorter hour
    /// makes a harder day.
    public var hour: Interval
    /// Nodes that commute, in percent.
    public var commuterPercent: Int
    /// Departures without telling anybody, in percent.
    public var suddenPercent: Int
    /// Mean time between prompts anywhere.
    public var promptInterval: Interval
    public var lossPerMillion: Int

    public init(nodeCount: Int, seed: UInt64) {
        world = WorldSettings(nodeCount: nodeCount, seed: seed)
        world.isCalm = true
        // The commute asks its own prompts.
        world.promptInterval = .hours(1_000_000)
        hour = .minutes(1)
        commuterPercent = 50
        suddenPercent = 20
        promptInterval = .milliseconds(1_000)
        lossPerMillion = 20_000
    }

    /// Hours of the day in which commuters leave, and how long they are on their way.
    static let waves = [7, 17]
    static let hoursOfDay = 24
    /// How long it takes the day to begin: every node is started within half an hour.
    static let startHours = 1
}

/// What a day came to.
public struct CommuteReport: Hashable, Sendable {
    /// The first thing that must never happen and did, or nil.
    public var fault: String?
    public var digest: UInt64
    public var nodeCount: Int
    public var virtualSeconds: Double
    public var departures: Int
    public var suddenDepartures: Int
    public var promptsAsked: Int
    public var promptsFinished: Int
    /// Prompts whose own node left.
    public var promptsGoneWithEntry: Int
    /// Failed, and some of their layers had no holder while they waited.
    public var promptsUncovered: Int
    /// Failed though every layer was held: must not happen.
    public var promptsFailedCovered: Int
    /// Not ended long after the day: must not happen.
    public var promptsHung: Int
    /// Stages and KV caches left over after the day: must not happen.
    public var stagesLeaked: Int
    /// Time in which some layer had no holder anywhere, after the start.
    public var uncoveredSeconds: Double
    /// Choices of layers, first ones included, of all nodes.
    public var placementMoves: Int
    /// Bytes of messages that a node sends in an hour of 3,600 s, by what they are for.
    public var gossipBytesPerNodeHour: Int
    public var dhtBytesPerNodeHour: Int
    public var pieceBytesPerNodeHour: Int
    public var requestBytesPerNodeHour: Int
    /// All datagrams, with their headers.
    public var bytesPerNodeHour: Int

    /// 0 good, 3 not: what `bored simulate --commute` exits with.
    public var exitCode: Int32 { fault == nil ? 0 : 3 }

    /// Failed prompts of all that were asked and whose entry stayed, in millionths.
    public var failedPerMillion: Int {
        let judged = promptsAsked - promptsGoneWithEntry
        return judged == 0
            ? 0 : (promptsUncovered + promptsFailedCovered + promptsHung) * 1_000_000 / judged
    }
}

/// Runs a world through a day of commuters, and watches what must never happen: a wrong result, a
/// request that hangs, one that fails though its layers were held, a stage or a cache left over.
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

    enum Move: Hashable, Sendable {
        case leave(Int)
        /// The process ends: a moment after it took leave.
        case end(Int)
        case comeBack(Int)
    }

    /// How often coverage is looked at, and nodes leave and come back.
    private static let slice = Interval.milliseconds(250)
    /// A request may fail for want of a layer that had no holder until so recently: it takes time
    /// for the news of a new holder to spread.
    private static let excuse = Interval.seconds(10)
    /// Requests still under way so long after the day hang.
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
            if case .requestFailed(_, let end) = effect { statistics.failed(end, at: world.now) }
        }
    }

    /// Runs the day, then waits until every request and stage has ended.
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

    /// A quarter of a second: nodes leave and come back, prompts are asked, coverage is counted.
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

/// What is counted during a commute.
final class CommuteStatistics {
    private(set) var failedCovered = 0
    private(set) var uncovered = 0
    private(set) var firstFailure: String?
    private(set) var traffic = ModuleTraffic()
    private(set) var nodeSeconds = 0.0
    private(set) var moves = 0
    /// By layer, when it last had no holder anywhere.
    private var lastUncovered: [Instant?] = []

    var failedCount: Int { failedCovered + uncovered }

    func saw(holderCounts: [Int], at now: Instant) {
        if lastUncovered.isEmpty { lastUncovered = holderCounts.map { _ in nil } }
        for layer in holderCounts.indices where holderCounts[layer] == 0 {
            lastUncovered[layer] = now
        }
    }

    /// Judges a failure: excused where some layer had no holder a short time ago.
    func failed(_ end: RequestEnd, at now: Instant) {
        let isExcused = lastUncovered.contains { last in
            last.map { now.since($0) < .seconds(10) } ?? false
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

/// What a commute asks of a world.
extension World {
    /// Counts who holds each layer and works for others; true where some layer has nobody.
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

    /// The node takes leave in order; its process ends a moment later.
    func leave(_ index: Int) {
        nodes[index].machine?.node.leave(at: now, into: &outbox)
        performEffects(of: index)
    }

    /// Adds what a node sent in the life that ends.
    func noteTraffic(of index: Int, in statistics: CommuteStatistics) {
        guard nodes[index].isAlive else { return }
        let sent = nodes[index].machine?.sent
        statistics.add(
            sent ?? ModuleTraffic(), seconds: now.since(nodes[index].startedAt).seconds,
            moves: nodes[index].machine?.placementMoveCount ?? 0)
    }

    /// Stages that nodes still serve.
    var leftOver: Int { nodes.reduce(0) { $0 + ($1.machine?.stageCount ?? 0) } }
}

extension Instant {
    /// For people: seconds since the world began.
    fileprivate var seconds: Double { since(.origin).seconds }
}
