import Checkpoints
import Foundation
import Glibc
import Tensors
import Testing
import Transformers

/// Models produced by other implementations, if this machine has them.
enum ReferenceModels {
    static let folder =
        unsafe getenv("BORED_REFERENCE").map { unsafe String(cString: $0) } ?? "../shared/models"

    /// A small model with random weights, and the bytes of its layers.
    static func random(_ name: String) throws -> (model: LocalModel, pieces: [WeightBytes]) {
        let file = "\(folder)/random/rand-\(name)/rand-\(name)-F16.gguf"
        let region = Region([UInt8](try Data(contentsOf: URL(filePath: file))))
        let builder = try PieceBuilder(try GGUF.open(NamedRegion(name: name, region: region)))
        let pieces = try (0...builder.shape.layerCount).map {
            WeightBytes(copying: try builder.build($0))
        }
        return (
            try LocalModel(shape: builder.shape, pieces: pieces), Array(pieces.dropFirst())
        )
    }
}

extension Trait where Self == ConditionTrait {
    static var reference: Self {
        .enabled(
            if: unsafe access(ReferenceModels.folder + "/stories260K", R_OK) == 0,
            "no reference models; set BORED_REFERENCE")
    }
}
