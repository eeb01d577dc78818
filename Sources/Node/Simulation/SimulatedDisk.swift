internal import Identity
internal import MeshNode
internal import Primitives
internal import Wire

/// Disks and lines of a world whose layers have real sizes.
///
/// No gigabytes travel. Of each piece that a node lacks, its disk has all chunks but a last one of
/// a few bytes: nodes ask each other for that as ever, and the piece is stored when the whole of it
/// would have come.
extension World {
    /// What a node's disk has of the model, the ends first.
    func pieceStatuses(of simulated: SimulatedNode) -> [PieceStatus] {
        simulated.hasPiece.indices.map { index in
            simulated.hasPiece[index] ? .complete : model.lackingPieces[index]
        }
    }

    /// The place of a piece whose bytes can be told; nil where pieces weigh nothing.
    func pieceIndex(_ piece: PieceEntry) -> Int? {
        model.size == nil ? nil : model.manifest.manifest.pieces.firstIndex(of: piece)
    }

    /// How long it takes to bring layers into memory that are not there yet.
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

    /// A piece is on its way, behind those that this node fetched before.
    func download(_ pieceIndex: Int, index: Int) {
        nodes[index].downloads.append(pieceIndex)
        if nodes[index].downloads.count == 1 { beginDownload(index) }
    }

    /// The next piece comes from whoever has it and is free first. A line carries one at a time:
    /// together they take as long as side by side.
    private func beginDownload(_ index: Int) {
        let simulated = nodes[index]
        simulated.downloads.removeAll { piece in
            !(simulated.machine?.awaits(piece, of: model.digest) ?? false)
        }
        guard let piece = simulated.downloads.first else { return }
        let source = nodes.filter { $0.isAlive && $0.hasPiece[piece] }
            .min { ($0.sendsUntil, $0.address) < ($1.sendsUntil, $1.address) }
        let bytes = model.manifest.manifest.pieces[piece].byteCount
        let end =
            max(now, source?.sendsUntil ?? now)
            + time(for: bytes, perSecond: settings.lineBytesPerSecond)
        source?.sendsUntil = end
        fetchedByteCount += bytes
        add(.downloaded(pieceIndex: piece), for: index, after: end.since(now))
    }

    func downloaded(_ pieceIndex: Int, index: Int) {
        let simulated = nodes[index]
        guard simulated.downloads.first == pieceIndex else { return }
        simulated.downloads.removeFirst()
        simulated.hasPiece[pieceIndex] = true
        simulated.machine?.node.pieceStored(
            model: model.digest, pieceIndex: pieceIndex, isWhole: true, at: now, into: &outbox)
        beginDownload(index)
    }
}
