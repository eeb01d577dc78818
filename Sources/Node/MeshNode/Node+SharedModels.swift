public import Circle
internal import Gossip
public import Pieces
internal import Pipelines
internal import Placement
internal import Policies
public import Primitives
internal import Sessions
internal import Trust
public import Wire

/// A circle member's request for a manifest, which waits while the driver looks in the
/// store.
public struct StoredModelQuery: Sendable {
    public let wanted: ManifestQuery
    let message: [UInt8]
    let asker: NodeID
}

/// Makes a node serve the models that its circle asks for, besides those that it is configured to
/// serve.
extension Node {
    // MARK: driver interface

    /// Resumes the models that the circle asked for in an earlier run. Call this after adding the
    /// configured models, which take precedence.
    ///
    /// - Parameter stored: Returns a model's manifest if it is in the store.
    public mutating func restore(
        _ saved: SharedModels, stored: (Digest) -> SignedManifest?, at now: Instant,
        into outbox: inout Outbox
    ) {
        circle.restore(saved)
        for entry in claims.shared {
            if let manifest = stored(entry.model) { pieceCore.offer(manifest) }
            adopt(entry.model, from: nil, at: now)
        }
        settle(at: now, into: &outbox)
    }

    /// Completes a `findStoredModel` effect. A model that was found is offered to peers from now
    /// on.
    public mutating func answer(
        _ query: StoredModelQuery,
        with found: (manifest: SignedManifest, pieces: [PieceStatus], isKept: Bool)?,
        at now: Instant, into outbox: inout Outbox
    ) {
        if let (manifest, pieces, isKept) = found {
            let isByName = query.wanted == .name(manifest.manifest.name)
            offer(stored: manifest, pieces: pieces, isKept: isKept, displaces: isByName, at: now)
        }
        pieceCore.receive(query.message, from: query.asker, at: now, into: &outgoing)
        settle(at: now, into: &outbox)
    }

    /// Adds a stored model to the catalog on behalf of the circle.
    ///
    /// - Parameter displaces: Whether the least recently used model makes room. The store may have
    ///   the only copy.
    mutating func offer(
        stored: SignedManifest, pieces: [PieceStatus], isKept: Bool, displaces: Bool,
        at now: Instant
    ) {
        // The digest vouches for a stored manifest, but not for its signature, which can rot too.
        let manifest =
            stored.isAuthentic(suite: settings.suite) ? stored : .init(stored.manifest, keys: keys)
        let model = manifest.manifest.digest
        pieceCore.keepHeard(manifest)
        circle.request(model, isServed: false)
        while claims.shared(on: model) == nil, displaces,
            let unused = claims.dispensable.first(where: { stageCount(of: $0) == 0 })
        {
            circle.forgetModel(unused)
            circle.request(model, isServed: false)
        }
        dropUnwantedModels(at: now)
        guard claims.shared(on: model) != nil else { return }
        apply(
            catalog.add(manifest, pieces: pieces, isServed: false, isKept: isKept, isShared: true),
            at: now)
    }

    /// Whether this node's circle or its fleet's policy has asked it for a model.
    public func isShared(_ model: Digest) -> Bool {
        duties.servedModels.contains(model) || curatedCatalog?[model] != nil
            || !isTransient && circle.models.entries.contains { $0.model == model }
    }

    // MARK: following the circle

    var claims: Claims {
        var sources = Claims.Sources()
        sources.authority = authority
        sources.takesModels = settings.circle.takesModels && !isTransient
        sources.configured = catalog.entries.filter { !$0.isShared }.map {
            Claim($0.manifest.manifest.digest, .configured, isServed: $0.isServed)
        }
        sources.soughtCount = catalog.searches.servedCount
        sources.policy = duties.models
        sources.formerPolicy = duties.formerModels
        sources.circle = circle.models
        sources.updates = upkeep.firstLayers
        return Claims(sources)
    }

    /// Whether the store or the circle wants a model whose manifest has just arrived.
    func isAwaited(_ manifest: ModelManifest) -> Bool {
        upkeep.manifests.contains(manifest.digest)
            || !isTransient && catalog[manifest.digest] == nil
                && claims.shared(on: manifest.digest)?.isServed == true
    }

    /// Starts serving or offering a model that the circle wants, fetching its manifest if
    /// necessary.
    mutating func adopt(_ model: Digest, from sponsor: NodeID?, at now: Instant) {
        let events = sharing.adopt(
            model, manifest: pieceCore.manifest(model), from: sponsor, wanted: claims.shared,
            in: catalog)
        apply(events, at: now)
    }

    mutating func dropUnwantedModels(at now: Instant) {
        apply(sharing.keepOnly(claims.shared, in: catalog), at: now)
        followClaims()
    }

    private mutating func apply(_ events: [SharingEvent], at now: Instant) {
        for event in events {
            switch event {
            case .findManifest(let model):
                pieceCore.findManifest(
                    .digest(model), from: circlePeers(for: model), at: now, into: &outgoing)
            case .storeManifest(let manifest):
                pieceCore.offer(manifest)
                emit(.storeManifest(manifest))
            case .sourcesChanged: offerSources(at: now)
            case .stopServing(let model): stopServing(model, at: now)
            case .discard(let model): apply(catalog.discard(model), at: now)
            }
        }
    }

    /// The members of the circle that may have a model on disk without announcing it.
    func circlePeers(for model: Digest?) -> [NodeID] {
        sharing.sources(
            of: model, among: circle.members, state: { gossip.known[$0]?.signed.state },
            isConnected: { sessions.isEstablished($0) })
    }

    /// Tries again to get the manifests of shared models that this node should serve but lacks.
    mutating func adoptMissingModels(at now: Instant) {
        guard !isTransient, !circle.models.entries.isEmpty else { return }
        for entry in claims.shared where entry.isServed && catalog[entry.model] == nil {
            adopt(entry.model, from: nil, at: now)
        }
    }

    mutating func stopServing(_ model: Digest, at now: Instant) {
        guard catalog[model]?.isServed == true else { return }
        placement.unwant(model)
        while let event = placement.nextEvent() { handle(event, at: now) }
        apply(catalog.stopServing(model), at: now)
        updateAliases()
    }

    /// Tells layer placement what the claims demand.
    mutating func followClaims() {
        let claims = claims
        let pins = claims.all.filter(\.reason.protectsMemory)
        placement.setPinned(pins.map { sharing.aliases.resolve($0.model) })
        placement.setShares(claims.layers)
        if !owner.entries.isEmpty { updateBudget() }
        placement.setReplicaCounts { [sharing] model in
            pins.first { sharing.aliases.resolve($0.model) == model }?.replicaCount
        }
    }

    /// Gives pinned models the memory that others took while this node was off or busy. Their
    /// holders also get the piece that clients need, so that the importer can be off.
    mutating func restorePins(at now: Instant) {
        for pin in circle.models.pins where pin.isPinned {
            let (model, sources) = (sharing.aliases.resolve(pin.model), pieceSources(at: now))
            placement.claimMemory(forPinned: model, at: now)
            guard presence == .idle else { continue }
            apply(catalog.seekEnds(of: model, holderCount: sources.count), at: now)
        }
    }

    /// Holds back a circle member's request for the manifest of a model that this node lacks,
    /// until the driver has looked in the store. Returns whether it did.
    mutating func asksStore(for message: [UInt8], from peer: NodeID) -> Bool {
        guard !isCrowded, permits(.addModel, by: peer),
            let query = ManifestQuery(askedIn: message),
            !catalog.entries.contains(where: {
                let model = $0.manifest.manifest
                return query == .digest(model.digest)
                    || query.matches(model) && !pieceCore.superseded.contains(model.digest)
            })
        else { return false }
        emit(.findStoredModel(StoredModelQuery(wanted: query, message: message, asker: peer)))
        return true
    }

    // MARK: aliases

    /// Looks for other names of the served models among those of this node and its neighbors.
    mutating func updateAliases() {
        guard !isTransient, sharing.updateAliases(of: catalog, among: nearbyModels()) else {
            return
        }
        stateChanged = true
        followClaims()
    }

    /// The number of requests that are running on a model's layers, under any of its names.
    func stageCount(of model: Digest) -> Int {
        sharing.aliases.digests(of: model).reduce(0) { $0 + pipelines.server.stageCount(of: $1) }
    }

    /// The manifests of this node's models and of those that its neighbors announce.
    func nearbyModels() -> [ModelManifest] {
        var models = catalog.entries.map(\.manifest.manifest)
        let known = gossip.known.values
        for index in known.indices {
            ModelAliases.addModels(of: known[index].signed.state.holdings, to: &models) {
                pieceCore.manifest($0)?.manifest
            }
        }
        return models
    }
}
