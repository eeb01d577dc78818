public import Circle
internal import Pieces
internal import Placement
internal import Policies
public import Primitives
internal import Trust
public import Wire

/// A circle member's request for a manifest by name, which waits while the driver looks in the
/// store.
public struct StoredModelQuery: Sendable {
    public let name: String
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
        for entry in sharedModels {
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
            let model = manifest.manifest.digest
            pieceCore.keepHeard(manifest)
            circle.request(model, isServed: false)
            dropUnwantedModels(at: now)
            if sharedModels.contains(where: { $0.model == model }) {
                let events = catalog.add(
                    manifest, pieces: pieces, isServed: false, isKept: isKept, isShared: true)
                apply(events, at: now)
            }
        }
        pieceCore.receive(query.message, from: query.asker, at: now, into: &outgoing)
        settle(at: now, into: &outbox)
    }

    /// Whether this node's circle or its fleet's policy has asked it for a model.
    public func isShared(_ model: Digest) -> Bool {
        duties.servedModels.contains(model)
            || !isTransient && circle.models.entries.contains { $0.model == model }
    }

    // MARK: following the circle

    /// The models that the fleet's policy and then the circle want here, as far as they fit beside
    /// the configured ones.
    var sharedModels: [SharedModels.Entry] {
        let configured = catalog.entries.filter { !$0.isShared }.map(\.manifest.manifest.digest)
        let listed = duties.servedModels
        var wanted = listed.map { SharedModels.Entry(model: $0, isServed: true) }
        wanted += circle.models.entries.filter { !listed.contains($0.model) }.map { entry in
            var entry = entry
            entry.isServed = entry.isServed && settings.circle.takesModels
            return entry
        }
        let room = max(0, Limits.modelsPerNode - configured.count - catalog.searches.servedCount)
        return wanted.filter { configured.contains($0.model) }
            + wanted.filter { !configured.contains($0.model) }.prefix(room)
    }

    /// Whether the circle wants this node to serve a model whose manifest has just arrived.
    func isAwaited(_ manifest: ModelManifest) -> Bool {
        !isTransient && catalog[manifest.digest] == nil
            && sharedModels.contains { $0.model == manifest.digest && $0.isServed }
    }

    /// Starts serving or offering a model that the circle wants, fetching its manifest if
    /// necessary.
    mutating func adopt(_ model: Digest, from sponsor: NodeID?, at now: Instant) {
        guard let wanted = sharedModels.first(where: { $0.model == model }) else { return }
        if let sponsor { sponsors[model] = sponsor }
        if let entry = catalog[aliases.resolve(model)], entry.isServed || !wanted.isServed {
            return offerSources(at: now)
        }
        if let manifest = pieceCore.manifest(model) {
            pieceCore.offer(manifest)
            emit(.storeManifest(manifest))
        } else if wanted.isServed {
            pieceCore.findManifest(
                .digest(model), from: circlePeers(for: model), at: now, into: &outgoing)
        }
    }

    /// Stops serving the shared models that the circle has released, and forgets those that newer
    /// ones have displaced.
    mutating func dropUnwantedModels(at now: Instant) {
        let wanted = sharedModels
        sponsors.removeAll { model, _ in !wanted.contains { $0.model == model } }
        for entry in catalog.entries where entry.isShared {
            let model = entry.manifest.manifest.digest
            let wish = wanted.first { $0.model == model }
            if wish?.isServed != true { stopServing(model, at: now) }
            if wish == nil { apply(catalog.discard(model), at: now) }
        }
        tellPins()
    }

    /// Tries again to get the manifests of shared models that this node should serve but lacks.
    mutating func adoptMissingModels(at now: Instant) {
        guard !isTransient, !circle.models.entries.isEmpty else { return }
        for entry in sharedModels where entry.isServed && catalog[entry.model] == nil {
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

    mutating func tellPins() {
        let pins = circle.models.pins.filter(\.isPinned).map(\.model) + duties.models.map(\.digest)
        placement.setPinned(pins.map { aliases.resolve($0) })
        tellReplicaCounts()
    }

    /// Holds back a circle member's request for a manifest by a name that this node doesn't know,
    /// until the driver has looked in the store. Returns whether it did.
    mutating func asksStore(for message: [UInt8], from peer: NodeID) -> Bool {
        guard !isCrowded, permits(.addModel, by: peer),
            case .name(let name) = ManifestQuery(askedIn: message),
            !catalog.entries.contains(where: { $0.name == name })
        else { return false }
        emit(.findStoredModel(StoredModelQuery(name: name, message: message, asker: peer)))
        return true
    }
}
