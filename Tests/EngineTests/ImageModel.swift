import Primitives
import Tensors
import Transformers

/// A small random model that takes images, and a prompt for it with two of them.
struct ImageModel {
    /// The ways in which model families treat image tokens.
    enum Kind: CaseIterable { case plain, deepStack, recurrent, allLayers, windowedLayers }

    let model: LocalModel
    let pieces: [WeightBytes]
    var shape: ModelShape { model.shape }
    var ids = (0..<150).map { 3 + $0 * $0 % 97 }
    var images: [PromptImage] = []

    /// - Parameter seesImages: false for the same weights as a text-only import describes them.
    init(_ kind: Kind, hiddenSize: Int = 64, seesImages: Bool = true) throws {
        var parts = UncheckedShape(
            architecture: .llama, layerCount: 3, hiddenSize: hiddenSize, vocabularySize: 500,
            contextLength: 1_024, norms: .init(epsilon: 1e-5),
            attention: .init(headCount: 2, keyValueHeadCount: 1, headSize: 16),
            rotation: .init(base: 100), feedForward: .init(size: 32))
        switch kind {
        case .plain: parts.embeddingScale = 2
        case .deepStack: parts.images.featureLayerCount = 3
        case .recurrent:
            parts.recurrence = .init(
                rowCount: 4, layers: [true, false, true],
                deltaNet: .init(
                    keyHeadCount: 1, valueHeadCount: 2, headSize: 16, takesKeysInTurn: false))
        case .allLayers, .windowedLayers:
            (parts.attention.window, parts.attention.windowedLayers) = (24, [true, false, true])
            parts.images.attention = kind == .allLayers ? .allLayers : .windowedLayers
        }
        if kind == .deepStack || kind == .recurrent {
            parts.images.axes = .init(heightPairCount: 3, widthPairCount: 2)
        }
        if kind == .windowedLayers {
            (parts.layerInputSize, parts.attention.borrowingLayerCount) = (32, 1)
            parts.usesTwoTerms = true
        }
        if !seesImages { parts.images = .init() }
        let shape = try ModelShape(parts)
        let all = (0...3).map { WeightBytes(copying: RandomModel.piece($0, shape: shape, seed: 3)) }
        (model, pieces) = (try LocalModel(shape: shape, pieces: all), Array(all.dropFirst()))
        // The second image is larger than a stage's batch.
        if seesImages { images = [image(at: 5..<17), image(at: 40..<140)] }
    }

    /// An image with four tokens in a line. Only its last token depends on `last`.
    func image(at positions: Range<Int>, last: Float = 1) -> PromptImage {
        var random = SeededRandom(seed: UInt64(positions.lowerBound))
        let width = shape.imageEmbeddingWidth
        var values = (0..<positions.count * width).map { _ in Float(random.below(99)) / 49 - 1 }
        values[values.count - width] = last
        return PromptImage(
            positions: Array(positions),
            embedding: ImageEmbedding(columnCount: 4, width: width, values: values))
    }

    func settings(_ activations: ActivationFormat = .f32) throws -> GenerationSettings {
        var settings = GenerationSettings(
            sampling: try SamplingSettings(temperature: 1, seed: 5), maximumTokenCount: 16,
            likelihoodCount: 0)
        (settings.images, settings.precision.activations) = (images, activations)
        return settings
    }

    func generation(_ settings: GenerationSettings) throws(GenerationError) -> Generation {
        try Generation(
            promptIDs: ids, settings: settings, vocabularySize: shape.vocabularySize,
            contextLength: shape.contextLength, shape: shape)
    }

    /// Generates the response in one process.
    func alone(_ settings: GenerationSettings, drafting: Drafting? = nil) throws -> Generation {
        var generation = try generation(settings)
        var run = LocalRun(
            model, kernels: Kernels(level: .detected), positionCount: generation.cachePositionCount,
            rowCountMaximum: 16, precision: settings.precision)
        run.run(&generation, drafting: drafting)
        return generation
    }
}
