import Devices
import Engine
import Primitives
import Tensors
import Testing
import Transformers

extension DeviceLayerTests {
    @Test func `image tokens have the processor's bits`() throws {
        var parts = UncheckedShape(
            architecture: .qwen3, layerCount: 3, hiddenSize: 64, vocabularySize: 64,
            contextLength: 512, norms: .init(epsilon: 1e-5),
            attention: .init(headCount: 2, keyValueHeadCount: 1, headSize: 32),
            rotation: .init(base: 100), feedForward: .init(size: 96))
        (parts.attention.window, parts.attention.windowedLayers) = (20, [true, false, true])
        parts.images.axes = .init(heightPairCount: 5, widthPairCount: 4)
        (parts.images.featureLayerCount, parts.images.attention) = (1, .windowedLayers)
        let shape = try ModelShape(parts)
        let model = RandomModel.make(shape: shape, seed: 4, formats: WeightFormats(all: .q8))
        var random = SeededRandom(seed: 1)
        let values: [Float] = (0..<38_400).map { _ in Float(random.below(101) - 50) / 50 }
        let image = PromptImage(
            positions: Array(4..<304), embedding: .init(columnCount: 20, width: 128, values: values)
        )
        let images = try ImageTokens([image], promptCount: 310, shape: shape)
        let device = try start()
        let bits = [device, nil].map { device in
            var run = LocalRun(
                model, kernels: .best(device: device), positionCount: 512, rowCountMaximum: 8)
            return [4, 300, 6, 1].flatMap { count in
                run.append(ArraySlice((0..<count).map { $0 % 64 }), images: images)
                return run.hiddenRows(count).map(\.bitPattern)
            }
        }
        let isSame = bits[0] == bits[1]
        // Only attention within the image, in two layers, runs on the processor.
        #expect(isSame && device.blockCount == 4 * 6 - 2, "\(device.blockCount) blocks")
    }
}
