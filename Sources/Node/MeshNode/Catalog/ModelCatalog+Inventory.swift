internal import Circle
internal import Pieces
internal import Primitives
internal import Wire

extension ModelCatalog {
    /// A model's pieces after those that a pull or an import has added, or handed off, and whether
    /// any is one that the node itself was not fetching.
    func pieces(of entry: ModelEntry, given copy: ModelCopy) -> ([PieceStatus], hasNews: Bool) {
        var (pieces, hasNews) = (entry.pieces, false)
        for (index, isStored) in zip(pieces.indices, copy.hasPiece) {
            if isStored, pieces[index] != .complete {
                hasNews = hasNews || copy.isWhole || !awaits(pieceIndex: index, of: copy.model)
            } else if !isStored, pieces[index] == .complete, !entry.uses(piece: index) {
                pieces[index] = .absent
            }
        }
        return (pieces, hasNews)
    }

    /// A stored copy with its model's speed here, and the state of its download.
    func addingProgress(to stored: ModelCopy, missingChunkCount: (Digest) -> Int?) -> ModelCopy {
        guard let entry = self[stored.model] else { return stored }
        var copy = stored
        if entry.loaded != nil { copy.layerMicroseconds = UInt64(entry.layerMicroseconds) }
        (copy.fetchedByteCount, copy.wantedByteCount) = entry.downloadProgress {
            missingChunkCount($0.root)
        }
        return copy
    }

    /// Whether some of a model's first pieces are missing, the disk has room for those, and all of
    /// them fit in so much memory.
    func canComplete(
        _ pieces: Range<Int>, of manifest: ModelManifest, model: Digest, memory: UInt64
    )
        -> Bool
    {
        let missing = pieces.filter { self[model]?.pieces[$0] != .complete }
        return !missing.isEmpty && hasRoom(for: missing.map { manifest.pieces[$0] })
            && manifest.pieces[pieces].reduce(0, { $0 + $1.byteCount }) < memory
    }
}
