internal import Identity
internal import MeshNode
internal import Pieces
internal import Primitives
internal import Wire

/// A simulated computer's store, which has the world's model.
///
/// The weights are not actually transferred. For each missing piece, the disk has every chunk
/// except a final one of a few bytes. Nodes request that chunk through the normal protocol, and the
/// piece is stored when a full download would have finished.
final class SimulatedDisk: SimulatedStore {
    /// Whether each piece of the model is on disk.
    var hasPiece: [Bool] = []
    private let model: SimulatedModel

    init(_ model: SimulatedModel) { self.model = model }

    var statuses: [PieceStatus] {
        hasPiece.indices.map { hasPiece[$0] ? .complete : model.lackingPieces[$0] }
    }

    func add(_ manifest: SignedManifest) -> Model? { find(.digest(manifest.manifest.digest)) }

    func find(_ query: ManifestQuery) -> Model? {
        query.matches(model.manifest.manifest) ? (model.manifest, statuses, false) : nil
    }

    func chunk(_: Int, of piece: PieceEntry) -> [UInt8]? {
        index(of: piece).map(SimulatedModel.lastChunk)
    }

    func digests(of piece: PieceEntry) -> [Digest]? { index(of: piece).map(model.chunkDigests) }
    func finish(_ piece: PieceEntry) -> Bool { index(of: piece).map { hasPiece[$0] } ?? false }
    func remove(_ piece: PieceEntry) { index(of: piece).map { hasPiece[$0] = false } }
    func begin(_: PieceEntry, digests: [Digest]) {}
    func write(_: [UInt8], at index: Int, of piece: PieceEntry) {}
    func delete(_: Digest) {}

    /// Returns a piece's index in the manifest, or nil unless the layers have realistic sizes.
    private func index(of piece: PieceEntry) -> Int? {
        model.size == nil ? nil : model.manifest.manifest.pieces.firstIndex(of: piece)
    }
}

/// The time that loading and downloading take, in worlds whose layers have realistic sizes.
extension World {
    /// Returns the time that a simulated node needs to load a range of layers from disk, skipping
    /// those already in memory.
    func loadTime(_ layers: LayerRange, of simulated: SimulatedNode) -> Interval {
        guard let size = model.size else { return .milliseconds(20 + random.below(50)) }
        let held = simulated.machine?.ownState.holding(of: model.digest)?.layers
        let bytes = layers.range.filter { !(held?.contains($0) ?? false) }
            .reduce(0) { $0 + size.layerByteCounts[$1] }
        return .milliseconds(50) + time(for: bytes, perSecond: settings.diskBytesPerSecond)
    }

    private func time(for byteCount: UInt64, perSecond: Int) -> Interval {
        .milliseconds(Int(byteCount) / (perSecond / 1_000))
    }

    /// Queues the download of a model piece behind a simulated node's earlier downloads.
    func download(_ pieceIndex: Int, index: Int) {
        // A piece from a hub is on disk already.
        guard !nodes[index].disk.hasPiece[pieceIndex] else {
            return store(pieceIndex, index: index)
        }
        nodes[index].downloads.append(pieceIndex)
        if nodes[index].downloads.count == 1 { beginDownload(index) }
    }

    /// Starts a simulated node's next download of a model piece, from the source that delivers
    /// it first. A link carries one piece at a time, which takes as long in total as carrying
    /// them concurrently.
    private func beginDownload(_ index: Int) {
        let simulated = nodes[index]
        simulated.downloads.removeAll { piece in
            !(simulated.machine?.awaits(piece, of: model.digest) ?? false)
        }
        guard let piece = simulated.downloads.first else { return }
        var holders = nodes.filter { $0.isAlive && !$0.isClient && $0.disk.hasPiece[piece] }
        if settings.isInternet {
            let known = Set(simulated.machine?.knownStates.map(\.state.id) ?? [])
            let near = holders.filter { known.contains($0.keys.id) }
            if !near.isEmpty { holders = near }
        }
        let bytes = model.manifest.manifest.pieces[piece].byteCount
        func arrival(from source: SimulatedNode?) -> Instant {
            let rate = min(
                source?.link?.up.bytesPerSecond ?? settings.lineBytesPerSecond,
                simulated.link?.down.bytesPerSecond ?? .max)
            return max(now, source?.sendsUntil ?? now) + time(for: bytes, perSecond: rate)
        }
        let source = holders.min {
            (arrival(from: $0), $0.sendsUntil, $0.address)
                < (arrival(from: $1), $1.sendsUntil, $1.address)
        }
        // A real download turns to other pieces and new holders while a source is busy.
        if settings.isInternet, source?.sendsUntil ?? now > now + .seconds(2) {
            simulated.downloads.append(simulated.downloads.removeFirst())
            return after(.seconds(2), on: index) { [unowned self] in beginDownload(index) }
        }
        let end = arrival(from: source)
        source?.sendsUntil = end
        fetchedByteCount += bytes
        add(.downloaded(pieceIndex: piece), for: index, after: end.since(now))
    }

    func downloaded(_ pieceIndex: Int, index: Int) {
        let simulated = nodes[index]
        guard simulated.downloads.first == pieceIndex else { return }
        simulated.downloads.removeFirst()
        store(pieceIndex, index: index)
        beginDownload(index)
    }

    private func store(_ pieceIndex: Int, index: Int) {
        let simulated = nodes[index]
        simulated.disk.hasPiece[pieceIndex] = true
        simulated.machine?.node.pieceStored(
            model: model.digest, pieceIndex: pieceIndex, isWhole: true, at: now, into: &outbox)
    }
}
