import JSON
import ModelMeasurement
import Platform
import Presence
import Primitives
import TextGeneration
import Tokenizers
import Transformers

/// `bored model perplexity`: measures how well a model predicts a text.
///
/// Perplexity is the exponential of the mean negative log-likelihood of each token after the first,
/// given the preceding tokens. The text is encoded with the model's BOS token. Text longer than the
/// window (by default the context length) is split, and each window is scored independently.
enum PerplexityCommand: Command {
    static let specification = CommandSpecification(
        "model perplexity", "measure a model's perplexity on a text", operands: "SOURCE",
        operandCount: 1...1,
        options: ModelSource.textOptions + [
            .init(
                .window, .value("TOKENS"),
                "split longer text into windows of this size and score each separately (default: "
                    + "the context length)"),
            .activations, .kvCache, .data, .threads, .kernel, .config, .json,
        ], notes: [ModelSource.note])

    static func run(_ settings: Settings) throws -> Int32 {
        let offline = try OfflineModel(settings)
        let tokenizer = try offline.tokenizer()
        let ids = try tokenizer.encodeWhole(
            settings.text(), addSpecial: true, parseSpecial: true)
        guard ids.count > 1 else {
            throw CommandError("Perplexity needs a text of at least two tokens.")
        }
        if let id = Perplexity.firstID(in: ids, outside: offline.model.shape) {
            throw CommandError(
                "The tokenizer produced ID \(id), which is outside the model's vocabulary.")
        }
        let context = offline.model.shape.contextLength
        let length = try settings.integer(.window, in: 2...max(2, context)) ?? context
        var progress = Progress(tokenCount: ids.count)
        let result = offline.scorer.perplexity(of: ids, tokenizer, windowLength: length) {
            partial in
            guard !settings.wantsJSON, partial.value.isFinite else { return }
            progress.show(partial.tokenCount, perplexity: partial.value)
        }
        let (perplexity, count) = (result.value, result.tokenCount)
        guard perplexity.isFinite else { throw NotFiniteError(model: offline.name) }
        if settings.wantsJSON {
            var line = JSONLine()
            line.add("perplexity", raw: JSONText.number(perplexity))
            line.add("tokens", count)
            Console.line(line.text)
        } else {
            Console.line("perplexity \(decimal(perplexity, 4)) over \(count) tokens")
        }
        return 0
    }

    /// Prints the progress of a long perplexity measurement every few seconds.
    private struct Progress {
        let tokenCount: Int
        private var timeLeft = TimeLeft()
        private var shownAt = SystemClock.now()

        init(tokenCount: Int) {
            self.tokenCount = tokenCount
            timeLeft.record(remaining: Double(tokenCount), at: shownAt)
        }

        mutating func show(_ count: Int, perplexity: Double) {
            let now = SystemClock.now()
            guard now.since(shownAt) >= .seconds(5) else { return }
            shownAt = now
            timeLeft.record(remaining: Double(tokenCount - count), at: now)
            Console.note(
                "\(count) of \(tokenCount) tokens, perplexity \(decimal(perplexity, 4)) so far"
                    + timeLeftText(seconds: timeLeft.seconds(at: now)))
        }
    }
}
