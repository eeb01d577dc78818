internal import Pipelines
internal import Placement
internal import Primitives
internal import Wire

/// Layers that a visitor runs itself, for its own requests alone: its owner is answered where
/// others are not idle, hold too little of the model, or are not there at all.
extension Node {
    /// Loads what is missing of a request's layers, as far as the disk and the memory have it; true
    /// while layers of its model are being loaded.
    mutating func loadOwnLayers(
        _ missing: [LayerRange], for id: RequestID, at now: Instant
    ) -> Bool {
        guard settings.runsOwnLayers, let request = router[id] else { return false }
        if router.takeOwnLayersTurn(of: id, at: now), let layer = missing.first?.lower {
            let events = catalog.loadOwnLayers(
                around: layer, of: request.model, memoryByteCount: settings.memoryByteCount)
            apply(events, at: now)
        }
        return catalog[request.model]?.isLoading == true
    }

    /// This node as a stage of its own requests.
    func ownCandidate(for model: Digest) -> ChainCandidate? {
        guard let entry = catalog[model], entry.loaded != nil else { return nil }
        return ChainCandidate(
            id: id, holding: entry.holding, layerMicroseconds: entry.layerMicroseconds,
            activeRequestCount: stageCount)
    }

    /// Nobody here asks this model any more.
    mutating func giveBackOwnLayers(of model: Digest, at now: Instant) {
        if isTransient { apply(catalog.unloadOwnLayers(of: model), at: now) }
    }
}
