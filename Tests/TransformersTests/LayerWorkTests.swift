import Primitives
import Testing
import Transformers

/// The work by which stages are credited, for the published shapes of real models.
@Suite struct LayerWorkTests {
    private func qwen3(hiddenSize: Int, keyValueHeadCount: Int, innerSize: Int) -> UncheckedShape {
        UncheckedShape(
            architecture: .qwen3, layerCount: 2, hiddenSize: hiddenSize, vocabularySize: 151_936,
            contextLength: 40_960, norms: .init(epsilon: 1e-6),
            attention: .init(headCount: 32, keyValueHeadCount: keyValueHeadCount, headSize: 128),
            rotation: .init(base: 1e6), feedForward: .init(size: innerSize))
    }

    @Test func `a dense layer counts all its matrices`() throws {
        var fields = qwen3(hiddenSize: 2_560, keyValueHeadCount: 8, innerSize: 9_728)
        (fields.attention.window, fields.attention.windowedLayers) = (512, [false, true])
        // Qwen3-4B has 3.63 billion weights in the matrices of its 36 layers.
        let expected = [nil, 512].map {
            LayerWork(weightCount: 3_633_315_840 / 36, attentionCount: 8_192, window: $0)
        }
        #expect(try ModelShape(fields).layerWork == expected)
    }

    @Test func `only the experts that a token uses count`() throws {
        var fields = qwen3(hiddenSize: 2_048, keyValueHeadCount: 4, innerSize: 768)
        (fields.feedForward.experts.count, fields.feedForward.experts.usedCount) = (128, 8)
        // Qwen3-30B-A3B has 2.73 billion active weights in the matrices of its 48 layers.
        #expect(try ModelShape(fields).layerWork[0].weightCount == 2_730_491_904 / 48)
    }
}
