internal import Gossip
internal import Identity
internal import Kademlia
internal import Pieces
internal import Pipelines
internal import Placement
internal import Primitives
internal import Sessions
internal import Wire

/// The node's unsolicited announcements: state changes go to its neighbors at once, and provider
/// records go to the DHT periodically. Probes and keep-alives belong to `Gossip` and `Pipelines`.
extension Node {
    /// Signs and gossips the node's state if it has changed.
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

    /// Publishes provider records in the DHT, under each block of layers and under the model's
    /// name.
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

    /// The layers that placement has chosen or announced, or is about to release.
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
