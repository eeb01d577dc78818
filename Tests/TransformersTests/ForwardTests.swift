import CAllocations
import Primitives
import Tensors
import TestFigures
import Testing
import Transformers

/// Layer types whose experts or heads are computed as a batch, in one-term mode like large models.
enum JoinedLayers: CaseIterable {
    case experts, latentHeads, deltaNet

    func model() throws -> LocalModel {
        var attention = ModelShape.Attention(headCount: 4, keyValueHeadCount: 2, headSize: 32)
        var rotation = ModelShape.Rotation(base: 10_000)
        var feedForward = ModelShape.FeedForward(size: 96)
        var recurrence: ModelShape.Recurrence?
        feedForward.experts.count = 6
        feedForward.experts.usedCount = 3
        switch self {
        case .experts: feedForward.hasBias = true
        case .latentHeads:
            attention = .init(headCount: 4, keyValueHeadCount: 1, headSize: 48)
            attention.latent = .init(queryRank: 64, rank: 32, valueSize: 64)
            rotation.size = 16
            feedForward.experts.areIndependent = true
            feedForward.experts.hasSelectionBias = true
            feedForward.experts.sharedSize = 64
            (feedForward.experts.groupCount, feedForward.experts.usedGroupCount) = (3, 2)
        case .deltaNet:
            recurrence = .init(
                rowCount: 4, layers: [true, false, true],
                deltaNet: .init(
                    keyHeadCount: 2, valueHeadCount: 4, headSize: 32, takesKeysInTurn: true))
            feedForward.experts.sharedSize = 32
            feedForward.experts.isSharedGated = true
        }
        var shape = UncheckedShape(
            architecture: .llama, layerCount: 3, hiddenSize: 64, vocabularySize: 100,
            contextLength: 128, norms: .init(epsilon: 1e-5), attention: attention,
            rotation: rotation, feedForward: feedForward)
        shape.recurrence = recurrence
        var formats = WeightFormats(all: .q8)
        (formats[.keyUp], formats[.valueUp]) = (.q8, .q4)
        return RandomModel.make(shape: try ModelShape(shape), seed: 5, formats: formats)
    }
}

@Suite struct `experts and heads that are computed together` {
    @Test(arguments: JoinedLayers.allCases) func `give a row the same bits in any step`(
        layers: JoinedLayers
    ) throws {
        let model = try layers.model()
        func rows(_ stepSizes: [Int], _ pool: some ParallelFor) -> [UInt32] {
            var run = LocalRun(
                model, kernels: fastestKernels, positionCount: 60, rowCountMaximum: 60)
            return stepSizes.flatMap { size in
                let first = run.positionCount
                run.append(ArraySlice((first..<first + size).map { $0 * 37 % 100 }), pool: pool)
                return run.hiddenRows(size).map(\.bitPattern)
            }
        }
        let whole = rows([60], SerialFor())
        #expect(whole.allSatisfy { Float(bitPattern: $0).isFinite })
        #expect(rows(Array(repeating: 1, count: 60), SerialFor()) == whole)
        #expect(rows([3, 30, 1, 17, 2, 7], BackwardFor()) == whole)
    }

    @Test(
        .optimized,
        arguments: JoinedLayers.allCases)
    func `allocate nothing for a token`(
        layers: JoinedLayers
    ) throws {
        let model = try layers.model()
        let shape = model.shape
        let forward = Forward(shape: shape, kernels: fastestKernels)
        let batch = (0..<2).map { _ in
            let state = RequestKVCache(shape: shape, layers: shape.layers, capacity: 60)
            return Segment(cache: state, rowCount: 1)
        }
        var scratch = ForwardScratch(shape: shape, rowCountMaximum: 2)
        var hidden = FloatBuffer(count: 2 * shape.hiddenSize)
        func step(_ id: Int) -> Int {
            model.ends.embed([id, id + 1], into: &hidden, kernels: fastestKernels)
            let start = bored_allocation_count()
            forward.run(
                model.layers, hidden: &hidden, batch: batch, scratch: &scratch, pool: SerialFor())
            return Int(bored_allocation_count() - start)
        }
        // The first step allocates a page and the scratch memory.
        #expect(step(0) > 0)
        #expect((1..<30).map { step($0) }.allSatisfy { $0 == 0 })
    }
}

/// An executor that reports three threads and runs the parts in reverse order.
private struct BackwardFor: ParallelFor {
    var threadCount: Int { 3 }
    func run(partCount: Int, work: Int, isLocal: Bool, _ part: @Sendable (Int) -> Void) {
        for index in (0..<partCount).reversed() { part(index) }
    }
}
