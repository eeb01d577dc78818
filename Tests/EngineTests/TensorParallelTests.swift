import CAllocations
import Engine
import Exchanges
import Groups
import Pipelines
import Platform
import Primitives
import Synchronization
import Tensors
import TestFigures
import TestModels
import Testing
import Transformers
import Wire

/// Tests that helpers on real sockets change no bit.
@Suite(.serialized) struct TensorParallelTests {
    /// Every family whose layers differ, and a dense model with quantized weights.
    private static let names =
        `a model split over three stages`.names + [
            "phi2", "gemma2", "mixtral", "deepseek32", "llama-bias", "llama-k-Q4_K_M",
        ]

    /// The logits of a prompt's last token, of single tokens, and of a step of three.
    private func logits(
        of model: LocalModel, _ kernels: Kernels, midway: () -> Void = {}
    ) -> [[UInt32]] {
        var run = LocalRun(model, kernels: kernels, positionCount: 32, rowCountMaximum: 8)
        return [5, 1, 1, 3, 1, 1].enumerated().map { step, count in
            if step == 4 { midway() }
            run.append((0..<count).map { 3 + 7 * step + $0 }[...], outputRowCount: 1)
            return run.logits(row: 0).map(\.bitPattern)
        }
    }

    @Test(.reference, arguments: names)
    func `unequal members give the logits of one computer, though one dies`(name: String) throws {
        let bytes = try ReferenceModels.pieces(ofRandom: name)
        let pieces = zip(bytes.pieces, 0...).map(LoopbackGroup.piece)
        let model = try LocalModel(shape: bytes.shape, pieces: pieces)
        let expected = logits(of: model, Kernels(level: .detected))
        for count in [2, 3, 5, 8] {
            let group = try LoopbackGroup(pieces: pieces, helperCount: count - 1)
            let shared = logits(of: model, group.kernels) { group.helpers[0].finish() }
            #expect(shared == expected, "\(count) members")
            #expect(group.measurements.contains { $0.state == .helping }, "\(count) members")
            #expect(!group.measurements.contains { $0.state == .faulty }, "\(count) members")
        }
    }

    /// A gate, an up projection and a down projection with random weights, in one piece.
    private struct Network {
        static let (width, inner, outputCount) = (256, 512, 250)

        let piece: WeightBytes
        let matrices: [PanelMatrix]

        init(_ format: WeightFormat, seed: UInt64 = 1) {
            var random = SeededRandom(seed: seed)
            let sizes = [
                (Self.inner, Self.width), (Self.inner, Self.width), (Self.outputCount, Self.inner),
            ]
            // A smaller exponent would be subnormal, and very slow.
            let least = format == .mxfp4 ? 80 : 0
            let packed = sizes.map { outputCount, inputCount in
                // Small bytes keep the scales finite.
                let count = outputCount * format.rowByteCount(inputCount: inputCount)
                return PanelMatrix.pack(
                    bytes: (0..<count).map { _ in UInt8(least + random.below(48)) },
                    outputCount: outputCount, inputCount: inputCount, format: format)
            }
            let piece = LoopbackGroup.piece(Array(packed.joined()), number: 0)
            self.piece = piece
            matrices = sizes.enumerated().map { index, size in
                PanelMatrix(
                    bytes: piece, byteOffset: index * packed[0].count, outputCount: size.0,
                    inputCount: size.1, format: format)
            }
        }

        /// Returns the outputs for two rows, and the fewest allocations in one of the passes.
        func run(_ kernels: Kernels, scale: Float = 1, passCount: Int = 1)
            -> (outputs: [UInt32], allocationCount: UInt64)
        {
            var x = FloatBuffer(count: 2 * Self.width)
            for index in 0..<x.count { x[index] = Float(index * index % 97 - 48) * scale }
            var gate = FloatBuffer(count: 2 * Self.inner)
            var up = FloatBuffer(count: 2 * Self.inner)
            var inner = FloatBuffer(count: 2 * Self.inner)
            var y = FloatBuffer(count: 2 * Self.outputCount)
            var scratch = ProductScratch(rowCount: 2, inputCount: Self.inner)
            let (input, pool) = (Array(matrices[0...1]), SerialFor())
            var least = UInt64.max
            for _ in 0..<passCount {
                let start = bored_allocation_count()
                if !kernels.shareGated(
                    input, .silu, by: x, rowCount: 2, into: &inner, spare: &up, scratch: &scratch,
                    pool: pool)
                {
                    kernels.multiply(
                        input[0], by: x, rowCount: 2, into: &gate, scratch: &scratch, pool: pool)
                    kernels.multiply(
                        input[1], by: x, rowCount: 2, into: &up, scratch: &scratch, pool: pool)
                    kernels.gate(.silu, gate: gate, up: up, count: 2 * Self.inner, into: &inner)
                }
                kernels.multiply(
                    matrices[2], by: inner, rowCount: 2, into: &y, scratch: &scratch, pool: pool)
                least = min(least, bored_allocation_count() - start)
            }
            return (y.array().map { $0.isNaN ? 0x7FC0_0000 : $0.bitPattern }, least)
        }
    }

    @Test(.slow, arguments: WeightFormat.allCases)
    func `every weight format gives the same bits, for any size of input`(format: WeightFormat)
        throws
    {
        let network = Network(format)
        let group = try LoopbackGroup(pieces: [network.piece], helperCount: 2)
        for scale: Float in [1, 1e-3, 3e-14, 1e-16, 1e-18, 1e-30, 0, 1e15, .infinity] {
            let expected = network.run(Kernels(level: .detected), scale: scale).outputs
            #expect(network.run(group.kernels, scale: scale).outputs == expected, "\(scale)")
        }
        #expect(group.measurements.contains { $0.state == .helping })
        #expect(!group.measurements.contains { $0.state == .faulty })
    }

    @Test(.optimized) func `an exchange allocates nothing`() throws {
        let network = Network(.q4K)
        let group = try LoopbackGroup(pieces: [network.piece], helperCount: 1, lossPerMillion: 0)
        #expect(network.run(group.kernels, passCount: 20).allocationCount == 0)
    }

    @Test func `a helper with other weights is caught before its result is used`() throws {
        let network = Network(.q8)
        let group = try LoopbackGroup(
            pieces: [network.piece], copies: [Network(.q8, seed: 2).piece], helperCount: 1,
            lossPerMillion: 0)
        let expected = network.run(Kernels(level: .detected)).outputs
        for _ in 0..<50 { #expect(network.run(group.kernels).outputs == expected) }
        #expect(group.measurements.last?.state == .faulty)
        #expect(group.kernels.group?.takeDoubt() == true)
    }

    /// Counts the matmuls that it is offered, and shares none.
    private final class CountingGroup: TensorGroup {
        let offerCount = Atomic(0)
        var hasHelpers: Bool { true }

        func multiply(count: Int, pool: any ParallelFor, product: (Int) -> PreparedProduct) -> Bool
        {
            offerCount.add(1, ordering: .relaxed)
            return false
        }

        func takeDoubt() -> Bool { false }
    }

    @Test(arguments: [LayerRange(0, 2), LayerRange(2, 4), LayerRange(0, 4)], [0, 1])
    func `helpers get no matmuls of a prompt that other stages are reading`(
        layers: LayerRange, resultCount: Int
    ) throws {
        let group = CountingGroup()
        let stage = try Stage(layers: layers, group: group)
        try stage.open(request(1))
        var step = Step(
            request: request(1), index: 0, position: 0, rowCount: 24, resultCount: resultCount,
            rows: stage.step(request(1), 0..<24).rows)
        step.isLast = layers.upper == 4
        group.offerCount.store(0, ordering: .relaxed)
        _ = try #require(stage.engine.run(step))
        let isOffered = group.offerCount.load(ordering: .relaxed) > 0
        #expect(isOffered == (layers.count == 4 || resultCount == 1))
    }

    @Test func `a helper refuses weights beyond its piece`() throws {
        let network = Network(.q8)
        let group = try LoopbackGroup(
            pieces: [network.piece], copies: [LoopbackGroup.piece([0], number: 0)], helperCount: 1)
        let expected = network.run(Kernels(level: .detected)).outputs
        #expect(network.run(group.kernels, passCount: 4).outputs == expected)
        #expect(group.measurements.last?.state == .ready)
    }
}
