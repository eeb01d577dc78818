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
        guard let curatedCatalog, !hub.pieces.isEmpty else { return upkeep.hubOrder }
        for (digest, index, piece) in catalog.awaitedPieces where hub.pieces.contains(piece.root) {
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
    public func awaitsHub(for piece: PieceEntry) -> Bool { hub.pieces.contains(piece.root) }

    public func isStored(_ order: HubOrder) -> Bool {
        catalog[order.model.manifest.digest]?.pieces[order.pieceIndex] == .complete
    }

    /// Reports whether a piece from a hub is now in the store. If not, peers take over.
    public mutating func finish(
        _ order: HubOrder, isStored: Bool, at now: Instant, into outbox: inout Outbox
    ) {
        let model = order.model.manifest.digest
        (hub.progress, upkeep.hubOrder) = (0, nil)
        if !isStored { hub.failed(model, at: now) }
        if isStored {
            hub.forget(model)
            hub.pieces.remove(order.piece.root)
            handle(.pieceComplete(root: order.piece.root), at: now)
        } else if let entry = catalog[model] {
            // A client's node states have expired by now.
            if isTransient { askStates(at: now) }
            for (digest, index, piece) in catalog.awaitedPieces
            where digest == model && hub.pieces.remove(piece.root) != nil {
                apply(
                    [.fetchPiece(model: model, index: index, piece, entry.pieces[index])], at: now)
            }
        }
        settle(at: now, into: &outbox)
    }

    /// Leaves a piece to the hub if it is the hub's turn, and returns whether it did.
    mutating func leavesToHub(_ piece: PieceEntry, of model: Digest, at now: Instant) -> Bool {
        // Orders run one at a time, so a client uses the hub only for what it must wait for.
        guard let listed = curatedCatalog?[model],
            !isTransient || (settings.usesHubAsClient && piece == listed.manifest.pieces[0]),
            !entersRace(at: now), hub.isOpen(for: model, at: now),
            pieceCore.missingChunkCount(of: piece.root) == nil
        else {
            hub.pieces.remove(piece.root)
            return false
        }
        hub.pieces.insert(piece.root)
        return true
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
            hub.forget(old.manifest.digest)
            hub.pieces.subtract(old.manifest.pieces.map(\.root))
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

    /// Gets the embedding and output head, which clients download, while few peers have them. They
    /// go before the layers, which would leave no room for them.
    mutating func tendCuratedEnds(at now: Instant) {
        guard isCurated, presence == .idle, isAlone || !gossip.known.isEmpty else { return }
        for entry in catalog.servedEntries where entry.pieces[0] != .complete {
            let model = entry.manifest.manifest.digest
            let count = pieceSources(at: now).count(of: model, pieceIndex: 0)
            // A node with tight limits helps more with layers.
            let isCheap =
                entry.piece(0).byteCount <= min(
                    catalog.downloadBudget, settings.diskByteLimit ?? .max) / 4
            guard count < (isCheap ? NodeSettings.pieceSourceCount / 2 : 2),
                entry.requestedPieces.isEmpty,
                count > 0 || hub.isOpen(for: model, at: now),
                entry.piece(0).byteCount <= catalog.downloadBudget,
                catalog.hasRoom(for: [entry.piece(0)])
                    || (count == 0 && makeRoom(forEndsOf: entry, at: now))
            else { continue }
            apply(catalog.requestPiece(0, of: model) + [.changed], at: now)
        }
    }

    /// Gives up layers for an embedding that no neighbor has. Only one neighbor should, so this
    /// rarely returns true.
    private mutating func makeRoom(forEndsOf entry: ModelEntry, at now: Instant) -> Bool {
        let odds = NodeSettings.endsSacrificeTickCount * (gossip.known.count + 1)
        guard stageCount == 0, !isAlone, random.below(odds) == 0,
            let events = catalog.evictLayers(forEndsOf: entry.manifest.manifest.digest)
        else { return false }
        apply(events, at: now)
        host(at: now) { $0.chooseLayersAnew(of: entry.manifest.manifest, given: $1) }
        return true
    }

    /// Makes the node choose only layers that today's traffic can pay for.
    mutating func limitDownloads(to byteCount: UInt64, at now: Instant) {
        let (wasOver, old) = (
            catalog.isOverBudget, exchange(&catalog.downloadBudget, with: byteCount)
        )
        if byteCount > old { tendCuratedEnds(at: now) }
        if byteCount > old || wasOver != catalog.isOverBudget {
            (stateChanged, neighborsChanged) = (true, true)
        }
    }
}
