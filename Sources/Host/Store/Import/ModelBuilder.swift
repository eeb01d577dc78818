import Checkpoints
import Identity
import Platform
import Primitives
import Transformers
import Vision
import Wire

/// Converts a checkpoint into all of a model's pieces: those of the text model, then the vision
/// encoder if the checkpoint includes one.
struct ModelBuilder: PieceSource {
    let checkpoint: Checkpoint
    let text: PieceBuilder
    let pieceByteCounts: [Int]

    /// Reads a checkpoint's parameters and tokenizer. Throws if the model can't be run.
    init(_ checkpoint: Checkpoint) throws(DataError) {
        let text = try ModelStore.builder(of: checkpoint)
        let limit = SamplingDefaults.suppressedIDLimit
        guard SamplingDefaults(checkpoint).suppressedIDs.count <= limit else {
            throw DataError(
                "The model's suppress_tokens has more than \(limit) tokens, which is the limit.")
        }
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
        let version = text.manifestVersion
        return checkpoint.includesVision ? ModelManifest.visionVersion(of: version) : version
    }

    var advisedSampling: SamplingDefaults { SamplingDefaults(checkpoint) }
    var modelType: String? { checkpoint.modelType }

    func encodedShape(includingVision: Bool) -> [UInt8]? {
        var checkpoint = checkpoint
        checkpoint.includesVision = includingVision
        return (try? ModelShape(checkpoint))?.encoded
    }

    func tensors(of index: Int) -> [TensorEntry] {
        index == visionIndex ? checkpoint.visionTensors : text.tensors(of: index)
    }

    func tensorCount(of index: Int) -> Int {
        index == visionIndex ? checkpoint.visionTensors.count : text.layout(of: index).tensorCount
    }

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
