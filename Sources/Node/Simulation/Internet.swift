internal import Identity
internal import MeshNode
internal import Pipelines
public import Primitives
internal import Wire

/// The success rate and hop counts of DHT lookups between nodes that were running and online.
public struct LookupFigures: Hashable, Sendable {
    public var count = 0
    public var foundCount = 0
    /// The hops from the searching node's routing table to the target, for each simulated DHT
    /// lookup whose hops could be measured.
    var hopCounts: [Int] = []

    public var meanHopCount: Double {
        Double(hopCounts.reduce(0, +)) / Double(max(1, hopCounts.count))
    }
}

/// The results of simulating a swarm on the internet: DHT lookups, request outcomes, traffic, and
/// the time in which some layer had no holder.
public struct InternetReport: Hashable, Sendable {
    /// A description of an invariant violation in a simulated internet swarm, or nil if there was
    /// none.
    public var wrong: String?
    public var lookups = LookupFigures()
    /// The time that each request took to open its chain, in ascending order.
    public var chainTimes: [Interval] = []
    public var promptsFinished = 0
    /// The number of simulated requests that failed, excluding those whose sending node was
    /// switched off.
    public var promptsFailed = 0
    /// The number of mobile link outages (handovers and tunnels).
    public var outageCount = 0
    /// The number of nodes that wrongly claim to be publicly reachable.
    public var falselyOpenCount = 0
    /// The mean rates per node of gossip sent, and of all traffic sent and received.
    public var gossipBytesPerSecond = 0.0
    public var bytesPerSecond = 0.0
    /// The seconds during and after a simulated city-wide power outage in which some layer had no
    /// holder.
    public var uncoveredSeconds = 0

    /// Returns a percentile of the times that simulated requests took to open their chains.
    public func chainTime(percent: Int) -> Interval {
        chainTimes.percentile(percent) ?? .zero
    }
}

/// A scenario that spreads production nodes around the globe, mostly behind NAT. Owners come and go
/// with the time of day, and computers are switched off and on. At the end, a whole city loses
/// power for a minute.
public final class Internet {
    /// The mean time for which a simulated computer stays on, and the mean time between random
    /// choices of whether it is idle.
    private static let uptimeSeconds = 2 * 3_600
    private static let presenceSeconds = 1_800
    /// The uptime after which a simulated node takes part in measured DHT lookups and requests.
    private static let settleTime = Interval.seconds(60)
    private static let lookupsPerSecond = 10
    private static let darkCity = 1
    private static let darkSeconds = 60

    /// A running DHT lookup, with the searching node's counters from when it started.
    private struct Search {
        let asker: Machine
        let target: Machine
        let indices: [Int]
        let finishedCount: Int
        let hopCount: Int
        let startedAt: Instant
    }

    private let world: World
    private var searches: [Search] = []
    private var report = InternetReport()

    /// Creates a simulation of a swarm that is spread over the internet.
    ///
    /// - Parameter settings: The swarm to simulate. `roughFor` is the length of the measurement,
    ///   which starts after all nodes have joined.
    public init(_ settings: WorldSettings) {
        var settings = settings
        (settings.isInternet, settings.isCalm) = (true, true)
        world = World(settings)
    }

    public func run() -> InternetReport {
        world.run(for: World.internetJoinTime + .seconds(1))
        for index in world.nodes.indices { drawPresence(of: index) }
        world.run(for: Self.settleTime)
        watchPrompts()
        let finishedBefore = world.promptsFinished
        measureTraffic { live(seconds: Int(world.settings.roughFor.seconds)) }
        while !searches.isEmpty, world.verdict == nil { passSecond() }
        report.falselyOpenCount = world.nodes.count { node in
            node.machine?.record.reach?.isOpen == true
                && node.site?.routerKind ?? .fullCone != .fullCone
        }
        darkenCity()
        report.promptsFinished = world.promptsFinished - finishedBefore
        report.chainTimes.sort()
        report.wrong = world.wrong
        return report
    }

    private func watchPrompts() {
        world.watch = { [unowned self] effect, index in
            let node = world.nodes[index]
            guard isSettled(node) else { return }
            switch effect {
            case .event(.requestOpened(let id, _)):
                guard let prompt = node.prompts[id] else { return }
                report.chainTimes.append(world.now.since(prompt.startedAt))
            case .event(.requestFailed): report.promptsFailed += 1
            default: break
            }
        }
    }

    private func isSettled(_ node: SimulatedNode) -> Bool {
        node.isAlive && world.now.since(node.startedAt) >= Self.settleTime
    }

    /// Measures the traffic of the nodes that stay up while `body` runs.
    private func measureTraffic(during body: () -> Void) {
        func usage(_ node: SimulatedNode) -> (life: Int, all: Int, gossip: Int) {
            (node.life, node.traffic.byteCount, node.machine?.count("gossip", of: "sent") ?? 0)
        }
        let (start, before) = (world.now, world.nodes.map(usage))
        body()
        let pairs = zip(world.nodes, before).filter { $0.isAlive && $0.life == $1.life }
        let seconds = max(1, Double(pairs.count) * world.now.since(start).seconds)
        for (node, before) in pairs {
            report.bytesPerSecond += Double(usage(node).all - before.all) / seconds
            report.gossipBytesPerSecond += Double(usage(node).gossip - before.gossip) / seconds
        }
    }

    // MARK: scenario events

    private func live(seconds: Int) {
        for _ in 0..<seconds where world.verdict == nil {
            for index in world.nodes.indices where world.nodes[index].isAlive {
                if world.nodes[index].link?.drawOutage(at: world.now, random: &world.random) == true
                {
                    report.outageCount += 1
                }
                if world.random.below(Self.presenceSeconds) == 0 { drawPresence(of: index) }
                guard world.random.below(Self.uptimeSeconds) == 0 else { continue }
                world.stop(index)
                let downtime = world.random.interval(.minutes(1), .minutes(20))
                world.queue.add(.restart(index: index), at: world.now + downtime)
            }
            // Fewer lookups in a small world, where they would otherwise dominate the traffic.
            for _ in 0..<min(Self.lookupsPerSecond, 1 + world.nodes.count / 100) { beginSearch() }
            passSecond()
        }
    }

    private func drawPresence(of index: Int) {
        let node = world.nodes[index]
        let isIdle = world.random.chance(perMillion: node.site?.idlePerMillion(at: world.now) ?? 0)
        world.setPresence(isIdle ? .idle : .userActive, of: index, life: node.life)
    }

    private func darkenCity() {
        let dark = world.nodes.indices.filter { world.nodes[$0].site?.city == Self.darkCity }
        let back = world.now + .seconds(Self.darkSeconds)
        for index in dark {
            world.stop(index)
            world.queue.add(.restart(index: index), at: back)
        }
        for _ in 0..<Self.darkSeconds * 3 / 2 {
            let start = world.now
            world.run(for: .seconds(1))
            if world.uncoveredAt > start { report.uncoveredSeconds += 1 }
        }
    }

    // MARK: lookups

    private func beginSearch() {
        let indices = (0..<2).map { _ in world.random.below(world.nodes.count) }
        guard indices[0] != indices[1], indices.allSatisfy({ isSettled(world.nodes[$0]) }),
            let asker = world.nodes[indices[0]].machine,
            let target = world.nodes[indices[1]].machine
        else { return }
        searches.append(
            Search(
                asker: asker, target: target, indices: indices,
                finishedCount: asker.count("lookupsFinished", of: "kademlia"),
                hopCount: asker.count("hopCount", of: "kademlia"), startedAt: world.now))
        asker.node.lookUp(target.record.id, at: world.now, into: &world.outbox)
        world.performEffects(of: indices[0])
    }

    private func passSecond() {
        world.run(for: .seconds(1))
        searches = searches.filter { search in
            let isOnline = search.indices.map { world.nodes[$0] }.allSatisfy {
                $0.isAlive && $0.link?.up.downUntil ?? .origin <= search.startedAt
            }
            guard isOnline else { return false }
            let (asker, id) = (search.asker, search.target.record.id)
            guard !asker.isLookingUp(id) else { return true }
            report.lookups.count += 1
            guard asker.hasPeer(id) else { return false }
            report.lookups.foundCount += 1
            // The counter sums over all lookups, so use it only if no other lookup finished.
            if asker.count("lookupsFinished", of: "kademlia") == search.finishedCount + 1 {
                let hopCount = asker.count("hopCount", of: "kademlia") - search.hopCount
                report.lookups.hopCounts.append(hopCount)
            }
            return false
        }
    }
}
