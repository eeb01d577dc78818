public import Platform
public import Primitives
public import Tensors
public import Transformers

/// Benchmarks a model's prefill and decode speed against the hardware limits.
public struct ModelBench {
    let model: LocalModel
    let kernels: Kernels
    let pool: ThreadPool
    let limits: MachineLimits

    /// One benchmark result in tokens per second, with the fraction of the hardware limit that it
    /// reached.
    public struct Result {
        public var test: String
        public var tokensPerSecond: Double
        public var share: Double
        /// The name in JSON output of the hardware limit, compute or memory bandwidth, that a
        /// benchmark result is compared with.
        public var limit: String
        /// The name in text output of the hardware limit, compute or memory bandwidth, that a
        /// benchmark result is compared with.
        public var limitLabel: String
    }

    private let costs: [LayerCost]
    private let precision: Precision

    public init(
        _ model: LocalModel, kernels: Kernels, pool: ThreadPool, limits: MachineLimits,
        precision: Precision = .full
    ) {
        self.precision = precision
        self.model = model
        self.kernels = kernels
        self.pool = pool
        self.limits = limits
        costs = model.layers.map { $0.cost(shape: model.shape) }
    }

    /// The number of weight multiplications per token, over all layers.
    private var layerWork: Double {
        costs.reduce(0) { $0 + Double($1.mixingWork + $1.outputWork) }
    }

    /// Counts the Float32 multiplications in attention and recurrent layers that involve no
    /// weights, for a prompt of `count` tokens. Each position is multiplied with the keys and
    /// values up to that position, or with a recurrent state. The last layer computes only the last
    /// position.
    private func mixingWork(_ count: Int) -> Double {
        let (shape, attention) = (model.shape, model.shape.attention)
        return (0..<shape.layerCount).reduce(0) { sum, layer in
            let window = attention.hasWindow(layer: layer) ? attention.window ?? count : count
            let isLast = layer == shape.layerCount - 1
            let reached = isLast ? count : (1...count).reduce(0) { $0 + min($1, window) }
            return switch shape.mixer(ofLayer: layer) {
            case .attention, .relativeAttention:
                sum + Double(2 * attention.heads(ofLayer: layer).querySize * reached)
            case .latentAttention(let latent):
                sum + Double(attention.headCount * (2 * latent.rank + shape.rotatedSize) * reached)
            case .deltaNet(let net):
                // The state is read to compute the update, updated, and read again.
                sum + Double(3 * net.valueSize * net.headSize * count)
            case .mamba(let space): sum + Double(2 * space.innerSize * space.stateSize * count)
            case .compressedAttention:
                sum
                    + Double(2 * attention.querySize)
                    * Double(
                        (isLast ? count...count : 1...count).reduce(0) {
                            $0 + shape.compressedCount(positionCount: $1, layer: layer)
                        })
            case .convolution: sum
            }
        }
    }

    /// Benchmarks the prefill of `count` tokens, including the last token's logits, and reports the
    /// fastest of several runs.
    public func prefill(_ count: Int) -> Result {
        let rowCount = min(count, Limits.rowsPerStep)
        var best = Double.infinity
        var run = LocalRun(
            model, kernels: kernels, positionCount: count, rowCountMaximum: rowCount,
            precision: precision)
        let ids = ids(0, count)
        // The first run also allocates memory.
        for _ in 0..<4 {
            run.truncate(to: 0)
            let start = SystemClock.now()
            for first in stride(from: 0, to: count, by: rowCount) {
                let end = min(count, first + rowCount)
                run.append(ids[first..<end], outputRowCount: end == count ? 1 : 0, pool: pool)
            }
            _ = run.logits(row: 0, pool: pool)
            best = min(best, SystemClock.now().since(start).seconds)
        }
        let isBytes = model.isQuantized
        let unwanted = Double(costs.last?.outputWork ?? 0) * Double(count - 1)
        let work = layerWork * Double(count) - unwanted
        let peak = isBytes ? limits.byteOperationsPerSecond : limits.operationsPerSecond
        // Attention scores and value sums are Float32 for every weight format.
        let leastSeconds = 2 * work / peak + 2 * mixingWork(count) / limits.operationsPerSecond
        return Result(
            test: "prefill \(count)", tokensPerSecond: Double(count) / best,
            share: leastSeconds / best,
            limit: isBytes ? "multiply peak of bytes" : "multiply peak",
            limitLabel: isBytes ? "peak int8 compute" : "peak compute")
    }

    /// The number of tokens that each request of the decode benchmark prefills before the first
    /// measured step.
    private static let promptRowCount = 16

    /// Benchmarks the decoding of `requestCount` concurrent requests, one token each per step, and
    /// reports medians. Memory bandwidth is measured between steps, and the hardware limit is the
    /// slower of memory reads and compute. A nil `requestCount` measures a single request.
    ///
    /// - Parameter depth: the number of tokens that each request has in its cache at the start.
    public func decode(_ count: Int, requestCount: Int? = nil, depth: Int = 0) -> Result {
        let (shape, isAlone) = (model.shape, requestCount == nil)
        let requestCount = requestCount ?? 1
        let prompt = min(Self.promptRowCount, shape.contextLength - 1)
        let depth = max(prompt, min(depth, shape.contextLength - count) / prompt * prompt)
        let count = min(count, shape.contextLength - depth)
        let forward = Forward(
            shape: shape, kernels: kernels, positionCountMaximum: depth + count)
        let states = (0..<requestCount).map { _ in
            RequestKVCache(
                shape: shape, layers: shape.layers, capacity: depth + count, precision: precision)
        }
        let rowCount = max(prompt, requestCount)
        var hidden = FloatBuffer(count: rowCount * shape.rowSize)
        var scratch = ForwardScratch(shape: shape, rowCountMaximum: rowCount)
        var ends = HeadScratch(shape: shape, rowCountMaximum: requestCount)
        for state in states {
            while state.positionCount < depth {
                // Copies of the first positions take as long to read as any others.
                let start = state.positionCount
                if start > 0, !state.hasStates, state.append(bytes: state.bytes(of: 0..<prompt)) {
                    continue
                }
                model.ends.embed(ids(start, prompt), into: &hidden, kernels: kernels)
                forward.run(
                    model.layers, hidden: &hidden, startPosition: start, rowCount: prompt,
                    cache: state, scratch: &scratch, pool: pool)
            }
        }
        let batch = states.map { Segment(cache: $0, rowCount: 1) }
        let work = Double(requestCount) * (layerWork + headWork)
        let peak = model.isQuantized ? limits.byteOperationsPerSecond : limits.operationsPerSecond
        let byteCount =
            Double(model.readByteCount + cacheByteCount(depth: depth > prompt ? depth : 0))
            - costs.reduce(0) { $0 + $1.unreadByteCount(rowCount: requestCount) }
        var (times, shares): ([Double], [Double]) = ([], [])
        for index in 0..<count {
            let probe = MachineLimits.readProbe(limits.memory, kernels, pool)
            let start = SystemClock.now()
            model.ends.embed(ids(index, requestCount), into: &hidden, kernels: kernels)
            forward.run(
                model.layers, hidden: &hidden, batch: batch, scratch: &scratch, pool: pool)
            hidden.withSpan { rows in
                model.ends.computeLogits(
                    of: rows.extracting(0..<requestCount * shape.rowSize), scratch: &ends,
                    kernels: kernels, pool: pool)
            }
            let seconds = SystemClock.now().since(start).seconds
            times.append(seconds)
            shares.append(max(byteCount / probe, 2 * work / peak) / seconds)
        }
        return Result(
            test: (isAlone ? "decode" : "decode of \(requestCount)")
                + (depth > prompt ? " after \(depth)" : ""),
            tokensPerSecond: Double(requestCount) / times.sorted()[count / 2],
            share: shares.sorted()[count / 2],
            limit: isAlone
                ? "memory read between its tokens" : "slower of reading memory and multiplying",
            limitLabel: isAlone ? "memory bandwidth" : "the bandwidth or compute limit")
    }

    /// The bytes of KV cache that a token reads after `depth` others, in layers that read it all.
    private func cacheByteCount(depth: Int) -> Int {
        let (shape, attention) = (model.shape, model.shape.attention)
        guard depth > 0, attention.indexer == nil, attention.compressed == nil else { return 0 }
        return shape.layers.range.filter { !attention.hasWindow(layer: $0) }.reduce(0) {
            $0
                + RequestKVCache.byteCount(
                    shape: shape, layers: LayerRange($1, $1 + 1), positionCount: depth,
                    format: precision.cache)
        }
    }

    private var headWork: Double {
        Double(model.shape.hiddenSize * model.shape.vocabularySize)
    }

    /// Generates `count` arbitrary valid token IDs as benchmark input. They vary with `first`.
    private func ids(_ first: Int, _ count: Int) -> ArraySlice<Int> {
        ArraySlice((first..<first + count).map { $0 * 7_919 % model.shape.vocabularySize })
    }
}
