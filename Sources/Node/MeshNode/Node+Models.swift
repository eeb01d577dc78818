internal import Gossip
internal import Identity
internal import Kademlia
public import Pieces
internal import Pipelines
internal import Placement
public import Primitives
public import Wire

/// From a model's manifest to layers in memory: what the shell says.
extension Node {
    /// The store has this model: its pieces can be given away, and, where `isServed`, the node
    /// chooses layers to hold. What `isKept` never makes room for other pieces.
    public mutating func addModel(
        _ manifest: SignedManifest, pieces: [PieceStatus], isServed: Bool, isKept: Bool = true,
        at now: Instant, into outbox: inout Outbox
    ) {
        accept(manifest, pieces: pieces, isServed: isServed, isKept: isKept, at: now)
        settle(at: now, into: &outbox)
    }

    /// Looks for a model by name or digest among the peers; `manifestFound` follows, and, where
    /// `isServed`, the node takes the pieces it chooses from its peers.
    public mutating func findModel(
        _ query: ManifestQuery, isServed: Bool, at now: Instant, into outbox: inout Outbox
    ) {
        if queries.count < Limits.modelsPerNode {
            queries.append(ManifestSearch(query: query, isServed: isServed, nextTry: now))
        }
        searchManifests(at: now)
        settle(at: now, into: &outbox)
    }

    /// Ends the search that `findModel` began.
    public mutating func stopFinding(_ query: ManifestQuery) {
        queries.removeAll { $0.query == query }
    }

    /// Forgets a model that nobody here asks any more: its layers leave the memory.
    public mutating func forgetModel(
        _ model: Digest, at now: Instant, into outbox: inout Outbox
    ) {
        if models[model]?.isServed == true { placement.unwant(model) }
        giveBackOwnLayers(of: model)
        settle(at: now, into: &outbox)
        models[model] = nil
        stateChanged = true
        settle(at: now, into: &outbox)
    }

    /// Answers `storeManifest` with what the disk has of the model's pieces.
    public mutating func manifestStored(
        _ model: Digest, pieces: [PieceStatus], at now: Instant, into outbox: inout Outbox
    ) {
        if let manifest = pieceCore.manifest(model) {
            let search = queries.first { $0.query.matches(manifest.manifest) }
            queries.removeAll { $0.query.matches(manifest.manifest) }
            refresh(model, pieces)
            accept(
                manifest, pieces: pieces, isServed: search?.isServed ?? false, isKept: false,
                at: now)
            emit(.manifestFound(manifest))
        }
        settle(at: now, into: &outbox)
    }

    /// Brings a piece to disk for the shell's own use: the ends, for a prompt.
    public mutating func fetch(
        model: Digest, pieceIndex: Int, at now: Instant, into outbox: inout Outbox
    ) {
        guard let entry = models[model], pieceIndex < entry.pieces.count else { return }
        if entry.pieces[pieceIndex] == .complete {
            emit(.pieceReady(model: model, pieceIndex: pieceIndex))
        } else {
            models.update(model) { $0.requestedPieces.append(pieceIndex) }
            fetchPiece(pieceIndex, of: model, at: now)
        }
        settle(at: now, into: &outbox)
    }

    /// Chunks of a piece that are still to come; nil where nothing is under way.
    public func missingChunkCount(ofPiece piece: PieceEntry) -> Int? {
        pieceCore.missingChunkCount(of: piece.root)
    }

    /// Whether a piece is still to come, for layers that were chosen or for the shell.
    public func awaits(pieceIndex: Int, of model: Digest) -> Bool {
        guard let entry = models[model], entry.pieces[pieceIndex] != .complete else { return false }
        if case .fetching(let layers) = entry.work, layers.contains(pieceIndex - 1) { return true }
        return entry.requestedPieces.contains(pieceIndex)
    }

    /// Answers `completePiece`; nil where the disk failed.
    public mutating func pieceStored(
        model: Digest, pieceIndex: Int, isWhole: Bool, at now: Instant, into outbox: inout Outbox
    ) {
        if let entry = models[model], pieceIndex < entry.pieces.count {
            models.update(model) { $0.pieces[pieceIndex] = isWhole ? .complete : .absent }
            let piece = entry.manifest.manifest.pieces[pieceIndex]
            if isWhole { pieceCore.offer(root: piece.root, chunkCount: piece.chunkCount) }
            tellDisk(model)
            if isWhole {
                answerShell(model, pieceIndex, isWhole: true)
                continueWork(on: model, at: now)
            } else {
                // Some chunks could not be written.
                fetchFailed(pieceIndex, of: model, at: now)
                emit(.storeManifest(entry.manifest))
            }
            stateChanged = true
        }
        settle(at: now, into: &outbox)
    }

    /// Answers `load`: how long one layer takes for one position, or nil where it failed.
    public mutating func layersLoaded(
        model: Digest, layers: LayerRange, layerMicroseconds: Int?, at now: Instant,
        into outbox: inout Outbox
    ) {
        if let entry = models[model], entry.work == .loading(layers) {
            models.update(model) { entry in
                entry.work = .none
                guard let layerMicroseconds else { return }
                entry.loaded = layers
                entry.layerMicroseconds = layerMicroseconds
            }
            if layerMicroseconds == nil {
                placement.loadFailed(model: model, at: now)
                note(.loadFailed(model: entry.name, layers))
            } else {
                placement.held(
                    model: model, layers: layers, layerMicroseconds: layerMicroseconds ?? 0,
                    at: now)
                note(.ready(model: entry.name, layers))
                deadlines.publish = min(deadlines.publish, now + NodeSettings.adGatherTime)
            }
            stateChanged = true
            // A visitor hears of its own layers by nobody else.
            if isTransient { neighborsChanged = true }
            continueWork(on: model, at: now)
        }
        settle(at: now, into: &outbox)
    }

    /// Loaded layers can't be read any more: they are given back, and chosen anew.
    public mutating func layersLost(model: Digest, at now: Instant, into outbox: inout Outbox) {
        guard let entry = models[model] else { return }
        note(.layersLost(model: entry.name))
        giveBackOwnLayers(of: model)
        if entry.isServed, presence == .idle {
            placement.unwant(model)
            placement.want(WantedModel(entry.manifest.manifest), at: now)
            tellDisk(model)
        }
        stateChanged = true
        settle(at: now, into: &outbox)
    }

    /// What the disk has, after layers could not be loaded: pieces that were taken for complete
    /// and are not will be fetched again.
    public mutating func piecesFound(
        of model: Digest, _ pieces: [PieceStatus], at now: Instant, into outbox: inout Outbox
    ) {
        guard let entry = models[model], pieces.count == entry.pieces.count else { return }
        for index in pieces.indices
        where entry.pieces[index] == .complete && pieces[index] != .complete {
            models.update(model) { $0.pieces[index] = pieces[index] }
            pieceCore.withdraw(root: entry.manifest.manifest.pieces[index].root)
        }
        tellDisk(model)
        stateChanged = true
        settle(at: now, into: &outbox)
    }

    /// How many bytes of pieces may still be fetched and given away; nil for any number.
    public mutating func setPieceBudget(
        byteCount: Int?, at now: Instant, into outbox: inout Outbox
    ) {
        pieceCore.setBudget(byteCount: byteCount, at: now, into: &outgoing)
        settle(at: now, into: &outbox)
    }

    public mutating func chunkRead(
        _ token: ReadToken, bytes: [UInt8]?, at now: Instant, into outbox: inout Outbox
    ) {
        pieceCore.chunkRead(token, bytes: bytes, at: now, into: &outgoing)
        settle(at: now, into: &outbox)
    }

    public mutating func chunkListRead(
        _ token: ReadToken, digests: [Digest]?, at now: Instant, into outbox: inout Outbox
    ) {
        pieceCore.chunkListRead(token, digests: digests, at: now, into: &outgoing)
        settle(at: now, into: &outbox)
    }
}

extension ManifestQuery {
    /// Sixty-four hexadecimal digits are a digest, everything else is a name.
    public init(_ text: String) {
        if let raw = Bytes32(hexadecimal: text) {
            self = .digest(Digest(raw))
        } else {
            self = .name(text)
        }
    }

    public func matches(_ manifest: ModelManifest) -> Bool {
        switch self {
        case .digest(let digest): manifest.digest == digest
        case .name(let name): manifest.name == name
        }
    }
}

extension WantedModel {
    init(_ manifest: ModelManifest) {
        self.init(
            model: manifest.digest, layerCount: manifest.layerCount,
            layerByteCounts: manifest.layerPieces.map(\.byteCount),
            endsByteCount: manifest.pieces[0].byteCount)
    }
}

/// From a model's manifest to layers in memory: pieces are fetched, given away and loaded.
extension Node {
    /// Asks neighbours, and through the DHT the holders it names, for manifests still wanted.
    mutating func searchManifests(at now: Instant) {
        for index in queries.indices where queries[index].nextTry <= now {
            queries[index].nextTry = now + NodeSettings.manifestSearchInterval
            let query = queries[index].query
            if let known = pieceCore.manifest(matching: query) {
                emit(.storeManifest(known))
                continue
            }
            let holders = gossip.known.values
                .filter { !$0.signed.state.holdings.isEmpty }.map(\.signed.record.id)
            let named = adHolders.holders.keys.filter { !holders.contains($0) }
            let asked = Array((named + holders).prefix(NodeSettings.manifestAskCount))
            pieceCore.findManifest(query, from: asked, at: now, into: &outgoing)
            queries[index].isDenied = false
            if case .name(let name) = query {
                queries[index].lookup = kademlia.findAds(
                    topic: Topic.name(name), wanted: NodeSettings.pieceSourceCount, urgent: true,
                    at: now, into: &outgoing)
            }
        }
    }

    /// Tells the shell of names that nobody knows, where there are models to know.
    mutating func tellMissingNames() {
        guard gossip.known.values.contains(where: { !$0.signed.state.holdings.isEmpty }) else {
            return
        }
        for index in queries.indices where queries[index].isDenied && queries[index].lookup == nil {
            queries[index].isDenied = false
            emit(.manifestMissing(queries[index].query))
        }
    }

    mutating func accept(
        _ manifest: SignedManifest, pieces: [PieceStatus], isServed: Bool, isKept: Bool,
        at now: Instant
    ) {
        let digest = manifest.manifest.digest
        precondition(pieces.count == manifest.manifest.pieces.count)
        guard models.count < Limits.modelsPerNode || models.contains(digest) else { return }
        pieceCore.offer(manifest)
        for (index, piece) in manifest.manifest.pieces.enumerated()
        where pieces[index] == .complete {
            pieceCore.offer(root: piece.root, chunkCount: piece.chunkCount)
        }
        let wasServed = models[digest]?.isServed ?? false
        if models[digest] == nil {
            models[digest] = ModelEntry(
                manifest: manifest, pieces: pieces, isServed: isServed, isKept: isKept)
        }
        models.update(digest) { $0.isServed = $0.isServed || isServed }
        if isServed, !wasServed, presence == .idle {
            placement.want(WantedModel(manifest.manifest), at: now)
        }
        tellDisk(digest)
        stateChanged = true
    }

    /// The next thing to do for a model: nothing, fetch what is missing, or load what is there.
    mutating func continueWork(on model: Digest, at now: Instant) {
        if case .fetching(let layers)? = models[model]?.work {
            let chosen = models[model]?.chosen ?? layers
            guard chosen != layers || models[model]?.isComplete(layers) == true else { return }
            // What was chosen since counts: at gigabytes a layer the old choice is not waited for.
            models.update(model) { entry in
                entry.work = .none
                entry.chosen = chosen
            }
        }
        guard let entry = models[model], entry.work == .none, let chosen = entry.chosen else {
            return
        }
        stopFetching(model, but: chosen)
        guard chosen != entry.loaded else {
            models.update(model) { $0.chosen = nil }
            return
        }
        if entry.isComplete(chosen) {
            load(chosen, of: model)
            return
        }
        guard makeRoom(for: chosen, of: model, at: now) else {
            note(.diskFull(model: entry.name))
            models.update(model) { $0.chosen = nil }
            placement.loadFailed(model: model, at: now)
            stateChanged = true
            return
        }
        models.update(model) { entry in
            entry.chosen = nil
            entry.work = .fetching(chosen)
        }
        let missing = chosen.range.map { $0 + 1 }.filter { entry.pieces[$0] != .complete }
        note(.fetching(model: entry.name, pieceCount: missing.count))
        for index in missing { fetchPiece(index, of: model, at: now) }
    }

    /// Stops fetching every piece that neither these layers nor the shell need. What came of them
    /// is looked up on the disk, so that it need not come again.
    mutating func stopFetching(_ model: Digest, but layers: LayerRange) {
        guard let entry = models[model] else { return }
        let pieces = entry.manifest.manifest.pieces
        let unwanted = pieces.indices.filter { index in
            !layers.contains(index - 1) && !entry.requestedPieces.contains(index)
                && pieceCore.missingChunkCount(of: pieces[index].root) != nil
        }
        for index in unwanted { pieceCore.cancel(root: pieces[index].root) }
        if !unwanted.isEmpty { emit(.storeManifest(entry.manifest)) }
    }

    mutating func load(_ layers: LayerRange, of model: Digest) {
        models.update(model) { entry in
            entry.chosen = nil
            entry.work = .loading(layers)
        }
        emit(.load(model: model, layers: layers))
    }

    mutating func fetchPiece(_ index: Int, of model: Digest, at now: Instant) {
        guard let entry = models[model] else { return }
        var digests: [Digest]?
        var present: [Int] = []
        if case .partial(let known, let chunks) = entry.pieces[index] {
            digests = known
            present = chunks
            prepare(entry.manifest.manifest.pieces[index], chunkDigests: known)
        }
        pieceCore.fetch(
            entry.manifest.manifest.pieces[index], from: sources(of: index, model, at: now),
            knownChunkDigests: digests, presentChunks: present, at: now, into: &outgoing)
    }

    /// Has the disk make room for a piece; the fetch ends where it can't.
    private mutating func prepare(_ piece: PieceEntry, chunkDigests: [Digest]) {
        emit(.storeChunkList(piece, chunkDigests))
        emit(.readChunkList(pieceCore.checkList(of: piece.root), piece))
    }

    /// What the disk has of pieces that are not complete.
    private mutating func refresh(_ model: Digest, _ pieces: [PieceStatus]) {
        models.update(model) { entry in
            for index in entry.pieces.indices where entry.pieces[index] != .complete {
                entry.pieces[index] = pieces[index]
            }
        }
    }

    /// Peers that have a piece, nearest first.
    func sources(of pieceIndex: Int, _ model: Digest, at now: Instant) -> [NodeID] {
        func has(_ holding: Holding) -> Bool {
            if holding.hasAllPieces { return true }
            return pieceIndex == 0 ? holding.hasEnds : holding.layers.contains(pieceIndex - 1)
        }
        var found: [(id: NodeID, microseconds: Int)] = []
        for known in gossip.known.values {
            guard let holding = known.signed.state.holding(of: model), has(holding) else {
                continue
            }
            let id = known.signed.record.id
            found.append((id, roundTripMicroseconds(id)))
        }
        for ad in adHolders.ads(for: model, at: now) where has(ad.holding) {
            guard !found.contains(where: { $0.id == ad.record.id }) else { continue }
            found.append((ad.record.id, NodeSettings.unknownRoundTripMicroseconds))
        }
        found.sort { ($0.microseconds, $0.id) < ($1.microseconds, $1.id) }
        return found.map(\.id).filter { $0 != id }.prefix(NodeSettings.pieceSourceCount).map { $0 }
    }

    /// Newly learnt holders may have what is being fetched.
    mutating func offerSources(at now: Instant) {
        for (model, entry) in zip(models.keys, models.values) {
            var wanted = entry.requestedPieces
            if case .fetching(let layers) = entry.work { wanted += layers.range.map { $0 + 1 } }
            for index in wanted where entry.pieces[index] != .complete {
                pieceCore.addSources(
                    sources(of: index, model, at: now),
                    for: entry.manifest.manifest.pieces[index].root, at: now, into: &outgoing)
            }
        }
    }

    mutating func handle(_ event: PieceEvent, at now: Instant) {
        switch event {
        case .manifestArrived(let manifest):
            // Kept in memory for its name; on disk only where somebody here asked for the model.
            guard queries.contains(where: { $0.query.matches(manifest.manifest) }) else {
                return pieceCore.keepHeard(manifest)
            }
            pieceCore.offer(manifest)
            emit(.storeManifest(manifest))
        case .manifestMissing(let query):
            for index in queries.indices where queries[index].query == query {
                queries[index].isDenied = true
            }
            tellMissingNames()
        case .readChunk(let token, let root, let index):
            if let piece = piece(root) {
                emit(.readChunk(token, piece, index: index))
            } else {
                pieceCore.chunkRead(token, bytes: nil, at: now, into: &outgoing)
            }
        case .readChunkList(let token, let root):
            if let piece = piece(root) {
                emit(.readChunkList(token, piece))
            } else {
                pieceCore.chunkListRead(token, digests: nil, at: now, into: &outgoing)
            }
        case .chunkListArrived(let root, let digests):
            if let piece = piece(root) { prepare(piece, chunkDigests: digests) }
        case .storeChunk(let root, let index, let bytes):
            if let piece = piece(root) { emit(.storeChunk(piece, index: index, bytes: bytes)) }
        case .pieceComplete(let root):
            for (model, index) in places(of: root) {
                guard let piece = piece(root) else { continue }
                emit(.completePiece(model: model, pieceIndex: index, piece))
            }
        case .fetchFailed(let root, .notStored):
            for (model, index) in places(of: root) { diskRefused(index, of: model, at: now) }
        case .fetchFailed(let root, _):
            note(.chunkRefused(root: root))
            for (model, index) in places(of: root) { fetchFailed(index, of: model, at: now) }
        }
    }

    /// The disk has no room for a piece: nothing more is fetched for these layers, until placement
    /// tries them again.
    private mutating func diskRefused(_ index: Int, of model: Digest, at now: Instant) {
        guard let entry = models[model] else { return }
        var isWanted = entry.requestedPieces.contains(index)
        if case .fetching(let layers) = entry.work, layers.contains(index - 1) {
            isWanted = true
            for other in layers.range.map({ $0 + 1 }) where !entry.requestedPieces.contains(other) {
                pieceCore.cancel(root: entry.manifest.manifest.pieces[other].root)
            }
        }
        // One line for all pieces of a window.
        if isWanted { note(.diskFull(model: entry.name)) }
        fetchFailed(index, of: model, at: now)
    }

    private mutating func fetchFailed(_ index: Int, of model: Digest, at now: Instant) {
        guard let entry = models[model] else { return }
        answerShell(model, index, isWhole: false)
        var isChosen = false
        if case .fetching(let layers) = entry.work { isChosen = layers.contains(index - 1) }
        // What has come of it is looked up on the disk, so that it need not come again.
        if isChosen || entry.requestedPieces.contains(index) {
            emit(.storeManifest(entry.manifest))
        }
        guard isChosen else { return }
        models.update(model) { $0.work = .none }
        placement.loadFailed(model: model, at: now)
        stateChanged = true
    }

    mutating func answerShell(_ model: Digest, _ index: Int, isWhole: Bool) {
        guard models[model]?.requestedPieces.contains(index) == true else { return }
        models.update(model) { $0.requestedPieces.removeAll { $0 == index } }
        emit(
            isWhole
                ? .pieceReady(model: model, pieceIndex: index)
                : .pieceFailed(model: model, pieceIndex: index))
    }

    private func piece(_ root: Digest) -> PieceEntry? {
        guard let (model, index) = places(of: root).first else { return nil }
        return models[model]?.manifest.manifest.pieces[index]
    }

    /// Where a piece stands in the models known here.
    func places(of root: Digest) -> [(Digest, Int)] {
        zip(models.keys, models.values).flatMap { model, entry in
            entry.manifest.manifest.pieces.indices.filter {
                entry.manifest.manifest.pieces[$0].root == root
            }.map { (model, $0) }
        }
    }
}

/// Room on the disk for pieces fetched from peers.
extension Node {
    /// Frees what the missing pieces of a window need, of what is best covered elsewhere; false,
    /// and nothing is freed, where that is not enough.
    mutating func makeRoom(for layers: LayerRange, of model: Digest, at now: Instant) -> Bool {
        guard let limit = settings.diskByteLimit, let entry = models[model] else { return true }
        var needed: UInt64 = 0
        for layer in layers.range where entry.pieces[layer + 1] != .complete {
            needed += entry.manifest.manifest.pieces[layer + 1].byteCount
        }
        var used = fetchedByteCount
        guard used + needed > limit else { return true }
        var victims: [StoredPiece] = []
        for piece in evictablePieces(beside: layers, of: model, at: now) {
            victims.append(piece)
            used -= piece.entry.byteCount
            if used + needed <= limit {
                evict(victims)
                return true
            }
        }
        return false
    }

    private struct StoredPiece {
        var model: Digest
        var index: Int
        var entry: PieceEntry
        var holderCount: Int
    }

    /// Bytes on the disk, or on their way to it, of models that were not imported by hand.
    private var fetchedByteCount: UInt64 {
        models.values.reduce(0) { sum, entry in
            guard !entry.isKept else { return sum }
            let sizes = entry.manifest.manifest.pieces.map(\.byteCount)
            return entry.pieces.indices.reduce(sum) {
                $0 + (entry.pieces[$1] == .absent ? 0 : sizes[$1])
            }
        }
    }

    /// Whole pieces that are in no use here and that at least two others hold, the best covered
    /// first: two nodes that make room at one moment leave one.
    private func evictablePieces(
        beside layers: LayerRange, of model: Digest, at now: Instant
    ) -> [StoredPiece] {
        var found: [StoredPiece] = []
        for (digest, entry) in zip(models.keys, models.values) where !entry.isKept {
            for index in entry.pieces.indices where entry.pieces[index] == .complete {
                if digest == model, layers.contains(index - 1) { continue }
                let piece = entry.manifest.manifest.pieces[index]
                guard !isInUse(index, of: entry), places(of: piece.root).count == 1 else {
                    continue
                }
                let count = sources(of: index, digest, at: now).count
                guard count >= 2 else { continue }
                found.append(
                    StoredPiece(model: digest, index: index, entry: piece, holderCount: count))
            }
        }
        // Stable among equals: models in order, pieces in order.
        return found.enumerated().sorted {
            ($1.element.holderCount, $0.offset) < ($0.element.holderCount, $1.offset)
        }.map(\.element)
    }

    private func isInUse(_ index: Int, of entry: ModelEntry) -> Bool {
        // The ends serve this node's own prompts.
        guard index > 0 else { return true }
        var windows = [entry.loaded, entry.chosen].compactMap { $0 }
        switch entry.work {
        case .fetching(let layers), .loading(let layers): windows.append(layers)
        case .none: break
        }
        return windows.contains { $0.contains(index - 1) }
            || entry.requestedPieces.contains(index)
    }

    private mutating func evict(_ pieces: [StoredPiece]) {
        for piece in pieces {
            models.update(piece.model) { $0.pieces[piece.index] = .absent }
            pieceCore.withdraw(root: piece.entry.root)
            emit(.removePiece(piece.entry))
        }
        for model in models.keys {
            let count = pieces.count { $0.model == model }
            guard count > 0, let entry = models[model] else { continue }
            note(.evicted(model: entry.name, pieceCount: count))
            tellDisk(model)
        }
        stateChanged = true
    }
}

/// What the disk has of one piece.
public enum PieceStatus: Hashable, Sendable {
    case absent
    /// Some chunks, each checked against the list.
    case partial(chunkDigests: [Digest], presentChunks: [Int])
    case complete
}

/// One model as this node has it.
struct ModelEntry: Sendable {
    enum Work: Hashable, Sendable {
        case none
        /// Pieces are coming from peers.
        case fetching(LayerRange)
        /// The shell brings them into memory.
        case loading(LayerRange)
    }

    var manifest: SignedManifest
    /// As in the manifest.
    var pieces: [PieceStatus]
    /// Whether the node serves layers of it, or only wants its ends for a prompt.
    var isServed: Bool
    /// Imported by hand: its pieces stay whatever happens.
    var isKept: Bool
    var work = Work.none
    /// What placement chose while other work was under way.
    var chosen: LayerRange?
    var loaded: LayerRange?
    var layerMicroseconds = 0
    var demand = Demand()
    /// Topics under which the last ad was filed, and what it said.
    var adTopics: [NodeID] = []
    var advertised: Holding?
    /// Pieces the shell asked for by itself.
    var requestedPieces: [Int] = []

    var name: String { manifest.manifest.name }
    var hasAllPieces: Bool { pieces.allSatisfy { $0 == .complete } }

    func isComplete(_ layers: LayerRange) -> Bool {
        layers.range.allSatisfy { pieces[$0 + 1] == .complete }
    }

    /// What the node tells others: layers in memory, and what its disk can give away.
    var holding: Holding {
        Holding(
            model: manifest.manifest.digest, layers: loaded ?? LayerRange(0, 0),
            layerCount: manifest.manifest.layerCount, hasEnds: pieces[0] == .complete,
            hasAllPieces: hasAllPieces)
    }
}

/// How many requests a node served at once of late.
struct Demand: Sendable {
    /// Thousandths of a request; a minute's mean.
    private var thousandths = 0
    /// In tenths, as last told to others: changed only when it matters.
    private(set) var told = 0

    /// One look, every two seconds; true where others should hear of it.
    mutating func measure(_ activeRequestCount: Int) -> Bool {
        thousandths += (activeRequestCount * 1_000 - thousandths) / 30
        let tenths = min((thousandths + 50) / 100, Limits.demandTenths)
        let hasEnded = tenths == 0 && told > 0
        guard hasEnded || abs(tenths - told) >= max(2, told / 4) else { return false }
        told = tenths
        return true
    }
}

/// A model that somebody wants and whose manifest is not here yet.
struct ManifestSearch: Sendable {
    var query: ManifestQuery
    /// Serve layers of it once found, or only tell the shell.
    var isServed: Bool
    var nextTry: Instant
    /// Everybody who was asked this time has said no.
    var isDenied = false
    /// The DHT is being asked.
    var lookup: LookupID?
}

extension PieceCore {
    /// A manifest that is already here, by digest or by name.
    func manifest(matching query: ManifestQuery) -> SignedManifest? {
        switch query {
        case .digest(let digest): manifest(digest)
        case .name(let name): manifests(named: name).first
        }
    }
}
