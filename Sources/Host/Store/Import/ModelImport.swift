public import Checkpoints
import Glibc
public import Identity
public import Platform
import Primitives
import Synchronization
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
        let builder = try Self.builder(of: checkpoint)
        let planned = try Self.manifest(
            of: checkpoint, name: name, shape: builder.shape,
            pieces: (0..<builder.pieceCount).map { index in
                PieceEntry(
                    byteCount: UInt64(builder.layout(of: index).byteCount), root: Digest(.zero))
            })
        let lock = try lockForChange()
        var namesakes = Namesakes(of: planned, in: isNameUnique ? models() : [])
        try namesakes.requireOne()
        if isNameUnique { try removeUnused() }
        try attempt { () throws(SystemError) in try Files.makeDirectory(files.path) }
        if namesakes.isEmpty { try requireRoom(for: planned) }
        var made: [PieceEntry] = []
        do {
            let entries = try makePieces(
                builder, isDurable: isDurable, &namesakes, made: &made, progress)
            let manifest = try Self.manifest(
                of: checkpoint, name: name, shape: builder.shape, pieces: entries)
            let signed = SignedManifest(manifest, keys: keys)
            try add(signed, isDurable: isDurable)
            try keep(SamplingDefaults(checkpoint), of: manifest.digest)
            try markKept(manifest.digest, source)
            _ = consume lock
            return signed
        } catch {
            if !made.isEmpty { try? removeUnused(among: made.map(\.root)) }
            throw error
        }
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
        let shape = try builder(of: checkpoint).shape
        return try manifest(
            of: checkpoint, name: name, shape: shape,
            pieces: pieces.map { PieceEntry.digests(of: $0).entry })
    }
}

// MARK: steps

/// Detects name conflicts during an import. A stored model may share the imported model's name only
/// if the two turn out to be identical.
private struct Namesakes {
    private let name: String
    /// The first stored model that has the same name as the one being imported. A name conflict
    /// error cites it.
    private let first: ModelManifest?
    /// The stored models that have the imported model's name and match all of it that has been
    /// converted so far.
    private var alike: [ModelManifest]

    /// Finds the stored models that have the same name as one about to be imported.
    ///
    /// - Parameter planned: the new model's manifest, complete except for the piece hashes.
    init(of planned: ModelManifest, in models: [StoredModel]) {
        name = planned.name
        let all = models.map(\.manifest).filter { $0.name == planned.name }
        first = all.first
        alike = all.filter { other in
            other.license == planned.license && other.shape == planned.shape
                && other.pieces.map(\.byteCount) == planned.pieces.map(\.byteCount)
        }
    }

    var isEmpty: Bool { first == nil }

    mutating func compare(_ entry: PieceEntry, at index: Int) throws(DataError) {
        alike.removeAll { $0.pieces[index] != entry }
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
    private func makePieces(
        _ builder: PieceBuilder, isDurable: Bool, _ namesakes: inout Namesakes,
        made: inout [PieceEntry], _ progress: (ImportProgress) -> Void
    ) throws(DataError) -> [PieceEntry] {
        var entries: [PieceEntry] = []
        var state = ImportProgress(builder)
        let maker = try attempt { () throws(SystemError) in try PieceMaker(builder) }
        defer { maker.finish() }
        for index in 0..<builder.pieceCount {
            let (entry, isNew) = try keepNext(of: maker, isDurable: isDurable) { byteCount in
                var part = state
                part.byteCount += UInt64(byteCount)
                progress(part)
            }
            if isNew { made.append(entry) }
            try namesakes.compare(entry, at: index)
            entries.append(entry)
            state.finishedPieceCount += 1
            state.finishedTensorCount += builder.layout(of: index).tensorCount
            state.byteCount += entry.byteCount
            progress(state)
        }
        return entries
    }

    /// Throws if the disk has no room for the model's pieces.
    private func requireRoom(for planned: ModelManifest) throws(DataError) {
        let byteCount = planned.pieces.reduce(UInt64(0)) { $0 + $1.byteCount }
        guard let free = Files.diskRoom(at: files.path)?.free, free < byteCount else { return }
        let unit = UInt64(1 << 20)
        throw DataError(
            "The model needs \(byteCount / unit + 1) MiB, but \(files.path) has only "
                + "\(free / unit) MiB free. Free up space, or use another disk with --data.")
    }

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

    private static func manifest(
        of checkpoint: Checkpoint, name: String?, shape: ModelShape, pieces: [PieceEntry]
    ) throws(DataError) -> ModelManifest {
        let metadata = checkpoint.metadata
        let given = (try? metadata.string("general.name")) ?? nil
        let license = (try? metadata.string("general.license")) ?? nil
        let name = name ?? usableName(given ?? "unnamed")
        guard isUsableName(name) else {
            throw DataError("The model needs a valid name. Set one with --name.")
        }
        let manifest = ModelManifest(
            version: shape.codingVersion, name: name, license: cut(plain(license ?? "")),
            layerCount: shape.layerCount,
            hiddenSize: shape.rowSize, shape: shape.encoded, pieces: pieces)
        guard manifest.encoded.count <= Limits.manifestByteCount else {
            throw DataError("The model has too many layers for a manifest.")
        }
        return manifest
    }

    /// Writes the next piece of a model import to the store, reporting the bytes written after
    /// every block but the last. Whether the store already has the piece is known only at the end,
    /// from its hash.
    private func keepNext(
        of maker: PieceMaker, isDurable: Bool, tell: (Int) -> Void
    ) throws(DataError) -> (entry: PieceEntry, isNew: Bool) {
        var file: NewFile
        do { file = try NewFile(at: files.imported, isDurable: isDurable) } catch {
            throw DataError(error)
        }
        var digests: [Digest] = []
        var isWhole = false
        while !isWhole {
            let part = try Self.explained { () throws(ModelError) in try maker.next() }
            do { try file.append(part.block, count: part.byteCount) } catch {
                throw DataError(error)
            }
            digests += part.chunkDigests
            isWhole = part.isLast
            maker.reuse(part.block)
            if !isWhole { tell(file.byteCount) }
        }
        let entry = PieceEntry(
            byteCount: UInt64(file.byteCount), root: PieceEntry.root(of: digests))
        do {
            try files.keep(chunkDigests: digests, of: entry, isDurable: isDurable)
            guard !files.isComplete(entry) else { return (entry, false) }
            try file.name(files.complete(entry.root))
            files.noteChecked(entry.root)
            try Files.remove(files.part(entry.root))
        } catch {
            throw DataError(error)
        }
        return (entry, true)
    }
}

extension ImportProgress {
    /// Creates the initial progress of a model import: the totals are known and nothing is
    /// finished.
    fileprivate init(_ builder: PieceBuilder) {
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
    fileprivate var tensorCount: Int { sections.count { $0.format != .bytes } }
}
