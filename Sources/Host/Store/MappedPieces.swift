import Glibc
import Identity
public import Platform
import Primitives
public import Tensors
import Transformers
public import Wire

/// Memory-maps weights directly from piece files, which are laid out as the kernels read them.
/// Processes share the memory, a restart reads nothing again, and unused layers cost nothing.
///
/// A piece is verified when it arrives, when its file has changed, and by `PieceScrubber`.
/// `ROOT.checked` records the file's state at the last verification.
extension ModelStore {
    /// Maps the weights of a complete piece.
    ///
    /// Throws if the piece is incomplete or corrupt. A corrupt piece then counts as incomplete, and
    /// only its bad chunks are fetched again. A piece of the built-in model is restored from the
    /// executable instead.
    ///
    /// - Parameters:
    ///   - isGuarded: lets a `StageEngine` survive a later disk failure.
    ///   - isCopied: leaves the piece on disk, because its experts will be read as they are needed.
    public func readPiece(
        _ entry: PieceEntry, isGuarded: Bool = false, isCopied: Bool = false
    ) throws(DataError) -> WeightBytes {
        do { return try mapPiece(entry, isGuarded: isGuarded, isCopied: isCopied) } catch {
            guard (try? restoreFromProgram(entry)) == true else { throw error }
            return try mapPiece(entry, isGuarded: isGuarded, isCopied: isCopied)
        }
    }

    /// Rewrites the missing or damaged chunks of a piece of the built-in model from the executable.
    /// Returns false if this executable does not contain the piece.
    func restoreFromProgram(_ entry: PieceEntry) throws -> Bool {
        let builtIn = models().map(\.manifest).filter { programFile($0.digest) != nil }
        guard let index = builtIn.compactMap({ $0.pieces.firstIndex(of: entry) }).first else {
            return false
        }
        let builder = try Self.builder(of: EmbeddedModel.checkpoint())
        guard index < builder.pieceCount else { return false }
        let bytes = try builder.build(index)
        guard try begin(entry, chunkDigests: PieceEntry.digests(of: bytes).digests) else {
            return false
        }
        for chunk in try missingChunks(of: entry) {
            let start = chunk * Limits.chunkByteCount
            let part = bytes[start..<start + entry.byteCount(ofChunk: chunk)]
            _ = try store(Array(part), chunk: chunk, of: entry)
        }
        return isComplete(entry)
    }

    /// Maps a piece's file, and verifies it if it has changed since the last verification.
    private func mapPiece(_ entry: PieceEntry, isGuarded: Bool, isCopied: Bool) throws(DataError)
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
            let weights = try MappedFile.weights(
                file, root: entry.root, isGuarded: isGuarded, isCopied: isCopied)
            // Without a node, nothing else hashes it again. A read-only store can't remember that.
            let isDue =
                !files.isChecked(entry.root, within: Limits.pieceTrustTime)
                && place.writeFailure == nil
            if try !files.isChecked(entry.root, file) || isDue {
                badChunk = try place.firstBadChunk(of: entry, weights)
                if badChunk == nil { files.noteChecked(entry.root, file) }
                if isCopied { (weights.owner as? MappedFile)?.forgetPages() }
            }
            return weights
        }
        guard let badChunk else { return weights }
        try place.quarantine(entry)
        throw DataError(
            "The piece \(entry.root) is damaged on disk (chunk \(badChunk)). To repair it, pull or "
                + "import the model again, or try again while a node serves it.")
    }

    /// Forces a model's pieces to be verified again when they are next read.
    package func doubtPieces(of manifest: ModelManifest) {
        for entry in manifest.pieces { doubt(entry) }
    }

    package func doubt(_ entry: PieceEntry) { place(of: entry)?.files.forgetCheck(entry.root) }

    /// Verifies a model piece's bytes, and returns the index of the first chunk that does not match
    /// its stored hash, or nil. If no hashes are stored, saves the computed ones, provided that
    /// they match the piece's root hash.
    private func firstBadChunk(
        of entry: PieceEntry, _ weights: WeightBytes
    ) throws(SystemError) -> Int? {
        let known = try files.chunkDigests(of: entry)
        var digests: [Digest] = []
        for index in 0..<entry.chunkCount {
            let digest = entry.digest(ofChunk: index, in: weights)
            if let known, known[index] != digest { return index }
            digests.append(digest)
        }
        guard known == nil else { return nil }
        guard PieceEntry.root(of: digests) == entry.root else { return 0 }
        try files.keep(chunkDigests: digests, of: entry)
        return nil
    }
}

extension PieceEntry {
    /// Whether weights in memory match this piece's root hash. Reads all of them.
    package func matches(_ weights: WeightBytes) -> Bool {
        weights.byteCount == Int(byteCount)
            && matches(chunkDigests: (0..<chunkCount).map { digest(ofChunk: $0, in: weights) })
    }

    fileprivate func digest(ofChunk index: Int, in weights: WeightBytes) -> Digest {
        let start = index * Limits.chunkByteCount
        return Digest.of(weights.bytes(in: start..<start + byteCount(ofChunk: index)), for: .chunk)
    }
}
