internal import Gossip
internal import Identity
public import MeshNode
public import Primitives
internal import Wire

/// Controls for tests that drive a simulated swarm step by step and choose which nodes leave, crash
/// or sleep.
extension World {
    public func run(for time: Interval) { advance(to: now + time) }

    /// Advances a simulation until `isDone` returns true. Returns the elapsed virtual time, or nil
    /// if `time` ran out.
    public func run(atMost time: Interval, until isDone: () -> Bool) -> Interval? {
        let start = now
        while now.since(start) < time, verdict == nil {
            if isDone() { return now.since(start) }
            run(for: .milliseconds(50))
        }
        return isDone() ? now.since(start) : nil
    }

    /// Shuts a node down gracefully: it announces its departure and then stops.
    public func depart(_ index: Int) {
        leave(index)
        run(for: NodeSettings.leaveTime)
        stop(index)
    }

    /// Stops a node without notifying its peers.
    public func kill(_ index: Int) { stop(index) }

    /// Starts a stopped node again, at a new address.
    public func restart(_ index: Int) { start(index) }

    /// Freezes a node, like a stopped process, a paused container or a sleeping laptop.
    public func pause(_ index: Int) { nodes[index].isPaused = true }

    /// Resumes a frozen node. If `isLineKept` is true, the node receives the datagrams that its
    /// socket buffered in the meantime. Otherwise they are lost, as if the network had been off
    /// too.
    public func resume(_ index: Int, isLineKept: Bool) {
        let simulated = nodes[index]
        guard simulated.isPaused else { return }
        simulated.isPaused = false
        let waiting = isLineKept ? simulated.inbox : []
        simulated.inbox = []
        simulated.nextWake = .never
        for (bytes, from) in waiting { receive(bytes, from: from, to: simulated.address) }
        scheduleWake(index)
    }

    /// Returns the number of other running nodes that know a gossiped state of the given simulated
    /// node, even an outdated one.
    public func knowerCount(of index: Int) -> Int {
        let id = nodes[index].keys.id
        return nodes.indices.count { other in
            other != index && nodes[other].isAlive
                && nodes[other].machine?.knownStates.contains { $0.state.id == id } ?? false
        }
    }

    /// Returns the number of running nodes whose gossiped state the given simulated node knows.
    public func knownCount(by index: Int) -> Int {
        let living = nodes.filter(\.isAlive).map(\.keys.id)
        return nodes[index].machine?.knownStates.count { living.contains($0.state.id) } ?? 0
    }

    /// Returns whether every layer has at least `count` holders that are running and not frozen.
    public func isCovered(times count: Int) -> Bool {
        (0..<model.layerCount).allSatisfy { layer in
            nodes.count { simulated in
                !simulated.isPaused
                    && simulated.machine?.ownState.holding(of: model.digest)?.layers.contains(
                        layer)
                        ?? false
            } >= count
        }
    }

    /// Calls `tell` with a description of each request that fails from now on.
    public func watchFailures(_ tell: @escaping (String) -> Void) {
        watch = { effect, index in
            if case .event(.requestFailed(_, let end)) = effect { tell("node \(index): \(end)") }
        }
    }

    /// A description of the invariant violation that ended a simulation, or nil if there was none.
    public var wrong: String? {
        if case .wrong(let what)? = verdict { return what }
        return nil
    }
}

extension World {
    /// The number of nodes whose neighborhood, including the node itself, lacks a holder for some
    /// layer.
    public var gapViewCount: Int {
        nodes.count { simulated in
            guard let own = simulated.machine?.ownState else { return false }
            let states = [own] + (simulated.machine?.knownStates ?? []).map(\.state)
            let holdings = states.compactMap { $0.holding(of: model.digest)?.layers }
            return (0..<model.layerCount).contains { layer in
                !holdings.contains { $0.contains(layer) }
            }
        }
    }

    /// How many times the running simulated nodes chose layers to hold, including each node's first
    /// choice.
    public var moveCount: Int {
        nodes.reduce(0) { $0 + ($1.machine?.placementMoveCount ?? 0) }
    }

    /// The counters of all running nodes in a simulation, summed.
    public var figures: WorldFigures {
        var figures = WorldFigures()
        for simulated in nodes {
            guard let sent = simulated.machine?.sent else { continue }
            figures.nodeCount += 1
            figures.handshakeCount += Int(simulated.machine?.handshakeCount ?? 0)
            figures.peerCount += simulated.machine?.peerCount ?? 0
            figures.knownCount += simulated.machine?.knownStates.count ?? 0
            figures.sent.add(sent)
        }
        figures.eventCount = eventCount
        figures.datagramByteCount = datagramByteCount
        return figures
    }

    /// The numbers of simulated requests that have completed and failed so far.
    public var promptCounts: (finished: Int, failed: Int) { (promptsFinished, promptsFailed) }
}

/// Counters summed over all running nodes of a simulated swarm, each since the node's last start.
public struct WorldFigures: Sendable {
    public var nodeCount = 0
    public var handshakeCount = 0
    public var peerCount = 0
    public var knownCount = 0
    public var sent = ModuleTraffic()
    /// Totals for the whole simulated swarm since the simulation started, which a node's restart
    /// doesn't reset.
    public var eventCount: UInt64 = 0
    public var datagramByteCount: UInt64 = 0
}
