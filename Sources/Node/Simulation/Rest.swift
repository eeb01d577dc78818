internal import MeshNode
public import Primitives

/// A swarm to which nothing happens: no faults, no prompts, nobody comes or goes. What its nodes
/// say all the same is what it costs to belong to it.
public struct IdleSettings: Sendable {
    public var world: WorldSettings
    /// Of a hundred nodes, those whose owners pay for each byte: parked cars.
    public var meteredPercent = 25
    /// Joining is over by then.
    public var settleFor = Interval.minutes(10)
    public var measureFor = Interval.hours(1)

    public init(nodeCount: Int, seed: UInt64) {
        world = WorldSettings(nodeCount: nodeCount, seed: seed)
        world.isCalm = true
        world.promptInterval = .hours(10_000)
    }
}

/// What a kind of node said and heard in a second, on average.
public struct IdleFigures: Hashable, Sendable {
    public var nodeCount = 0
    /// Sent and received together, with the headers of IPv4 and UDP.
    public var bytesPerSecond = 0.0
    /// Of the node that had most.
    public var mostBytesPerSecond = 0.0
    public var packetsPerSecond = 0.0
    /// Handshakes that a node began in an hour, renewals of keys included.
    public var handshakesPerHour = 0.0
    /// Of what it sent: messages by the module that reads them, without packets around them.
    public var sentPerSecond: [ModuleShare] = []
}

/// Bytes of one module's messages.
public struct ModuleShare: Hashable, Sendable {
    public var name: String
    public var bytesPerSecond: Double
}

public struct IdleReport: Hashable, Sendable {
    public var unmetered: IdleFigures
    public var metered: IdleFigures
    /// States that unmetered nodes gave up though their owners lived: nobody may be taken for dead
    /// at rest. (Metered ones forget whom they don't hear of.)
    public var statesLost: Int
}

extension World {
    /// Measures what nodes at rest send and get.
    public static func rest(_ settings: IdleSettings) -> IdleReport {
        let world = World(settings.world)
        // Spread evenly, but for the first node, which is everybody's first contact.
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

/// What one node used of its line until a moment, or between two.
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
