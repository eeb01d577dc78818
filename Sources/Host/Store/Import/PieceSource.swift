import Checkpoints
import Identity
import Platform
import Primitives
import Transformers
import Wire

/// What an import converts into a model's pieces: a checkpoint, or a model and an adapter.
protocol PieceSource: Sendable {
    /// The size of each of the model's pieces after import, in manifest order.
    var pieceByteCounts: [Int] { get }
    var advisedSampling: SamplingDefaults { get }
    /// The `model_type` of the Hugging Face files that the model comes from, if it does.
    var modelType: String? { get }
    /// What each piece is made from, for a later import to recognize. Empty if that is unknown.
    var inputs: PieceInputs { get }
    /// For each piece, the one of a stored model that was made from the same inputs, if any.
    var knownPieces: [PieceEntry?] { get }

    /// The checkpoint tensors that building one of a model's pieces may read.
    func tensors(of index: Int) -> [TensorEntry]
    /// The number of tensors that an import's progress counts for one of a model's pieces.
    func tensorCount(of index: Int) -> Int
    /// The encoded shape that the model would have with or without a vision encoder. They can
    /// differ, because image tokens need more of the layers.
    func encodedShape(includingVision: Bool) -> [UInt8]?
    /// Builds one of a model's pieces and streams its bytes to `take`. Throws if a weight can't be
    /// converted.
    func build(_ index: Int, _ take: ([UInt8]) -> Void) throws(ModelError)
    /// Builds an imported model's manifest. A nil name stands for the model's own.
    func manifest(name: String?, pieces: [PieceEntry]) throws(DataError) -> ModelManifest
}

extension PieceSource {
    var inputs: PieceInputs { PieceInputs() }
    var knownPieces: [PieceEntry?] { [] }

    /// Builds the manifest that the import will produce, with zeros for the hashes.
    func plannedManifest(name: String?) throws(DataError) -> ModelManifest {
        let pieces = pieceByteCounts.map { PieceEntry(byteCount: UInt64($0), root: Digest(.zero)) }
        return try manifest(name: name, pieces: pieces)
    }
}
