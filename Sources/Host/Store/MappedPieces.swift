import Glibc
import Identity
public import Platform
import Primitives
public import Tensors
public import Wire

/// Memory-maps weights directly from piece files, which are laid out as the kernels read them.
/// Processes share the memory, a restart reads nothing again, and unused layers cost nothing.
///
/// A piece is verified when it arrives and whenever its file has changed, not at every start.
/// `ROOT.checked` records the file's state at the last verification.
extension ModelStore {
    /// Maps the weights of a complete piece.
    ///
    /// Throws if the piece is incomplete or corrupt. A corrupt piece then counts as incomplete, and
    /// only its bad chunks are fetched again.
    ///
    /// - Parameter isGuarded: lets a `StageEngine` survive a later disk failure.
    public func readPiece(_ entry: PieceEntry, isGuarded: Bool = false) throws(DataError)
        -> WeightBytes
    {
        guard let place = place(of: entry) else {
            throw DataError(
                "A piece of the model is missing (\(entry.root.short)): it was removed or never "
                    + "fetched. Import the model, or start a node that serves it.")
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
            "The piece \(entry.root) is damaged on disk (chunk \(badChunk)). To repair it, import "
                + "the model again or start a node that serves it.")
    }

    /// Forces a model's pieces to be verified again when they are next read.
    package func doubtPieces(of manifest: ModelManifest) {
        for entry in manifest.pieces { place(of: entry)?.files.forgetCheck(entry.root) }
    }

    /// Verifies a model piece's bytes, and returns the index of the first chunk that does not match
    /// its stored hash, or nil. If no hashes are stored, saves the computed ones, provided that
    /// they match the piece's root hash.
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
