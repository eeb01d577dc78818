import Checkpoints
import Tensors
import TestModels
import Testing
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
        let builder = try PieceBuilder(checkpoint(ofRandom: name))
        return (builder.shape, try (0...builder.shape.layerCount).map { try builder.build($0) })
    }

    static func checkpoint(ofRandom name: String) throws -> Checkpoint {
        if name.hasSuffix("-folded") {
            // Like the architectures, these are always generated, beside a fixed set too.
            let folder = try #require(architectures.first) + "/../../folded"
            let file = name.replacing("-folded", with: ".gguf")
            let files = try MadeModels.files(folder)
            return try GGUF.open(try #require(files.first { $0.name == file }))
        }
        let family = name.split(separator: "-Q")[0]
        let file = "random/rand-\(family)/rand-\(name)\(family == name ? "-F16" : "").gguf"
        return try contains(file) ? gguf(file) : MadeModels.checkpoints(MadeModels.path(name))[0]
    }
}
