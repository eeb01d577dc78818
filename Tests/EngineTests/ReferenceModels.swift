import Tensors
import TestModels
import Transformers

extension ReferenceModels {
    /// A small model with random weights from either set, and the bytes of its layers.
    static func random(_ name: String) throws -> (model: LocalModel, pieces: [WeightBytes]) {
        let (shape, bytes) = try pieces(ofRandom: name)
        let pieces = bytes.map(WeightBytes.init(copying:))
        return (try LocalModel(shape: shape, pieces: pieces), Array(pieces.dropFirst()))
    }

    /// - Parameter name: A model's name, which may be followed by a quantization or `-folded`.
    static func pieces(ofRandom name: String) throws -> (shape: ModelShape, pieces: [[UInt8]]) {
        let family = name.split(separator: "-Q")[0]
        let folded = "folded/\(name.replacing("-folded", with: "")).gguf"
        let file =
            name.hasSuffix("-folded")
            ? folded : "random/rand-\(family)/rand-\(name)\(family == name ? "-F16" : "").gguf"
        let builder = try PieceBuilder(
            try contains(file) ? gguf(file) : MadeModels.checkpoints(MadeModels.path(name))[0])
        return (builder.shape, try (0...builder.shape.layerCount).map { try builder.build($0) })
    }
}
