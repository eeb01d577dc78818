import Adapters
import Checkpoints
import Primitives
import Tensors
import Testing
import Training
import Transformers

/// A small random model with a random adapter and examples.
struct TrainingFixture {
    let model: TrainableModel
    var adapter: Adapter
    var examples: [TrainingExample]

    /// Qwen 3's blocks, with a sliding window in one layer.
    static func parts(hiddenSize: Int = 40) -> UncheckedShape {
        var parts = UncheckedShape(
            architecture: .qwen3, layerCount: 3, hiddenSize: hiddenSize, vocabularySize: 150,
            contextLength: 512, norms: .init(epsilon: 1e-5),
            attention: .init(headCount: 4, keyValueHeadCount: 2, headSize: hiddenSize / 4),
            rotation: .init(base: 1e4), feedForward: .init(size: 2 * hiddenSize))
        parts.attention.normsHeads = true
        (parts.attention.window, parts.attention.windowedLayers) = (21, [false, true, false])
        return parts
    }

    /// Gemma 4 E's layers, of which the last reuses the keys and values of the first.
    static var gemmaParts: UncheckedShape {
        var parts = parts()
        (parts.architecture, parts.feedForward.activation) = (.gemma4, .geluTanh)
        (parts.norms.hasPostNorms, parts.head.softCap, parts.layerInputSize) = (true, 30, 16)
        (parts.attention.normsValues, parts.attention.borrowingLayerCount) = (true, 1)
        return parts
    }

    init(
        _ parts: UncheckedShape = parts(), format: WeightFormat = .float16,
        lengths: [Int] = [70, 5, 33]
    ) throws {
        let shape = try ModelShape(parts)
        let pieces = (0...shape.layerCount).map {
            WeightBytes(
                copying: RandomModel.piece($0, shape: shape, seed: 1, formats: .init(all: format)))
        }
        model = try TrainableModel(shape: shape, pieces: pieces)
        var random = SeededRandom(seed: 2)
        let layout = AdapterLayout(shape: shape, rank: 5, targets: Set(AdapterTarget.allCases))
        adapter = Adapter(
            layout: layout, alpha: 8,
            parameters: (0..<layout.parameterCount).map { _ in
                Float(random.below(201) - 100) / 1_500
            })
        examples = lengths.map { length in
            TrainingExample(
                ids: (0..<length).map { _ in random.below(shape.vocabularySize) },
                targets: [length / 3..<length])
        }
    }

    func run(
        _ work: TrainingWork, level: KernelLevel = .detected, byteLimit: Int = .max
    ) throws -> (loss: Double, numbers: [Float]) {
        try model.result(of: work, adapter, level: level, byteLimit: byteLimit)
    }
}

extension TrainableModel {
    init(_ checkpoint: Checkpoint) throws {
        let builder = try PieceBuilder(checkpoint, tokenizerBytes: [])
        let pieces = try (0..<builder.pieceCount).map {
            WeightBytes(copying: try builder.build($0))
        }
        try self.init(shape: builder.shape, pieces: pieces)
    }

    func result(
        of work: TrainingWork, _ adapter: Adapter, level: KernelLevel = .detected,
        byteLimit: Int = .max
    ) throws -> (loss: Double, numbers: [Float]) {
        let memory = memory(for: work, layout: adapter.layout).limited(to: byteLimit)
        return try #require(run(work, adapter, memory: memory, kernels: Kernels(level: level)))
    }
}

/// The length of the difference of two vectors, relative to the second.
func relativeError(_ actual: some Collection<Float>, _ expected: some Collection<Float>) -> Double {
    precondition(actual.count == expected.count)
    var (error, size) = (0.0, 0.0)
    for (one, other) in zip(actual, expected) {
        error += Double(one - other) * Double(one - other)
        size += Double(other) * Double(other)
    }
    return (error / size).squareRoot()
}
