public import Circle
internal import Gossip
internal import Identity
internal import Pieces
internal import Pipelines
internal import Placement
public import Primitives
internal import Sessions
internal import Trust
public import Wire

/// Connects `Hosting` to the driver and to the node's other cores.
extension Node {
    // MARK: driver interface

    /// Whether this process has layers of a model in memory.
    public func hasLoaded(_ model: Digest) -> Bool { hosting.layers(of: model) != nil }

    /// Why this process has layers of a model in memory, or is loading them.
    public func reason(forLoading model: Digest, at now: Instant) -> ClaimReason? {
        hosting.reason(for: model, given: hostingFacts(at: now))
    }

    /// Whether the driver has to keep computing although the computer is not idle.
    public var isServingOwner: Bool {
        !hosting.owners.isEmpty && pipelines.server.entries.contains { hosting.owners.contains($0) }
    }

    /// The bytes of the node's weights that have no room in RAM, and so must be on its GPU.
    public var overflowByteCount: UInt64 {
        hosting.takenByteCount().less(hosting.offer.ramByteCount)
    }

    /// The memory that weights and other programs leave for KV caches, or nil with a fixed budget.
    public var cacheRoom: UInt64? { hosting.cacheRoom(for: router.all) }

    /// The memory for all layers that a client runs for itself.
    public var ownLayersBudget: UInt64 { hosting.standInBudget }

    /// The part of a node's offered RAM that other models leave for one model and its tasks.
    public func spareMemoryByteCount(for model: Digest) -> UInt64 {
        hosting.offer.ramByteCount.less(hosting.takenByteCount(besides: model))
    }

    /// Sets whether other programs leave the node so little CPU time that clients do better alone.
    public mutating func setStarved(_ isStarved: Bool) { hosting.isStarved = isStarved }

    /// Tells a node whose budget follows its computer how much memory other programs leave.
    public mutating func setAvailableMemory(
        _ byteCount: UInt64, at now: Instant, into outbox: inout Outbox
    ) {
        let hasChanged = host(at: now) { $0.setAvailableMemory(byteCount, given: $1) }
        if hasChanged { settle(at: now, into: &outbox) }
    }

    /// Tells a node how many bytes of weights its GPU can hold at present.
    public mutating func setDeviceMemory(
        _ byteCount: UInt64, at now: Instant, into outbox: inout Outbox
    ) {
        let hasChanged = host(at: now) { $0.setDeviceMemory(byteCount, given: $1) }
        if hasChanged { settle(at: now, into: &outbox) }
    }

    /// Completes a `load` effect.
    ///
    /// - Parameter layerMicroseconds: The time per layer and token, or nil if loading failed.
    public mutating func layersLoaded(
        model: Digest, layers: LayerRange, layerMicroseconds: Int?, at now: Instant,
        into outbox: inout Outbox
    ) {
        host(at: now) {
            $0.layersLoaded(layers, of: model, microseconds: layerMicroseconds, given: $1)
        }
        settle(at: now, into: &outbox)
    }

    /// Replaces the time per layer and token that was measured when a model's layers were loaded.
    /// The node gossips every change, so the driver should report only large ones.
    public mutating func setLayerTime(
        microseconds: Int, of model: Digest, at now: Instant, into outbox: inout Outbox
    ) {
        guard hosting.setLayerTime(microseconds: microseconds, of: model) else { return }
        stateChanged = true
        settle(at: now, into: &outbox)
    }

    /// Reports that loaded layers have become unreadable. The node releases them and chooses again.
    public mutating func layersLost(model: Digest, at now: Instant, into outbox: inout Outbox) {
        host(at: now) { $0.layersLost(of: model, given: $1) }
        settle(at: now, into: &outbox)
    }

    /// Completes a `findOwnerModel` effect. The manifest is nil unless the layers are on disk.
    public mutating func ownerModelFound(
        _ manifest: SignedManifest?, of model: Digest, layers: LayerRange, at now: Instant,
        into outbox: inout Outbox
    ) {
        let state = host(at: now) { hosting, facts in
            manifest.map { hosting.claimForOwner(layers, of: $0, given: facts) } ?? .declined
        }
        let refusal = state == .loading ? nil : OwnerHolding(refusing: model, state)
        host(at: now) { hosting, _ in hosting.reportToOwners(refusal: refusal) }
        settle(at: now, into: &outbox)
    }

    // MARK: wiring

    var catalog: ModelCatalog {
        _read { yield hosting.catalog }
        _modify { yield &hosting.catalog }
    }

    func claims(at now: Instant) -> Claims { hosting.claims(given: hostingFacts(at: now)) }

    func hostingFacts(at now: Instant) -> HostingFacts {
        HostingFacts(
            now: now, authority: authority, duties: duties, circle: circle.models,
            updates: upkeep.firstLayers, inventories: stock.table, sources: pieceSources(at: now),
            requests: router.all, stages: pipelines.server.stages + backlogRunner.stages)
    }

    /// Lets `Hosting` make a decision, and carries it out.
    mutating func host<Result>(
        at now: Instant, _ decide: (inout Hosting, HostingFacts) -> Result
    ) -> Result {
        let facts = hostingFacts(at: now)
        let result = decide(&hosting, facts)
        performHostingEvents(at: now)
        return result
    }

    mutating func performHostingEvents(at now: Instant) {
        for event in hosting.drainEvents() { perform(event, at: now) }
    }

    private mutating func perform(_ event: HostingEvent, at now: Instant) {
        switch event {
        case .load(let model, let layers): emit(.load(model: model, layers: layers))
        case .unload(let model):
            stopLeading(model)
            emit(.unload(model: model))
        case .endStages(let model, let kept):
            backlogRunner.isDue = true
            for stage in pipelines.server.stages
            where hosting.aliases.resolve(stage.model) == model
                && kept?.contains(stage.layers) != true
            {
                pipelines.server.abort(stage.request, reason: .layersNotHeld, into: &outgoing)
            }
        case .reportToOwners(let report):
            updateHoldings()
            for client in hosting.owners { send(.ownerLayers(report), to: client) }
        case .advertise: deadlines.publish = min(deadlines.publish, now + NodeSettings.adGatherTime)
        case .standInChanged: neighborsChanged = true
        case .servedModelsChanged: updateAliases(at: now)
        case .assignShare(let layers, let model): hold(layers, of: model, .now, for: id, at: now)
        case .renewRequest(let model): circle.request(model, isServed: true)
        case .withdrawRequest(let model): circle.stopServing(model)
        case .findManifest(let model):
            pieceCore.findManifest(
                .digest(model), from: circlePeers(for: model), at: now, into: &outgoing)
        case .storeManifest(let manifest):
            pieceCore.offer(manifest)
            emit(.storeManifest(manifest))
        case .sourcesChanged: offerSources(at: now)
        case .catalog(let event): apply(event, at: now)
        }
    }
}
