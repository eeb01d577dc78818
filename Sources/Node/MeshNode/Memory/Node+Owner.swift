internal import Circle
internal import Identity
internal import Pipelines
internal import Placement
public import Primitives
internal import Sessions
public import Wire

/// Makes a node compute its owner's requests, even while it serves nobody else, so that a computer
/// has each model and its prefix cache only once. `Node+LocalNode.swift` is the clients' side.
extension Node {
    // MARK: driver interface

    /// Whether the driver has to keep computing although the computer is not idle.
    public var isServingOwner: Bool {
        !owner.clients.isEmpty && pipelines.server.entries.contains(where: owner.clients.contains)
    }

    /// Sets whether other programs leave the node so little CPU time that clients do better alone.
    public mutating func setStarved(_ isStarved: Bool) { owner.isStarved = isStarved }

    /// Completes a `findOwnerModel` effect. The manifest is nil unless the layers are on disk.
    public mutating func ownerModelFound(
        _ manifest: SignedManifest?, of model: Digest, layers: LayerRange, at now: Instant,
        into outbox: inout Outbox
    ) {
        let state = manifest.map { loadForOwner(layers, of: $0, at: now) } ?? .declined
        tellOwners(refusal: state == .loading ? nil : (model, state))
        settle(at: now, into: &outbox)
    }

    // MARK: requests of clients

    func isOnThisComputer(_ peer: NodeID) -> Bool {
        guard let address = sessions.directAddress(of: peer) else { return false }
        return address.isLoopback || record.addresses.contains(where: address.hasSameHost)
    }

    /// Handles `holdLayers` for the owner. With no layers, the client only makes itself known.
    mutating func holdForOwner(_ layers: LayerRange, of model: Digest, by client: NodeID) {
        guard isOnThisComputer(client), !authority.isManaged,
            owner.clients.contains(client) || owner.clients.count < Limits.circleMemberCount
        else { return tell(client, refusal: (model, .declined)) }
        if !owner.clients.contains(client) {
            owner.clients.append(client)
            updateHoldings()
        }
        guard !layers.isEmpty, owner.entries[model]?.layers.contains(layers) != true, !isCrowded
        else { return tell(client) }
        emit(.findOwnerModel(model, layers))
    }

    private mutating func loadForOwner(
        _ layers: LayerRange, of signed: SignedManifest, at now: Instant
    ) -> OwnerHolding.State {
        let (model, entry) = (signed.manifest.digest, ownerEntry(layers, of: signed, at: now))
        guard owner.entries[model]?.layers.contains(layers) != true else { return .loading }
        guard !widenShare(to: entry, at: now) else { return .loading }
        guard !isPlaced(model), sharing.aliases.resolve(model) == model,
            layers.count <= placement.layerLimit(of: signed.manifest.layerCount),
            !owner.isStarved || layers.count < signed.manifest.layerCount
        else { return .declined }
        // An explicit budget is meant for lending, so the owner gets only what that leaves.
        let kept =
            memory == nil
            ? placement.byteCountTaken() : placement.byteCountKept(from: model, countsRunning: true)
        guard kept + entry.byteCount <= offeredByteCount,
            trimOwnerLayers(to: offeredByteCount - kept - entry.byteCount, besides: model)
        else { return memory == nil ? .declined : .noMemory }
        owner.entries[model] = entry
        updateBudget()
        emit(.load(model: model, layers: layers))
        return .loading
    }

    /// Lets a share grow to the whole model if that fits, or the client would load it too.
    private mutating func widenShare(to entry: OwnerLayers.Entry, at now: Instant) -> Bool {
        let (model, layers) = (entry.model, entry.layers)
        guard isPlaced(model), let share = circle.models.share(of: model), share != layers,
            layers.count == entry.manifest.manifest.layerCount,
            layers.count <= placement.layerLimit(of: layers.count),
            takenByteCount(besides: model) + entry.byteCount <= offeredByteCount
        else { return false }
        hold(layers, of: model, .now, for: id, at: now)
        return true
    }

    private func ownerEntry(_ layers: LayerRange, of signed: SignedManifest, at now: Instant)
        -> OwnerLayers.Entry
    {
        let byteCount = settings.layerByteCounts(of: signed.manifest)[layers.range].reduce(0, +)
        return OwnerLayers.Entry(
            manifest: signed, layers: layers, byteCount: byteCount, usedAt: now)
    }

    /// Whether layer placement decides which layers of a model are loaded.
    func isPlaced(_ model: Digest) -> Bool { presence == .idle && catalog[model]?.isServed == true }

    mutating func ownerLayersLoaded(
        _ layers: LayerRange, of model: Digest, isLoaded: Bool, at now: Instant
    ) {
        guard let entry = owner.entries[model], entry.layers == layers else { return }
        guard isLoaded else { return dropOwnerLayers(of: model, because: .declined) }
        owner.entries.update(model) { ($0.isReady, $0.usedAt) = (true, now) }
        note(.readyForOwner(model: entry.manifest.manifest.name, layers))
        tellOwners()
    }

    /// Keeps the layers on which the owner's requests are running when the node stops serving.
    mutating func keepLayersForOwner(at now: Instant) {
        for stage in pipelines.server.stages where owner.clients.contains(stage.request.entry) {
            guard let entry = catalog[stage.model], let layers = entry.loaded, !entry.isLoading,
                owner.entries.count < Limits.modelsPerNode
            else { continue }
            owner.entries[stage.model] = ownerEntry(layers, of: entry.manifest, at: now)
            owner.entries.update(stage.model) { $0.isReady = true }
        }
        tellOwners()
    }

    // MARK: giving layers back

    /// The driver holds one range of a model, so the owner's ends when placement loads another.
    mutating func replaceOwnerLayers(of model: Digest, with layers: LayerRange) {
        guard let entry = owner.entries[model], !entry.isReady || entry.layers != layers else {
            return
        }
        owner.entries[model] = nil
        tellOwners()
    }

    /// Unloads the owner's unused models until the rest fit a limit. Returns false if they can't.
    @discardableResult
    mutating func trimOwnerLayers(to limit: UInt64, besides model: Digest?) -> Bool {
        let victims = owner.victims(toFit: limit, besides: model) {
            $0.isReady && stageCount(of: $0.model) == 0
        }
        for victim in victims ?? [] { dropOwnerLayers(of: victim) }
        return victims != nil
    }

    /// - Parameter refusal: Also ends the running requests, and tells their clients why.
    mutating func dropOwnerLayers(of model: Digest, because refusal: OwnerHolding.State? = nil) {
        guard let entry = owner.entries.remove(model) else { return }
        note(.released(model: entry.manifest.manifest.name))
        if catalog[model]?.loaded == nil, catalog[model]?.isLoading != true {
            stopLeading(model)
            emit(.unload(model: model))
        }
        updateBudget()
        tellOwners(refusal: refusal.map { (model, $0) })
        if refusal != nil { endStages(of: model, outside: LayerRange(0, 0)) }
    }

    mutating func tellOwners(refusal: (model: Digest, state: OwnerHolding.State)? = nil) {
        guard !owner.clients.isEmpty else { return }
        updateHoldings()
        for client in owner.clients { tell(client, refusal: refusal) }
    }

    mutating func tell(_ client: NodeID, refusal: (model: Digest, state: OwnerHolding.State)? = nil)
    {
        var all = owner.entries.values.map(\.report)
        if let (model, state) = refusal {
            all.append(
                OwnerHolding(
                    Holding(model: model, layers: LayerRange(0, 0), layerCount: 0, hasEnds: false),
                    state))
        }
        circle.send(.layers(.ownerLayers(all)), to: client, into: &outgoing)
    }
}
