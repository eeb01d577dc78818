internal import Circle
internal import Gossip
internal import Identity
internal import Kademlia
public import Pieces
internal import Placement
internal import Policies
public import Primitives
internal import Sessions
public import Wire

/// The methods with which a driver adds, finds and removes a node's models, and reports the results
/// of disk I/O.
extension Node {
    /// Registers a model from the store, so that peers can download its pieces.
    ///
    /// - Parameters:
    ///   - isServed: Whether the node chooses layers of the model to hold.
    ///   - isKept: Whether the model's pieces are exempt from eviction.
    public mutating func addModel(
        _ manifest: SignedManifest, pieces: [PieceStatus], isServed: Bool, isKept: Bool = true,
        at now: Instant, into outbox: inout Outbox
    ) {
        apply(catalog.add(manifest, pieces: pieces, isServed: isServed, isKept: isKept), at: now)
        // A model that is served is advertised once its layers are loaded.
        if !isServed { deadlines.publish = min(deadlines.publish, now + NodeSettings.adGatherTime) }
        settle(at: now, into: &outbox)
    }

    /// Searches the mesh for a model by name or digest, and emits `manifestFound` on success. If
    /// `isServed`, the node then chooses layers and downloads their pieces from peers.
    public mutating func findModel(
        _ query: ManifestQuery, isServed: Bool, at now: Instant, into outbox: inout Outbox
    ) {
        catalog.searches.begin(query, isServed: isServed, at: now)
        // A client that has been idle no longer knows who holds what.
        if isTransient { askStates(at: now) }
        searchManifests(at: now)
        settle(at: now, into: &outbox)
    }

    /// Cancels a search of the mesh for a model's manifest.
    public mutating func stopFinding(_ query: ManifestQuery) { catalog.searches.cancel(query) }

    /// Removes a model that is no longer used, and unloads its layers.
    public mutating func forgetModel(
        _ model: Digest, at now: Instant, into outbox: inout Outbox
    ) {
        if catalog[model]?.isServed == true { hosting.placement.unwant(model) }
        host(at: now) { $0.endStandIn(for: model, given: $1) }
        settle(at: now, into: &outbox)
        apply(catalog.remove(model), at: now)
        settle(at: now, into: &outbox)
    }

    /// Makes a client forget a model that has left its store, so that it can't bring it back.
    public mutating func modelDeleted(_ model: Digest, at now: Instant, into outbox: inout Outbox) {
        forget(deleted: model, at: now)
        settle(at: now, into: &outbox)
    }

    /// Tells the node that the driver has stored a model's manifest, and how much of each piece is
    /// on disk. This completes a `storeManifest` effect.
    public mutating func manifestStored(
        _ model: Digest, pieces: [PieceStatus], isKept: Bool = false, at now: Instant,
        into outbox: inout Outbox
    ) {
        if let manifest = pieceCore.manifest(model) {
            let isNew = catalog[model] == nil
            let isWanted = host(at: now) {
                $0.manifestStored(manifest, pieces: pieces, isKept: isKept, given: $1)
            }
            guard isWanted else { return }
            deposits.claim(manifest.manifest)
            updateAliases(at: now)
            if isNew { tendCuratedEnds(at: now) }
            emit(event: .manifestFound(manifest))
        }
        settle(at: now, into: &outbox)
    }

    /// How much memory the nodes that serve a model lack to hold all of it, or nil if it fits or
    /// there may be unknown nodes. Nodes that are not idle count, because they will return.
    public func shortage(of model: Digest, at now: Instant) -> ModelShortage? {
        guard let manifest = pieceCore.manifest(model)?.manifest else { return nil }
        return holders(of: model, at: now).shortage(
            for: manifest, neighborhoodLimit: settings.neighbourhoodLimit,
            resident: settings.residentByteCounts)
    }

    /// Downloads a piece for the driver's own use, such as the embedding and output head.
    public mutating func fetch(
        model: Digest, pieceIndex: Int, at now: Instant, into outbox: inout Outbox
    ) {
        let events = catalog.requestPiece(pieceIndex, of: model)
        guard !events.isEmpty else { return }
        if isTransient { directory.startRefreshing(at: now) }
        if isTransient, pieceSources(at: now).count(of: model, pieceIndex: pieceIndex) == 0 {
            askStates(at: now)
            askToOffer(model, at: now)
        }
        apply(events, at: now)
        settle(at: now, into: &outbox)
    }

    /// The number of chunks of a model piece left to download, or nil if the piece is not being
    /// downloaded.
    public func missingChunkCount(ofPiece piece: PieceEntry) -> Int? {
        guard hubOrder?.piece == piece else { return pieceCore.missingChunkCount(of: piece.root) }
        return Int((Double(piece.chunkCount) * (1 - hub.progress)).rounded(.up))
    }

    /// Whether a model piece has yet to be downloaded, either for layers that the node chose to
    /// hold or because the driver requested it.
    public func awaits(pieceIndex: Int, of model: Digest) -> Bool {
        catalog.awaits(pieceIndex: pieceIndex, of: model)
    }

    /// Tells the node that the driver has finalized a downloaded piece on disk, which completes a
    /// `completePiece` effect. `isWhole` is false if some chunks could not be written.
    public mutating func pieceStored(
        model: Digest, pieceIndex: Int, isWhole: Bool, at now: Instant, into outbox: inout Outbox
    ) {
        hub.pieceStored(at: now)
        let sources = pieceSources(at: now)
        let events = catalog.pieceStored(
            pieceIndex, of: model, isWhole: isWhole, holderCount: sources.count)
        apply(events, at: now)
        settle(at: now, into: &outbox)
    }

    /// Reports which of a model's pieces are on disk after its layers failed to load. Pieces that
    /// turn out to be incomplete will be downloaded again.
    public mutating func piecesFound(
        of model: Digest, _ pieces: [PieceStatus], at now: Instant, into outbox: inout Outbox
    ) {
        let events = catalog.piecesFound(pieces, of: model)
        guard !events.isEmpty else { return }
        apply(events, at: now)
        settle(at: now, into: &outbox)
    }

    /// Sets how many more bytes of pieces may be downloaded and uploaded. Nil means no limit.
    ///
    /// - Parameter downloadLimit: A curated swarm's further limit on downloads alone.
    public mutating func setPieceBudget(
        byteCount: Int?, downloadLimit: UInt64 = .max, at now: Instant, into outbox: inout Outbox
    ) {
        pieceCore.setBudget(byteCount: byteCount, at: now, into: &outgoing)
        if isCurated {
            limitDownloads(
                to: min(byteCount.map(UInt64.init(clamping:)) ?? .max, downloadLimit), at: now)
        }
        settle(at: now, into: &outbox)
    }

    /// Suspends downloads while the driver has too many chunks left to write, or resumes them.
    public mutating func setDiskBehind(
        _ isBehind: Bool, at now: Instant, into outbox: inout Outbox
    ) {
        pieceCore.setDiskBehind(isBehind, at: now, into: &outgoing)
        settle(at: now, into: &outbox)
    }

    /// Gives the node a chunk of a model piece that the driver read from disk for a peer, or nil if
    /// reading failed. This completes a `readChunk` effect.
    public mutating func chunkRead(
        _ token: ReadToken, bytes: [UInt8]?, at now: Instant, into outbox: inout Outbox
    ) {
        pieceCore.chunkRead(token, bytes: bytes, at: now, into: &outgoing)
        settle(at: now, into: &outbox)
    }

    /// Gives the node the chunk hashes of a model piece that the driver read from disk, or nil if
    /// reading failed. This completes a `readChunkList` effect.
    public mutating func chunkListRead(
        _ token: ReadToken, digests: [Digest]?, at now: Instant, into outbox: inout Outbox
    ) {
        pieceCore.chunkListRead(token, digests: digests, at: now, into: &outgoing)
        settle(at: now, into: &outbox)
    }
}

/// Connects a node's catalog of models to piece transfer, the DHT and the driver.
extension Node {
    mutating func apply(_ events: [CatalogEvent], at now: Instant) {
        for event in events { apply(event, at: now) }
    }

    mutating func apply(_ event: CatalogEvent, at now: Instant) {
        switch event {
        case .changed: stateChanged = true
        case .log(let entry): note(entry)
        case .offerManifest(let manifest): pieceCore.offer(manifest)
        case .offerPiece(let piece): pieceCore.offer(root: piece.root, chunkCount: piece.chunkCount)
        case .withdrawPiece(let piece): pieceCore.withdraw(root: piece.root)
        case .fetchPiece(let model, let index, let piece, let status):
            let isLeftToHub = hub.leave(
                piece, of: curatedCatalog?[model],
                isComingFromPeers: pieceCore.missingChunkCount(of: piece.root) != nil,
                neighborCount: gossip.known.count, at: now)
            guard !isLeftToHub else { return }
            fetch(piece, status, from: sources(of: index, model, at: now), at: now)
        case .cancelFetch(let piece): pieceCore.cancel(root: piece.root)
        case .abandonFetches(let pieces, let manifest):
            let active = pieces.filter { pieceCore.missingChunkCount(of: $0.root) != nil }
            for piece in active { pieceCore.cancel(root: piece.root) }
            if !active.isEmpty { emit(.storeManifest(manifest)) }
        case .layers(let change): host(at: now) { $0.handle(change, given: $1) }
        case .rescan(let manifest): emit(.storeManifest(manifest))
        case .removePiece(let piece): emit(.removePiece(piece))
        case .pieceReady(let model, let index):
            emit(event: .pieceReady(model: model, pieceIndex: index))
        case .pieceFailed(let model, let index):
            hosting.stopStoring(model)
            emit(event: .pieceFailed(model: model, pieceIndex: index))
        }
    }

    mutating func handle(_ event: PieceEvent, at now: Instant) {
        switch event {
        case .manifestArrived where isCurated: break
        case .manifestArrived(let manifest):
            // An unrequested manifest stays in memory for its name, but is not stored.
            guard
                catalog.searches.accept(manifest.manifest) || isAwaited(manifest.manifest, at: now)
            else {
                pieceCore.keepHeard(manifest)
                // It may turn out to be another name for a model that is needed here.
                if ModelAliases.isTwin(manifest.manifest, of: catalog.entries) {
                    neighborsChanged = true
                }
                return
            }
            pieceCore.offer(manifest)
            emit(.storeManifest(manifest))
        case .manifestMissing(let query):
            catalog.searches.denied(query, at: now)
            reportMissingManifests()
        case .readChunk(let token, let root, let index):
            if let piece = piece(withRoot: root) {
                emit(.readChunk(token, piece, index: index))
            } else {
                pieceCore.chunkRead(token, bytes: nil, at: now, into: &outgoing)
            }
        case .readChunkList(let token, let root):
            if let piece = piece(withRoot: root) {
                emit(.readChunkList(token, piece))
            } else {
                pieceCore.chunkListRead(token, digests: nil, at: now, into: &outgoing)
            }
        case .chunkListArrived(let root, let digests):
            if let piece = piece(withRoot: root) { prepare(piece, chunkDigests: digests) }
        case .storeChunk(let root, let index, let bytes):
            guard let piece = piece(withRoot: root) else { return }
            emit(.storeChunk(piece, index: index, bytes: bytes))
        case .pieceComplete(let root):
            guard let piece = piece(withRoot: root) else { return }
            apply(deposits.finishDownload(of: piece), at: now)
            for (model, index) in catalog.places(of: root) {
                emit(.completePiece(model: model, pieceIndex: index, piece))
            }
        case .fetchFailed(let root, let failure):
            apply(deposits.refuse(root), at: now)
            let isDiskFull = failure == .notStored
            apply(
                isDiskFull ? catalog.diskRefused(root: root) : catalog.fetchFailed(root: root),
                at: now)
        }
    }

    private func piece(withRoot root: Digest) -> PieceEntry? {
        catalog.piece(withRoot: root) ?? deposits.piece(withRoot: root)
    }

    // MARK: manifests

    /// Asks gossip neighbors and holders named by the DHT for each wanted model manifest whose next
    /// attempt is due.
    mutating func searchManifests(at now: Instant) {
        for attempt in catalog.searches.takeDue(at: now) {
            if let known = pieceCore.manifest(matching: attempt.query) {
                if catalog.searches.accept(known.manifest) { emit(.storeManifest(known)) }
                continue
            }
            guard !isCurated else {
                if curatedCatalog != nil, !isAlone, !isCatchingUpWithPolicy {
                    emit(event: .manifestMissing(attempt.query))
                }
                continue
            }
            let holders = pieceSources(at: now).manifestHolders(for: attempt.query)
            let asked = holders + circlePeers(for: nil).filter { !holders.contains($0) }
            pieceCore.findManifest(attempt.query, from: asked, at: now, into: &outgoing)
            guard catalog.searches.needsDHT(attempt, hasAskedPeers: !asked.isEmpty, at: now),
                !asked.isEmpty || !awaitsNeighbors(at: now)
            else { continue }
            topicLoad.lookupCount += 1
            let lookup = kademlia.findAds(
                topic: attempt.query.topic, wanted: NodeSettings.pieceSourceCount, urgent: true,
                at: now, into: &outgoing)
            catalog.searches.sent(attempt, lookup: lookup)
        }
    }

    /// Tells the driver which searches for a model's manifest came up empty, provided that some
    /// peer has any model at all.
    mutating func reportMissingManifests() {
        guard gossip.known.values.contains(where: { !$0.signed.state.holdings.isEmpty }) else {
            return
        }
        for query in catalog.searches.takeMissing() { emit(event: .manifestMissing(query)) }
    }

    // MARK: pieces

    func pieceSources(at now: Instant) -> PieceSources {
        // A curated swarm's volunteers upload only while they are idle.
        let known = gossip.known.values
        let states = isCurated ? known.filter { $0.signed.state.presence == .idle } : known
        return PieceSources(own: id, states: states, adHolders: directory.adHolders, now: now)
    }

    /// Adds newly discovered holders as sources for the model pieces that are being downloaded.
    mutating func offerSources(at now: Instant) {
        for (model, index, piece) in catalog.awaitedPieces {
            pieceCore.addSources(
                sources(of: index, model, at: now), for: piece.root, at: now, into: &outgoing)
        }
    }

    private func sources(of pieceIndex: Int, _ model: Digest, at now: Instant) -> [NodeID] {
        func holders(of index: Int) -> [NodeID] {
            pieceSources(at: now).nearest(of: model, pieceIndex: index) {
                LinkTable.distance(
                    measured: sessions.roundTrip(to: $0), from: gossip.ownState.coordinate,
                    to: gossip.known[$0]?.signed.state.coordinate)
            }
        }
        var found = holders(of: pieceIndex)
        // Pieces that are on a disk but not loaded are not announced.
        found += circlePeers(for: model).filter { !found.contains($0) }
        // An importer that gave its layers away keeps the vision encoder with the embedding.
        if pieceIndex == catalog[model]?.manifest.manifest.visionIndex {
            found += holders(of: 0).filter { !found.contains($0) }
        }
        return found
    }

    private mutating func fetch(
        _ piece: PieceEntry, _ status: PieceStatus, from sources: [NodeID], at now: Instant
    ) {
        var digests: [Digest]?
        var present: [Int] = []
        if case .partial(let known, let chunks) = status {
            (digests, present) = (known, chunks)
            prepare(piece, chunkDigests: known)
        }
        pieceCore.fetch(
            piece, from: sources, knownChunkDigests: digests, presentChunks: present, at: now,
            into: &outgoing)
    }

    /// Asks the driver to reserve disk space for a piece. The download ends if that fails.
    private mutating func prepare(_ piece: PieceEntry, chunkDigests: [Digest]) {
        emit(.storeChunkList(piece, chunkDigests))
        emit(.readChunkList(pieceCore.checkList(of: piece.root), piece))
    }
}

extension PieceCore {
    /// Looks up a model's manifest by name or digest among those that are already in memory.
    fileprivate func manifest(matching query: ManifestQuery) -> SignedManifest? {
        switch query {
        case .digest(let digest): manifest(digest)
        case .name(let name): manifests(named: name).first
        }
    }
}
