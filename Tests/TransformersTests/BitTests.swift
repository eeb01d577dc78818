import Primitives
import Tensors
import TestFigures
import Testing
import Transformers

/// Small model shapes that exercise different kernel paths: full or partial panels, one or several
/// query heads per KV head, and heads smaller or larger than a panel.
enum SmallShape: String, CaseIterable, Sendable {
    case wholePanels, rests, largeHeads, oddHeads
    /// The ways in which Gemma, Phi and Mixtral differ from Llama.
    case sandwiched, parallel, experts, someDense
    /// Two-term mode with grouped-query attention and a sliding window.
    case twoTerms
    /// Gated DeltaNet in three of four layers, gated attention, and experts with a shared expert.
    case deltaNet
    case latent, latentTwoTerms
    case convolutions
    /// Per-layer head sizes, per-layer embeddings, and KV sharing between layers.
    case borrowing
    /// Attention sinks, biases everywhere, and clamped SwiGLU.
    case sinks
    /// Hyper-connections, and sparse attention over groups of positions. The first also has Gated
    /// DeltaNet and n-gram embeddings.
    case streams, streamsTwoTerms
    /// Sparse latent attention. In the first, some layers reuse the selection of the layer before.
    case sparse, sparseTwoTerms
    /// Sparse attention with a selection for each KV head, and layers with full attention.
    case sparseByHead
    /// Mamba-2, a layer without a feed-forward network, and ungated experts in a latent space.
    case mamba
    /// Balanced hyper-connections, with Kimi Delta Attention and an indexer with gated keys, or
    /// with compressed attention and hash routing.
    case kimiDelta, compressed, compressedTwoTerms
    /// Compressed attention with shared entries, delayed hyper-connections, and Engram.
    case sharedEntries
    /// Attention with relative positions and over the depth, with a loop of layers.
    case looped

    static let ofSecondVersion: [SmallShape] = [
        .deltaNet, .latent, .latentTwoTerms, .convolutions, .borrowing, .sinks,
    ]
    static let ofFourthVersion: [SmallShape] = [
        .streams, .streamsTwoTerms, .sparse, .sparseTwoTerms, .mamba, .kimiDelta, .compressed,
        .compressedTwoTerms, .sparseByHead, .sharedEntries, .looped,
    ]

    func make() throws -> ModelShape {
        switch self {
        case .wholePanels:
            try makeShape(
                layerCount: 4, feedForwardSize: 160, headCount: 4, keyValueHeadCount: 2,
                headSize: 16, rotaryDivisors: [1, 1, 1, 1.5, 2, 4, 8, 8]
            ) { $0.head.isTied = true }
        case .rests: try makeShape(layerCount: 5)
        case .largeHeads:
            try makeShape(
                layerCount: 2, hiddenSize: 96, feedForwardSize: 64, headCount: 2,
                keyValueHeadCount: 1, headSize: 64, rotaryBase: 500_000)
        case .oddHeads:
            try makeShape(
                layerCount: 3, hiddenSize: 50, feedForwardSize: 33, headCount: 3,
                keyValueHeadCount: 3, headSize: 34)
        case .sandwiched, .parallel, .experts, .someDense, .twoTerms: try makeUnusual()
        case .streams, .streamsTwoTerms, .sparse, .sparseTwoTerms: try makeOfFourthVersion()
        case .sparseByHead:
            try makeShape(layerCount: 4, headCount: 4, keyValueHeadCount: 2, headSize: 32) {
                var indexer = ModelShape.Attention.Indexer(headCount: 2, headSize: 20, budget: 10)
                (indexer.groupSize, indexer.keys) = (5, .separate)
                indexer.fullLayers = [true, false, true, false]
                ($0.attention.indexer, $0.rotation.size) = (indexer, 12)
            }
        case .mamba: try makeWithMamba()
        case .kimiDelta, .compressed, .compressedTwoTerms: try makeBalanced()
        case .sharedEntries: try makeWithSharedEntries()
        case .looped: try makeLooped()
        default: try makeOfSecondVersion()
        }
    }

    private func makeUnusual() throws -> ModelShape {
        switch self {
        case .sandwiched:
            try makeShape(layerCount: 4, headSize: 24) {
                $0.head = .init(isTied: true)
                $0.head.softCap = 3
                $0.embeddingScale = 7
                $0.norms.hasPostNorms = true
                $0.rotation.style = .halves
                $0.rotation.localBase = 100
                ($0.attention.normsHeads, $0.attention.scale) = (true, 0.3)
                $0.attention.softCap = 2
                $0.attention.window = 9
                $0.attention.windowedLayers = [true, true, false, true]
                $0.feedForward.activation = .geluTanh
            }
        case .parallel:
            try makeShape(headSize: 16) {
                ($0.isParallel, $0.norms.isLayerNorm, $0.head.hasBias) = (true, true, true)
                ($0.rotation.style, $0.rotation.size) = (.halves, 6)
                ($0.attention.hasInputBias, $0.attention.hasOutputBias) = (true, true)
                $0.attention.normsHeads = true
                ($0.feedForward.hasBias, $0.feedForward.isGated) = (true, false)
                $0.feedForward.activation = .geluErf
            }
        case .twoTerms:
            try makeShape(headCount: 4, keyValueHeadCount: 2, headSize: 18) {
                ($0.usesTwoTerms, $0.head.isTied) = (true, true)
                $0.rotation.style = .halves
                $0.attention.window = 21
                $0.attention.windowedLayers = [false, true, true]
            }
        default:
            try makeShape(feedForwardSize: 40) {
                $0.attention.hasInputBias = true
                $0.feedForward.experts.count = 5
                $0.feedForward.experts.usedCount = 2
                $0.feedForward.experts.areNormalised = true
                if self == .someDense {
                    $0.feedForward.experts.denseLayers = [true, false, true]
                    $0.feedForward.experts.denseSize = 76
                }
            }
        }
    }

    private func makeOfSecondVersion() throws -> ModelShape {
        switch self {
        case .deltaNet:
            try makeShape(layerCount: 5, feedForwardSize: 48, headSize: 16) {
                $0.recurrence = .init(
                    rowCount: 4, layers: [true, true, false, true, true],
                    deltaNet: .init(
                        keyHeadCount: 2, valueHeadCount: 4, headSize: 48, takesKeysInTurn: true))
                ($0.attention.isGated, $0.attention.normsHeads) = (true, true)
                ($0.rotation.style, $0.rotation.size) = (.halves, 4)
                ($0.feedForward.experts.count, $0.feedForward.experts.usedCount) = (6, 2)
                ($0.feedForward.experts.sharedSize, $0.feedForward.experts.isSharedGated) =
                    (40, true)
            }
        case .latent, .latentTwoTerms:
            try makeShape(headCount: 4, keyValueHeadCount: 1, headSize: 40) {
                $0.usesTwoTerms = self == .latentTwoTerms
                $0.rotation.size = 12
                $0.attention.latent = .init(
                    queryRank: self == .latent ? 24 : 0, rank: 36, valueSize: 20)
                ($0.feedForward.experts.count, $0.feedForward.experts.usedCount) = (8, 3)
                ($0.feedForward.experts.groupCount, $0.feedForward.experts.usedGroupCount) = (4, 2)
                $0.feedForward.experts.areIndependent = true
                $0.feedForward.experts.hasSelectionBias = true
                $0.feedForward.experts.scale = 2.5
                $0.feedForward.experts.denseLayers = [true, false, false]
                $0.feedForward.experts.denseSize = 100
            }
        case .convolutions:
            try makeShape(layerCount: 4) {
                $0.recurrence = .init(
                    rowCount: 3, layers: [true, false, true, true], deltaNet: nil)
                ($0.residualScale, $0.head.scale) = (0.5, 2)
                $0.attention.growth = .init(weight: 0.1, period: 16)
            }
        case .borrowing:
            try makeShape(layerCount: 6, headSize: 16) {
                $0.norms.hasPostNorms = true
                ($0.rotation.style, $0.rotation.localBase) = (.halves, 100)
                $0.rotation.divisors = [1, 1, 2, 1, 1e30, 1e30, 1e30, 1e30]
                ($0.attention.window, $0.attention.normsHeads) = (9, true)
                $0.attention.windowedLayers = [true, true, false, true, true, false]
                $0.attention.windowedHeads = .init(count: 2, size: 8)
                ($0.attention.normsValues, $0.attention.takesValuesFromKeys) = (true, true)
                $0.attention.borrowingLayerCount = 3
                $0.feedForward.sizes = [60, 60, 60, 90, 90, 90]
                ($0.layerInputSize, $0.scalesLayers) = (12, true)
            }
        default:
            try makeShape(feedForwardSize: 40) {
                ($0.attention.hasSinks, $0.attention.hasInputBias) = (true, true)
                ($0.attention.hasOutputBias, $0.feedForward.hasBias) = (true, true)
                $0.attention.window = 16
                $0.attention.windowedLayers = [true, false, true]
                $0.attention.unrotatedLayers = [false, true, false]
                $0.feedForward.activation = .clampedSilu
                ($0.feedForward.experts.count, $0.feedForward.experts.usedCount) = (5, 2)
                $0.feedForward.experts.areNormalised = true
            }
        }
    }

    private func makeOfFourthVersion() throws -> ModelShape {
        var indexer = ModelShape.Attention.Indexer(headCount: 3, headSize: 20, budget: 12)
        guard self == .streams || self == .streamsTwoTerms else {
            indexer.style = .neighbouringPairs
            if self == .sparse { indexer.reusingLayers = [false, true, true, false] }
            return try makeShape(layerCount: 4, headCount: 4, keyValueHeadCount: 1, headSize: 40) {
                ($0.usesTwoTerms, $0.rotation.size) = (self == .sparseTwoTerms, 12)
                $0.attention.latent = .init(queryRank: 24, rank: 36, valueSize: 20)
                $0.attention.indexer = indexer
            }
        }
        indexer.groupSize = self == .streams ? 4 : 3
        return try makeShape(layerCount: 4, feedForwardSize: 48, headCount: 4, headSize: 16) {
            ($0.usesTwoTerms, $0.attention.keyValueHeadCount) = (self == .streamsTwoTerms, 2)
            ($0.attention.isGated, $0.attention.indexer) = (true, indexer)
            ($0.rotation.style, $0.rotation.size) = (.halves, 4)
            $0.hyperConnections = .init(streamCount: 3, rank: self == .streams ? 32 : 10)
            guard self == .streams else { return }
            $0.recurrence = .init(
                rowCount: 4, layers: [true, true, false, false],
                deltaNet: .init(
                    keyHeadCount: 2, valueHeadCount: 4, headSize: 16, takesKeysInTurn: true))
            $0.recurrence?.deltaNet?.gatesWithSigmoid = true
            $0.ngrams = .init(
                layer: 1, multipliers: [0x1234_5678_9ABD, 77, .max], rowCounts: [31, 37, 41, 43],
                headSize: 6, convolutionRowCount: 10, boundaryID: 48)
            ($0.feedForward.experts.count, $0.feedForward.experts.usedCount) = (4, 2)
        }
    }

    private func makeWithMamba() throws -> ModelShape {
        try makeShape(layerCount: 4, feedForwardSize: 40, headSize: 32) {
            $0.recurrence = .init(rowCount: 4, layers: [true, true, false, true], deltaNet: nil)
            $0.recurrence?.mamba = .init(headCount: 6, headSize: 16, stateSize: 24, groupCount: 2)
            $0.rotation = .absent
            ($0.feedForward.isGated, $0.feedForward.activation) = (false, .squaredRelu)
            $0.feedForward.absentLayers = [false, true, false, false]
            ($0.feedForward.experts.count, $0.feedForward.experts.usedCount) = (6, 2)
            ($0.feedForward.experts.latentSize, $0.feedForward.experts.sharedSize) = (20, 50)
        }
    }

    private func makeBalanced() throws -> ModelShape {
        var indexer = ModelShape.Attention.Indexer(headCount: 3, headSize: 16, budget: 12)
        indexer.groupSize = 4
        return try makeShape(
            layerCount: 4, feedForwardSize: 40, headCount: 4, keyValueHeadCount: 1, headSize: 40
        ) {
            $0.hyperConnections = .init(streamCount: 3, rank: 0)
            $0.hyperConnections?.balancing = .init(
                roundCount: 20, epsilon: 1e-6, weighsHead: self != .kimiDelta)
            ($0.feedForward.experts.count, $0.feedForward.experts.usedCount) = (6, 2)
            ($0.feedForward.limit, $0.feedForward.experts.areIndependent) = (0.5, true)
            if self == .kimiDelta {
                var net = ModelShape.Recurrence.DeltaNet(
                    keyHeadCount: 3, valueHeadCount: 3, headSize: 16, takesKeysInTurn: false)
                (net.gatesWithSigmoid, net.decayBound) = (true, -5)
                $0.recurrence = .init(
                    rowCount: 4, layers: [true, false, true, false], deltaNet: net)
                $0.attention.latent = .init(queryRank: 24, rank: 36, valueSize: 20)
                ($0.rotation, indexer.keys) = (.absent, .gated)
            } else {
                $0.usesTwoTerms = self == .compressedTwoTerms
                $0.attention.hasSinks = true
                $0.attention.compressed = .init(
                    queryRank: 24, window: 7, outputGroupCount: 2, outputRank: 18,
                    groupSizes: [0, 4, 10, 4])
                ($0.rotation.size, $0.rotation.localBase) = (8, 100)
                (indexer.keys, indexer.style) = (.overlapping, .neighbouringPairs)
                $0.feedForward.experts.usesRootSoftplus = true
                $0.feedForward.experts.hashedLayerCount = 2
            }
            $0.attention.indexer = indexer
        }
    }

    private func makeWithSharedEntries() throws -> ModelShape {
        try makeShape(
            layerCount: 6, hiddenSize: 64, feedForwardSize: 40, headCount: 4, keyValueHeadCount: 1,
            headSize: 40
        ) {
            $0.hyperConnections = .init(streamCount: 3, rank: 0)
            $0.hyperConnections?.balancing = .init(roundCount: 20, epsilon: 1e-6, weighsHead: false)
            $0.hyperConnections?.balancing?.isDelayed = true
            ($0.attention.hasSinks, $0.rotation.size, $0.rotation.localBase) = (true, 8, 100)
            $0.attention.compressed = .init(
                queryRank: 24, window: 7, outputGroupCount: 2, outputRank: 18,
                groupSizes: [0, 2, 2, 1, 1, 1])
            $0.attention.compressed?.shared = .init(
                sourceLayers: [false, true, false, true, false, false],
                selectingLayers: [false, true, false, true, true, false], headCount: 3,
                headSize: 16, selectedCount: 5, candidates: .init(layer: 3, count: 4, size: 3))
            $0.ngrams = .init(
                layer: 1, multipliers: [0x1234_5678_9ABD, 77, 5, .max],
                rowCounts: [31, 37, 41, 43],
                headSize: 6, convolutionRowCount: 0, boundaryID: 2)
            $0.ngrams?.laterLayers = [4]
        }
    }

    private func makeLooped() throws -> ModelShape {
        try makeShape(
            layerCount: 7, feedForwardSize: 40, headCount: 4, keyValueHeadCount: 2, headSize: 18
        ) {
            ($0.rotation, $0.attention.window) = (.absent, 9)
            $0.attention.windowedLayers = [true, false, true, false, true, false, true]
            $0.attention.relative = .init(
                size: 5, reach: 14, tapCount: 4, headLimit: 4, coefficientLimit: 2,
                growth: .init(weight: 0.3, period: 11))
            $0.depthAttention = .init(
                span: 1, loop: .init(start: 2, count: 2, passCount: 2, rank: 6))
            $0.feedForward.softCaps = .init(gate: 2, up: 3)
            ($0.feedForward.experts.count, $0.feedForward.experts.usedCount) = (5, 2)
        }
    }

    func model() throws -> LocalModel { RandomModel.make(shape: try make(), seed: 11) }
}

/// An executor that reports four threads and runs the parts in reverse order.
private struct ReversedFor: ParallelFor {
    var threadCount: Int { 4 }
    func run(partCount: Int, work: Int, isLocal: Bool, _ part: @Sendable (Int) -> Void) {
        for index in (0..<partCount).reversed() { part(index) }
    }
}

private let ids = (0..<75).map { ($0 * 37 + 11) % 100 }

extension LocalModel {
    /// Embeds several ranges of one sequence, as the segments of a batch.
    func embed(_ ranges: [Range<Int>], of ids: [Int], into hidden: inout FloatBuffer) {
        var offset = 0
        for range in ranges {
            var own = FloatBuffer(count: range.count * shape.rowSize)
            ends.embed(
                ids[range], after: ids[..<range.lowerBound], into: &own, kernels: fastestKernels)
            hidden.write(own.array(), at: offset)
            offset += own.count
        }
    }

    /// Returns the last layer's hidden states for `ids`, computed in steps of the given sizes.
    fileprivate func rows(
        stepSizes: [Int], precision: Precision = .full, kernels: Kernels = fastestKernels,
        pool: some ParallelFor = SerialFor()
    ) -> [UInt32] {
        var run = LocalRun(
            self, kernels: kernels, positionCount: ids.count, rowCountMaximum: ids.count,
            precision: precision)
        var all: [UInt32] = []
        for size in stepSizes {
            let first = run.positionCount
            run.append(ids[first..<first + size], pool: pool)
            all += run.hiddenRows(size).map(\.bitPattern)
        }
        return all
    }
}

@Suite struct `the bits of a forward pass` {
    @Test(.slow, arguments: SmallShape.allCases) func `do not depend on how rows are grouped`(
        small: SmallShape
    ) throws {
        let model = try small.model()
        let whole = model.rows(stepSizes: [ids.count])
        #expect(whole.allSatisfy { Float(bitPattern: $0).isFinite })
        #expect(model.rows(stepSizes: ids.map { _ in 1 }) == whole)
        var random = SeededRandom(seed: 4)
        for _ in 0..<5 {
            var sizes: [Int] = []
            while sizes.reduce(0, +) < ids.count {
                sizes.append(min(1 + random.below(20), ids.count - sizes.reduce(0, +)))
            }
            #expect(model.rows(stepSizes: sizes) == whole, "steps \(sizes)")
        }
    }

    @Test(.slow, arguments: SmallShape.allCases, ActivationFormat.allCases)
    func `do not depend on how layers are split`(small: SmallShape, format: ActivationFormat) throws
    {
        let model = try small.model()
        let shape = model.shape
        let precision = Precision(activations: format)
        let whole = model.rows(stepSizes: [70, 1, 4], precision: precision)
        #expect((whole == model.rows(stepSizes: [75])) == (format == .f32))
        for cut in 0...shape.layerCount {
            let forward = Forward(
                shape: shape, kernels: fastestKernels, positionCountMaximum: ids.count)
            let (first, second) = (LayerRange(0, cut), LayerRange(cut, shape.layerCount))
            let firstState = RequestKVCache(
                shape: shape, layers: first, capacity: ids.count, precision: precision)
            let secondState = RequestKVCache(
                shape: shape, layers: second, capacity: ids.count, precision: precision)
            var scratch = ForwardScratch(shape: shape, rowCountMaximum: 40)
            var hidden = FloatBuffer(count: 40 * shape.rowSize)
            var bits: [UInt32] = []
            for (start, count) in [(0, 40), (40, 35)] {
                model.ends.embed(
                    ids[start..<start + count], after: ids[..<start], into: &hidden,
                    kernels: fastestKernels)
                forward.run(
                    Array(model.layers[first.range]), hidden: &hidden, startPosition: start,
                    rowCount: count, cache: firstState, scratch: &scratch, pool: SerialFor())
                // Copy the activations between buffers, as the network would.
                var received = FloatBuffer(count: 40 * shape.rowSize)
                received.write(hidden.array(0..<count * shape.rowSize))
                forward.run(
                    Array(model.layers[second.range]), hidden: &received, startPosition: start,
                    rowCount: count, cache: secondState, scratch: &scratch, pool: SerialFor())
                bits += received.array(0..<count * shape.rowSize).map(\.bitPattern)
            }
            #expect(bits == whole, "cut at \(cut)")
        }
    }

    @Test(
        .slow,
        arguments: [
            SmallShape.largeHeads, .oddHeads, .sandwiched, .twoTerms, .latent, .borrowing, .sinks,
            .mamba,
        ])
    func `are as stable with a q8 cache, and close to those of f16`(small: SmallShape) throws {
        let (model, q8) = (try small.model(), Precision(cache: .q8))
        let whole = model.rows(stepSizes: [75], precision: q8, kernels: Kernels(level: .scalar))
        for level in KernelLevel.allCases where level.isSupported {
            let rows = model.rows(
                stepSizes: [1, 30, 2, 1, 41], precision: q8, kernels: Kernels(level: level),
                pool: ReversedFor())
            #expect(rows == whole, "\(level)")
        }
        let exact = model.rows(stepSizes: [75]).map(Float.init(bitPattern:))
        let errors = zip(whole.map(Float.init(bitPattern:)), exact).map { abs($0 - $1) }
        let share = errors.reduce(0, +) / exact.reduce(0) { $0 + abs($1) }
        #expect(share > 0 && share < 0.03)
    }

    @Test(.slow, arguments: SmallShape.allCases) func `do not depend on who computes which part`(
        small: SmallShape
    ) throws {
        let model = try small.model()
        #expect(
            model.rows(stepSizes: [70, 5], pool: ReversedFor()) == model.rows(stepSizes: [75]))
    }

    @Test(.slow, arguments: SmallShape.allCases) func `are the same at every kernel level`(
        small: SmallShape
    ) throws {
        let model = try small.model()
        let expected = model.rows(stepSizes: [70, 1, 4], kernels: Kernels(level: .scalar))
        var levels: [KernelLevel] = []
        for level in KernelLevel.allCases where level.isSupported {
            #expect(model.rows(stepSizes: [70, 1, 4], kernels: Kernels(level: level)) == expected)
            levels.append(level)
        }
        #expect(levels.contains(.scalar))
    }

    @Test(.slow, arguments: SmallShape.allCases) func `do not depend on which outputs are wanted`(
        small: SmallShape
    ) throws {
        let model = try small.model()
        let (shape, width) = (model.shape, model.shape.rowSize)
        let precisions = zip(ActivationFormat.allCases, [CacheFormat.f16, .q8, .f16]).map {
            Precision(activations: $0, cache: $1)
        }
        let wholes = precisions.map { model.rows(stepSizes: [75], precision: $0) }
        let forward = Forward(
            shape: shape, kernels: fastestKernels, positionCountMaximum: ids.count)
        var scratch = ForwardScratch(shape: shape, rowCountMaximum: ids.count)
        var hidden = FloatBuffer(count: ids.count * width)
        var random = SeededRandom(seed: 9)
        // Batch three requests with the same tokens but different formats and step sizes.
        let states = precisions.map {
            RequestKVCache(shape: shape, layers: shape.layers, capacity: ids.count, precision: $0)
        }
        while states.contains(where: { $0.positionCount < ids.count }) {
            let batch = states.map { state in
                let left = ids.count - state.positionCount
                let count = min(left, random.below(30))
                return Segment(
                    cache: state, rowCount: count, outputRowCount: random.below(count + 1))
            }
            let ranges = batch.map { segment in
                segment.cache.positionCount..<segment.cache.positionCount + segment.rowCount
            }
            model.embed(ranges, of: ids, into: &hidden)
            forward.run(
                model.layers, hidden: &hidden, batch: batch, scratch: &scratch,
                pool: ReversedFor())
            var first = 0
            for ((segment, range), whole) in zip(zip(batch, ranges), wholes) {
                let wanted = (range.upperBound - segment.outputRowCount..<range.upperBound)
                let bits = hidden.array(first * width..<(first + wanted.count) * width)
                #expect(
                    bits.map(\.bitPattern)
                        == Array(whole[wanted.lowerBound * width..<wanted.upperBound * width]))
                first += wanted.count
            }
        }
    }

    /// After draft tokens are rejected, the accepted ones are either replayed or still cached.
    @Test(.slow, arguments: SmallShape.allCases)
    func `come again when the last rows are taken back`(
        small: SmallShape
    ) throws {
        let model = try small.model()
        let whole = model.rows(stepSizes: [ids.count])
        let width = model.shape.rowSize
        var run = LocalRun(
            model, kernels: fastestKernels, positionCount: ids.count, rowCountMaximum: 64)
        run.append(ids[..<40])
        for (count, kept) in [(9, 9), (16, 3), (1, 1), (5, 0), (12, 7), (8, 1)] {
            let first = run.positionCount
            run.append(ids[first..<first + count])
            run.truncate(to: first + kept)
        }
        let first = run.positionCount
        run.append(ids[first...])
        #expect(
            run.hiddenRows(ids.count - first).map(\.bitPattern) == Array(whole[(first * width)...]))
    }

    @Test func `come again when positions are computed again`() throws {
        let model = try SmallShape.wholePanels.model()
        let shape = model.shape
        let forward = Forward(shape: shape, kernels: fastestKernels)
        let state = RequestKVCache(shape: shape, layers: shape.layers, capacity: 75)
        var scratch = ForwardScratch(shape: shape, rowCountMaximum: 75)
        var hidden = FloatBuffer(count: 75 * shape.rowSize)
        func step(_ range: Range<Int>) -> [UInt32] {
            model.ends.embed(ids[range], into: &hidden, kernels: fastestKernels)
            forward.run(
                model.layers, hidden: &hidden, startPosition: range.lowerBound,
                rowCount: range.count, cache: state, scratch: &scratch, pool: SerialFor())
            return hidden.array(0..<range.count * shape.rowSize).map(\.bitPattern)
        }
        let first = step(0..<75)
        state.truncate(to: 33)
        #expect(step(33..<75) == Array(first[(33 * shape.rowSize)...]))
    }
}

@Suite struct `a whole generation` {
    private func answer(
        _ model: LocalModel, prefillRowCount: Int, level: KernelLevel, temperature: Float
    ) throws -> [Int] {
        let settings = GenerationSettings(
            sampling: try SamplingSettings(temperature: temperature, topP: 0.95, seed: 21),
            maximumTokenCount: 40, prefillRowCount: prefillRowCount)
        var generation = try Generation(
            promptIDs: Array(ids[..<30]), settings: settings,
            vocabularySize: model.shape.vocabularySize, contextLength: model.shape.contextLength)
        var run = LocalRun(
            model, kernels: Kernels(level: level),
            positionCount: generation.positionCountMaximum, rowCountMaximum: prefillRowCount)
        run.run(&generation)
        return Array(generation.answerIDs)
    }

    @Test(.slow, arguments: SmallShape.allCases) func `is one text for all chunks and all levels`(
        small: SmallShape
    ) throws {
        let model = try small.model()
        let expected = try answer(model, prefillRowCount: 64, level: .scalar, temperature: 1)
        #expect(expected.count == 40 && Set(expected).count > 10)
        for level in KernelLevel.allCases where level.isSupported {
            for count in [1, 7, 30] {
                let other = try answer(
                    model, prefillRowCount: count, level: level, temperature: 1)
                #expect(other == expected, "\(level), \(count) rows a step")
            }
        }
    }

    @Test func `ends when its listener says so`() throws {
        let model = try SmallShape.rests.model()
        var generation = try Generation(
            promptIDs: [1, 2], settings: GenerationSettings(), vocabularySize: 100,
            contextLength: 128)
        var run = LocalRun(model, kernels: fastestKernels, positionCount: 128, rowCountMaximum: 64)
        var told: [Int] = []
        run.run(&generation) { id in
            told.append(id)
            return told.count < 3
        }
        #expect(told.count == 3 && told == Array(generation.answerIDs))
        #expect(generation.finishReason == .stop)
    }
}
