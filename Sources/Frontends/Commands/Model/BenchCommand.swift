import JSON
import Platform
import Primitives
import Tensors
import Transformers

/// `bored bench`: measures a model's speed against this machine's hardware limits.
enum BenchCommand: Command {
    static let specification = CommandSpecification(
        "bench", "benchmark a model against this machine's hardware limits",
        operands: "[SOURCE]", operandCount: 0...1,
        options: [
            .init(
                "shape", .value("NAME"),
                "use a model with random weights: llama-1b or llama-110m"),
            .init("tokens", .value("N"), "tokens to generate", standard: "32"),
            .init("requests", .value("N,.."), "also measure these numbers of concurrent requests"),
            .threads, .kernel, .data, .config, .json,
        ],
        notes: [
            "First measures this machine's peak compute and memory bandwidth. Prefill is compared",
            "with peak compute, decoding with memory bandwidth, and concurrent decoding with",
            "whichever of the two is the bottleneck.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let tokenCount = try settings.integer("tokens", in: 8...4_096) ?? 32
        let kernels = try settings.kernels()
        let pool = try ThreadPool(threadCount: try settings.threadCount())
        let (name, model) = try model(settings)
        let limits = MachineLimits(kernels: kernels, pool: pool)
        let isJSON = settings.wantsJSON
        if !isJSON {
            Console.line(
                "\(kernels.level.rawValue), \(counted(pool.threadCount, "thread")); memory "
                    + "bandwidth \(decimal(limits.readBytesPerSecond / 1e9, 1)) GB/s,")
            Console.line(
                "peak compute \(decimal(limits.operationsPerSecond / 1e9, 0)) GFLOP/s, int8 "
                    + "\(decimal(limits.byteOperationsPerSecond / 1e9, 0)) Gop/s")
        }
        let bench = ModelBench(model, kernels: kernels, pool: pool, limits: limits)
        var isAboveLimit = false
        func take(_ result: ModelBench.Result) {
            isAboveLimit = isAboveLimit || result.share > 1
            show(result, name, isJSON)
        }
        for count in [32, 128, 512] where count < model.shape.contextLength {
            take(bench.prefill(count))
        }
        take(bench.decode(tokenCount))
        for count in try requestCounts(settings) {
            take(bench.decode(tokenCount, requestCount: count))
        }
        if isAboveLimit, !isJSON {
            Console.note(
                "(A result exceeds its limit: either the model fits in the CPU cache, or other "
                    + "programs were running while the limit was measured.)")
        }
        return 0
    }

    private static func requestCounts(_ settings: Settings) throws -> [Int] {
        let limit = Limits.shortStepRowCount
        return try (settings.string("requests") ?? "").split(separator: ",").map { word in
            guard let count = Int(word), (1...limit).contains(count) else {
                throw UsageError("--requests takes numbers from 1 to \(limit), not '\(word)'.")
            }
            return count
        }
    }

    /// Loads the model to benchmark: the one named on the command line, or a random-weight model of
    /// the shape from `--shape`.
    private static func model(_ settings: Settings) throws -> (String, LocalModel) {
        if let shape = settings.string("shape") {
            guard settings.operands.isEmpty else {
                throw UsageError("bored bench takes a model or --shape, not both.")
            }
            guard let known = BenchShape(rawValue: shape) else {
                let names = BenchShape.allCases.map(\.rawValue).joined(separator: " or ")
                throw UsageError("--shape takes \(names), not '\(shape)'.")
            }
            Console.note("Creating a random \(shape) model ...")
            return (shape, RandomModel.make(shape: try known.shape(), seed: 1))
        }
        guard let word = settings.operands.first else {
            throw UsageError("bored bench needs a model, or --shape NAME.")
        }
        let source = try ModelSource.open(word, settings)
        return (source.name, try source.localModel())
    }

    private static func show(_ result: ModelBench.Result, _ name: String, _ isJSON: Bool) {
        if isJSON {
            var line = JSONLine()
            line.add("model", name)
            line.add("test", result.test)
            line.add("tokensPerSecond", raw: JSONText.number(result.tokensPerSecond))
            line.add("shareOfLimit", raw: JSONText.number(result.share))
            line.add("limit", result.limit)
            Console.line(line.text)
        } else {
            let share =
                result.share > 1 ? "above" : "\(decimal(100 * result.share, 1))% of"
            Console.line(
                "\(result.test): \(decimal(result.tokensPerSecond, 1)) tokens/s, \(share) "
                    + result.limitLabel)
        }
    }
}

/// Typical model shapes, for benchmarks with random weights.
enum BenchShape: String, CaseIterable {
    case oneBillion = "llama-1b"
    case small = "llama-110m"

    func shape() throws(ModelError) -> ModelShape {
        let isLarge = self == .oneBillion
        return try ModelShape(
            .init(
                architecture: .llama, layerCount: isLarge ? 16 : 12,
                hiddenSize: isLarge ? 2_048 : 768, vocabularySize: 32_000, contextLength: 2_048,
                norms: .init(epsilon: 1e-5),
                attention: .init(
                    headCount: isLarge ? 32 : 12, keyValueHeadCount: isLarge ? 8 : 12,
                    headSize: 64),
                rotation: .init(base: 10_000), feedForward: .init(size: isLarge ? 8_192 : 2_048)))
    }
}

/// This machine's memory bandwidth and peak compute, measured with the threads that a model uses.
struct MachineLimits {
    /// The buffer that is read to measure memory bandwidth, which is larger than any CPU cache.
    let memory: WeightBytes
    let readBytesPerSecond: Double
    let operationsPerSecond: Double
    let byteOperationsPerSecond: Double

    init(kernels: Kernels, pool: ThreadPool) {
        memory = WeightBytes(byteCount: 256 << 20) { (span: inout MutableRawSpan) in
            // Pages that were never written would all map to the same zero page.
            for offset in stride(from: 0, to: span.byteCount, by: 4_096) {
                span.write([1, 60], at: offset)
            }
        }
        let memory = memory
        readBytesPerSecond = (0..<8).reduce(0) { best, _ in
            max(best, Self.readProbe(memory, kernels, pool))
        }
        func peak(_ isQuantized: Bool) -> Double {
            (0..<20).reduce(0) { best, _ in
                let start = SystemClock.now()
                pool.run(partCount: pool.threadCount) { _ in
                    _ = kernels.multiplyProbe(isQuantized: isQuantized, roundCount: 500)
                }
                let seconds = SystemClock.now().since(start).seconds
                let count = kernels.multiplyProbe(isQuantized: isQuantized, roundCount: 1) * 500
                return max(best, Double(2 * count * pool.threadCount) / max(seconds, 1e-9))
            }
        }
        operationsPerSecond = peak(false)
        byteOperationsPerSecond = peak(true)
    }

    /// Measures memory bandwidth in bytes per second, by reading a large buffer once on all
    /// threads.
    static func readProbe(_ memory: WeightBytes, _ kernels: Kernels, _ pool: ThreadPool) -> Double {
        let partSize = 2 << 20
        let start = SystemClock.now()
        pool.run(partCount: memory.byteCount / partSize) { index in
            _ = kernels.readProbe(memory, range: index * partSize..<(index + 1) * partSize)
        }
        return Double(memory.byteCount) / max(SystemClock.now().since(start).seconds, 1e-9)
    }
}

/// Benchmarks a model's prefill and decode speed against the hardware limits.
struct ModelBench {
    let model: LocalModel
    let kernels: Kernels
    let pool: ThreadPool
    let limits: MachineLimits

    /// One benchmark result in tokens per second, with the fraction of the hardware limit that it
    /// reached.
    struct Result {
        var test: String
        var tokensPerSecond: Double
        var share: Double
        /// The name in JSON output of the hardware limit, compute or memory bandwidth, that a
        /// benchmark result is compared with.
        var limit: String
        /// The name in text output of the hardware limit, compute or memory bandwidth, that a
        /// benchmark result is compared with.
        var limitLabel: String
    }

    private let costs: [LayerCost]

    init(_ model: LocalModel, kernels: Kernels, pool: ThreadPool, limits: MachineLimits) {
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
            case .attention:
                sum + Double(2 * attention.heads(ofLayer: layer).querySize * reached)
            case .latentAttention(let latent):
                sum + Double(attention.headCount * (2 * latent.rank + shape.rotatedSize) * reached)
            case .deltaNet(let net):
                // The state is read to compute the update, updated, and read again.
                sum + Double(3 * net.valueSize * net.headSize * count)
            case .convolution: sum
            }
        }
    }

    /// Benchmarks the prefill of `count` tokens, including the last token's logits, and reports the
    /// fastest of several runs.
    func prefill(_ count: Int) -> Result {
        let rowCount = min(count, Limits.rowsPerStep)
        var best = Double.infinity
        var run = LocalRun(
            model, kernels: kernels, positionCount: count, rowCountMaximum: rowCount)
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
    func decode(_ count: Int, requestCount: Int? = nil) -> Result {
        let (shape, isAlone) = (model.shape, requestCount == nil)
        let requestCount = requestCount ?? 1
        let prompt = min(Self.promptRowCount, shape.contextLength - 1)
        let count = min(count, shape.contextLength - prompt)
        let forward = Forward(
            shape: shape, kernels: kernels, positionCountMaximum: prompt + count)
        let states = (0..<requestCount).map { _ in
            RequestKVCache(shape: shape, layers: shape.layers, capacity: prompt + count)
        }
        let rowCount = max(prompt, requestCount)
        var hidden = FloatBuffer(count: rowCount * shape.rowSize)
        var scratch = ForwardScratch(shape: shape, rowCountMaximum: rowCount)
        var ends = HeadScratch(shape: shape, rowCountMaximum: requestCount)
        for state in states {
            model.ends.embed(ids(0, prompt), into: &hidden, kernels: kernels)
            forward.run(
                model.layers, hidden: &hidden, startPosition: 0, rowCount: prompt, cache: state,
                scratch: &scratch, pool: pool)
        }
        let batch = states.map { Segment(cache: $0, rowCount: 1) }
        let work = Double(requestCount) * (layerWork + headWork)
        let peak = model.isQuantized ? limits.byteOperationsPerSecond : limits.operationsPerSecond
        let byteCount =
            Double(model.readByteCount)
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
            test: isAlone ? "decode" : "decode of \(requestCount)",
            tokensPerSecond: Double(requestCount) / times.sorted()[count / 2],
            share: shares.sorted()[count / 2],
            limit: isAlone
                ? "memory read between its tokens" : "slower of reading memory and multiplying",
            limitLabel: isAlone ? "memory bandwidth" : "the bandwidth or compute limit")
    }

    private var headWork: Double {
        Double(model.shape.hiddenSize * model.shape.vocabularySize)
    }

    /// Generates `count` arbitrary valid token IDs as benchmark input. They vary with `first`.
    private func ids(_ first: Int, _ count: Int) -> ArraySlice<Int> {
        ArraySlice((first..<first + count).map { $0 * 7_919 % model.shape.vocabularySize })
    }
}
