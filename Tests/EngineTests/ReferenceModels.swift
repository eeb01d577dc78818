import Tensors
import TestModels
import Transformers

extension ReferenceModels {
    /// A small model with random weights, and the bytes of its layers.
    static func random(_ name: String) throws -> (model: LocalModel, pieces: [WeightBytes]) {
        let builder = try PieceBuilder(try gguf("random/rand-\(name)/rand-\(name)-F16.gguf"))
        let pieces = try (0...builder.shape.layerCount).map {
            WeightBytes(copying: try builder.build($0))
        }
        return (
            try LocalModel(shape: builder.shape, pieces: pieces), Array(pieces.dropFirst())
        )
    }
}
