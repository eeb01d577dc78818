import JSON
import Primitives
import Runtime
import Tensors
import Transformers

/// `bored bench`: how fast a model runs here, compared with this machine's limits.
enum BenchCommand: Command {
    static let specification = CommandSpecification(
        "bench", "measures a model's speed, and this machine's limits",
        operands: "[SOURCE]", operandCount: 0...1,
        options: [
            .init(
                "shape", .value("NAME"),
                "a model with random weights instead: llama-1b or llama-110m"),
            .init("tokens", .value("N"), "tokens to generate", standard: "32"),
            .init("requests", .value("N,.."), "also measure so many requests at once"),
            .threads, .kernel, .data, .config, .json,
        ],
        notes: [
            "First measures how fast this machine multiplies and reads memory. Prompts are shown",
            "beside the speed of multiplying, single tokens beside that of reading memory, and",
            "steps of several requests beside the slower of the two.",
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
                "\(kernels.level.rawValue), \(counted(pool.threadCount, "thread")); memory read "
                    + "\(decimal(limits.readBytesPerSecond / 1e9, 1)) GB/s,")
            Console.line(
                "multiply peak \(decimal(limits.operationsPerSecond / 1e9, 0)) GFLOP/s, of bytes "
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
                "(Above a limit: the model is so small that it stays in the processor's cache, or "
                    + "other programs were at work while the limit was measured.)")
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

    /// The model that was named, or a random one of a shape.
    private static func model(_ settings: Settings) throws -> (String, LocalModel) {
        if let shape = settings.string("shape") {
            guard settings.operands.isEmpty else {
                throw UsageError("bored bench takes a model or --shape, not both.")
            }
            guard let known = BenchShape(rawValue: shape) else {
                let names = BenchShape.allCases.map(\.rawValue).joined(separator: " or ")
                throw UsageError("--shape takes \(names), not '\(shape)'.")
            }
            Console.note("Making a random model of the shape \(shape) ...")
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
                result.share > 1 ? "above the" : "\(decimal(100 * result.share, 1)) % of the"
            Console.line(
                "\(result.test): \(decimal(result.tokensPerSecond, 1)) tokens/s, \(share) "
                    + result.limit)
        }
    }
}

/// Shapes of usual models, for measurements with random weights.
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

/// This machine's speed of reading memory and multiplying, with the threads that a model gets.
struct MachineLimits {
    /// More memory than any cache holds, for probes.
    let memory: WeightBytes
    let readBytesPerSecond: Double
    let operationsPerSecond: Double
    let byteOperationsPerSecond: Double

    init(kernels: Kernels, pool: ThreadPool) {
        memory = WeightBytes(byteCount: 256 << 20) { (span: inout MutableRawSpan) in
            // Pages never written would all be the same page of zeros.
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

    /// Bytes per second of one reading of the probe's memory.
    static func readProbe(_ memory: WeightBytes, _ kernels: Kernels, _ pool: ThreadPool) -> Double {
        let partSize = 2 << 20
        let start = SystemClock.now()
        pool.run(partCount: memory.byteCount / partSize) { index in
            _ = kernels.readProbe(memory, range: index * partSize..<(index + 1) * partSize)
        }
        return Double(memory.byteCount) / max(SystemClock.now().since(start).seconds, 1e-9)
    }
}

/// Prefill and decode of one model, each beside its limit.
struct ModelBench {
    let model: LocalModel
    let kernels: Kernels
    let pool: ThreadPool
    let limits: MachineLimits

    struct Result {
        var test: String
        var tokensPerSecond: Double
        var share: Double
        var limit: String
    }

    private let costs: [LayerCost]

    init(_ model: LocalModel, kernels: Kernels, pool: ThreadPool, limits: MachineLimits) {
        self.model = model
        self.kernels = kernels
        self.pool = pool
        self.limits = limits
        costs = model.layers.map { $0.cost(shape: model.shape) }
    }

    /// Multiplications of weights for one position in all layers.
    private var layerWork: Double {
        costs.reduce(0) { $0 + Double($1.mixingWork + $1.outputWork) }
    }

    /// Float32 multiplications without weights for a prompt of `count` tokens: each position has a
    /// product with the keys and with the values of all up to its own, or with a state. In the last
    /// layer only the last one's are wanted.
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
                // Read once to correct it, corrected, and read again.
                sum + Double(3 * net.valueSize * net.headSize * count)
            case .convolution: sum
            }
        }
    }

    /// The best of a few runs of a prompt of `count` tokens, logits of its last token included.
    func prefill(_ count: Int) -> Result {
        let rowCount = min(count, Limits.rowsPerStep)
        var best = Double.infinity
        var run = LocalRun(
            model, kernels: kernels, positionCount: count, rowCountMaximum: rowCount)
        let ids = ids(0, count)
        // The first try takes memory.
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
        // Scores and sums over values are Float32 whatever the weights are.
        let leastSeconds = 2 * work / peak + 2 * mixingWork(count) / limits.operationsPerSecond
        return Result(
            test: "prefill \(count)", tokensPerSecond: Double(count) / best,
            share: leastSeconds / best,
            limit: isBytes ? "multiply peak of bytes" : "multiply peak")
    }

    /// Positions that requests at once hold before the first measured step.
    private static let promptRowCount = 16

    /// Steps of `requestCount` requests at once, one token each, a reading of memory between each
    /// two steps: the medians of both. The limit is the slower of reading and multiplying. Without
    /// a count, one request is measured by itself.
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
                ? "memory read between its tokens" : "slower of reading memory and multiplying")
    }

    private var headWork: Double {
        Double(model.shape.hiddenSize * model.shape.vocabularySize)
    }

    /// Some ids of the vocabulary, other ones from other places.
    private func ids(_ first: Int, _ count: Int) -> ArraySlice<Int> {
        ArraySlice((first..<first + count).map { $0 * 7_919 % model.shape.vocabularySize })
    }
}
