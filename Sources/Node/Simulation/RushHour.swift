internal import Identity
internal import MeshNode
internal import Pipelines
public import Primitives
internal import Wire

/// The figures of a simulated rush hour. Those of requests, traffic and state are the complete
/// nodes'.
public struct RushHourReport: Hashable, Sendable {
    public var wrong: String?
    public var departureCount = 0
    /// The share of the time for which the nodes computed.
    public var load = 0.0
    /// Neither count has the requests whose own node left.
    public var finishedCount: Int { responseTimes.count }
    public var failedCount = 0
    /// The time that each request took to open its chain, in ascending order.
    public var chainTimes: [Interval] = []
    /// The time that each request took to complete, in ascending order.
    public var responseTimes: [Interval] = []
    /// The time of each lookup of a random node, in ascending order.
    public var lookupTimes: [Interval] = []
    /// The light nodes' searches for a less popular model, and those that found all its layers.
    public var nicheSearches = LookupFigures()
    /// The DHT queries that each node has received, light or complete, in ascending order.
    public var queryCounts: [Int] = []
    /// The bytes that a node sends and receives per second, with headers.
    public var bytesPerSecond = 0.0
    /// The mean numbers of a node's sessions and routing table entries at the end.
    public var sessionCount = 0.0
    public var tableCount = 0.0
}

/// A scenario in which a swarm around the globe works at half of its capacity, while nodes leave at
/// a rate of half of them an hour. They return at a new address after about a minute, which stands
/// for the commuters who left earlier.
///
/// Only the complete nodes gossip and run requests. Whatever that makes one of them ask of the
/// model's topics, the `LightNodes` ask in proportion, so the DHT bears the whole swarm's load.
public final class RushHour {
    private enum Move {
        case end(Int)
        case comeBack(Int)
        case findHolders
        case publish
    }

    private static let slice = Interval.milliseconds(50)
    private static let meanStay = Interval.hours(2)
    static let republishInterval = Interval.minutes(25)
    private static let warmUpTime = Interval.seconds(30)
    private static let lookupCount = 200

    private let world: World
    private let load: Double
    private let light: LightNodes
    private let niche: NicheModel
    private var moves = EventQueue<Move>()
    private var report = RushHourReport()
    /// How much of each complete node's topic load the light nodes have repeated.
    private var mirrored: [TopicLoad] = []
    /// For each node, the DHT queries of its earlier runs, less those before the measurement.
    private var queryOffsets: [Int] = []
    private var measuredFrom = Instant.never
    private var startedCount = 0
    private var nodeSeconds = 0.0

    /// - Parameter settings: Describes the complete nodes. `roughFor` is the measurement's length.
    public init(_ settings: WorldSettings, lightCount: Int, load: Double = 0.5) {
        self.load = load
        var settings = settings
        (settings.isInternet, settings.isCalm, settings.hasAccessLinks) = (true, true, false)
        (settings.publicPerMillion, settings.promptInterval) = (1_000_000, .hours(1_000_000))
        (settings.layerMicroseconds, settings.queuesSteps) = (10_000..<30_000, true)
        world = World(settings)
        world.plan.link.lossPerMillion = settings.lossPerMillion
        light = LightNodes(count: lightCount, in: world)
        world.lightNodes = light
        niche = NicheModel(on: light, in: world)
        for node in world.nodes where lightCount > 0 {
            node.driver.saved.seeds = (0..<2).compactMap { _ in
                light.record(world.random.below(lightCount))
            }
        }
    }

    private var completeCount: Int { world.nodes.count }
    private var nodeCount: Int { completeCount + light.count }

    public func run() -> RushHourReport {
        niche.spread(during: World.internetJoinTime + .seconds(15))
        mirrored = world.nodes.map { $0.machine?.topicLoad ?? TopicLoad() }
        queryOffsets = Array(repeating: 0, count: nodeCount)
        live(for: Self.warmUpTime)
        measure()
        _ = world.run(atMost: .minutes(10)) { world.nodes.allSatisfy(\.prompts.isEmpty) }
        report.failedCount = startedCount - report.finishedCount
        report.responseTimes.sort()
        report.chainTimes.sort()
        report.nicheSearches = niche.searches
        timeLookups()
        report.wrong = world.wrong
        return report
    }

    private func measure() {
        (measuredFrom, startedCount, nodeSeconds, report) = (world.now, 0, 0, RushHourReport())
        queryOffsets = (0..<nodeCount).map { -queryCount($0) }
        for node in world.nodes { (node.traffic, node.busyTime) = (LinkTraffic(), .zero) }
        watchPrompts()
        live(for: world.settings.roughFor)
        report.queryCounts = (0..<nodeCount).map { queryOffsets[$0] + queryCount($0) }.sorted()
        for node in world.nodes {
            report.bytesPerSecond += Double(node.traffic.byteCount) / max(1, nodeSeconds)
            report.load += node.busyTime.seconds / max(1, nodeSeconds)
        }
        let machines = world.nodes.compactMap(\.machine)
        for machine in machines {
            report.sessionCount += Double(machine.peerCount) / Double(machines.count)
            report.tableCount += Double(machine.tableCount) / Double(machines.count)
        }
    }

    private func watchPrompts() {
        world.watch = { [unowned self] effect, index in
            guard case .event(.requestOpened(let id, _)) = effect,
                let start = world.nodes[index].prompts[id]?.startedAt, start > measuredFrom
            else { return }
            report.chainTimes.append(world.now.since(start))
        }
        world.watchFinished = { [unowned self] _, start, _ in
            if start > measuredFrom { report.responseTimes.append(world.now.since(start)) }
        }
    }

    private func measuredPromptCount(of node: SimulatedNode) -> Int {
        node.prompts.values.count { $0.startedAt > measuredFrom }
    }

    private func queryCount(_ index: Int) -> Int {
        guard index < completeCount else { return light.queryCount(index - completeCount) }
        return ["requestsServed", "requestsRefused"].reduce(0) {
            $0 + (world.nodes[index].machine?.count($1, of: "kademlia") ?? 0)
        }
    }

    private func timeLookups() {
        var searches: [(asker: Machine, target: NodeID)] = []
        for index in world.nodes.indices.prefix(Self.lookupCount) {
            let other = world.random.below(nodeCount)
            let record =
                other < completeCount
                ? world.nodes[other].machine?.record : light.record(other - completeCount)
            guard let asker = world.nodes[index].machine, let record, other != index else {
                continue
            }
            asker.node.lookUp(record.id, at: world.now, into: &world.outbox)
            world.performEffects(of: index)
            searches.append((asker, record.id))
        }
        let start = world.now
        _ = world.run(atMost: .minutes(1)) {
            let count = searches.count
            searches.removeAll { !$0.asker.isLookingUp($0.target) }
            report.lookupTimes += repeatElement(
                world.now.since(start), count: count - searches.count)
            return searches.isEmpty
        }
    }

    // MARK: load and churn

    /// The compute time of a mean request, which with its spot checks comes to about 118 tokens.
    private var requestTime: Interval {
        let times = world.settings.layerMicroseconds
        return .microseconds(
            118 * world.model.layerCount * (times.lowerBound + times.upperBound) / 2)
    }

    private func live(for time: Interval) {
        let (end, seconds) = (world.now + time, Self.slice.seconds)
        while world.now < end, world.verdict == nil {
            world.run(for: Self.slice)
            nodeSeconds += Double(world.nodes.count(where: \.isAlive)) * seconds
            while let (_, move) = moves.next(before: world.now) { make(move) }
            world.times(Double(completeCount) * seconds / requestTime.seconds * load) {
                let index = world.random.below(completeCount)
                if world.startPrompt(at: index, patience: .seconds(15)) { startedCount += 1 }
            }
            world.times(Double(nodeCount) * seconds / Self.meanStay.seconds) {
                leave(world.random.below(nodeCount))
            }
            world.times(Double(completeCount) * seconds / Self.republishInterval.seconds) {
                let index = world.random.below(completeCount)
                world.nodes[index].machine?.node.republish(at: world.now)
                world.scheduleWake(index)
            }
            mirrorTopicLoad()
            niche.advance(by: Self.slice)
        }
    }

    private func mirrorTopicLoad() {
        let factor = Double(light.count) / Double(completeCount)
        func plan(_ move: Move) {
            moves.add(move, at: world.now + world.random.interval(.zero, .seconds(10)))
        }
        for index in world.nodes.indices {
            guard let load = world.nodes[index].machine?.topicLoad else { continue }
            let old = exchange(&mirrored[index], with: load)
            world.times(Double(load.lookupCount - old.lookupCount) * factor) { plan(.findHolders) }
            world.times((load.publicationCount - old.publicationCount) * factor) { plan(.publish) }
        }
    }

    private func isRunning(_ index: Int) -> Bool {
        index < completeCount
            ? world.nodes[index].isAlive : light.record(index - completeCount) != nil
    }

    /// One complete node in five leaves without notice.
    private func leave(_ index: Int) {
        guard isRunning(index) else { return }
        report.departureCount += 1
        guard index < completeCount, world.random.below(5) > 0 else { return make(.end(index)) }
        world.leave(index)
        moves.add(.end(index), at: world.now + NodeSettings.leaveTime)
    }

    private func make(_ move: Move) {
        switch move {
        case .end(let index):
            guard isRunning(index) else { return }
            queryOffsets[index] += queryCount(index)
            moves.add(
                .comeBack(index), at: world.now + world.random.interval(.seconds(30), .seconds(90)))
            guard index < completeCount else { return light.stop(index - completeCount) }
            startedCount -= measuredPromptCount(of: world.nodes[index])
            mirrored[index] = TopicLoad()
            world.stop(index)
        case .comeBack(let index):
            if index < completeCount {
                world.start(index)
            } else {
                light.start(index - completeCount)
            }
        case .findHolders:
            light.findHolders(
                of: world.model.manifest.manifest, from: world.random.below(light.count))
        case .publish:
            light.publish(
                LayerRange(0, 1), of: world.model.manifest.manifest, isOptional: false,
                from: world.random.below(light.count))
        }
    }
}

extension Array where Element: Comparable {
    /// A percentile of values that are in ascending order.
    package func percentile(_ percent: Int) -> Element? {
        isEmpty ? nil : self[(count - 1) * percent / 100]
    }
}
