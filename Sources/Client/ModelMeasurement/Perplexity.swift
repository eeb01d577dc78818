import Glibc
public import Tokenizers
public import Transformers

/// A model's perplexity on the tokens that have been scored so far.
public struct Perplexity: Sendable {
    public fileprivate(set) var tokenCount = 0
    /// The sum of those tokens' negative log-likelihoods; NaN if a logit was not finite.
    fileprivate var sum = 0.0

    public var value: Double { exp(sum / Double(tokenCount)) }

    /// The first token ID that a model's vocabulary lacks, which can't be scored.
    public static func firstID(in ids: [Int], outside shape: ModelShape) -> Int? {
        ids.first { $0 >= shape.vocabularySize }
    }
}

extension TokenScorer {
    /// Scores every token after the first of each window, and calls `progress` after each one.
    public func perplexity(
        of ids: [Int], _ tokenizer: Tokenizer, windowLength: Int, progress: (Perplexity) -> Void
    ) -> Perplexity {
        var result = Perplexity()
        for window in Self.windows(of: ids, tokenizer, windowLength) {
            forEachLogits(of: window, where: { $0 < window.count - 1 }) { position, logits in
                let id = window[window.startIndex + position + 1]
                result.sum += logits.allSatisfy(\.isFinite) ? Self.surprise(id, logits) : .nan
                result.tokenCount += 1
                progress(result)
            }
            if result.sum.isNaN { break }
        }
        return result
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
}
