import Checkpoints

/// The logprobs at one position, computed from the raw logits before temperature, biases and
/// penalties.
public struct LogProbabilities: Hashable, Sendable {
    /// A token and its logprob.
    public struct Entry: Hashable, Sendable {
        public var id: Int
        /// A token's logprob, which is at most 0. It is negative infinity if the token's logit is.
        public var value: Double
    }

    public var chosen: Entry
    /// The chosen token's place among all by descending logit, from 1.
    public var rank = 1
    /// The most likely tokens at a position and their logprobs, in descending order.
    public var best: [Entry]

    /// Computes the logprobs of `id` and of the `count` most likely tokens. O(vocabulary x count).
    public init(_ logits: Span<Float>, of id: Int, bestCount count: Int) {
        precondition(logits.indices.contains(id))
        let first = Sampler.best(logits)
        let highest = Double(logits[first])
        var logarithm = 0.0
        if highest.isFinite {
            var total = 0.0
            for other in logits.indices {
                total = total + ExactMath.exponential(Double(logits[other]) - highest)
            }
            logarithm = ExactMath.logarithm(total)
        }
        func entry(_ id: Int, _ logit: Float) -> Entry {
            // Either every token has zero probability, or a logit is positive infinity.
            guard highest.isFinite else {
                return Entry(id: id, value: Double(logit) == highest ? 0 : -.infinity)
            }
            let value = logit.isNaN ? -.infinity : (Double(logit) - highest) - logarithm
            return Entry(id: id, value: value)
        }
        chosen = entry(id, logits[id])
        best = []
        logits.forEachIndex(atLeast: logits[id]) { other in
            if logits[other] > logits[id] || other < id { rank += 1 }
        }
        for other in LogProbabilities.best(logits, count) {
            best.append(entry(other, logits[other]))
        }
    }

    /// Returns the top `count` token IDs by descending logit, with ties going to the lower ID.
    private static func best(_ logits: Span<Float>, _ count: Int) -> [Int] {
        var best: [(id: Int, logit: Float)] = []
        guard count > 0 else { return [] }
        for id in logits.indices {
            let logit = logits[id].isNaN ? -.infinity : logits[id]
            if best.count == count, let last = best.last, logit <= last.logit { continue }
            let place = best.firstIndex { $0.logit < logit } ?? best.count
            best.insert((id, logit), at: place)
            if best.count > count { best.removeLast() }
        }
        return best.map(\.id)
    }
}
