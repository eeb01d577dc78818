public import Primitives
internal import Wire

/// Keeps a household's computers on the layers that they have on disk. Its few computers come back,
/// and moving a large model's layers takes minutes and empties KV caches. So a node moves only to
/// complete the model, and downloads for that only if waiting or a move without one won't do.
extension PlacementCore {
    /// Sets which of a model's layers the household's other computers store, even if they are off.
    public mutating func setStoredElsewhere(_ model: Digest, layers: [Bool]) {
        placements.update(model) { placement in
            if layers.count == placement.model.layerCount { placement.isStoredElsewhere = layers }
        }
    }

    func staysPut(_ placement: ModelPlacement) -> Bool {
        settings.isHome && placement.replicaCount == nil
            && placement.model.layerByteCounts.reduce(0, +) >= settings.largeModelByteCount
    }

    /// Records when a node has begun or ceased to serve each model.
    mutating func noteServers(at now: Instant) {
        for placement in placements.values where staysPut(placement) {
            let ids = servers(of: placement.model).map(\.id)
            guard ids != placement.servers.ids else { continue }
            placements.update(placement.model.model) { $0.servers = (ids, now) }
        }
    }

    /// The range of a model's layers that this node should hold next, or nil to keep its choice.
    func nextWindow(_ placement: ModelPlacement, _ coverage: Coverage, at now: Instant)
        -> LayerRange?
    {
        let windows = fittingWindows(for: placement)
        guard staysPut(placement), placement.isOnDisk.contains(true) else {
            return decide(placement, coverage, windows, at: now)
        }
        let stored = placement.mostlyStored(among: windows)
        guard let chosen = placement.chosen, windows.contains(where: { $0.contains(chosen) }) else {
            // The computer that pulled the model has all layers, and leaves the others theirs.
            let own = stored.withMost { layer in
                coverage.intended[layer].count == 0 && !placement.isStoredElsewhere[layer]
            }
            return bestWindow(own, placement, coverage)
        }
        let longer = growth(of: placement, coverage, stored.filter { $0.contains(chosen) })
        guard let gapSince = placement.gapSince else {
            return longer.flatMap { placement.isStored($0) ? $0 : nil }
        }
        // Nodes that are still downloading have little to lose by sorting out an overlap.
        guard placement.isStored(chosen) else {
            return decide(placement, coverage, windows, at: now)
        }
        if let longer { return longer }
        if let free = growth(of: placement, coverage, stored), placement.isStored(free),
            coverage.histogram(with: free)[0] == 0
        {
            return free
        }
        let calmTime = now.since(placement.servers.since)
        guard !isNarrow(placement), calmTime >= settings.arrivalTime,
            let next = decide(placement, coverage, windows, at: now)
        else { return nil }
        let wait = placement.waiting == nil ? settings.returnTime : settings.stuckTime
        return placement.isStored(next) || min(calmTime, now.since(gapSince)) >= wait ? next : nil
    }
}

extension ModelPlacement {
    fileprivate func isStored(_ layers: LayerRange) -> Bool {
        !isOnDisk[layers.range].contains(false)
    }

    /// The windows that need no download or, if there are none, those with the most layers on disk.
    fileprivate func mostlyStored(among windows: [LayerRange]) -> [LayerRange] {
        let whole = windows.filter { isStored($0) && $0 != failed }
        return whole.isEmpty ? windows.withMost { isOnDisk[$0] } : whole
    }
}

extension [LayerRange] {
    /// The ranges with the highest number of layers that satisfy a condition.
    fileprivate func withMost(_ counts: (_ layer: Int) -> Bool) -> [LayerRange] {
        let most = map { $0.range.count(where: counts) }.max()
        return filter { $0.range.count(where: counts) == most }
    }
}
