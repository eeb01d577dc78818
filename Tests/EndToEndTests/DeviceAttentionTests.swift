import Devices
import Engine
import Primitives
import Tensors
import Testing
import Transformers

/// Tests of the device's attention and single-token matmuls at the edges of their tiles.
extension DeviceLayerTests {
    @Test(arguments: [(80, 150), (48, 33)])
    func `attention over several tiles has the processor's bits`(headSize: Int, window: Int) throws
    {
        var attention = ModelShape.Attention(headCount: 2, keyValueHeadCount: 1, headSize: headSize)
        (attention.window, attention.windowedLayers) = (window, [true, false])
        let shape = try ModelShape(
            .init(
                architecture: .gemma3, layerCount: 2, hiddenSize: 64, vocabularySize: 64,
                contextLength: 512, norms: .init(epsilon: 1e-5), attention: attention,
                rotation: .init(base: 10_000), feedForward: .init(size: 96)))
        let model = RandomModel.make(shape: shape, seed: 4, formats: WeightFormats(all: .q8))
        let device = try start()
        let counts = [127, 1, 1, 126, 1, 1, 130, 1]
        let bits = [device, nil].map { device in
            var run = LocalRun(
                model, kernels: .best(device: device), positionCount: 512, rowCountMaximum: 130)
            return counts.flatMap { count in
                run.append(ArraySlice((0..<count).map { ($0 * 7 + count) % 64 }), pool: SerialFor())
                return run.hiddenRows(count).map(\.bitPattern)
            }
        }
        let isSame = bits[0] == bits[1]
        #expect(isSame && device.blockCount == 4 * counts.count)
    }

    @Test func `a single row has the processor's bits for any number of blocks`() throws {
        let device = try start()
        let blockCounts = [1, 2, 3, 4, 5, 15, 16, 17, 33, 130]
        for format in WeightFormat.allCases {
            for blockCount in blockCounts {
                let matrix = PanelMatrix.random(
                    format, outputCount: 33, inputCount: blockCount * format.blockInputCount)
                let isSame =
                    product(matrix, rowCount: 1, on: device)
                    == product(matrix, rowCount: 1, on: nil)
                #expect(isSame, "\(format), \(blockCount) blocks")
            }
        }
        #expect(device.productCount == WeightFormat.allCases.count * blockCounts.count)
    }
}
