import JSON
import Primitives
import Tokenizers
import Transformers

/// `bored model generate`: continues a sequence of token IDs, with greedy sampling by default.
enum GenerateCommand: Command {
    static let specification = CommandSpecification(
        "model generate", "continue a sequence of token IDs", operands: "SOURCE",
        operandCount: 1...1,
        options: OptionSpecification.joined(
            [
                .init(.tokens, .value("ID,ID,..."), "token IDs to continue"),
                .init(.maxTokens, .value("N"), "maximum tokens to generate", standard: "64"),
            ], SamplingOptions.all(temperature: "0", topP: "1"),
            [
                .init(.seed, .value("S"), "seed for reproducible output", standard: "0"),
                .likelihood,
                .init(.ignoreEnd, .flag, "continue past the end-of-sequence token"),
                .data, .threads, .kernel, .config, .json,
            ]), notes: [ModelSource.note])

    static func run(_ settings: Settings) throws -> Int32 {
        let offline = try OfflineModel(settings)
        let shape = offline.model.shape
        let promptIDs = try settings.tokens(for: shape)
        let tokenizer = try offline.tokenizer()
        var generation = try generation(settings, promptIDs, tokenizer, shape)
        var run = LocalRun(
            offline.model, kernels: offline.kernels,
            positionCount: generation.cachePositionCount,
            rowCountMaximum: generation.settings.prefillRowCount)
        let hasText = !tokenizer.decode(promptIDs, skipSpecial: true).isEmpty
        var decoder = StreamingDecoder(tokenizer, startsText: !hasText)
        var text = ""
        func show(_ more: String) {
            text += more
            if !settings.wantsJSON { Console.out(more) }
        }
        run.run(&generation, pool: offline.pool) { id in
            show(decoder.append(id))
            return true
        }
        if let failure = generation.failure { throw CommandError("\(failure)") }
        show(decoder.finish())
        if settings.wantsJSON {
            var line = JSONLine()
            line.add("ids", Array(generation.answerIDs))
            line.add("text", text)
            line.add("finish", (generation.finishReason ?? .length).rawValue)
            if settings.string(.logprobs) != nil {
                line.add("logprobs", generation.likelihoods.map(\.object))
            }
            Console.line(line.text)
        } else if !text.hasSuffix("\n") {
            Console.out("\n")
        }
        if generation.ids.count == shape.contextLength {
            Console.note("(the context of \(shape.contextLength) tokens is full)")
        }
        return 0
    }

    private static func generation(
        _ settings: Settings, _ promptIDs: [Int], _ tokenizer: Tokenizer, _ shape: ModelShape
    ) throws -> Generation {
        let stopIDs = settings.flag(.ignoreEnd) ? [] : tokenizer.model.eosIDs
        let count = try settings.integer(.maxTokens, in: 1...Limits.positionCount) ?? 64
        do {
            let sampling = try settings.sampling(seed: try settings.seed(.seed) ?? 0)
            if let bias = sampling.biases.first(where: { $0.id >= shape.vocabularySize }) {
                throw UsageError(
                    "--logit-bias uses token ID \(bias.id), but the model's IDs range from 0 to "
                        + "\(shape.vocabularySize - 1).")
            }
            return try Generation(
                promptIDs: promptIDs,
                settings: GenerationSettings(
                    sampling: sampling, maximumTokenCount: count, stopIDs: stopIDs,
                    likelihoodCount: try settings.likelihoodCount()),
                vocabularySize: shape.vocabularySize, contextLength: shape.contextLength,
                originalContextLength: shape.rotation.originalContextLength)
        } catch let error as GenerationError {
            throw CommandError("\(error)")
        }
    }
}
