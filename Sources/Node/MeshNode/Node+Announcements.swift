internal import Gossip
internal import Identity
internal import Kademlia
internal import Pieces
internal import Pipelines
internal import Placement
internal import Primitives
internal import Sessions
internal import Wire

/// What this node says of itself, also while nobody asks it for anything: its state to its
/// neighbours as soon as something in it has changed, and its ads to the DHT from time to time.
///
/// What the cores send at rest by themselves (probes, keep-alives) is theirs: `Gossip`,
/// `Pipelines`.
extension Node {
    /// Signs and pushes what has changed about this node.
    mutating func publishState(at now: Instant) {
        guard !isTransient else {
            return pipelines.server.setHoldings(
                catalog.entries.map(\.holding), acceptsStages: !isLeaving, servesOthers: false)
        }
        var state = gossip.ownState
        let entries = catalog.entries.filter { $0.isServed || $0.hasAllPieces }
        state.holdings = entries.map(\.holding)
        state.demands = entries.map(\.demand.told)
        state.pending = pendingHoldings(of: entries)
        state.presence = isLeaving ? .leaving : presence
        state.activeRequestCount = stageCount
        state.memoryMebibytes = Int(settings.memoryByteCount >> 20)
        let used = entries.reduce(UInt64(0)) { $0 + $1.loadedByteCount }
        state.memoryUsedMebibytes = Int((used + 0xF_FFFF) >> 20)
        state.layerMicroseconds = entries.map(\.layerMicroseconds).max() ?? 0
        let changed = state != gossip.ownState
        pipelines.server.setHoldings(
            state.holdings, acceptsStages: !isLeaving && presence == .idle)
        if changed { gossip.setState(state, at: now, into: &outgoing) }
    }

    /// Puts this node's ads into the DHT, under each block of layers and under the model's name;
    /// of a model that many hold, so many of them do as a topic has room for.
    mutating func publishAds(at now: Instant) {
        let isFar = placement.isPartOfMore
        let interval =
            isFar ? NodeSettings.farAdPublishInterval : NodeSettings.adPublishInterval
        deadlines.publish = now + random.jittered(interval)
        guard !isTransient, !isLeaving else { return }
        let lifetime = isFar ? NodeSettings.farAdLifetimeSeconds : NodeSettings.adLifetimeSeconds
        for holding in catalog.advertisableHoldings(isMetered: record.isMetered) {
            let holderCount = expectedHolderCount(of: holding)
            guard
                let (sequence, topics) = catalog.advertise(
                    holding.model, expectedHolderCount: holderCount, random: &random)
            else { continue }
            let ad = Ad(
                holding: holding, sequence: sequence, lifetimeSeconds: lifetime, record: record,
                keys: keys)
            kademlia.publish(ad, topics: topics, at: now, into: &outgoing)
        }
    }

    /// Estimates how many nodes in the swarm hold the rarest of these layers, by extrapolating from
    /// the neighborhood.
    private func expectedHolderCount(of holding: Holding) -> Int {
        let others = gossip.known.values.compactMap { $0.signed.state.holding(of: holding.model) }
        let counts = holding.layers.range.map { layer in
            1 + others.count { $0.layers.contains(layer) }
        }
        let near = counts.min() ?? 1 + others.count
        // IDs crafted to be close to a topic can inflate the estimate up to the largest integer.
        return near.scaled(by: kademlia.nodeCountEstimate, over: gossip.known.count + 1)
    }

    /// What is spoken for: chosen, announced, or about to be given up.
    func pendingHoldings(of entries: [ModelEntry]) -> [Holding] {
        let plans = placement.holdings.filter { !$0.isReady }
        return entries.compactMap { entry in
            var holding = entry.holding
            guard let plan = plans.first(where: { $0.model == holding.model }) else { return nil }
            holding.layers = plan.layers
            return holding
        }
    }

    /// Samples the demand for each model and reports it to placement.
    mutating func measureDemand(at now: Instant) {
        for model in catalog.digests {
            let active = pipelines.server.stageCount(of: model)
            apply(catalog.measureDemand(of: model, activeRequestCount: active), at: now)
            placement.setDemand(
                model, activeRequestCount: active, tenths: catalog[model]?.demand.told ?? 0)
        }
    }
}
