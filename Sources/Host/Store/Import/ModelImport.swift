public import Checkpoints
public import Identity
public import Platform
import Primitives
import Tokenizers
public import Transformers
public import Wire

/// The progress of a model import, in pieces, tensors and bytes.
public struct ImportProgress: Hashable, Sendable {
    public var pieceCount: Int
    public var finishedPieceCount: Int
    /// How many tensors a model import has finished converting, and how many there are in all.
    public var finishedTensorCount: Int
    public var tensorCount: Int
    /// How many bytes a model import has written so far, and how many it will write in all.
    public var byteCount: UInt64
    public var totalByteCount: UInt64
}

extension ModelStore {
    /// Converts a checkpoint into pieces and a manifest, stores them, and returns the manifest.
    ///
    /// The digest depends only on the checkpoint and the name. Memory use is a few blocks
    /// (`Limits.importBlockByteCount`) regardless of model size. The manifest is written last. A
    /// failed import removes its pieces; leftovers from a crash are removed by the next manual
    /// import.
    ///
    /// - Parameters:
    ///   - isDurable: syncs everything to disk; not needed for a model that can be imported again.
    ///   - isNameUnique: throws if a different model has the name, before converting anything if
    ///     the sizes already differ. A model that differs only in its vision encoder stays, but
    ///     gives up the name.
    ///   - source: the source files, by which the model can be looked up later.
    ///   - progress: called after each block and each piece.
    public func importModel(
        _ checkpoint: Checkpoint, name: String? = nil, keys: NodeKeys, isDurable: Bool = true,
        isNameUnique: Bool = false, source: ModelFiles.Source? = nil,
        progress: (ImportProgress) -> Void = { _ in }
    ) throws(DataError) -> SignedManifest {
        do {
            return try importModel(
                checkpoint, name: name, keys: keys, isDurable: isDurable,
                isNameUnique: isNameUnique, source: source, handOff: { _ in nil },
                progress: progress)
        } catch {
            throw error as? DataError ?? DataError("\(error)")
        }
    }

    /// Imports a checkpoint, and may hand its pieces to other computers instead of keeping them.
    ///
    /// - Parameter handOff: given the sizes of the pieces and the room for them, returns the hook
    ///   to offer each piece to, or nil to keep them all.
    public func importModel(
        _ checkpoint: Checkpoint, name: String?, keys: NodeKeys, isDurable: Bool = true,
        isNameUnique: Bool, source: ModelFiles.Source?, provenance: Provenance = Provenance(),
        handOff: (ImportPlan) throws -> PieceHandOff?, progress: (ImportProgress) -> Void
    ) throws -> SignedManifest {
        let job = try PieceImport(
            checkpoint, name: name, into: self, isDurable: isDurable, isNameUnique: isNameUnique,
            provenance: provenance)
        return try job.run(keys: keys, source: source, handOff: handOff, progress: progress) {
            if let source { try job.reusePieces(importedFrom: source) }
        }
    }

    /// Returns a checkpoint with the settings of an older release's import, if the store seems to
    /// hold that under the name that it would get: without an MTP layer, or without an indexer and
    /// perhaps in the larger weight formats of a compatible import. Importing it the same way keeps
    /// its digest.
    public func olderImport(of checkpoint: Checkpoint, name: String?) -> Checkpoint? {
        let name = name ?? Self.name(of: checkpoint)
        let stored = models().filter { $0.manifest.name == name }
        func isStored(_ checkpoint: Checkpoint) -> Bool {
            guard let builder = try? ModelBuilder(checkpoint),
                let planned = try? builder.plannedManifest(name: name)
            else { return false }
            return (try? Namesakes(of: planned, from: builder, in: stored).requireOne()) != nil
        }
        guard !stored.isEmpty, !isStored(checkpoint) else { return nil }
        var (short, compatible) = (checkpoint, checkpoint)
        (short.includesIndexer, compatible.includesIndexer) = (false, false)
        compatible.storagePolicy = .compatible
        var plain = [checkpoint, compatible]
        for index in plain.indices { plain[index].includesMTPLayer = false }
        return ([short, compatible] + plain).first(where: isStored)
    }

    /// Converts a checkpoint into model pieces in memory, without writing them to the store.
    public static func pieces(of checkpoint: Checkpoint) throws(DataError) -> [[UInt8]] {
        let builder = try ModelBuilder(checkpoint)
        var pieces: [[UInt8]] = []
        for (index, byteCount) in builder.pieceByteCounts.enumerated() {
            var piece: [UInt8] = []
            piece.reserveCapacity(byteCount)
            try explained { () throws(ModelError) in try builder.build(index) { piece += $0 } }
            pieces.append(piece)
        }
        return pieces
    }

    /// Builds a whole model in memory from the same pieces that an import produces. A checkpoint
    /// without a tokenizer yields a model that handles token IDs but not text.
    public static func localModel(of checkpoint: Checkpoint) throws(DataError) -> LocalModel {
        do {
            return try LocalModel(try builder(of: checkpoint, mayHaveNoTokenizer: true))
        } catch let error as DataError {
            throw error
        } catch {
            throw DataError("Cannot use the model: \(sentence(of: error)).")
        }
    }

    /// Builds the manifest that importing a checkpoint would produce, given its already converted
    /// pieces.
    public static func manifest(
        of checkpoint: Checkpoint, name: String? = nil, pieces: [[UInt8]]
    ) throws(DataError) -> ModelManifest {
        try ModelBuilder(checkpoint)
            .manifest(name: name, pieces: pieces.map { PieceEntry.digests(of: $0).entry })
    }
}

// MARK: steps

extension ModelStore {
    /// Reads the checkpoint's parameters and tokenizer. Throws if the model can't be run.
    public static func builder(
        of checkpoint: Checkpoint, mayHaveNoTokenizer: Bool = false
    ) throws(DataError) -> PieceBuilder {
        do {
            try checkpoint.requireTextModel()
            let tokenizer: TokenizerModel
            if mayHaveNoTokenizer, try TokenizerModel.isAbsent(in: checkpoint) {
                let count: Int
                do {
                    count = try ModelShape(checkpoint).vocabularySize
                } catch ModelError.checkpoint(let error) {
                    throw error
                }
                tokenizer = TokenizerModel(
                    withoutTexts: count,
                    eosIDs: try checkpoint.endTokenIDs(vocabularySize: count))
            } else {
                tokenizer = try TokenizerModel(checkpoint)
            }
            return try PieceBuilder(checkpoint, tokenizerBytes: tokenizer.encode())
        } catch let error as CheckpointError {
            throw DataError("\(error)")
        } catch {
            throw DataError("Cannot import the model: \(sentence(of: error)).")
        }
    }

    /// Runs one step of a model import and converts its error into a user-facing sentence.
    private static func explained<Result>(
        _ step: () throws(ModelError) -> Result
    ) throws(DataError) -> Result {
        do { return try step() } catch {
            throw DataError("Cannot import the model: \(sentence(of: error)).")
        }
    }

    /// Describes a model import or loading error for users, as a clause without a final period.
    public static func sentence(of error: any Error) -> String {
        let words =
            switch error as? ModelError {
            case .checkpoint(let error): "\(error)"
            case .malformedShape:
                "it was imported by another version of bored; remove it by its digest with "
                    + "bored model remove, then import it again"
            case .unsupported(let words): words
            case .invalidShape(let words): "its shape is not supported: \(words)"
            case .wrongPieceSize, .wrongPieceHeader:
                "a piece does not match the model's shape; remove the model with "
                    + "bored model remove, then import it again"
            case .tokenizer(let error): "\(error)"
            case nil: "\(error)"
            }
        return words.hasSuffix(".") ? String(words.dropLast()) : words
    }

    /// The name that a model import gives to a checkpoint, unless the user has chosen one.
    public static func name(of checkpoint: Checkpoint) -> String {
        usableName(((try? checkpoint.metadata.string("general.name")) ?? nil) ?? "unnamed")
    }
}

extension PieceImport {
    /// Runs a whole import, and removes its pieces if it fails.
    ///
    /// - Parameter reuse: takes over the stored pieces that need no conversion.
    func run(
        keys: NodeKeys, source: ModelFiles.Source?, handOff: (ImportPlan) throws -> PieceHandOff?,
        progress: (ImportProgress) -> Void, reuse: () throws -> Void
    ) throws -> SignedManifest {
        do {
            try reuse()
            let plan = plan()
            let handOff = try handOff(plan)
            try requireRoom(for: plan, isHandingOff: handOff != nil)
            try convertAll(handOff: handOff, tell: progress)
            return try finish(keys: keys, source: source)
        } catch {
            discard()
            throw error
        }
    }
}

extension ImportProgress {
    /// Creates the initial progress of a model import: the totals are known and nothing is
    /// finished.
    init(_ builder: any PieceSource) {
        pieceCount = builder.pieceByteCounts.count
        tensorCount = (0..<pieceCount).reduce(0) { $0 + builder.tensorCount(of: $1) }
        totalByteCount = UInt64(builder.pieceByteCounts.reduce(0, +))
        finishedPieceCount = 0
        finishedTensorCount = 0
        byteCount = 0
    }
}

extension PieceLayout {
    /// The number of tensors in a model piece, excluding raw byte sections such as the tokenizer.
    var tensorCount: Int { sections.count { $0.format != .bytes } }
}
