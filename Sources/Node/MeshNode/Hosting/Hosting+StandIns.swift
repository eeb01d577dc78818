internal import Placement
internal import Primitives
internal import Wire

/// The layers that a client runs for its own requests, because no node does. They obey the same
/// budget as a node's, except for requests that must run here, as with `--alone`.
extension Hosting {
    var standInBudget: UInt64 { offer.live?.offer ?? settings.memoryByteCount }

    mutating func standIn(with layers: LayerRange, of model: Digest, given facts: HostingFacts) {
        apply(catalog.loadOwnLayers(layers, of: model), given: facts)
    }

    mutating func endStandIn(for model: Digest, given facts: HostingFacts) {
        guard isClient || catalog[model]?.isServed == false else { return }
        apply(catalog.unloadOwnLayers(of: model), given: facts)
    }

    /// The models for which this process stands in only as long as it must, because it has just a
    /// part of them, or runs them badly.
    var burdensomeStandIns: [Holding] {
        catalog.entries.filter {
            guard let layers = $0.loaded else { return false }
            return layers.count < $0.holding.layerCount
                || settings.fit(ofByteCount: $0.loadedByteCount) < .comfortable
        }.map(\.holding)
    }

    func standInByteCount(for requests: [RoutedRequest]) -> UInt64 {
        budgetedStandIns(for: requests).reduce(0) { $0 + $1.byteCount }
    }

    /// The memory that the models in use leave for another.
    func standInRoom(for model: Digest, beside requests: [RoutedRequest]) -> UInt64 {
        budgetedStandIns(for: requests).filter { $0.isInUse && $0.model != model }
            .reduce(standInBudget) { $0.less($1.byteCount) }
    }

    /// Unloads models until the rest fit, beginning with unused ones. Returns whether it did.
    mutating func evictStandIns(given facts: HostingFacts) -> Bool {
        let all = budgetedStandIns(for: facts.requests)
        let excess = standInByteCount(for: facts.requests).less(standInBudget)
        var freed: UInt64 = 0
        for victim in all.filter({ !$0.isInUse }) + all.filter(\.isInUse) where freed < excess {
            freed += victim.byteCount
            endStandIn(for: victim.model, given: facts)
            emit(.endStages(of: victim.model, except: nil))
        }
        return freed > 0
    }

    private func budgetedStandIns(for requests: [RoutedRequest])
        -> [(model: Digest, byteCount: UInt64, isInUse: Bool)]
    {
        guard settings.runsOwnLayers, offer.live != nil else { return [] }
        return zip(catalog.digests, catalog.entries).compactMap { model, entry in
            guard entry.loaded != nil,
                !requests.contains(where: { $0.model == model && $0.isLocal })
            else { return nil }
            return (model, entry.loadedByteCount, requests.contains { $0.model == model })
        }
    }
}
