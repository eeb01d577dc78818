public import Circle
internal import Gossip
internal import Identity
internal import Pipelines
internal import Placement
public import Primitives
internal import Sessions
internal import Trust
public import Wire

/// Connects a client's requests to the layers on its own computer. `LocalOptions` has the rules.
extension Node {
    // MARK: driver interface

    /// The layers that a node of the circle last reported to have loaded for its owner alone.
    public func ownerLayers(on node: NodeID) -> [Holding] { ownerView.layers(.ready, on: node) }

    /// What a node of the circle last reported to have loaded, and why.
    public func loadedRanges(on node: NodeID) -> [LoadedRange] { ownerView.ranges[node] ?? [] }

    /// Loads all stored layers of a model ahead of local requests, which run only on this node.
    /// The weights are memory-mapped, so the node's memory limit does not apply.
    public mutating func loadAllLayers(
        of model: Digest, at now: Instant, into outbox: inout Outbox
    ) {
        if let layers = catalog[model]?.window(around: 0, byteLimit: .max) {
            host(at: now) { $0.standIn(with: layers, of: model, given: $1) }
        }
        settle(at: now, into: &outbox)
    }

    // MARK: the local node

    func localOptions(for request: RoutedRequest, at now: Instant) -> LocalOptions {
        var options = LocalOptions(for: request, catalog: catalog, settings: settings)
        options.refusal = ownerView.refusal(of: request.model, at: now)
        options.budgetByteCount = hosting.standInBudget
        options.freeByteCount = hosting.standInRoom(for: request.model, beside: router.all)
        options.hasOtherRequests = router.ids.count > 1
        guard let id = request.load.localNode else { return options }
        var node = LocalOptions.LocalNode(id)
        let record = sessions.record(of: id)
        node.state = gossip.known[id]?.signed.state
        node.cacheByteCount = UInt64(record?.cacheByteCount ?? 0)
        node.loading = ownerView.layers(.loading, on: id)
        node.isUsable =
            record.map { $0.capabilities.contains(.takesLayers) && !isSuspected($0, at: now) }
            == true
            && circle.member(id) != nil && !isStranger(id) && isInRegion(id)
            && !authority.isManaged && settings.trust.privateLayerCount == 0
        options.node = node
        return options
    }

    /// Whether this process may run the whole model of a request, and has the memory.
    func canRunAlone(_ request: RoutedRequest, at now: Instant) -> Bool {
        request.loadsHere && localOptions(for: request, at: now).fit > .tooLarge
    }

    /// The states by which a request chooses its chain: the local node is never too busy for it.
    func states(for request: RoutedRequest, at now: Instant) -> [SignedState] {
        guard let node = request.load.localNode, case let layers = ownerLayers(on: node),
            layers.contains(where: { $0.model == request.model }),
            localOptions(for: request, at: now).suitableNode != nil
        else { return knownStates }
        return knownStates.map {
            $0.state.id == node && $0.state.presence != .leaving ? $0.adding(layers).asIdle : $0
        }
    }

    /// Tells the local node once that this client is its owner's.
    mutating func greetLocalNode(for request: RoutedRequest, at now: Instant) {
        guard ownerView.localNode != request.load.localNode,
            let node = localOptions(for: request, at: now).suitableNode
        else { return }
        ask(node.id, toLoad: LayerRange(0, 0), of: request.model, at: now)
    }

    mutating func ask(_ node: NodeID, toLoad layers: LayerRange, of model: Digest, at now: Instant)
    {
        ownerView.asked(node, at: now)
        send(.holdLayers(layers, of: model, .owner), to: node)
    }

    // MARK: standing in

    /// Before a new request, unloads layers that this client took while its node was away.
    mutating func returnToLocalNode(for id: RequestID, at now: Instant) {
        guard let request = router[id], request.load.localNode != nil,
            router.requestCount(of: request.model) == 1
        else { return }
        ownerView.beginRequest(for: request.model, isLoadedHere: hasLoaded(request.model), at: now)
        if localOptions(for: request, at: now).canRelyOnNode {
            host(at: now) { $0.endStandIn(for: request.model, given: $1) }
        }
    }

    /// Unloads the layers with which a client has stood in for nodes that now hold the whole model.
    mutating func endStandingIn(at now: Instant) {
        guard settings.runsOwnLayers else { return }
        for own in hosting.burdensomeStandIns where router.requestCount(of: own.model) == 0 {
            let peers = holders(of: own.model, at: now).candidates.filter {
                gossip.known[$0.id] != nil
            }
            guard peers.covers([LayerRange(0, own.layerCount)]) else { continue }
            host(at: now) { $0.endStandIn(for: own.model, given: $1) }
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
}
