internal import Identity
internal import Pieces
internal import Placement
internal import Policies
public import Primitives
internal import Wire

/// Makes a node of a curated swarm serve the models of its catalog, and know no others.
extension Node {
    public var isCurated: Bool { settings.curatedSwarm != nil }
    public var curatedModelNames: [String] { curatedCatalog?.names ?? [] }

    /// The next piece to get from a hub. It stays the same until `finish` is called for it, or the
    /// node no longer needs it.
    public var hubOrder: HubOrder? {
        guard let curatedCatalog, !isTransient, presence == .idle else { return nil }
        for (digest, index, piece) in catalog.awaitedPieces where hubPieces.contains(piece.root) {
            if let model = curatedCatalog[digest] {
                return HubOrder(model: model, pieceIndex: index)
            }
        }
        return nil
    }

    /// Reports whether a piece from a hub is now in the store. If not, peers take over.
    public mutating func finish(
        _ order: HubOrder, isStored: Bool, at now: Instant, into outbox: inout Outbox
    ) {
        let model = order.model.manifest.digest
        if isStored {
            hub.forget(model)
            hubPieces.remove(order.piece.root)
            handle(.pieceComplete(root: order.piece.root), at: now)
        } else if let entry = catalog[model] {
            hub.failed(model, at: now)
            for (digest, index, piece) in catalog.awaitedPieces
            where digest == model && hubPieces.remove(piece.root) != nil {
                apply(
                    [.fetchPiece(model: model, index: index, piece, entry.pieces[index])], at: now)
            }
        }
        settle(at: now, into: &outbox)
    }

    /// Leaves a piece to the hub if it is the hub's turn, and returns whether it did.
    mutating func leavesToHub(_ piece: PieceEntry, of model: Digest, at now: Instant) -> Bool {
        guard !isTransient, curatedCatalog?[model] != nil, hub.isOpen(for: model, at: now),
            pieceCore.missingChunkCount(of: piece.root) == nil
        else {
            hubPieces.remove(piece.root)
            return false
        }
        hubPieces.insert(piece.root)
        return true
    }

    mutating func followCatalog(in policy: SignedPolicy, at now: Instant) {
        emit(.policy(.keep(policies.history)))
        // A catalog that can't be read may demand anything, so the node then serves nothing.
        let listed = (try? CuratedCatalog(in: policy)) ?? CuratedCatalog()
        for old in curatedCatalog?.models ?? [] where listed[old.manifest.digest] == nil {
            apply([.abandonFetches(old.manifest.pieces, old.signed)], at: now)
            forget(deleted: old.manifest.digest, at: now)
            hub.forget(old.manifest.digest)
            hubPieces.subtract(old.manifest.pieces.map(\.root))
            emit(.deleteModel(old.manifest.digest))
        }
        curatedCatalog = listed
        for model in listed.models { pieceCore.offer(model.signed) }
        catalog.searches.retryAll(at: now)
        guard !isTransient else { return }
        duties.serveOnly(
            listed.admits(settings.software) ? listed.models.map(\.manifest.digest) : [])
        dropUnwantedModels(at: now)
        tendPolicyModels(at: now)
    }

    /// Gets the embedding and output head, which clients download, while few peers have them. They
    /// go before the layers, which would leave no room for them.
    mutating func tendCuratedEnds(at now: Instant) {
        guard isCurated, presence == .idle else { return }
        for entry in catalog.servedEntries where entry.pieces[0] != .complete {
            let model = entry.manifest.manifest.digest
            let count = pieceSources(at: now).count(of: model, pieceIndex: 0)
            guard count < NodeSettings.pieceSourceCount / 2, entry.requestedPieces.isEmpty,
                count > 0 || hub.isOpen(for: model, at: now), catalog.hasRoom(for: [entry.piece(0)])
            else { continue }
            apply(catalog.requestPiece(0, of: model) + [.changed], at: now)
        }
    }
}
