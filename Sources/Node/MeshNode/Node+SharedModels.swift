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
        for entry in claims(at: now).shared {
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
        while claims(at: now).shared(on: model) == nil, displaces,
            let unused = claims(at: now).dispensable.first(where: { stageCount(of: $0) == 0 })
        {
            circle.forgetModel(unused)
            circle.request(model, isServed: false)
        }
        host(at: now) { $0.dropUnclaimedModels(given: $1) }
        guard let claim = claims(at: now).shared(on: model) else { return }
        apply(
            catalog.add(manifest, pieces: pieces, isServed: false, isKept: isKept, isShared: true),
            at: now)
        // The node may have been waiting for this manifest from its peers, to serve the model.
        if claim.isServed, catalog[model]?.isServed == false { adopt(model, from: nil, at: now) }
    }

    /// Whether this node's circle or its fleet's policy has asked it for a model.
    public func isShared(_ model: Digest) -> Bool {
        duties.servedModels.contains(model) || curatedCatalog?[model] != nil
            || !isTransient && circle.models.entries.contains { $0.model == model }
    }

    // MARK: following the circle

    /// Whether the store or the circle wants a model whose manifest has just arrived.
    func isAwaited(_ manifest: ModelManifest, at now: Instant) -> Bool {
        upkeep.manifests.contains(manifest.digest)
            || !isTransient && catalog[manifest.digest] == nil
                && claims(at: now).shared(on: manifest.digest)?.isServed == true
    }

    /// Starts serving or offering a model that the circle wants, fetching its manifest if
    /// necessary.
    mutating func adopt(_ model: Digest, from sponsor: NodeID?, at now: Instant) {
        if sponsor != nil, stock.isJustDeleted(model, at: now) { return circle.forgetModel(model) }
        let manifest = pieceCore.manifest(model)
        host(at: now) { $0.adopt(model, manifest: manifest, from: sponsor, given: $1) }
    }

    /// The members of the circle that may have a model on disk without announcing it.
    func circlePeers(for model: Digest?) -> [NodeID] {
        hosting.sources(
            of: model, among: circle.members, state: { gossip.known[$0]?.signed.state },
            isConnected: { sessions.isEstablished($0) })
    }

    /// Tries again to get the manifests of shared models that this node should serve but lacks.
    mutating func adoptMissingModels(at now: Instant) {
        guard !isTransient, !circle.models.entries.isEmpty else { return }
        for entry in claims(at: now).shared where entry.isServed && catalog[entry.model] == nil {
            adopt(entry.model, from: nil, at: now)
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
    mutating func updateAliases(at now: Instant) {
        guard !isTransient else { return }
        let nearby = nearbyModels()
        host(at: now) { $0.updateAliases(among: nearby, given: $1) }
    }

    /// The number of requests that are running on a model's layers, under any of its names.
    func stageCount(of model: Digest) -> Int {
        let own = backlogRunner.stages.count { $0.model == model }
        return hosting.aliases.digests(of: model).reduce(own) {
            $0 + pipelines.server.stageCount(of: $1)
        }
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
