internal import Pipelines
public import Primitives
internal import Wire

/// Lets a client run layers for its own requests, so that its owner gets a response even when peers
/// are busy, hold too little of the model, or don't exist.
extension Node {
    /// Loads all stored layers of a model ahead of local requests, which run only on this node.
    /// The weights are memory-mapped, so the node's memory limit does not apply.
    public mutating func loadAllLayers(
        of model: Digest, at now: Instant, into outbox: inout Outbox
    ) {
        apply(catalog.loadOwnLayers(around: 0, of: model, memoryByteCount: .max), at: now)
        settle(at: now, into: &outbox)
    }

    /// Loads a request's missing layers, as far as they are on disk and fit in memory. Returns
    /// whether layers of its model are being loaded.
    mutating func loadOwnLayers(
        _ missing: [LayerRange], for id: RequestID, at now: Instant
    ) -> Bool {
        guard let request = router[id], settings.runsOwnLayers || request.isLocal else {
            return false
        }
        if router.takeOwnLayersTurn(of: id, at: now), let layer = missing.first?.lower {
            let events = catalog.loadOwnLayers(
                around: layer, of: request.model,
                memoryByteCount: request.isLocal ? .max : settings.memoryByteCount)
            apply(events, at: now)
        }
        return catalog[request.model]?.isLoading == true
    }

    /// A node state that lists the layers of a model that a client has loaded for itself. A client
    /// gossips no state, but is a candidate for the chains of its own requests.
    func clientState(for model: Digest) -> NodeState {
        var state = NodeState(id: id, sequence: 0)
        guard let entry = catalog[model] else { return state }
        state.holdings = [entry.holding]
        state.layerMicroseconds = entry.layerMicroseconds
        state.activeRequestCount = stageCount
        return state
    }

    /// Unloads the layers that a client loaded for its own requests.
    mutating func giveBackOwnLayers(of model: Digest, at now: Instant) {
        guard isTransient || catalog[model]?.isServed == false else { return }
        apply(catalog.unloadOwnLayers(of: model), at: now)
    }
}
