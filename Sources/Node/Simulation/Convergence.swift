internal import Identity
internal import MeshNode
internal import Pipelines
internal import Primitives
internal import Wire

/// The invariants that always hold in a simulated swarm, and the conditions that it must reach
/// after its injected faults end.
extension World {
    func check() {
        queue.add(.check, at: now + .seconds(1))
        noteCoverage()
        if let hanging = firstHanging() { verdict = .wrong(hanging) }
        if isHealed, convergedAt == nil, whatIsMissing() == nil { convergedAt = now }
    }

    /// Records the current time if some layer has no running holder. This uses a global view that
    /// no node has.
    func noteCoverage() {
        let awake = nodes.filter { $0.pausedUntil <= now }
        let holdings = awake.compactMap { $0.machine?.ownState.holding(of: model.digest) }
        for layer in 0..<model.layerCount
        where !holdings.contains(where: { $0.layers.contains(layer) }) {
            uncoveredAt = now
        }
    }

    /// Describes the first request that has neither progressed nor ended within its timeout plus
    /// the time needed to detect a lost stage. Returns nil if there is none.
    private func firstHanging() -> String? {
        // A household's requests wait for the copy, which `runHome` limits.
        guard !settings.isHousehold else { return nil }
        for (index, node) in nodes.enumerated() where node.isAlive && node.pausedUntil <= now {
            // A step in a stage's queue, perhaps a check's, is slow but not lost. A request that
            // does hang is found once its node's other steps are through.
            if let until = queuedUntil[node.keys.id], now < until + .seconds(1) { continue }
            for prompt in node.prompts.values
            where now.since(prompt.progressedAt) > prompt.patience + PipelineSettings.stuckTimeout {
                return "a prompt at node \(index) hangs"
            }
        }
        return nil
    }

    /// Lets all requests finish, then checks that no node retains state for any of them.
    func endRequests() {
        isClosing = true
        let deadline = now + PipelineSettings.stuckTimeout + PipelineSettings.stageIdleTimeout
        while verdict == .converged || verdict == nil, now < deadline, firstLeftover() != nil {
            verdict = nil
            advance(to: now + .seconds(1))
        }
        guard verdict == nil || verdict == .converged else { return }
        verdict = firstLeftover().map { .stuck($0) } ?? .converged
    }

    private func firstLeftover() -> String? {
        for (index, node) in nodes.enumerated() {
            if !node.prompts.isEmpty { return "a prompt at node \(index) does not end" }
            if let id = node.caches.keys.first { return "node \(index) keeps a cache of \(id)" }
            if node.machine?.requestCounts ?? (0, 0) != (0, 0) {
                return "node \(index) keeps a request"
            }
        }
        return nil
    }

    /// Describes the first condition that a simulated swarm must still meet to count as recovered
    /// from its faults, or returns nil if it has converged.
    func whatIsMissing() -> String? {
        for (index, node) in nodes.enumerated() {
            guard node.isAlive else { return "node \(index) is not up" }
            if (node.machine?.peerCount ?? 0) == 0 { return "node \(index) has no peers" }
        }
        if let unreached = firstUnreached() {
            return "node \(unreached) is cut off from node 0's part of the graph"
        }
        if let (index, layer) = firstUncovered() {
            return "node \(index) sees nobody who holds layer \(layer)"
        }
        if let ghost = firstGhost() { return ghost }
        guard healedPrompts.finished >= 5 else { return "prompts are not answered yet" }
        return nil
    }

    /// Returns the first simulated node that can't be reached from node 0 by following the node
    /// states that each node knows from gossip.
    private func firstUnreached() -> Int? {
        var indexOfID = OrderedTable<NodeID, Int>()
        for (index, node) in nodes.enumerated() { indexOfID[node.keys.id] = index }
        var isReached = Array(repeating: false, count: nodes.count)
        var frontier = [0]
        isReached[0] = true
        while let index = frontier.popLast() {
            for known in nodes[index].machine?.knownStates ?? [] {
                guard let other = indexOfID[known.state.id], !isReached[other] else { continue }
                isReached[other] = true
                frontier.append(other)
            }
        }
        return isReached.firstIndex(of: false)
    }

    /// Returns the first node and layer such that no node in that node's neighborhood, including
    /// the node itself, holds the layer.
    private func firstUncovered() -> (Int, Int)? {
        for (index, node) in nodes.enumerated() {
            var states = (node.machine?.knownStates ?? []).map(\.state)
            if let own = node.machine?.ownState { states.append(own) }
            let holdings = states.compactMap { $0.holding(of: model.digest) }
            for layer in 0..<model.layerCount
            where !holdings.contains(where: { $0.layers.contains(layer) }) {
                return (index, layer)
            }
        }
        return nil
    }

    /// Describes the first node that still lists a peer at an address from before the peer's
    /// restart.
    private func firstGhost() -> String? {
        for (index, node) in nodes.enumerated() {
            for known in node.machine?.knownStates ?? [] {
                guard let address = known.record.addresses.first else { continue }
                if indexOfAddress[address] == nil {
                    return "node \(index) still believes in \(known.state.id.short) at \(address)"
                }
            }
        }
        return nil
    }
}
