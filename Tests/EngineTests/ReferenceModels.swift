import Tensors
import TestModels
import Transformers

extension ReferenceModels {
    /// A small model with random weights from either set, and the bytes of its layers.
    static func random(_ name: String) throws -> (model: LocalModel, pieces: [WeightBytes]) {
        let file = "random/rand-\(name)/rand-\(name)-F16.gguf"
        let builder = try PieceBuilder(
            try contains(file) ? gguf(file) : MadeModels.checkpoints(MadeModels.path(name))[0])
        let pieces = try (0...builder.shape.layerCount).map {
            WeightBytes(copying: try builder.build($0))
        }
        return (
            try LocalModel(shape: builder.shape, pieces: pieces), Array(pieces.dropFirst())
        )
    }
}
