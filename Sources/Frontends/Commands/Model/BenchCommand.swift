import JSON
import ModelMeasurement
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
                .shape, .value("NAME"),
                "use a model with random weights: llama-1b or llama-110m"),
            .init(.tokens, .value("N"), "tokens to generate", standard: "32"),
            .init(.requests, .value("N,.."), "also measure these numbers of concurrent requests"),
            .init(.depth, .value("N"), "also measure decoding after this many tokens"),
            .kvCache, .threads, .kernel, .data, .config, .json,
        ],
        notes: [
            "First measures this machine's peak compute and memory bandwidth. Prefill is compared",
            "with peak compute, decoding with memory bandwidth, and concurrent decoding with",
            "whichever of the two is the bottleneck.",
        ])

    static func run(_ settings: Settings) throws -> Int32 {
        let tokenCount = try settings.integer(.tokens, in: 8...4_096) ?? 32
        let depth = try settings.integer(.depth, in: 32...Limits.contextLength)
        let kernels = try settings.kernels()
        let pool = try ThreadPool(threadCount: try settings.threadCount())
        let (name, model) = try model(settings)
        DebugBuild.warn()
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
        let bench = ModelBench(
            model, kernels: kernels, pool: pool, limits: limits, precision: try settings.precision()
        )
        var isAboveLimit = false
        func take(_ result: ModelBench.Result) {
            isAboveLimit = isAboveLimit || result.share > 1
            show(result, name, isJSON)
        }
        for count in [32, 128, 512] where count < model.shape.contextLength {
            take(bench.prefill(count))
        }
        take(bench.decode(tokenCount))
        if let depth { take(bench.decode(tokenCount, depth: depth)) }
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
        return try (settings.string(.requests) ?? "").split(separator: ",").map { word in
            guard let count = Int(word), (1...limit).contains(count) else {
                throw UsageError("--requests takes numbers from 1 to \(limit), not '\(word)'.")
            }
            return count
        }
    }

    /// Loads the model to benchmark: the one named on the command line, or a random-weight model of
    /// the shape from `--shape`.
    private static func model(_ settings: Settings) throws -> (String, LocalModel) {
        if let shape = settings.string(.shape) {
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
