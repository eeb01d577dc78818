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
    ///     the sizes already differ.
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
        isNameUnique: Bool, source: ModelFiles.Source?,
        handOff: (ImportPlan) throws -> PieceHandOff?, progress: (ImportProgress) -> Void
    ) throws -> SignedManifest {
        let job = try PieceImport(
            checkpoint, name: name, into: self, isDurable: isDurable, isNameUnique: isNameUnique)
        do {
            let plan = job.plan()
            let handOff = try handOff(plan)
            try job.requireRoom(for: plan, isHandingOff: handOff != nil)
            try job.convertAll(handOff: handOff, tell: progress)
            return try job.finish(keys: keys, source: source)
        } catch {
            job.discard()
            throw error
        }
    }

    /// Whether the store seems to hold a checkpoint in the larger weight formats of a compatible
    /// import, under the name that it would get. Importing it the same way keeps its digest.
    public func hasCompatibleImport(of checkpoint: Checkpoint, name: String?) -> Bool {
        let name = name ?? Self.name(of: checkpoint)
        let stored = models().filter { $0.manifest.name == name }
        func isStored(_ policy: StoragePolicy) -> Bool {
            var checkpoint = checkpoint
            checkpoint.storagePolicy = policy
            guard let builder = try? Self.builder(of: checkpoint),
                let planned = try? Self.plannedManifest(
                    of: checkpoint, name: name, builder: builder)
            else { return false }
            return (try? Namesakes(of: planned, in: stored).requireOne()) != nil
        }
        return !stored.isEmpty && !isStored(.compact) && isStored(.compatible)
    }

    /// Converts a checkpoint into model pieces in memory, without writing them to the store.
    public static func pieces(of checkpoint: Checkpoint) throws(DataError) -> [[UInt8]] {
        let builder = try builder(of: checkpoint)
        var pieces: [[UInt8]] = []
        for index in 0..<builder.pieceCount {
            pieces.append(
                try explained { () throws(ModelError) in try builder.build(index) })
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
        try manifest(
            of: checkpoint, name: name, builder: try builder(of: checkpoint),
            pieces: pieces.map { PieceEntry.digests(of: $0).entry })
    }
}

// MARK: steps

/// Detects name conflicts during an import. A stored model may share the imported model's name only
/// if the two turn out to be identical.
struct Namesakes {
    private let name: String
    /// The first stored model that has the same name as the one being imported. A name conflict
    /// error cites it.
    private let first: ModelManifest?
    /// The stored models that have the imported model's name and match all of it that has been
    /// converted so far.
    private var alike: [StoredModel]

    /// Finds the stored models that have the same name as one about to be imported.
    ///
    /// - Parameter planned: the new model's manifest, complete except for the piece hashes.
    init(of planned: ModelManifest, in models: [StoredModel]) {
        name = planned.name
        let all = models.filter { $0.manifest.name == planned.name }
        first = all.first?.manifest
        alike = all.filter { model in
            let other = model.manifest
            return other.license == planned.license && other.shape == planned.shape
                && other.pieces.map(\.byteCount) == planned.pieces.map(\.byteCount)
        }
    }

    /// Whether a piece is on disk for a stored model that may be identical to the imported one.
    func hasPiece(_ index: Int) -> Bool { alike.contains { $0.isComplete[index] } }

    mutating func compare(_ entry: PieceEntry, at index: Int) throws(DataError) {
        alike.removeAll { $0.manifest.pieces[index] != entry }
        try requireOne()
    }

    /// Throws if the name of the model being imported is taken and no stored model of that name is
    /// identical to it.
    func requireOne() throws(DataError) {
        guard let first, alike.isEmpty else { return }
        throw DataError(
            "A different model named '\(name)' already exists (\(first.digest.short)). Choose "
                + "another name with --name, or remove that model with bored model remove.")
    }
}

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
    static func name(of checkpoint: Checkpoint) -> String {
        usableName(((try? checkpoint.metadata.string("general.name")) ?? nil) ?? "unnamed")
    }

    /// Builds the manifest that importing a checkpoint will produce, with zeros for the hashes.
    static func plannedManifest(of checkpoint: Checkpoint, name: String?, builder: PieceBuilder)
        throws(DataError) -> ModelManifest
    {
        let pieces = (0..<builder.pieceCount).map { index in
            PieceEntry(byteCount: UInt64(builder.layout(of: index).byteCount), root: Digest(.zero))
        }
        return try manifest(of: checkpoint, name: name, builder: builder, pieces: pieces)
    }

    static func manifest(
        of checkpoint: Checkpoint, name: String?, builder: PieceBuilder, pieces: [PieceEntry]
    ) throws(DataError) -> ModelManifest {
        let license = (try? checkpoint.metadata.string("general.license")) ?? nil
        let (name, shape) = (name ?? self.name(of: checkpoint), builder.shape)
        guard isUsableName(name) else {
            throw DataError("The model needs a valid name. Set one with --name.")
        }
        let manifest = ModelManifest(
            version: builder.manifestVersion, name: name, license: cut(plain(license ?? "")),
            layerCount: shape.layerCount,
            hiddenSize: shape.rowSize, shape: shape.encoded, pieces: pieces)
        guard manifest.encoded.count <= Limits.manifestByteCount else {
            throw DataError("The model has too many layers for a manifest.")
        }
        return manifest
    }
}

extension ImportProgress {
    /// Creates the initial progress of a model import: the totals are known and nothing is
    /// finished.
    init(_ builder: PieceBuilder) {
        let layouts = (0..<builder.pieceCount).map { builder.layout(of: $0) }
        pieceCount = layouts.count
        tensorCount = layouts.reduce(0) { $0 + $1.tensorCount }
        totalByteCount = layouts.reduce(0) { $0 + UInt64($1.byteCount) }
        finishedPieceCount = 0
        finishedTensorCount = 0
        byteCount = 0
    }
}

extension PieceLayout {
    /// The number of tensors in a model piece, excluding raw byte sections such as the tokenizer.
    var tensorCount: Int { sections.count { $0.format != .bytes } }
}
