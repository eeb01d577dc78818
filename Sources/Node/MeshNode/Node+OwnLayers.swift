internal import Circle
internal import Gossip
internal import Pipelines
internal import Placement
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

    /// Has the local node, or else this process, load a request's missing layers as far as they are
    /// on disk and fit in memory. Returns whether layers of its model are being loaded.
    mutating func loadOwnLayers(
        _ missing: [LayerRange], for id: RequestID, at now: Instant
    ) -> Bool {
        guard let request = router[id], settings.runsOwnLayers || request.isLocal else {
            return false
        }
        if let first = missing.first, let last = missing.last,
            router.takeOwnLayersTurn(of: id, at: now)
        {
            loadOwnLayers(LayerRange(first.lower, last.upper), for: request, at: now)
        }
        return catalog[request.model]?.isLoading == true
            || isLocalNodeLoading(for: request, at: now)
    }

    private mutating func loadOwnLayers(
        _ missing: LayerRange, for request: RoutedRequest, at now: Instant
    ) {
        let (model, isWhole) = (request.model, canLoadAllLayers(of: request.model))
        let wanted = isWhole ? LayerRange(0, request.layerCount) : missing
        guard
            !isLocalNodeLoading(for: request, at: now)
                || ownerView.refusal(of: model, at: now) == nil
        else { return router.postponeOwnLayers(of: request.id, at: now) }
        // A lack of memory passes, so the request asks again, and tries again below.
        if let node = ownerView.lacksMemory(for: model)
            ? localNode(for: request, at: now) : willingLocalNode(for: request, at: now),
            catalog[model]?.isComplete(wanted) == true
        {
            ask(node, toLoad: wanted, of: model, at: now)
            // The next turn finds out whether it has refused or died.
            return router.postponeOwnLayers(of: request.id, at: now)
        }
        let room = room(for: missing, of: request)
        let window = room.flatMap { catalog[model]?.window(around: $0, byteLimit: $1) }
        if memory != nil, window?.contains(missing) != true {
            return router.postponeOwnLayers(of: request.id, at: now)
        }
        guard let (layer, byteCount) = room else { return }
        apply(catalog.loadOwnLayers(around: layer, of: model, memoryByteCount: byteCount), at: now)
    }

    func canLoadAllLayers(of model: Digest) -> Bool {
        guard let entry = catalog[model] else { return false }
        return entry.window(around: 0, byteLimit: ownLayersRoom(for: model))?.count
            == entry.manifest.manifest.layerCount
    }

    /// Where a client starts loading layers for a request, and how many bytes of them. Beside a
    /// node, it takes a part of a model only if that completes the chain and the computer has room
    /// for both. The layers that both map count once.
    private func room(for missing: LayerRange, of request: RoutedRequest)
        -> (layer: Int, byteCount: UInt64)?
    {
        guard !request.isLocal else { return (missing.lower, .max) }
        let room = ownLayersRoom(for: request.model)
        guard let node = request.load.localNode, !canLoadAllLayers(of: request.model),
            let entry = catalog[request.model]
        else { return (missing.lower, room) }
        let loaded = entry.loaded ?? missing
        let layers = LayerRange(min(loaded.lower, missing.lower), max(loaded.upper, missing.upper))
        let state = gossip.known[node]?.signed.state
        let held = state?.holding(of: request.model)?.layers
        let planned = state?.pending.first { $0.model == request.model }?.layers
        let used = UInt64(state?.memoryUsedMebibytes ?? 0) << 20
        let added = entry.byteCount(of: [held, planned, layers]) - entry.byteCount(of: [held])
        guard entry.isComplete(layers), used + added <= min(room, settings.ownLayersByteCount)
        else { return nil }
        return (layers.lower, entry.byteCount(of: [layers]))
    }

    /// Unloads the layers with which a client has stood in for nodes that now hold the whole model.
    /// A model that runs well on this computer alone stays.
    mutating func endStandingIn(at now: Instant) {
        guard settings.runsOwnLayers else { return }
        for entry in catalog.entries where entry.loaded != nil {
            let own = entry.holding
            guard
                own.layers.count < own.layerCount
                    || entry.loadedByteCount > settings.ownLayersByteCount,
                !router.ids.contains(where: { router[$0]?.model == own.model })
            else { continue }
            let peers = holders(of: own.model, at: now).candidates.filter {
                gossip.known[$0.id] != nil
            }
            guard peers.covers([LayerRange(0, own.layerCount)]) else { continue }
            giveBackOwnLayers(of: own.model, at: now)
        }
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
