import Adapters
import Primitives
import Synchronization
import Tensors
import TestFigures
import TestModels
import Testing
import Training
import Transformers

/// Tests that a gradient's bits depend on nothing but the model, the adapter and the examples.
@Suite struct GradientTests {
    private let levels = KernelLevel.allCases.filter { $0.isSupported && $0 != .scalar }

    private func bits(_ result: (loss: Double, numbers: [Float])) -> [UInt64] {
        [result.loss.bitPattern] + result.numbers.map { UInt64($0.bitPattern) }
    }

    @Test func `every SIMD target gives the bits of the scalar kernels`() throws {
        let fixture = try TrainingFixture()
        let expected = try fixture.run(.gradient(fixture.examples), level: .scalar)
        #expect(expected.numbers.count { $0 == 0 } == 0)
        for level in levels {
            #expect(
                bits(try fixture.run(.gradient(fixture.examples), level: level)) == bits(expected))
        }
    }

    @Test(.slow, arguments: WeightFormat.allCases)
    func `every weight format gives the same bits on every target`(format: WeightFormat) throws {
        var parts = TrainingFixture.parts(hiddenSize: 256)
        (parts.layerCount, parts.attention.windowedLayers, parts.feedForward.size) = (
            1, [true], 256
        )
        (parts.attention.headSize, parts.attention.keyValueHeadCount) = (64, 1)
        let fixture = try TrainingFixture(parts, format: format, lengths: [4])
        let expected = try fixture.run(.gradient(fixture.examples), level: .scalar)
        #expect(expected.numbers.allSatisfy { $0.isFinite })
        for level in levels {
            #expect(
                bits(try fixture.run(.gradient(fixture.examples), level: level)) == bits(expected))
        }
    }

    @Test(arguments: [TrainingFixture.parts(), TrainingFixture.gemmaParts])
    func `computing activations again saves memory and changes no bit`(parts: UncheckedShape) throws
    {
        let fixture = try TrainingFixture(parts, lengths: [300, 40, 200, 30, 90])
        let work = TrainingWork.gradient(fixture.examples)
        let whole = fixture.model.memory(for: work, layout: fixture.adapter.layout)
        let expected = try fixture.run(work)
        for (limit, keptCount) in [(whole.byteCount - 1, 2), (0, 1)] {
            #expect(whole.limited(to: limit).keptLayerCount == keptCount)
            #expect(bits(try fixture.run(work, byteLimit: limit)) == bits(expected))
        }
        #expect(try fixture.run(.loss(fixture.examples)).loss == expected.loss)
    }

    @Test(arguments: [TrainingFixture.parts(), TrainingFixture.gemmaParts])
    func `examples that share a pass don't see each other`(parts: UncheckedShape) throws {
        let fixture = try TrainingFixture(parts, lengths: [300, 40, 200, 30, 90])
        let together = try fixture.run(.gradient(fixture.examples))
        let alone = try fixture.examples.map { try fixture.run(.gradient([$0])) }
        let sum = alone.dropFirst().reduce(alone[0].numbers) { zip($0, $1.numbers).map(+) }
        #expect(relativeError(together.numbers, sum) < 1e-5)
        #expect(abs(together.loss - alone.reduce(0) { $0 + $1.loss }) < 1e-9)
    }

    @Test func `local steps return the change that lowers the loss`() throws {
        var fixture = try TrainingFixture()
        let before = try fixture.run(.loss(fixture.examples)).loss
        let step = TrainingWork.Step(examples: fixture.examples, learningRate: 0.01)
        let change = try fixture.run(.localSteps([step, step, step])).numbers
        fixture.adapter.parameters = zip(fixture.adapter.parameters, change).map(+)
        #expect(try fixture.run(.loss(fixture.examples)).loss < 0.9 * before)
    }

    @Test(arguments: [0, 50, 1_000]) func `canceled work has no result`(partCount: Int) throws {
        final class Impatient: ParallelFor {
            let room: Atomic<Int>
            var threadCount: Int { 1 }
            var isAbandoned: Bool { room.load(ordering: .relaxed) <= 0 }

            init(_ count: Int) { room = Atomic(count) }

            func run(partCount: Int, work: Int, isLocal: Bool, _ part: @Sendable (Int) -> Void) {
                for index in 0..<partCount where room.subtract(1, ordering: .relaxed).oldValue > 0 {
                    part(index)
                }
            }
        }
        let fixture = try TrainingFixture()
        let work = TrainingWork.gradient(fixture.examples)
        let result = fixture.model.run(
            work, fixture.adapter,
            memory: fixture.model.memory(for: work, layout: fixture.adapter.layout),
            kernels: Kernels(level: .detected), pool: Impatient(partCount))
        #expect(result == nil)
    }

    @Test func `other architectures are refused by name`() throws {
        func obstacle(_ change: (inout UncheckedShape) -> Void) throws -> String? {
            var parts = TrainingFixture.parts()
            change(&parts)
            return TrainableModel.obstacle(in: try ModelShape(parts))
        }
        #expect(try obstacle { _ in } == nil)
        #expect(try obstacle { $0.architecture = .phi3 } == "its architecture is phi3")
        #expect(try obstacle { $0.attention.hasSinks = true }?.contains("variant of qwen3") == true)
        let experts = try obstacle {
            ($0.feedForward.experts.count, $0.feedForward.experts.usedCount) = (4, 2)
        }
        #expect(experts?.contains("mixture-of-experts") == true)
    }

    @Test(.reference) func `a model with a Hadamard transform is refused`() throws {
        let shape = try ModelShape(ReferenceModels.gguf("folded/qwen3.gguf"))
        #expect(TrainableModel.obstacle(in: shape)?.contains("Hadamard") == true)
    }

    @Test func `bfloat16 rounds to even, has one zero and refuses what is not finite`() {
        let numbers: [Float] = [0x1.01p0, 0x1.03p0, -0.0, -.leastNonzeroMagnitude, -2.5]
        let bytes = BFloat16Array.encode(numbers)
        #expect(bytes == [0x80, 0x3F, 0x82, 0x3F, 0, 0, 0, 0, 0x20, 0xC0])
        let rounded: [Float] = [1, 0x1.04p0, 0, 0, -2.5]
        #expect(BFloat16Array.decode((bytes ?? [])[...]) == rounded)
        for bad in [Float.nan, -.infinity, .greatestFiniteMagnitude] {
            #expect(BFloat16Array.encode([1, bad]) == nil)
        }
        #expect(
            !BFloat16Array.isFinite([0, 0, 0x80, 0xFF]) && BFloat16Array.isFinite([0x7F, 0x7F]))
    }
}
