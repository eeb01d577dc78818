internal import Gossip
internal import Identity
internal import Pieces
internal import Placement
internal import Policies
public import Primitives
public import Wire

/// Makes a node of a curated swarm serve the models of its catalog, and know no others.
extension Node {
    public var isCurated: Bool { settings.curatedSwarm != nil }
    public var curatedModelNames: [String] { curatedCatalog?.names ?? [] }
    /// The pieces that the node has decided to download.
    public var awaitedPieces: [PieceEntry] { catalog.awaitedPieces.map(\.piece) }
    public var fetchedByteCount: UInt64 { pieceCore.counters.bytesFetched }

    /// The next piece to get from a hub. It stays the same until `finish` is called for it, or the
    /// node no longer needs it.
    public var hubOrder: HubOrder? {
        guard presence == .idle else { return nil }
        guard let curatedCatalog, !hub.isIdle else { return upkeep.hubOrder }
        for (digest, index, piece) in catalog.awaitedPieces where hub.awaits(piece) {
            if let model = curatedCatalog[digest] {
                return HubOrder(model: model, pieceIndex: index)
            }
        }
        return nil
    }

    /// The fraction of `hubOrder` that has been downloaded, as the driver reports it.
    public var hubProgress: Double {
        get { hub.progress }
        set { hub.progress = newValue }
    }

    /// Whether a piece has been left to a hub.
    public func awaitsHub(for piece: PieceEntry) -> Bool { hub.awaits(piece) }

    public func isStored(_ order: HubOrder) -> Bool {
        catalog[order.model.manifest.digest]?.pieces[order.pieceIndex] == .complete
    }

    /// Reports whether a piece from a hub is now in the store. If not, peers take over.
    public mutating func finish(
        _ order: HubOrder, isStored: Bool, at now: Instant, into outbox: inout Outbox
    ) {
        let model = order.model.manifest.digest
        hub.progress = 0
        upkeep.hubOrder = nil
        if !isStored { hub.failed(model, at: now) }
        if isStored {
            hub.succeeded(order)
            handle(.pieceComplete(root: order.piece.root), at: now)
        } else if let entry = catalog[model] {
            // A client's node states have expired by now.
            if isTransient { askStates(at: now) }
            for (digest, index, piece) in catalog.awaitedPieces
            where digest == model && hub.withdraw(piece) {
                apply(
                    [.fetchPiece(model: model, index: index, piece, entry.pieces[index])], at: now)
            }
        }
        settle(at: now, into: &outbox)
    }

    /// Spreads a new model from a few downloads from its hub.
    mutating func tendPieceRaces(at now: Instant) {
        guard hub.isLookDue(at: now), case let awaited = catalog.awaitedPieces,
            hub.beginLook(awaitsPieces: !awaited.isEmpty, at: now)
        else { return }
        let sources = pieceSources(at: now)
        for (model, index, piece) in awaited
        where pieceCore.missingChunkCount(of: piece.root) != nil {
            switch hub.look(
                at: piece, index: index, of: model, sources: sources, nodeCount: nodeCountEstimate,
                random: &random)
            {
            case .won: pieceCore.cancel(root: piece.root)
            case .ask(let peers):
                pieceCore.addSources(peers, for: piece.root, at: now, into: &outgoing)
            }
        }
        offerSources(at: now)
    }

    /// Whether a message has a catalog that the curator's current key has not countersigned.
    func isCatalogOfReplacedKey(_ message: [UInt8]) -> Bool {
        guard let swarm = settings.curatedSwarm,
            case .policy(let offered) = try? PolicyMessage(decoding: message)
        else { return false }
        // `curatedCatalog` lags behind until the node has handled the policy's event.
        let known = policy.flatMap { try? CuratedCatalog(in: $0) } ?? CuratedCatalog()
        return !known.accepts(offered, in: swarm, suite: settings.suite)
    }

    mutating func followCatalog(in policy: SignedPolicy, at now: Instant) {
        emit(.policy(.keep(policies.history)))
        // A catalog that can't be read may demand anything, so the node then serves nothing.
        let listed = (try? CuratedCatalog(in: policy)) ?? CuratedCatalog()
        for old in curatedCatalog?.models ?? [] where listed[old.manifest.digest] == nil {
            apply([.abandonFetches(old.manifest.pieces, old.signed)], at: now)
            forget(deleted: old.manifest.digest, at: now)
            hub.forget(old.manifest)
            // A volunteer's driver keeps the layers for a while, in case the model comes back.
            if isTransient { emit(.deleteModel(old.manifest.digest)) }
        }
        curatedCatalog = listed
        for model in listed.models { pieceCore.offer(model.signed) }
        catalog.searches.retryAll(at: now)
        guard !isTransient else { return }
        duties.serveOnly(
            listed.admits(settings.software) ? listed.models.map(\.manifest.digest) : [])
        host(at: now) { $0.dropUnclaimedModels(given: $1) }
        tendPolicyModels(at: now)
    }

    mutating func tendCuratedEnds(at now: Instant) {
        guard isCurated, isAlone || !gossip.known.isEmpty else { return }
        let neighborCount = isAlone ? nil : gossip.known.count
        let facts = hostingFacts(at: now)
        hosting.seekRareEnds(hub: hub, neighborCount: neighborCount, random: &random, given: facts)
        performHostingEvents(at: now)
    }

    /// Makes the node choose only layers that today's traffic can pay for.
    mutating func limitDownloads(to byteCount: UInt64, at now: Instant) {
        let wasOver = catalog.isOverBudget
        let old = exchange(&catalog.downloadBudget, with: byteCount)
        if byteCount > old { tendCuratedEnds(at: now) }
        if byteCount > old || wasOver != catalog.isOverBudget {
            (stateChanged, neighborsChanged) = (true, true)
        }
    }
}
