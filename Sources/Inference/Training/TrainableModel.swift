public import Tensors
public import Transformers

/// A frozen model for which the loss of a LoRA adapter and its gradient can be computed. Any number
/// of threads can use it at once.
public struct TrainableModel: Sendable {
    private static let architectures: [Architecture] = [
        .llama, .qwen2, .qwen3, .smollm3, .granite, .gemma2, .gemma3, .gemma4,
    ]

    let weights: DenseWeights

    /// Loads a model from its first piece and one piece per layer.
    public init(shape: ModelShape, pieces: [WeightBytes]) throws(ModelError) {
        if let obstacle = Self.obstacle(in: shape) { throw .unsupported(obstacle) }
        weights = try DenseWeights(shape: shape, pieces: pieces)
    }

    public var shape: ModelShape { weights.shape }

    /// Why a model can't be fine-tuned, as a clause about it, or nil if it can.
    public static func obstacle(in shape: ModelShape) -> String? {
        let name = shape.architecture.name
        guard shape.generatesText else { return "it does not generate text (\(name))" }
        guard shape.feedForward.experts.count == 0 else {
            return "it is a mixture-of-experts model (\(name))"
        }
        guard shape.folding == nil else { return "its weights are Hadamard-transformed" }
        guard architectures.contains(shape.architecture) else {
            return "its architecture is \(name)"
        }
        return shape.hasPlainBlocks ? nil : "it is a variant of \(name) with other layers"
    }
}
