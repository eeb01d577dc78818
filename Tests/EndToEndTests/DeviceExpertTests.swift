import Devices
import Engine
import Primitives
import Tensors
import TestProcesses
import Testing
import Transformers

/// Tests of mixtures of experts on a device.
@Suite(.serialized, .device) struct DeviceExpertTests: DeviceSuite {
    /// Three narrow layers with the structure of Qwen3 30B-A3B. Each has 0.8 MB of experts.
    private func model() throws -> LocalModel {
        var feedForward = ModelShape.FeedForward(size: 32)
        (feedForward.experts.count, feedForward.experts.usedCount) = (128, 8)
        var attention = ModelShape.Attention(headCount: 8, keyValueHeadCount: 1, headSize: 16)
        attention.normsHeads = true
        let shape = try ModelShape(
            .init(
                architecture: .qwen3moe, layerCount: 3, hiddenSize: 64, vocabularySize: 64,
                contextLength: 64, norms: .init(epsilon: 1e-5), attention: attention,
                rotation: .init(base: 10_000), feedForward: feedForward))
        return RandomModel.make(shape: shape, seed: 1, formats: WeightFormats(all: .q8))
    }

    /// Runs a prompt and then four tokens.
    private func respond(_ model: LocalModel, on device: Device?)
        -> (bits: [UInt32], roundTripCounts: [Int])
    {
        var run = LocalRun(
            model, kernels: .best(device: device), positionCount: 64, rowCountMaximum: 20)
        run.append(ArraySlice(0..<20), pool: SerialFor())
        var (rows, counts) = (run.hiddenRows(20), [Int]())
        for token in 30..<34 {
            let before = device?.roundTripCount ?? 0
            run.append([token], pool: SerialFor())
            counts.append((device?.roundTripCount ?? 0) - before)
            rows += run.hiddenRows(1)
        }
        return (rows.map(\.bitPattern), counts)
    }

    private func preload(_ model: LocalModel, on device: Device) {
        Forward(shape: model.shape, kernels: .best(device: device))
            .preloadExperts(of: model.layers, pool: SerialFor())
    }

    @Test func `a token takes four round trips per layer, with the processor's bits`() throws {
        let (device, model) = (try start(), try model())
        preload(model, on: device)
        let response = respond(model, on: device)
        let isSame = response.bits == respond(model, on: nil).bits
        #expect(isSame)
        #expect(response.roundTripCounts == [12, 12, 12, 12])
    }

    @Test func `results that exceed the shared memory come back in parts`() throws {
        let device = try start()
        let matrix = PanelMatrix.random(.q8, outputCount: 20_000, inputCount: 32)
        let isSame =
            product(matrix, rowCount: 220, on: device) == product(matrix, rowCount: 220, on: nil)
        #expect(isSame && device.productCount == 1)
    }

    @Test func `auto charges a batch for one round trip, and each matmul for its launch`() {
        let speed = DeviceSpeed(format: .q4K, rowCount: 1, device: 2e10, processor: 2e9)
        let trial = DeviceSelfTest(speeds: [speed, speed, speed, speed], overheadSeconds: 50e-6)
        func isQuicker(count: Int, outputCount: Int) -> Bool {
            let matrix = PanelMatrix.random(.q4K, outputCount: outputCount, inputCount: 256)
            return trial.isQuicker(at: Array(repeating: (matrix, 1), count: count))
        }
        // Each of these saves 29 µs, and each of the smaller ones 4 µs.
        #expect(!isQuicker(count: 1, outputCount: 256) && isQuicker(count: 8, outputCount: 256))
        #expect(!isQuicker(count: 128, outputCount: 32))
    }

    @Test(arguments: [false, true])
    func `attention displaces the experts that came first`(arePreloaded: Bool) throws {
        let (device, model) = (try start(byteLimit: 400_000), try model())
        if arePreloaded { preload(model, on: device) }
        let isSame = respond(model, on: device).bits == respond(model, on: nil).bits
        #expect(isSame)
        #expect(device.blockCount == 5 * 3 && (340_000...400_000).contains(device.byteCount))
    }

    @Test func `experts are the first to make room for other programs`() throws {
        let device = try start()
        var expert = PanelMatrix.random(.float16, outputCount: 64, inputCount: 256)
        expert.isRouted = true
        let shared = PanelMatrix.random(.float16, outputCount: 32, inputCount: 256)
        withExtendedLifetime([expert, shared]) { matrices in
            for matrix in matrices { _ = product(matrix, on: device) }
            device.limitMemory(to: device.byteCount - 1)
            #expect(device.byteCount == shared.byteRange.count)
        }
    }

    @Test func `bored devices reports the bits and speed of whole layers`() throws {
        let run = try ProcessMesh(named: "devices").run(["devices", "--threads", "1"])
        for text in [
            "all formats and in whole layers", "dense layer, prefill", "MoE layer, decode",
        ] {
            #expect(run.output.contains(text), "\(run.output)")
        }
    }

    @Test func `the CPU's work is never reported as the device's`() throws {
        let device = try start(byteLimit: 100_000)
        #expect(throws: DeviceError.self) {
            try LayerTrial.run(.dense, format: .q4K, on: device, beside: .best(), pool: SerialFor())
        }
    }
}
