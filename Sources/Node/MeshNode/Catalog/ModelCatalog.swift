internal import Circle
package import Placement
package import Primitives
package import Wire

/// Tracks a node's models from manifest to loaded layers, and decides what to download, load,
/// evict and advertise.
///
/// The catalog performs no I/O and calls no other core. Its methods return the `CatalogEvent`s that
/// the caller must apply.
package struct ModelCatalog: Sendable {
    /// Returns the number of peers that can supply a piece.
    package typealias HolderCount = (_ model: Digest, _ pieceIndex: Int) -> Int

    /// The searches for the manifests of models that this node wants but doesn't have yet.
    var searches = ManifestSearches()
    /// The bytes of pieces that the node stores for an import, which belong to no model yet.
    var depositedByteCount: UInt64 = 0
    /// The bytes that may still be downloaded today, if layer placement has to respect that.
    var downloadBudget = UInt64.max
    private var models = OrderedTable<Digest, ModelEntry>()
    /// The bytes that each discarded model has left on disk.
    private var discarded = OrderedTable<Digest, UInt64>()
    private var adSequence: UInt64
    var diskByteLimit: UInt64?

    /// Creates an empty catalog of a node's models.
    ///
    /// - Parameters:
    ///   - diskByteLimit: The disk quota for downloaded pieces, or nil for no limit.
    ///   - firstSequence: Provider records are numbered upward from here.
    package init(diskByteLimit: UInt64?, firstSequence: UInt64) {
        self.diskByteLimit = diskByteLimit
        adSequence = firstSequence
    }

    // MARK: queries

    subscript(model: Digest) -> ModelEntry? { models[model] }
    var digests: [Digest] { models.keys }
    /// The state of each of this node's models, ordered by digest.
    var entries: [ModelEntry] { models.values }
    var servedEntries: [ModelEntry] { models.values.filter(\.isServed) }
    var hasLoadedLayers: Bool { models.values.contains { $0.loaded != nil } }
    /// Whether any layers are being downloaded or loaded.
    package var isBusy: Bool { models.values.contains { $0.work != .none } }

    /// Whether a model piece has yet to be downloaded, either for layers that the node chose to
    /// hold or because the driver requested it.
    package func awaits(pieceIndex: Int, of model: Digest) -> Bool {
        guard let entry = models[model], entry.pieces[pieceIndex] != .complete else { return false }
        return entry.isFetching(piece: pieceIndex) || entry.requestedPieces.contains(pieceIndex)
    }

    /// Every model piece that the node still has to download.
    var awaitedPieces: [(model: Digest, index: Int, piece: PieceEntry)] {
        var awaited: [(model: Digest, index: Int, piece: PieceEntry)] = []
        for (model, entry) in zip(models.keys, models.values) {
            var wanted = entry.requestedPieces
            if case .fetching(let layers) = entry.work { wanted += layers.pieceIndices }
            for index in wanted where entry.pieces[index] != .complete {
                awaited.append((model, index, entry.piece(index)))
            }
        }
        return awaited
    }

    /// Whether the next download has to wait for more budget.
    var isOverBudget: Bool { awaitedPieces.first?.piece.byteCount ?? 0 > downloadBudget }

    /// Whether a piece without a manifest fits in the disk quota. One that is at least partly on
    /// disk as part of a model is counted already.
    func hasRoom(forDeposit piece: PieceEntry) -> Bool { hasRoom(for: [piece]) }

    func hasRoom(for pieces: [PieceEntry]) -> Bool {
        let new = pieces.filter { piece in
            !places(of: piece.root).contains {
                models[$0.model]?.takesSpace(piece: $0.index) == true
            }
        }
        return new.isEmpty
            || new.reduce(downloadedByteCount) { $0 + $1.byteCount } <= diskByteLimit ?? .max
    }

    func piece(withRoot root: Digest) -> PieceEntry? {
        places(of: root).first.flatMap { models[$0.model]?.piece($0.index) }
    }

    /// The models that contain the piece with a given hash, and its index in each. Several models
    /// can share a piece.
    func places(of root: Digest) -> [(model: Digest, index: Int)] {
        zip(models.keys, models.values).flatMap { model, entry in
            entry.pieces.indices.filter { entry.piece($0).root == root }.map { (model, $0) }
        }
    }

    /// The event that tells layer placement which layers of a model are on disk, and so need no
    /// download.
    func diskReport(of model: Digest) -> [CatalogEvent] {
        guard let entry = models[model] else { return [] }
        let layers = entry.pieces[1...entry.manifest.manifest.layerCount]
        return [.layers(.onDisk(model: model, layers.map { $0 == .complete }))]
    }

    // MARK: models

    /// Adds a model to a node's catalog, unless that is full. Adding a known model again can only
    /// make the node start serving it. The same weights are served only once, under any name.
    package mutating func add(
        _ manifest: SignedManifest, pieces: [PieceStatus], isServed: Bool, isKept: Bool,
        isShared: Bool = false
    ) -> [CatalogEvent] {
        let digest = manifest.manifest.digest
        let isServed =
            isServed
            && !servedEntries.contains {
                $0.manifest.manifest.hasSameLayers(as: manifest.manifest)
            }
        precondition(pieces.count == manifest.manifest.pieces.count)
        guard models.count < Limits.modelsPerNode || models.contains(digest) else { return [] }
        var events: [CatalogEvent] = [.offerManifest(manifest)]
        for (piece, status) in zip(manifest.manifest.pieces, pieces) where status == .complete {
            events.append(.offerPiece(piece))
        }
        discarded[digest] = nil
        let wasServed = models[digest]?.isServed ?? false
        if models[digest] == nil {
            models[digest] = ModelEntry(
                manifest: manifest, pieces: pieces, isServed: isServed, isKept: isKept,
                isShared: isShared)
        }
        models.update(digest) { entry in
            entry.isServed = entry.isServed || isServed
            entry.isKept = entry.isKept || isKept
            entry.isShared = entry.isShared && (isShared || !isServed)
            // Another process may have stored pieces in the meantime.
            for index in entry.pieces.indices where entry.pieces[index] != .complete {
                entry.pieces[index] = pieces[index]
            }
        }
        if isServed, !wasServed { events.append(.layers(.serve(manifest.manifest))) }
        return events + diskReport(of: digest) + [.changed]
    }

    /// Adds or refreshes a model whose manifest the driver has stored on disk, and ends the
    /// searches for that manifest.
    ///
    /// - Parameter shared: What the circle wants of the model, if anything.
    mutating func manifestStored(
        _ manifest: SignedManifest, pieces: [PieceStatus], isKept: Bool,
        shared: Claim?
    ) -> [CatalogEvent] {
        let isConfigured = searches.finish(with: manifest.manifest)
        return add(
            manifest, pieces: pieces, isServed: isConfigured || shared?.isServed == true,
            isKept: isKept, isShared: shared != nil && !isConfigured)
    }

    /// Leaves it to the circle whether a configured model is served.
    mutating func share(_ model: Digest) { models.update(model) { $0.isShared = true } }

    /// Marks a model as no longer served. Its pieces stay available to peers.
    mutating func stopServing(_ model: Digest) -> [CatalogEvent] {
        models.update(model) { $0.isServed = false }
        return [.changed]
    }

    /// The bytes of downloaded pieces that count toward the disk quota.
    var downloadedByteCount: UInt64 {
        models.values.reduce(discarded.values.reduce(depositedByteCount, +)) {
            $0 + $1.downloadedByteCount
        }
    }

    /// Forgets a model that is not served. Its pieces stay on disk, where they may be the only
    /// copy, and keep counting toward the quota.
    mutating func discard(_ model: Digest) -> [CatalogEvent] {
        guard let entry = models.remove(model) else { return [] }
        if discarded.count < Limits.circlePinCount { discarded[model] = entry.downloadedByteCount }
        return entry.manifest.manifest.pieces.filter { places(of: $0.root).isEmpty }
            .map(CatalogEvent.withdrawPiece) + [.changed]
    }

    /// Forgets a model that is not served, and whose pieces are leaving the disk.
    mutating func delete(_ model: Digest) -> [CatalogEvent] {
        defer { discarded[model] = nil }
        return discard(model)
    }

    mutating func remove(_ model: Digest) -> [CatalogEvent] {
        models[model] = nil
        return [.changed]
    }

    // MARK: layers

    /// Starts downloading and loading the layers that placement chose for this node. A load in
    /// progress finishes first.
    package mutating func hold(_ layers: LayerRange, of model: Digest, holderCount: HolderCount)
        -> [CatalogEvent]
    {
        guard let entry = models[model] else { return [] }
        models.update(model) { $0.chosen = layers }
        return [.log(.chosen(model: entry.name, layers)), .changed]
            + advance(model, holderCount: holderCount)
    }

    /// Unloads a model's layers, and abandons any that were to be downloaded or loaded next.
    mutating func release(_ model: Digest) -> [CatalogEvent] {
        guard let entry = models[model] else { return [] }
        models.update(model) { ($0.loaded, $0.chosen, $0.work) = (nil, nil, .none) }
        return [
            abandonFetches(of: entry, except: LayerRange(0, 0)),
            .log(.released(model: entry.name)), .layers(.unload(model: model)), .changed,
        ]
    }

    /// Loads layers that are on disk for a client's own requests, unless that is in vain.
    mutating func loadOwnLayers(_ layers: LayerRange, of model: Digest) -> [CatalogEvent] {
        models[model]?.wouldGain(by: layers) == true ? load(layers, of: model) : []
    }

    /// Unloads the layers of a model that a client has loaded, or is loading, for its own requests.
    mutating func unloadOwnLayers(of model: Digest) -> [CatalogEvent] {
        guard let entry = models[model], entry.loaded != nil || entry.isLoading else { return [] }
        models.update(model) {
            $0.loaded = nil
            $0.work = .none
        }
        return [.layers(.unload(model: model))]
    }

    /// Records the result of loading a model's layers into memory. `layerMicroseconds` is the time
    /// per layer and token, or nil if loading failed.
    package mutating func layersLoaded(
        _ layers: LayerRange, of model: Digest, layerMicroseconds: Int?, holderCount: HolderCount
    ) -> [CatalogEvent] {
        guard let entry = models[model], entry.work == .loading(layers) else { return [] }
        models.update(model) { entry in
            entry.work = .none
            guard let layerMicroseconds else { return }
            (entry.loaded, entry.layerMicroseconds) = (layers, layerMicroseconds)
        }
        let line: NodeLogEntry =
            layerMicroseconds == nil
            ? .loadFailed(model: entry.name, layers) : .ready(model: entry.name, layers)
        let events: [CatalogEvent] = [
            .layers(.loadFinished(model: model, layers, layerMicroseconds: layerMicroseconds)),
            .log(line), .changed,
        ]
        return events + advance(model, holderCount: holderCount)
    }

    /// Corrects the time per layer and token of a model's loaded layers.
    mutating func setLayerTime(microseconds: Int, of model: Digest) {
        models.update(model) { $0.layerMicroseconds = microseconds }
    }

    /// Stops downloading and loading layers for all models that the node serves. Downloads that the
    /// driver requested continue.
    mutating func suspendServedModels() -> [CatalogEvent] {
        var events: [CatalogEvent] = []
        for (model, entry) in zip(models.keys, models.values) where entry.isServed {
            events.append(abandonFetches(of: entry, except: LayerRange(0, 0)))
            models.update(model) { $0.work = .none }
        }
        return events
    }

    /// Takes the next step toward holding the layers that placement chose: downloads their missing
    /// pieces, or loads them.
    private mutating func advance(_ model: Digest, holderCount: HolderCount) -> [CatalogEvent] {
        if let entry = models[model], case .fetching(let layers) = entry.work {
            let chosen = entry.chosen ?? layers
            guard chosen != layers || entry.isComplete(layers) else { return [] }
            // A newer choice wins at once, because a layer can be gigabytes.
            models.update(model) { ($0.work, $0.chosen) = (.none, chosen) }
        }
        guard let entry = models[model], entry.work == .none, let chosen = entry.chosen else {
            return []
        }
        models.update(model) { $0.chosen = nil }
        var events = [abandonFetches(of: entry, except: chosen)]
        guard chosen != entry.loaded else { return events }
        if entry.isComplete(chosen) { return events + load(chosen, of: model) }
        guard let victims = victims(toFit: chosen, of: model, holderCount: holderCount) else {
            return events + [
                .log(.diskFull(model: entry.name)), .layers(.unavailable(model: model)), .changed,
            ]
        }
        events += evict(victims)
        models.update(model) { $0.work = .fetching(chosen) }
        let missing = chosen.pieceIndices.filter { entry.pieces[$0] != .complete }
        events.append(.log(.fetching(model: entry.name, pieceCount: missing.count)))
        return events
            + missing.map {
                .fetchPiece(model: model, index: $0, entry.piece($0), entry.pieces[$0])
            }
    }

    private mutating func load(_ layers: LayerRange, of model: Digest) -> [CatalogEvent] {
        models.update(model) { ($0.chosen, $0.work) = (nil, .loading(layers)) }
        return [.layers(.load(model: model, layers))]
    }

    /// Cancels the download of every piece of a model that neither the given layers, the driver nor
    /// another model needs.
    private func abandonFetches(of entry: ModelEntry, except layers: LayerRange) -> CatalogEvent {
        let unwanted = entry.pieces.indices.filter {
            !layers.contains($0 - 1) && !entry.requestedPieces.contains($0)
        }
        // A model shares its layers with its import without the vision encoder.
        let digest = entry.manifest.manifest.digest
        let shared = Set(awaitedPieces.filter { $0.model != digest }.map(\.piece.root))
        let pieces = unwanted.map(entry.piece).filter { !shared.contains($0.root) }
        return .abandonFetches(pieces, entry.manifest)
    }

    // MARK: pieces

    /// Downloads the embedding and output head of a model whose layers are loaded, if the disk
    /// quota allows. It tries once.
    mutating func seekEnds(of model: Digest, holderCount: HolderCount) -> [CatalogEvent] {
        guard let entry = models[model], entry.loaded != nil, !entry.hasSoughtEnds,
            entry.pieces[0] != .complete, hasRoom(forDeposit: entry.piece(0)),
            holderCount(model, 0) > 0
        else { return [] }
        models.update(model) { $0.hasSoughtEnds = true }
        return requestPiece(0, of: model)
    }

    /// Requests the download of a model piece on behalf of the driver. Returns no events if the
    /// piece is unknown.
    package mutating func requestPiece(_ index: Int, of model: Digest) -> [CatalogEvent] {
        guard let entry = models[model], index < entry.pieces.count else { return [] }
        if entry.pieces[index] == .complete { return [.pieceReady(model: model, index: index)] }
        models.update(model) { $0.requestedPieces.append(index) }
        return [.fetchPiece(model: model, index: index, entry.piece(index), entry.pieces[index])]
    }

    /// Records whether all chunks of a downloaded piece reached the disk.
    package mutating func pieceStored(
        _ index: Int, of model: Digest, isWhole: Bool, holderCount: HolderCount
    ) -> [CatalogEvent] {
        guard let entry = models[model], index < entry.pieces.count else { return [] }
        models.update(model) { $0.pieces[index] = isWhole ? .complete : .absent }
        var events = diskReport(of: model)
        if isWhole {
            events.insert(.offerPiece(entry.piece(index)), at: 0)
            if endRequest(for: index, of: model) {
                events.append(.pieceReady(model: model, index: index))
            }
            events += advance(model, holderCount: holderCount)
        } else {
            events += fetchFailed(index, of: model) + [.rescan(entry.manifest)]
        }
        return events + [.changed]
    }

    /// Stops offering model pieces that were considered complete but are missing or damaged on
    /// disk. Returns no events if `pieces` doesn't describe a known model.
    mutating func piecesFound(_ pieces: [PieceStatus], of model: Digest) -> [CatalogEvent] {
        guard let entry = models[model], pieces.count == entry.pieces.count else { return [] }
        var events: [CatalogEvent] = []
        for index in pieces.indices
        where entry.pieces[index] == .complete && pieces[index] != .complete {
            models.update(model) { $0.pieces[index] = pieces[index] }
            events.append(.withdrawPiece(entry.piece(index)))
        }
        return events + diskReport(of: model) + [.changed]
    }

    /// Handles the download of a model piece that failed because peers could not supply it.
    mutating func fetchFailed(root: Digest) -> [CatalogEvent] {
        var events: [CatalogEvent] = [.log(.chunkRefused(root: root))]
        for (model, index) in places(of: root) { events += fetchFailed(index, of: model) }
        return events
    }

    /// Handles a model piece that the disk has no room for. Nothing more is downloaded for its
    /// layer range until placement retries.
    mutating func diskRefused(root: Digest) -> [CatalogEvent] {
        var events: [CatalogEvent] = []
        for (model, index) in places(of: root) {
            guard let entry = models[model] else { continue }
            if case .fetching(let layers) = entry.work, layers.contains(index - 1) {
                for other in layers.pieceIndices where !entry.requestedPieces.contains(other) {
                    events.append(.cancelFetch(entry.piece(other)))
                }
            }
            // Only the first refusal in a layer range is logged.
            if entry.isFetching(piece: index) || entry.requestedPieces.contains(index) {
                events.append(.log(.diskFull(model: entry.name)))
            }
            events += fetchFailed(index, of: model)
        }
        return events
    }

    private mutating func fetchFailed(_ index: Int, of model: Digest) -> [CatalogEvent] {
        guard let entry = models[model] else { return [] }
        let (isRequested, isChosen) = (
            endRequest(for: index, of: model), entry.isFetching(piece: index)
        )
        var events: [CatalogEvent] = isRequested ? [.pieceFailed(model: model, index: index)] : []
        if isChosen || isRequested { events.append(.rescan(entry.manifest)) }
        guard isChosen else { return events }
        models.update(model) { $0.work = .none }
        return events + [.layers(.unavailable(model: model)), .changed]
    }

    /// Ends the driver's request to download a model piece, and returns whether there was one.
    private mutating func endRequest(for index: Int, of model: Digest) -> Bool {
        guard models[model]?.requestedPieces.contains(index) == true else { return false }
        models.update(model) { $0.requestedPieces.removeAll { $0 == index } }
        return true
    }
}

// MARK: eviction

extension ModelCatalog {
    /// A fully downloaded model piece that may be deleted to stay within the disk quota.
    private struct Victim {
        var model: Digest
        var index: Int
        var piece: PieceEntry
        var holderCount: Int
    }

    /// The disk space that layer placement may plan with for each model that the node serves. Empty
    /// if there is no disk quota.
    package func diskRooms(holderCount: HolderCount) -> [(model: Digest, room: DiskRoom)] {
        guard let limit = diskByteLimit, let first = models.keys.first else { return [] }
        let awaited = awaitedPieces.reduce(0) { $0 + $1.piece.byteCount }
        let affordable = downloadBudget - min(downloadBudget, awaited)
        // Eviction gains nothing if the budget can't even fill the free space.
        let evictable =
            affordable < limit - min(limit, downloadedByteCount)
            ? []
            : evictablePieces(
                except: LayerRange(0, 0), of: first, holderCount: holderCount)
        let fixed = downloadedByteCount - evictable.reduce(0) { $0 + $1.piece.byteCount }
        return zip(models.keys, models.values).filter(\.1.isServed).map { model, entry in
            let counts = (1...entry.manifest.manifest.layerCount).map { index in
                let isFixed =
                    entry.takesSpace(piece: index)
                    && !evictable.contains { $0.model == model && $0.index == index }
                return isFixed ? 0 : entry.piece(index).byteCount
            }
            let room = min(limit - min(limit, fixed), affordable)
            return (model, DiskRoom(byteCount: room, layerByteCounts: counts))
        }
    }

    /// Deletes a model's last layers, whoever else has them, until its embedding and output head
    /// fit in the disk quota. Returns nil if they wouldn't. The caller must release the layers.
    mutating func evictLayers(forEndsOf model: Digest) -> [CatalogEvent]? {
        guard let limit = diskByteLimit, let entry = models[model], entry.work == .none else {
            return nil
        }
        var (victims, byteCount) = ([Victim](), downloadedByteCount + entry.piece(0).byteCount)
        for index in entry.pieces.indices.reversed() where byteCount > limit {
            let piece = entry.piece(index)
            guard entry.pieces[index] == .complete, places(of: piece.root).count == 1 else {
                continue
            }
            victims.append(Victim(model: model, index: index, piece: piece, holderCount: 0))
            byteCount -= piece.byteCount
        }
        return byteCount <= limit ? evict(victims) : nil
    }

    /// The pieces to evict so that the missing pieces of `layers` fit in the disk quota, or nil if
    /// eviction can't free enough.
    private func victims(toFit layers: LayerRange, of model: Digest, holderCount: HolderCount)
        -> [Victim]?
    {
        guard let limit = diskByteLimit, let entry = models[model] else { return [] }
        var byteCount = downloadedByteCount
        for index in layers.pieceIndices where !entry.takesSpace(piece: index) {
            byteCount += entry.piece(index).byteCount
        }
        guard byteCount > limit else { return [] }
        var victims: [Victim] = []
        for victim in evictablePieces(except: layers, of: model, holderCount: holderCount) {
            victims.append(victim)
            byteCount -= victim.piece.byteCount
            if byteCount <= limit { return victims }
        }
        return nil
    }

    /// The model pieces that may be deleted from disk: unused ones that at least two peers hold,
    /// most replicated first. Requiring two leaves a copy even if two nodes evict at the same
    /// moment.
    private func evictablePieces(
        except layers: LayerRange, of model: Digest, holderCount: HolderCount
    ) -> [Victim] {
        var found: [Victim] = []
        for (digest, entry) in zip(models.keys, models.values) where !entry.isKept {
            for index in entry.pieces.indices where entry.pieces[index] == .complete {
                if digest == model, layers.contains(index - 1) { continue }
                let piece = entry.piece(index)
                guard !entry.uses(piece: index), places(of: piece.root).count == 1 else { continue }
                let count = holderCount(digest, index)
                guard count >= 2 else { continue }
                found.append(Victim(model: digest, index: index, piece: piece, holderCount: count))
            }
        }
        // Ties keep the order of models and pieces.
        return found.enumerated().sorted {
            ($1.element.holderCount, $0.offset) < ($0.element.holderCount, $1.offset)
        }.map(\.element)
    }

    private mutating func evict(_ victims: [Victim]) -> [CatalogEvent] {
        guard !victims.isEmpty else { return [] }
        var events: [CatalogEvent] = []
        for victim in victims {
            models.update(victim.model) { $0.pieces[victim.index] = .absent }
            events += [.withdrawPiece(victim.piece), .removePiece(victim.piece)]
        }
        for (model, entry) in zip(models.keys, models.values) {
            let count = victims.count { $0.model == model }
            guard count > 0 else { continue }
            events += [.log(.evicted(model: entry.name, pieceCount: count))] + diskReport(of: model)
        }
        return events + [.changed]
    }
}

// MARK: announcements

extension ModelCatalog {
    /// The models, with their loaded layers, for which this node publishes provider records in the
    /// DHT. On a metered connection, a model that is only on disk is not advertised.
    func advertisableHoldings(isMetered: Bool) -> [Holding] {
        models.values.filter { $0.loaded != nil || ($0.hasAllPieces && !isMetered) }.map(\.holding)
    }

    /// Decides whether to publish a provider record for a model now, and returns its sequence
    /// number and DHT keys.
    ///
    /// A change in what the node holds is always published. Otherwise, if the swarm has more
    /// holders than one DHT key can list, a different random subset of them publishes each time.
    /// Only their records must reach the keys.
    ///
    /// - Parameter mayBeRare: Whether the node publishes in any case, because its neighborhood may
    ///   have all the holders.
    package mutating func advertise(
        _ model: Digest, expectedHolderCount: Int, mayBeRare: Bool = false,
        random: inout SeededRandom
    ) -> (sequence: UInt64, topics: [NodeID], isOptional: Bool)? {
        guard let entry = models[model] else { return nil }
        let holding = entry.holding
        let hasChanged = entry.advertised.map { $0 != holding } ?? false
        let isDrawn = random.below(max(expectedHolderCount, 1)) < NodeSettings.advertisersPerLayer
        guard isDrawn || hasChanged || mayBeRare else { return nil }
        adSequence += 1
        var topics = Topic.layers(of: holding)
        // A search by digest looks under the first block.
        let first = Topic.layers(of: model, block: 0)
        if holding.hasAllPieces, mayBeRare || expectedHolderCount <= 1, !topics.contains(first) {
            topics.append(first)
        }
        // Publishing under the previous topics too overwrites the stale records there.
        let stale = entry.adTopics.filter { !topics.contains($0) }
        models.update(model) { ($0.adTopics, $0.advertised) = (topics, holding) }
        return (adSequence, topics + stale + [Topic.name(entry.name)], !isDrawn)
    }

    /// Writes the models' layers, demand, memory use and speed into the state that a node gossips.
    ///
    /// - Parameters:
    ///   - memory: Returns the memory that layers of a model take, if placement knows the model.
    ///   - pendingLayers: Returns the layers of a model that placement has chosen or announced, or
    ///     is about to release.
    package func describe(
        in state: inout NodeState, memory: (Digest, LayerRange) -> UInt64? = { _, _ in nil },
        pendingLayers: (Digest) -> LayerRange?
    ) {
        let entries = models.values.filter { $0.isServed || $0.hasAllPieces || $0.loaded != nil }
        state.holdings = entries.map(\.holding)
        state.demands = entries.map(\.demand.told)
        state.pending = state.holdings.compactMap { holding in
            guard let layers = pendingLayers(holding.model) else { return nil }
            var pending = holding
            pending.layers = layers
            return pending
        }
        let used = entries.reduce(UInt64(0)) { sum, entry in
            let own = entry.loaded.flatMap { memory(entry.holding.model, $0) }
            return sum + (own ?? entry.loadedByteCount)
        }
        state.memoryUsedMebibytes = Int((used + 0xF_FFFF) >> 20)
        state.layerMicroseconds = entries.map(\.layerMicroseconds).max() ?? 0
    }

    /// Records that a request has started on a model. A node that serves several models announces
    /// even the briefest use, so that its neighbors know which was used least recently.
    mutating func noteUse(of model: Digest) {
        guard models.values.count(where: \.isServed) > 1 else { return }
        models.update(model) { $0.demand.hasUntoldUse = true }
    }

    /// Samples the number of requests that are running on a model. Returns whether that is news.
    mutating func measureDemand(of model: Digest, activeRequestCount: Int) -> Bool {
        var hasChanged = false
        models.update(model) { hasChanged = $0.demand.measure(activeRequestCount) }
        return hasChanged
    }
}
