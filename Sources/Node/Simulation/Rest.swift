internal import MeshNode
public import Primitives

/// The settings of a scenario that measures background traffic: a swarm with no faults, no requests
/// and no churn.
public struct IdleSettings: Sendable {
    public var world: WorldSettings
    /// The percentage of nodes on metered connections, such as parked cars.
    public var meteredPercent = 25
    /// The time that simulated nodes get to join the swarm before their background traffic is
    /// measured.
    public var settleFor = Interval.minutes(10)
    public var measureFor = Interval.hours(1)

    public init(nodeCount: Int, seed: UInt64) {
        world = WorldSettings(nodeCount: nodeCount, seed: seed)
        world.isCalm = true
        world.promptInterval = .hours(10_000)
    }
}

/// The mean background traffic of one class of nodes, either metered or unmetered.
public struct IdleFigures: Hashable, Sendable {
    public var nodeCount = 0
    /// The mean background traffic of a simulated node in bytes sent and received per second,
    /// including IPv4 and UDP headers.
    public var bytesPerSecond = 0.0
    /// The background traffic of the busiest simulated node, in bytes per second.
    public var mostBytesPerSecond = 0.0
    public var packetsPerSecond = 0.0
    /// The handshakes that a node initiates per hour, including rekeying.
    public var handshakesPerHour = 0.0
    /// The message bytes sent per second by each protocol module, excluding packet overhead.
    public var sentPerSecond: [ModuleShare] = []
}

/// The rate at which a node sends one protocol module's messages.
public struct ModuleShare: Hashable, Sendable {
    public var name: String
    public var bytesPerSecond: Double
}

/// The background traffic of a simulated idle swarm, for unmetered and metered nodes.
public struct IdleReport: Hashable, Sendable {
    public var unmetered: IdleFigures
    public var metered: IdleFigures
    /// How many times unmetered nodes forgot the gossiped state of a node that was still running,
    /// which should be zero in a small idle swarm. Metered nodes are excluded, because they drop
    /// peers that they stop hearing about.
    public var statesLost: Int
}

extension World {
    /// Runs an idle swarm and measures the traffic that its nodes send and receive.
    public static func rest(_ settings: IdleSettings) -> IdleReport {
        let world = World(settings.world)
        // Spread the metered nodes evenly, but skip node 0, which is the bootstrap peer.
        for index in world.nodes.indices.dropFirst() {
            let before = (index - 1) * settings.meteredPercent / 100
            world.nodes[index].isMetered = index * settings.meteredPercent / 100 > before
        }
        world.run(for: settings.settleFor)
        let before = world.nodes.map(Usage.init(of:))
        world.run(for: settings.measureFor)
        let used = zip(world.nodes, before).map { node, before in
            (isMetered: node.isMetered, usage: Usage(of: node).since(before))
        }
        let seconds = settings.measureFor.seconds
        return IdleReport(
            unmetered: figures(of: used.filter { !$0.isMetered }.map(\.usage), over: seconds),
            metered: figures(of: used.filter(\.isMetered).map(\.usage), over: seconds),
            statesLost: used.reduce(0) { $0 + ($1.isMetered ? 0 : $1.usage.statesExpired) })
    }

    private static func figures(of usages: [Usage], over seconds: Double) -> IdleFigures {
        var figures = IdleFigures()
        figures.nodeCount = usages.count
        guard let first = usages.first else { return figures }
        let all = Double(usages.count) * seconds
        func sum(_ part: (Usage) -> Int) -> Double { Double(usages.reduce(0) { $0 + part($1) }) }
        figures.bytesPerSecond = sum(\.byteCount) / all
        figures.mostBytesPerSecond = Double(usages.map(\.byteCount).max() ?? 0) / seconds
        figures.packetsPerSecond = sum(\.packetCount) / all
        figures.handshakesPerHour = sum(\.handshakeCount) / all * 3_600
        figures.sentPerSecond = first.sent.indices.map { index in
            ModuleShare(
                name: first.sent[index].name,
                bytesPerSecond: sum { Int($0.sent[index].value) } / all)
        }
        return figures
    }
}

/// A snapshot of one node's traffic counters, or the difference between two snapshots.
private struct Usage {
    var byteCount: Int
    var packetCount: Int
    var handshakeCount: Int
    var statesExpired: Int
    var sent: [ModuleCounters.Count]

    init(of node: SimulatedNode) {
        byteCount = node.traffic.byteCount
        packetCount = node.traffic.packetCount
        handshakeCount = Int(node.machine?.handshakeCount ?? 0)
        let modules = node.machine?.metrics.modules ?? []
        func counts(of name: String) -> [ModuleCounters.Count] {
            modules.first { $0.name == name }?.counts ?? []
        }
        sent = counts(of: "sent")
        statesExpired = node.machine?.count("statesExpired", of: "gossip") ?? 0
    }

    func since(_ earlier: Usage) -> Usage {
        var usage = self
        usage.byteCount -= earlier.byteCount
        usage.packetCount -= earlier.packetCount
        usage.handshakeCount -= earlier.handshakeCount
        usage.statesExpired -= earlier.statesExpired
        for index in sent.indices { usage.sent[index].value -= earlier.sent[index].value }
        return usage
    }
}
