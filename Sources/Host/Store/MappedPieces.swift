import Glibc
import Identity
public import Platform
import Primitives
public import Tensors
public import Wire

/// Weights straight from the files of pieces, which are laid out as kernels read them. Processes
/// share the memory, a second start reads nothing, and layers that are not needed yet cost nothing.
///
/// A piece is checked when it arrives, and when its file has changed since, not at each start:
/// `ROOT.checked` holds what the file looked like then.
extension ModelStore {
    /// The weights of a complete piece.
    ///
    /// Throws where the piece is not complete, or where the disk gave other bytes than were stored;
    /// then the piece counts as incomplete, and only its bad chunks are fetched again.
    ///
    /// - Parameter isGuarded: for a `StageEngine`, which outlives a disk that fails later.
    public func readPiece(_ entry: PieceEntry, isGuarded: Bool = false) throws(DataError)
        -> WeightBytes
    {
        guard let place = place(of: entry) else {
            throw DataError(
                "A piece of the model is missing (\(entry.root.short)): it was removed, or never "
                    + "came; import it, or start a node with it.")
        }
        let files = place.files
        var badChunk: Int?
        let weights = try attempt { () throws(SystemError) in
            let file = try File(files.complete(entry.root), O_RDONLY)
            let weights = try MappedFile.weights(file, isGuarded: isGuarded)
            if try !files.isChecked(entry.root, file) {
                badChunk = try place.firstBadChunk(of: entry, weights)
                if badChunk == nil { files.noteChecked(entry.root, file) }
            }
            return weights
        }
        guard let badChunk else { return weights }
        try attempt { () throws(SystemError) in
            try Files.rename(files.complete(entry.root), to: files.part(entry.root))
        }
        throw DataError(
            "The piece \(entry.root) is damaged on the disk (chunk \(badChunk)): a node with this "
                + "model fetches it again, and so does importing it.")
    }

    /// The pieces of a model are checked again when they are next read.
    package func doubtPieces(of manifest: ModelManifest) {
        for entry in manifest.pieces { place(of: entry)?.files.forgetCheck(entry.root) }
    }

    /// The first chunk whose hash is not the stored one. Where no hashes are stored they are kept
    /// now, if the piece's root commits to them.
    private func firstBadChunk(
        of entry: PieceEntry, _ weights: WeightBytes
    ) throws(SystemError) -> Int? {
        let known = try files.chunkDigests(of: entry)
        var digests: [Digest] = []
        for index in 0..<entry.chunkCount {
            let start = index * Limits.chunkByteCount
            let bytes = weights.bytes(in: start..<start + entry.byteCount(ofChunk: index))
            let digest = Digest.of(bytes, for: .chunk)
            if let known, known[index] != digest { return index }
            digests.append(digest)
        }
        guard known == nil else { return nil }
        guard PieceEntry.root(of: digests) == entry.root else { return 0 }
        try files.keep(chunkDigests: digests, of: entry)
        return nil
    }
}
