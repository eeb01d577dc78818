internal import Circle
internal import Gossip
internal import Identity
internal import Pipelines
public import Primitives
internal import Sessions
internal import Trust
public import Wire

/// Lets a client leave its layers to the node on its computer. `Node+Owner.swift` is that side.
extension Node {
    /// The layers that a node of the circle last reported to have loaded for its owner alone.
    public func ownerLayers(on node: NodeID) -> [Holding] { ownerView.layers(.ready, on: node) }

    /// The node on this computer, if it can stand in for this process in a request.
    func localNode(for request: RoutedRequest, at now: Instant) -> NodeID? {
        guard request.loadsHere, !request.isLocal, let node = request.load.localNode,
            let record = sessions.record(of: node), record.capabilities.contains(.takesLayers),
            circle.member(node) != nil, !isStranger(node), isInRegion(node), !authority.isManaged,
            settings.trust.privateLayerCount == 0, !isSuspected(record, at: now)
        else { return nil }
        guard canLoadAllLayers(of: request.model) else { return node }
        let fits =
            request.cacheByteCount <= record.cacheByteCount ?? 0
            && request.positionLimit <= Limits.longCachePositionCount
        return settings.usesLocalNode && fits ? node : nil
    }

    /// The states by which a request chooses its chain: the local node is never too busy for it.
    func states(for request: RoutedRequest, at now: Instant) -> [SignedState] {
        guard let node = localNode(for: request, at: now), case let layers = ownerLayers(on: node),
            layers.contains(where: { $0.model == request.model })
        else { return knownStates }
        return knownStates.map {
            $0.state.id == node && $0.state.presence != .leaving ? $0.adding(layers).asIdle : $0
        }
    }

    /// Tells the local node once that this client is its owner's.
    mutating func greetLocalNode(for request: RoutedRequest, at now: Instant) {
        guard let node = localNode(for: request, at: now), ownerView.localNode != node else {
            return
        }
        ask(node, toLoad: LayerRange(0, 0), of: request.model, at: now)
    }

    mutating func ask(_ node: NodeID, toLoad layers: LayerRange, of model: Digest, at now: Instant)
    {
        ownerView.asked(node, at: now)
        send(.holdLayers(layers, of: model, .owner), to: node)
    }

    /// The local node, unless it has refused a request's model or failed at the request.
    func willingLocalNode(for request: RoutedRequest, at now: Instant) -> NodeID? {
        guard let node = localNode(for: request, at: now),
            ownerView.refusal(of: request.model, at: now) == nil
        else { return nil }
        guard let loss = request.lastLoss, loss.node == node else { return node }
        switch loss.cause {
        case .refused(.memory), .failed(.memory): return router.ids.count > 1 ? node : nil
        case .stuck, .failed(.computeFailed), .refused(.badOffer): return nil
        default: return node
        }
    }

    /// Whether the local node is loading a request's model: for its owner, or whole and for all.
    func isLocalNodeLoading(for request: RoutedRequest, at now: Instant) -> Bool {
        if localNodeServes(request, \.pending, at: now) { return true }
        guard let node = willingLocalNode(for: request, at: now) else { return false }
        return ownerView.layers(.loading, on: node).contains { $0.model == request.model }
    }

    private func localNodeServes(
        _ request: RoutedRequest, _ layers: (NodeState) -> [Holding], at now: Instant
    ) -> Bool {
        guard let node = localNode(for: request, at: now),
            let state = gossip.known[node]?.signed.state
        else { return false }
        return layers(state).contains {
            $0.model == request.model && $0.hasAllPieces && $0.layers.count == request.layerCount
        }
    }

    /// Before a new request, unloads layers that this client took while its node was away.
    mutating func returnToLocalNode(for id: RequestID, at now: Instant) {
        guard let request = router[id], request.load.localNode != nil,
            !router.ids.contains(where: { $0 != id && router[$0]?.model == request.model })
        else { return }
        ownerView.beginRequest(for: request.model, isLoadedHere: hasLoaded(request.model), at: now)
        if willingLocalNode(for: request, at: now) != nil
            || localNodeServes(request, \.holdings, at: now)
        {
            host(at: now) { $0.endStandIn(for: request.model, given: $1) }
        }
    }
}
