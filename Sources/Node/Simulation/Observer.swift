internal import Identity
public import MeshNode
public import Primitives
internal import Sessions
internal import Wire

/// The size and health of a simulated swarm as estimated from a sample, together with the true
/// values.
public struct CensusOutcome: Sendable {
    public var report: SwarmReport?
    public var time: Interval
    public var nodeCount: Int
    public var idleShare: Double
    public var tokensPerSecond: Double
    /// For each block of layers, the number of nodes that hold its rarest layer.
    public var leastHolderCounts: [Int]
}

extension World {
    /// Marks a random share of the simulated computers as in use by their owners.
    public func occupy(perMillion: Int) {
        for index in nodes.indices where random.chance(perMillion: perMillion) {
            setPresence(.userActive, of: index, life: nodes[index].life)
        }
    }

    /// Adds an ephemeral client that estimates the swarm from a sample and then leaves.
    public func takeCensus(_ settings: CensusSettings = CensusSettings()) -> CensusOutcome {
        let truth = nodes.compactMap { $0.machine?.ownState }
        let index = nodes.count
        let suite: CryptoSuite = self.settings.usesRealCurves ? .sodium : .simulated
        let visitor = SimulatedNode(
            keys: .seeded(random.next(), suite: suite), address: World.address(index, life: 1),
            model: model, random: &random, memoryByteCount: 0, layerLimit: nil,
            layerMicroseconds: self.settings.layerMicroseconds)
        var given = NodeSettings.visitor(
            swarm: SwarmKey(name: "world"), firstSequence: now.nanoseconds / 1_000_000)
        given.suite = suite
        given.puzzleBitCount = 0
        given.sessions.puzzleBitCount = 0
        let machine = Machine(
            Node(
                keys: visitor.keys, addresses: [visitor.address], settings: given,
                entropy: Bytes32(random: &random), seed: random.next(), at: now))
        visitor.machine = machine
        let contact = nodes[random.below(nodes.count)].address
        nodes.append(visitor)
        indexOfAddress[visitor.address] = index
        let start = now
        var census = machine.node.beginCensus(settings, at: now)
        machine.node.meet([contact], at: now, into: &outbox)
        performEffects(of: index)
        while !census.isDone, now.since(start) < .minutes(1) {
            advance(to: now + Survey.pollInterval)
            machine.node.advance(&census, byteCount: 0, at: now, into: &outbox)
            performEffects(of: index)
        }
        let report = census.report(at: now)
        let time = now.since(start)
        machine.node.leave(at: now, into: &outbox)
        performEffects(of: index)
        advance(to: now + NodeSettings.leaveTime)
        stop(index)
        nodes.removeLast()
        indexOfAddress[visitor.address] = nil
        return outcome(report, time, truth)
    }

    private func outcome(
        _ report: SwarmReport?, _ time: Interval, _ truth: [NodeState]
    ) -> CensusOutcome {
        let holdings = truth.compactMap { $0.holding(of: model.digest)?.layers }
        let counts = (0..<model.layerCount).map { layer in
            holdings.count { $0.contains(layer) }
        }
        let size = Topic.layersPerBlock
        return CensusOutcome(
            report: report, time: time, nodeCount: truth.count,
            idleShare: Double(truth.count { $0.presence == .idle }) / Double(truth.count),
            tokensPerSecond: truth.reduce(0) { $0 + $1.tokensPerSecond },
            leastHolderCounts: stride(from: 0, to: counts.count, by: size).map { first in
                counts[first..<min(first + size, counts.count)].min() ?? 0
            })
    }
}
