internal import Pipelines
internal import Placement
internal import Primitives
internal import Wire

/// Lets a client run layers for its own requests, so that its owner gets a response even when peers
/// are busy, hold too little of the model, or don't exist.
extension Node {
    /// Loads a request's missing layers, as far as they are on disk and fit in memory. Returns
    /// whether layers of its model are being loaded.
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

    /// This node as a candidate for its own requests.
    func ownCandidate(for model: Digest) -> ChainCandidate? {
        guard let entry = catalog[model], entry.loaded != nil else { return nil }
        return ChainCandidate(
            id: id, holding: entry.holding, layerMicroseconds: entry.layerMicroseconds,
            activeRequestCount: stageCount)
    }

    /// Unloads the layers that a client loaded for its own requests.
    mutating func giveBackOwnLayers(of model: Digest, at now: Instant) {
        if isTransient { apply(catalog.unloadOwnLayers(of: model), at: now) }
    }
}
