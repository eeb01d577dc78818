public import Primitives
internal import Wire

/// How much of a piece is on disk.
public enum PieceStatus: Hashable, Sendable {
    case absent
    /// Some chunks of a model piece are on disk, each verified against its hash in `chunkDigests`.
    case partial(chunkDigests: [Digest], presentChunks: [Int])
    case complete
}

/// A node's state for one model: which pieces are on disk, and which layers are being downloaded,
/// being loaded or in memory.
///
/// Piece 0 holds the embedding and output head; piece `n + 1` holds layer `n`. An MTP layer and a
/// vision encoder come last, and are downloaded only when the driver requests them.
struct ModelEntry: Sendable {
    /// The operation in progress on a model's layers.
    enum Work: Hashable, Sendable {
        case none
        /// The pieces for a range of a model's layers are being downloaded from peers.
        case fetching(LayerRange)
        /// The driver is loading a range of a model's layers into memory.
        case loading(LayerRange)
    }

    var manifest: SignedManifest
    /// How much of each of a model's pieces is on disk, in manifest order.
    var pieces: [PieceStatus]
    /// Whether the node serves layers of the model. If not, it only needs the embedding and output
    /// head for its own prompts.
    var isServed: Bool
    /// Whether the model was imported manually, which exempts its pieces from eviction.
    var isKept: Bool
    /// Whether the node has the model only because its circle asked for it.
    var isShared = false
    var work = Work.none
    /// The layers that placement chose for this node to hold next, which wait for a download or
    /// load in progress.
    var chosen: LayerRange?
    var loaded: LayerRange?
    var layerMicroseconds = 0
    var demand = Demand()
    /// The DHT keys under which the node last advertised its layers of a model. `advertised` is
    /// what that provider record listed.
    var adTopics: [NodeID] = []
    var advertised: Holding?
    /// The indices of the model pieces that the driver requested for its own use, such as the
    /// embedding and output head.
    var requestedPieces: [Int] = []
    /// Whether the node has tried to get the embedding and output head, for a pin or an order.
    var hasSoughtEnds = false

    var name: String { manifest.manifest.name }
    var hasAllPieces: Bool { pieces.allSatisfy { $0 == .complete } }

    var isLoading: Bool {
        if case .loading = work { true } else { false }
    }

    /// A model's loaded layers and downloadable pieces at this node, as announced to peers.
    var holding: Holding {
        Holding(
            model: manifest.manifest.digest, layers: loaded ?? LayerRange(0, 0),
            layerCount: manifest.manifest.layerCount, hasEnds: pieces[0] == .complete,
            hasAllPieces: hasAllPieces)
    }

    var loadedByteCount: UInt64 {
        loaded?.pieceIndices.reduce(0) { $0 + piece($1).byteCount } ?? 0
    }

    /// The size of the layers that are in any of some ranges.
    func byteCount(of ranges: [LayerRange?]) -> UInt64 {
        (0..<manifest.manifest.layerCount)
            .filter { layer in ranges.contains { $0?.contains(layer) == true } }
            .reduce(0) { $0 + piece($1 + 1).byteCount }
    }

    /// The bytes of a model's pieces that count toward the disk quota for downloads. A piece counts
    /// in full as soon as its download begins.
    var downloadedByteCount: UInt64 {
        guard !isKept else { return 0 }
        return pieces.indices.reduce(0) { $0 + (takesSpace(piece: $1) ? piece($1).byteCount : 0) }
    }

    /// The size of the layers that are being downloaded, and how much of that is on disk.
    func downloadProgress(missingChunkCount: (PieceEntry) -> Int?) -> (done: UInt64, all: UInt64) {
        guard case .fetching(let layers) = work else { return (0, 0) }
        return layers.pieceIndices.reduce((0, 0)) { sum, index in
            let piece = piece(index)
            // A piece without a running download is about to be completed.
            let missing = pieces[index] == .complete ? 0 : missingChunkCount(piece) ?? 0
            let rest = min(piece.byteCount, UInt64(missing * Limits.chunkByteCount))
            return (sum.0 + piece.byteCount - rest, sum.1 + piece.byteCount)
        }
    }

    /// Whether a model piece is at least partly on disk, or is being downloaded.
    func takesSpace(piece index: Int) -> Bool {
        pieces[index] != .absent || isFetching(piece: index) || requestedPieces.contains(index)
    }

    func piece(_ index: Int) -> PieceEntry { manifest.manifest.pieces[index] }

    func isComplete(_ layers: LayerRange) -> Bool {
        layers.range.allSatisfy { pieces[$0 + 1] == .complete }
    }

    /// How well the whole model fits some memory. One with layers missing on disk does not.
    func fit(in memoryByteCount: UInt64) -> Fit {
        let all = LayerRange(0, manifest.manifest.layerCount)
        return isComplete(all)
            ? Fit(byteCount: byteCount(of: [all]), in: memoryByteCount) : .tooLarge
    }

    /// Whether some of the layers are not loaded yet, and no others are on their way.
    func wouldGain(by layers: LayerRange) -> Bool {
        work == .none && loaded?.contains(layers) != true
    }

    /// Whether a piece belongs to the layers that are being downloaded.
    func isFetching(piece index: Int) -> Bool {
        if case .fetching(let layers) = work { layers.contains(index - 1) } else { false }
    }

    /// Whether the node is using a model piece or is about to, so that it must not be evicted from
    /// disk.
    func uses(piece index: Int) -> Bool {
        // This node's own prompts need the embedding and output head.
        guard index > 0 else { return true }
        var windows = [loaded, chosen].compactMap { $0 }
        switch work {
        case .fetching(let layers), .loading(let layers): windows.append(layers)
        case .none: break
        }
        return windows.contains { $0.contains(index - 1) } || requestedPieces.contains(index)
    }

    /// The contiguous layers on disk around `layer` that fit in `byteLimit`, extended upward first.
    /// Nil if `layer` itself is missing or too large.
    func window(around layer: Int, byteLimit: UInt64) -> LayerRange? {
        let layerPieces = manifest.manifest.pieces[1...manifest.manifest.layerCount]
        let byteCounts = layerPieces.map(\.byteCount)
        var (lower, upper, byteCount) = (layer, layer, UInt64(0))
        func fits(_ layer: Int) -> Bool {
            byteCounts.indices.contains(layer) && pieces[layer + 1] == .complete
                && byteCount + byteCounts[layer] <= byteLimit
        }
        while fits(upper) {
            byteCount += byteCounts[upper]
            upper += 1
        }
        guard upper > layer else { return nil }
        while fits(lower - 1) {
            lower -= 1
            byteCount += byteCounts[lower]
        }
        return LayerRange(lower, upper)
    }
}

extension LayerRange {
    /// The indices of the model pieces that contain a range of layers.
    var pieceIndices: [Int] { range.map { $0 + 1 } }
}

/// A moving average of the number of concurrent requests for a model.
struct Demand: Sendable {
    /// The number of concurrent requests for a model, averaged over about a minute, in thousandths
    /// of a request.
    private var thousandths = 0
    /// The average number of concurrent requests for a model as last announced to peers, in tenths.
    /// Small changes leave it alone.
    private(set) var told = 0
    /// Whether a model's next announced request load should rise, to show that it has been used.
    var hasUntoldUse = false

    /// Adds a sample of a model's concurrent requests to their moving average, which happens every
    /// two seconds. Returns whether the value announced to peers changed.
    mutating func measure(_ activeRequestCount: Int) -> Bool {
        thousandths += (activeRequestCount * 1_000 - thousandths) / 30
        let tenths = min((thousandths + 50) / 100, Limits.demandTenths)
        if hasUntoldUse, told < min(tenths + 2, Limits.demandTenths) {
            (told, hasUntoldUse) = (max(tenths, told + 1), false)
            return true
        }
        let hasEnded = tenths == 0 && told > 0
        guard hasEnded || abs(tenths - told) >= max(2, told / 4) else { return false }
        told = tenths
        return true
    }
}
