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
                models.values.map(\.holding), acceptsStages: !isLeaving, servesOthers: false)
        }
        var state = gossip.ownState
        let entries = models.values.filter { $0.isServed || $0.hasAllPieces }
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
        // What only lies on a disk is not given away over a line that costs its owner money.
        for entry in models.values
        where entry.loaded != nil || (entry.hasAllPieces && !record.isMetered) {
            let holding = entry.holding
            let isTold = entry.advertised.map { $0 == holding } ?? true
            guard !isTold || publishes(holding) else { continue }
            adSequence += 1
            let ad = Ad(
                holding: holding, sequence: adSequence,
                lifetimeSeconds: isFar
                    ? NodeSettings.farAdLifetimeSeconds : NodeSettings.adLifetimeSeconds,
                record: record, keys: keys)
            // Where earlier ads lie, the truth replaces them.
            let layers = Topic.layers(of: holding)
            let earlier = entry.adTopics.filter { !layers.contains($0) }
            models.update(holding.model) { entry in
                entry.adTopics = layers
                entry.advertised = holding
            }
            let topics = layers + earlier + [Topic.name(entry.name)]
            kademlia.publish(ad, topics: topics, at: now, into: &outgoing)
        }
    }

    /// Whether an ad is worth its way: always where few hold what it says. Where a layer has more
    /// holders in the whole swarm, as the neighbourhood lets expect, than its topic can name, each
    /// publishes by chance, another part of them each time.
    private mutating func publishes(_ holding: Holding) -> Bool {
        let others = gossip.known.values.compactMap { $0.signed.state.holding(of: holding.model) }
        let counts = holding.layers.range.map { layer in
            1 + others.count { $0.layers.contains(layer) }
        }
        let near = counts.min() ?? 1 + others.count
        // Ids chosen to lie close to a topic make the swarm look as large as a number can be.
        let expected = near.scaled(
            by: kademlia.nodeCountEstimate, over: gossip.known.count + 1)
        return random.below(max(expected, 1)) < NodeSettings.advertisersPerLayer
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

    /// Looks at what is asked of each model here.
    mutating func measureDemand() {
        for model in models.keys {
            let active = pipelines.server.stageCount(of: model)
            models.update(model) { entry in
                if entry.demand.measure(active) { stateChanged = true }
            }
            placement.setDemand(
                model, activeRequestCount: active, tenths: models[model]?.demand.told ?? 0)
        }
    }
}

extension ModelEntry {
    var loadedByteCount: UInt64 {
        guard let loaded else { return 0 }
        return loaded.range.reduce(0) { $0 + manifest.manifest.pieces[$1 + 1].byteCount }
    }
}
