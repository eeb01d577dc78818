import Glibc
import JSON
import Platform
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
                "window", .value("TOKENS"),
                "split longer text into windows of this size and score each separately (default: "
                    + "the context length)"),
            .activations, .data, .threads, .kernel, .config, .json,
        ], notes: [ModelSource.note])

    static func run(_ settings: Settings) throws -> Int32 {
        let offline = try OfflineModel(settings)
        let tokenizer = try offline.tokenizer()
        let ids = try tokenizer.encodeWhole(
            settings.text(), addSpecial: true, parseSpecial: true)
        guard ids.count > 1 else {
            throw CommandError("Perplexity needs a text of at least two tokens.")
        }
        for id in ids where id >= offline.model.shape.vocabularySize {
            throw CommandError(
                "The tokenizer produced ID \(id), which is outside the model's vocabulary.")
        }
        let context = offline.model.shape.contextLength
        let length = try settings.integer("window", in: 2...max(2, context)) ?? context
        var (sum, count) = (0.0, 0)
        var progress = Progress(tokenCount: ids.count)
        for window in windows(of: ids, tokenizer, length) {
            offline.eachLogits(of: window, wants: { $0 < window.count - 1 }) { position, logits in
                let id = window[window.startIndex + position + 1]
                sum += logits.allSatisfy(\.isFinite) ? surprise(id, logits) : .nan
                count += 1
                let perplexity = exp(sum / Double(count))
                guard !settings.wantsJSON, perplexity.isFinite else { return }
                progress.tell(count, perplexity: perplexity)
            }
            if sum.isNaN { break }
        }
        let perplexity = exp(sum / Double(count))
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

    /// A token's negative log-likelihood under the softmax of `logits`, computed in Float64.
    private static func surprise(_ id: Int, _ logits: [Float]) -> Double {
        let highest = Double(logits.max() ?? 0)
        let sum = logits.reduce(0.0) { $0 + exp(Double($1) - highest) }
        return log(sum) + highest - Double(logits[id])
    }

    /// Splits a long text's tokens into windows to score separately for perplexity, each starting
    /// with the BOS token if the model uses one.
    private static func windows(
        of ids: [Int], _ tokenizer: Tokenizer, _ length: Int
    ) -> [ArraySlice<Int>] {
        guard ids.count > length else { return [ids[...]] }
        let begin = tokenizer.model.addsBOS ? tokenizer.model.bosID : nil
        guard let begin, ids.first == begin else {
            return stride(from: 0, to: ids.count, by: length).map {
                ids.dropFirst($0).prefix(length)
            }.filter { $0.count > 1 }
        }
        return stride(from: 1, to: ids.count, by: length - 1).map {
            ([begin] + ids.dropFirst($0).prefix(length - 1))[...]
        }
    }

    /// Prints the progress of a long perplexity measurement every few seconds.
    private struct Progress {
        let tokenCount: Int
        private let start = SystemClock.now()
        private var told = SystemClock.now()

        init(tokenCount: Int) { self.tokenCount = tokenCount }

        mutating func tell(_ count: Int, perplexity: Double) {
            let now = SystemClock.now()
            guard now.since(told) >= .seconds(5) else { return }
            told = now
            let left = Double(tokenCount - count) * now.since(start).seconds / Double(count)
            Console.note(
                "\(count) of \(tokenCount) tokens, perplexity \(decimal(perplexity, 4)) so far, "
                    + "\(decimal(left, 0)) s left")
        }
    }
}
