import Devices
import Engine
import Glibc
import Platform
import Primitives
import Tensors
import TestProcesses
import Testing
import Transformers

/// Tests of whole layers and their KV caches on a device.
@Suite(.serialized, .device) struct DeviceLayerTests: DeviceSuite {
    private func model(_ format: WeightFormat) throws -> LocalModel {
        let shape = try ModelShape(
            .init(
                architecture: .llama, layerCount: 3, hiddenSize: 256, vocabularySize: 64,
                contextLength: 1_024, norms: .init(epsilon: 1e-5),
                attention: .init(headCount: 8, keyValueHeadCount: 2, headSize: 32),
                rotation: .init(base: 10_000), feedForward: .init(size: 256)))
        return RandomModel.make(shape: shape, seed: 1, formats: WeightFormats(all: format))
    }

    /// Runs three requests that randomly share steps, roll back tokens and hand off their caches.
    ///
    /// - Parameter kernels: The kernels for each step, by step number.
    /// - Returns: The bits of all results and of the final caches.
    private func story(
        _ model: LocalModel, seed: UInt64, stepCount: Int,
        precisions: [Precision] = [.full, .full, .full],
        kernels: (Int) -> Kernels
    ) -> [UInt32] {
        let shape = model.shape
        func newCache(_ index: Int) -> RequestKVCache {
            RequestKVCache(
                shape: shape, layers: shape.layers, capacity: 1_024,
                precision: precisions[index])
        }
        var random = SeededRandom(seed: seed)
        var caches = (0..<3).map(newCache)
        var hidden = FloatBuffer(count: 96 * shape.rowSize)
        var scratch = ForwardScratch(shape: shape, rowCountMaximum: 96)
        var bits: [UInt32] = []
        for step in 0..<stepCount {
            let chosen = random.below(3)
            let count = caches[chosen].positionCount
            if step % 3 == 1 { caches[chosen].truncate(to: max(0, count - random.below(9))) }
            if step % 7 == 6 {
                let bytes = caches[chosen].bytes(of: 0..<caches[chosen].positionCount)
                caches[chosen] = newCache(chosen)
                #expect(caches[chosen].append(bytes: bytes))
            }
            let batch = caches.prefix(1 + random.below(3)).enumerated().map { index, cache in
                let rowCount = 1 + random.below(index == 0 ? 60 : 3)
                return Segment(
                    cache: cache, rowCount: rowCount, outputRowCount: random.below(rowCount + 1))
            }
            hidden.write((0..<hidden.count).map { _ in Float(random.below(2_001) - 1_000) / 999 })
            Forward(shape: shape, kernels: kernels(step)).run(
                model.layers, hidden: &hidden, batch: batch, scratch: &scratch, pool: SerialFor())
            let outputCount = batch.reduce(0) { $0 + $1.outputRowCount }
            bits += hidden.array(0..<outputCount * shape.rowSize).map(\.bitPattern)
        }
        return bits + caches.flatMap { $0.bytes(of: 0..<$0.positionCount).map(UInt32.init) }
    }

    @Test func `layers of every format run whole on a device, to the processor's bits`() throws {
        let device = try start()
        for format in WeightFormat.allCases {
            let model = try model(format)
            let isSame =
                story(model, seed: 1, stepCount: 4) { _ in .best(device: device) }
                == story(model, seed: 1, stepCount: 4) { _ in .best() }
            #expect(isSame, "\(format), seed 1")
        }
        #expect(
            device.blockCount == WeightFormat.allCases.count * 4 * 6 && device.productCount == 0)
        device.sweep()
        #expect(device.byteCount == 0, "weights and caches are gone with their owners")
    }

    @Test func `activations are rounded after every layer on a device too`() throws {
        let (device, model) = (try start(), try model(.q8))
        let own = [Precision(activations: .q8), .full, Precision(activations: .bf16)]
        let bits = story(model, seed: 1, stepCount: 4, precisions: own) { _ in
            .best(device: device)
        }
        let isSame = bits == story(model, seed: 1, stepCount: 4, precisions: own) { _ in .best() }
        let isRounded = bits != story(model, seed: 1, stepCount: 4) { _ in .best() }
        #expect(isSame && isRounded && device.blockCount == 4 * 6)
    }

    @Test func `attention over a q8 cache stays on the CPU`() throws {
        let (device, model) = (try start(), try model(.q8))
        let own = [Precision(cache: .q8), .full, .full]
        let bits = story(model, seed: 1, stepCount: 4, precisions: own) { _ in
            .best(device: device)
        }
        let isSame = bits == story(model, seed: 1, stepCount: 4, precisions: own) { _ in .best() }
        #expect(isSame && device.blockCount < 4 * 6)
    }

    /// The model has 0.65 MB of weights, and each cache 0.2 MB at first.
    @Test(arguments: [300_000, 800_000, 1 << 30])
    func `a text is the same however device and processor share its layers and steps`(
        byteLimit: Int
    ) throws {
        let (device, model) = (try start(byteLimit: byteLimit), try model(.q4K))
        let mixed = story(model, seed: 2, stepCount: 24) { step in
            #expect(device.byteCount <= byteLimit)
            if step == 20, let id = device.processID { kill(id, SIGKILL) }
            return .best(device: step % 4 == 2 ? nil : device)
        }
        let isSame = mixed == story(model, seed: 2, stepCount: 24) { _ in .best() }
        #expect(isSame, "seed 2")
        #expect(device.blockCount > 0 && (device.blockCount >= 15 * 6) == (byteLimit == 1 << 30))
    }

    @Test func `a step that is abandoned leaves nothing in the device's cache`() throws {
        let (device, model) = (try start(), try model(.q8))
        let shape = model.shape
        let rows = [device, nil].map { device -> [Float] in
            let cache = RequestKVCache(shape: shape, layers: shape.layers, capacity: 64)
            var hidden = FloatBuffer(count: 4 * shape.rowSize)
            var scratch = ForwardScratch(shape: shape, rowCountMaximum: 4)
            // The second step is abandoned after the device has run it, and another replaces it.
            for step in 0..<4 where step != 1 || device != nil {
                hidden.write((0..<hidden.count).map { Float(($0 + step) % 13) - 6 })
                let isWhole = Forward(
                    shape: shape, kernels: .best(device: step == 2 ? nil : device)
                )
                .run(
                    model.layers, hidden: &hidden, batch: [Segment(cache: cache, rowCount: 4)],
                    scratch: &scratch, pool: LatePool(after: step == 1 ? device : nil))
                #expect(isWhole == (step != 1))
            }
            return hidden.array()
        }
        #expect(rows[0] == rows[1] && device.blockCount == 18)
    }

    @Test func `a text goes on unchanged when the owner of a device comes back`() throws {
        let mesh = try ProcessMesh(named: "reclaim")
        try mesh.start(0, ["--device", "0"])
        try mesh.waitForLayers(0)
        let asked = [
            "prompt", "Once upon a time", "--json", "--data", mesh.clientData, "--raw", "--seed",
            "1", "--max-tokens", "200", "--temperature", "1", "--draft", "none",
        ]
        let address = try mesh.address(0)
        let prompt = try mesh.hold(
            asked + ["--peer", address.description, "--swarm", mesh.swarm, "--wait", "60"],
            afterTokenCount: 1, within: .seconds(60))
        #expect(try mesh.run(["pause", "--data", mesh.data(0)]).code == 0)
        try prompt.release()
        try mesh.start(1, peer: address)
        let answer = prompt.process.finish()
        #expect(answer.code == 0, "\(answer.output)")
        #expect(answer.field("ids") == (try mesh.run(asked + ["--alone"])).field("ids"))
    }
}

/// A pool that reports being abandoned as soon as the device has returned a step.
private struct LatePool: ParallelFor {
    let device: Device?
    let blockCount: Int
    let threadCount = 1

    init(after device: Device?) {
        self.device = device
        blockCount = device?.blockCount ?? 0
    }

    var isAbandoned: Bool { device.map { $0.blockCount > blockCount } ?? false }

    func run(partCount: Int, work: Int, isLocal: Bool, _ part: @Sendable (Int) -> Void) {
        for index in 0..<partCount { part(index) }
    }
}
