import Checkpoints
import Identity
import Platform
import Primitives
import Transformers
import Vision
import Wire

/// Converts a checkpoint into all of a model's pieces: those of the text model, then the vision
/// encoder if the checkpoint includes one.
struct ModelBuilder: Sendable {
    let checkpoint: Checkpoint
    let text: PieceBuilder
    /// The size of each of the model's pieces after import, in manifest order.
    let pieceByteCounts: [Int]

    /// Reads a checkpoint's parameters and tokenizer. Throws if the model can't be run.
    init(_ checkpoint: Checkpoint) throws(DataError) {
        let text = try ModelStore.builder(of: checkpoint)
        var byteCounts = (0..<text.pieceCount).map { text.layout(of: $0).byteCount }
        if checkpoint.includesVision {
            do {
                byteCounts.append(try checkpoint.visionBuilder().byteCount)
            } catch {
                throw DataError("Cannot import the vision encoder: \(error)")
            }
        }
        (self.checkpoint, self.text, pieceByteCounts) = (checkpoint, text, byteCounts)
    }

    /// The index of the vision encoder among an imported model's pieces, or nil if it has none.
    var visionIndex: Int? { checkpoint.includesVision ? text.pieceCount : nil }

    var manifestVersion: UInt8 {
        checkpoint.includesVision ? ModelManifest.visionVersion : text.manifestVersion
    }

    /// The checkpoint tensors that building one of a model's pieces may read.
    func tensors(of index: Int) -> [TensorEntry] {
        index == visionIndex ? checkpoint.visionTensors : text.tensors(of: index)
    }

    /// The number of tensors that an import's progress counts for one of a model's pieces.
    func tensorCount(of index: Int) -> Int {
        index == visionIndex ? checkpoint.visionTensors.count : text.layout(of: index).tensorCount
    }

    /// Builds one of a model's pieces and streams its bytes to `take`. Throws if a weight can't be
    /// converted.
    func build(_ index: Int, _ take: ([UInt8]) -> Void) throws(ModelError) {
        guard index == visionIndex else { return try text.build(index, take) }
        do {
            // The builder is new, because a streaming download has the weights only now.
            try checkpoint.visionBuilder().write(take)
        } catch {
            throw .unsupported(
                "\(ModelStore.sentence(of: error)). To leave the vision encoder out, use "
                    + "--text-only")
        }
    }

    /// Builds the manifest that the import will produce, with zeros for the hashes.
    func plannedManifest(name: String?) throws(DataError) -> ModelManifest {
        let pieces = pieceByteCounts.map { PieceEntry(byteCount: UInt64($0), root: Digest(.zero)) }
        return try manifest(name: name, pieces: pieces)
    }

    /// Builds an imported model's manifest. A nil name stands for the one in the checkpoint.
    func manifest(name: String?, pieces: [PieceEntry]) throws(DataError) -> ModelManifest {
        let license = (try? checkpoint.metadata.string("general.license")) ?? nil
        let (name, shape) = (name ?? ModelStore.name(of: checkpoint), text.shape)
        guard ModelStore.isUsableName(name) else {
            throw DataError("The model needs a valid name. Set one with --name.")
        }
        let manifest = ModelManifest(
            version: manifestVersion, name: name,
            license: ModelStore.cut(ModelStore.plain(license ?? "")), layerCount: shape.layerCount,
            hiddenSize: shape.rowSize, shape: shape.encoded, pieces: pieces)
        guard manifest.encoded.count <= Limits.manifestByteCount else {
            throw DataError("The model has too many layers for a manifest.")
        }
        return manifest
    }
}

extension Checkpoint {
    /// Prepares to convert a model's vision encoder. Throws if it is unsupported or incomplete.
    func visionBuilder() throws -> VisionPieceBuilder {
        try VisionPieceBuilder(self, projector: projector)
    }
}
