internal import Gossip
internal import Placement
internal import Primitives
internal import Wire

/// Keeps the layers that a client runs for itself within the computer's budget.
extension Node {
    /// The memory for all layers that a client runs for itself.
    public var ownLayersBudget: UInt64 { memory?.offer ?? settings.memoryByteCount }

    /// The models whose layers count toward that budget. Those that must run here don't.
    var budgetedOwnLayers: [ModelEntry] {
        guard settings.runsOwnLayers, memory != nil else { return [] }
        return catalog.entries.filter {
            $0.loaded != nil && !requests(for: $0).contains(where: \.isLocal)
        }
    }

    /// What the models in use leave for another. When the local node has no memory, that is final.
    func ownLayersRoom(for model: Digest) -> UInt64 {
        guard !ownerView.lacksMemory(for: model) else { return 0 }
        return budgetedOwnLayers.filter { $0.holding.model != model && !requests(for: $0).isEmpty }
            .reduce(ownLayersBudget) { $0.less($1.loadedByteCount) }
    }

    /// Unloads models until the rest fit, beginning with unused ones. Returns whether it did.
    mutating func trimOwnLayers(at now: Instant) -> Bool {
        let loaded = budgetedOwnLayers
        let excess = loaded.reduce(0) { $0 + $1.loadedByteCount }.less(ownLayersBudget)
        let unused = loaded.filter { requests(for: $0).isEmpty }
        var freed: UInt64 = 0
        for entry in unused + loaded.filter({ !requests(for: $0).isEmpty }) where freed < excess {
            freed += entry.loadedByteCount
            giveBackOwnLayers(of: entry.holding.model, at: now)
            endStages(of: entry.holding.model, outside: LayerRange(0, 0))
        }
        return freed > 0
    }

    /// Why this computer does not run a model that it stores, if the reason is memory.
    func ownShortage(for request: RoutedRequest) -> RequestEnd? {
        let model = request.model
        guard request.loadsHere, !canLoadAllLayers(of: model),
            memory != nil || ownerView.lacksMemory(for: model),
            catalog[model]?.isComplete(LayerRange(0, request.layerCount)) == true
        else { return nil }
        let node = ownerView.lacksMemory(for: model) ? request.load.localNode : nil
        let mebibytes = node.flatMap { gossip.known[$0]?.signed.state.memoryMebibytes }
        let offer = mebibytes.map { UInt64(min($0, 1 << 30)) << 20 } ?? ownLayersBudget
        let missing = layersByteCount(of: model).less(offer)
        return missing > 0 ? .noMemoryHere(missingByteCount: missing) : .memoryInUse
    }

    private func requests(for entry: ModelEntry) -> [RoutedRequest] {
        router.ids.compactMap { router[$0] }.filter { $0.model == entry.holding.model }
    }
}
