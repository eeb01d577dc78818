import Checkpoints
public import Circle
public import Identity
public import Platform
import Primitives
import Transformers
public import Wire

/// A whole model on its way from one store to another. An export is a store with only that model,
/// so exporting and restoring are the same import, which hashes every byte.
public struct ModelExport: PieceSource {
    public let manifest: ModelManifest
    public let source: ModelRecord.Source
    let advisedSampling: SamplingDefaults
    let modelType: String?
    let inputs: PieceInputs
    private let files: [Region]
    private let path: String

    /// Maps the pieces of a stored model. Throws if one is missing.
    public init(_ model: StoredModel, in store: ModelStore) throws(DataError) {
        let digest = model.manifest.digest
        (manifest, source, path) = (model.manifest, store.record(of: model).source, store.path)
        (advisedSampling, modelType) = (
            store.advisedSampling(of: digest), store.modelType(of: digest)
        )
        inputs = PieceInputs(of: digest, in: store)
        files = try model.manifest.pieces.map { piece throws(DataError) in
            guard let place = store.place(of: piece) else {
                throw DataError(
                    "\(store.path) has only \(model.isComplete.count { $0 }) of the "
                        + "\(model.isComplete.count) pieces of \(model.manifest.name). Make the "
                        + "model whole with bored pull, and export it again.")
            }
            return try store.attempt { () throws(SystemError) in
                try MappedFile.open(place.files.complete(piece.root))
            }
        }
    }

    /// Opens an exported model. Returns nil if the path is not a model store.
    public static func open(_ path: String) throws(DataError) -> ModelExport? {
        guard isStore(path) else { return nil }
        let store = ModelStore(path: path)
        let models = store.models()
        guard models.count == 1, store.readRecord(of: models[0].manifest.digest) != nil else {
            throw DataError(
                models.count > 1
                    ? "\(path) has \(models.count) models. Export one with bored model export."
                    : "\(path) is an unfinished or damaged export. Export the model again.")
        }
        return try ModelExport(models[0], in: store)
    }

    static func isStore(_ path: String) -> Bool {
        Files.isDirectory(path + "/pieces") && Files.byteCount(path + "/config.json") == nil
    }

    /// Writes the model to a directory that is new, empty, or left by an export of the same model.
    public func write(to folder: String, keys: NodeKeys, progress: (ImportProgress) -> Void) throws
    {
        let target = ModelStore(path: folder)
        guard Files.byteCount(folder) == nil,
            Files.list(folder).allSatisfy({ $0 == "lost+found" }) || Self.isStore(folder),
            target.models().allSatisfy({ $0.manifest == manifest })
        else { throw DataError("\(folder) is not empty. Name a new directory for the export.") }
        var provenance = Provenance()
        provenance.source = source
        _ = try target.importModel(
            self, name: nil, keys: keys, provenance: provenance, handOff: { _ in nil },
            progress: progress)
    }

    var pieceByteCounts: [Int] { manifest.pieces.map { Int($0.byteCount) } }
    func tensors(of index: Int) -> [TensorEntry] { [] }
    func tensorCount(of index: Int) -> Int { 0 }
    func encodedShape(includingVision: Bool) -> [UInt8]? { manifest.shape }

    func build(_ index: Int, _ take: ([UInt8]) -> Void) {
        let file = files[index]
        for start in stride(from: 0, to: file.byteCount, by: 1 << 20) {
            take(file.bytes(in: start..<min(start + 1 << 20, file.byteCount)))
        }
    }

    func manifest(name: String?, pieces: [PieceEntry]) throws(DataError) -> ModelManifest {
        for (piece, own) in zip(pieces, manifest.pieces)
        where piece != own && piece.root != Digest(.zero) {
            throw DataError(
                "\(path)/pieces/\(own.root) is damaged. Repair the model with bored pull on a "
                    + "computer that has it, and export it again.")
        }
        return ModelManifest(
            version: manifest.version, name: name ?? manifest.name, license: manifest.license,
            layerCount: manifest.layerCount, hiddenSize: manifest.hiddenSize, shape: manifest.shape,
            pieces: pieces)
    }
}

extension ModelStore {
    /// Stores a model from another store, as `importModel` does for a checkpoint.
    public func importModel(
        _ model: ModelExport, name: String?, keys: NodeKeys, provenance: Provenance,
        handOff: (ImportPlan) throws -> PieceHandOff?, progress: (ImportProgress) -> Void
    ) throws -> SignedManifest {
        try PieceImport(from: model, name: name, into: self, provenance: provenance)
            .run(keys: keys, source: nil, handOff: handOff, progress: progress) {}
    }
}
