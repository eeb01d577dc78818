import Checkpoints
public import Grammars
package import Tokenizers

/// Samples tokens from logits, exactly as docs/specs/arithmetic.md specifies.
///
/// Tokens are ranked by descending logit, with ties going to the lower ID. A NaN logit counts as
/// negative infinity. Buffers are reused between draws.
public struct Sampler: Sendable {
    public let settings: SamplingSettings
    var logits: [Float] = []
    /// Scratch space that counts each token's occurrences for the repetition, frequency and
    /// presence penalties. Every element is -1 except while a token is being sampled.
    var counts: [Int32] = []
    private var weights: [Double] = []
    private var ranking = TokenRanking()
    /// The tokens that end a response, and so are ruled out until it has its minimum length.
    package var stopIDs: [Int] = []
    /// See `GenerationSettings.tokenizer`.
    package var tokenizer: Tokenizer?

    /// Gives XTC random numbers of its own.
    private static let xtcSeedMask: UInt64 = 0x5854_4358_5443_5854

    public init(_ settings: SamplingSettings) { self.settings = settings }

    /// Samples the token at `position`, counted from the start of the prompt. `ids` holds the
    /// prompt followed by the response so far, which starts at `promptCount`; only the penalties
    /// use it. O(vocabulary).
    ///
    /// Tokens outside `allowed` are masked to negative infinity before anything else is applied.
    public mutating func draw(
        _ newLogits: Span<Float>, position: Int, ids: [Int] = [], promptCount: Int = 0,
        allowed: TokenSet? = nil
    ) -> Int {
        precondition(newLogits.count > 0 && newLogits.count <= Int(Int32.max))
        let isTooShort = ids.count - promptCount < settings.extras.minimumTokenCount
        if allowed == nil, !isTooShort, !settings.changesLogits, settings.extras.xtc == nil {
            let best = Sampler.best(newLogits)
            if settings.temperature == 0 || !newLogits[best].isFinite { return best }
            load(newLogits)
            return draw(best: best, position: position, isFiltered: true)
        }
        load(newLogits)
        if let allowed { restrict(to: allowed) }
        for id in stopIDs where isTooShort && id < logits.count { logits[id] = -.infinity }
        change(ids, promptCount: promptCount)
        var best = Sampler.best(logits.span)
        // The model may assign zero probability to every allowed token.
        guard logits[best].isFinite else { return logits[best] < 0 ? allowed?.first ?? best : best }
        let excludes = excludeTopChoices(best: &best, position: position)
        if settings.temperature == 0 { return best }
        return draw(best: best, position: position, isFiltered: !excludes)
    }

    /// - Parameter isFiltered: Whether top-p and min-p have yet to be applied.
    private mutating func draw(best: Int, position: Int, isFiltered: Bool) -> Int {
        let total = weigh(best: best, temperature: settings.temperature)
        let (count, sum) = isFiltered ? nucleus(total: total) : (candidateCount, total)
        let uniform = PositionRandom.uniform(seed: settings.seed, position: position)
        return firstBeyond(uniform * sum, of: count)
    }

    /// Applies XTC, if it is due at this position, and returns whether it was. As in llama.cpp, it
    /// follows top-k, top-p and min-p, and all of them precede the temperature.
    private mutating func excludeTopChoices(best: inout Int, position: Int) -> Bool {
        guard let xtc = settings.extras.xtc,
            PositionRandom.uniform(seed: settings.seed ^ Self.xtcSeedMask, position: position)
                < Double(xtc.probability)
        else { return false }
        let (count, sum) = nucleus(total: weigh(best: best, temperature: 1))
        let ranked = (0..<count).map { ranking.id(at: $0, logits) }
        let least = Double(xtc.threshold) * sum
        let first = ranked.lastIndex { weights[$0] > 0 && weights[$0] >= least } ?? 0
        let kept = ranked[first...].map { (id: $0, logit: logits[$0]) }
        for id in logits.indices { logits[id] = -.infinity }
        for (id, logit) in kept { logits[id] = logit }
        best = ranked[first]
        return true
    }

    /// The number of tokens that top-k keeps.
    private var candidateCount: Int {
        settings.topK == 0 ? logits.count : min(settings.topK, logits.count)
    }

    /// Returns the argmax of the logits, with ties going to the lowest ID. This is the greedy
    /// choice.
    public static func best(_ logits: Span<Float>) -> Int {
        let highest = logits.highest
        guard highest > -.infinity else { return 0 }
        var best = Int.max
        logits.forEachIndex(atLeast: highest) { best = min(best, $0) }
        return best
    }

    mutating func load(_ newLogits: Span<Float>) {
        if logits.count != newLogits.count {
            logits = Array(repeating: 0, count: newLogits.count)
            weights = Array(repeating: 0, count: newLogits.count)
        }
        newLogits.copyWithoutNaN(to: &logits)
    }

    private mutating func restrict(to allowed: TokenSet) {
        for start in stride(from: 0, to: logits.count, by: 64) {
            let word = start / 64 < allowed.words.count ? allowed.words[start / 64] : 0
            guard word != .max else { continue }
            for id in start..<min(start + 64, logits.count) where word >> (id - start) & 1 == 0 {
                logits[id] = -.infinity
            }
        }
    }

    /// Computes the sampling weight of each top-k token, e^((logit - highest) / temperature), and
    /// returns the sum of the weights, accumulated in token ID order.
    private mutating func weigh(best: Int, temperature: Float) -> Double {
        let (highest, temperature) = (Double(logits[best]), Double(temperature))
        let selectedCount = candidateCount
        ranking.rank(logits, wantedCount: selectedCount)
        func exponent(_ logit: Float) -> Double { (Double(logit) - highest) / temperature }
        if selectedCount < logits.count {
            let ids = (0..<selectedCount).map { ranking.id(at: $0, logits) }.sorted()
            for id in ids { weights[id] = ExactMath.exponential(exponent(logits[id])) }
            return ids.reduce(0) { $0 + weights[$1] }
        }
        // As separate loops, all but the sum vectorize.
        for id in weights.indices { weights[id] = exponent(logits[id]) }
        for id in weights.indices { weights[id] = ExactMath.exponential(weights[id]) }
        return weights.reduce(0, +)
    }

    /// Walks the top-k tokens in order of probability, up to the cutoff of top-p or min-p. Returns
    /// the number of tokens before it, and the sum of their weights.
    private mutating func nucleus(total: Double) -> (count: Int, sum: Double) {
        guard settings.topP < 1 || settings.minP > 0 else { return (candidateCount, total) }
        let wanted = settings.topP < 1 ? Double(settings.topP) * total : .infinity
        var (count, sum) = (0, 0.0)
        while count < candidateCount, sum < wanted {
            let weight = weights[ranking.id(at: count, logits)]
            // The top token's weight is 1, so min-p applies to the weights directly.
            if weight < Double(settings.minP) { break }
            (count, sum) = (count + 1, sum + weight)
        }
        return (count, sum)
    }

    /// Of the first tokens by rank, returns the one at which the weights exceed `target`.
    private mutating func firstBeyond(_ target: Double, of selectedCount: Int) -> Int {
        var reached = 0.0
        var chosen = ranking.id(at: 0, logits)
        for rank in 0..<selectedCount {
            let id = ranking.id(at: rank, logits)
            if weights[id] == 0 { break }
            chosen = id
            reached = reached + weights[id]
            if reached > target { break }
        }
        return chosen
    }
}

extension Sampler {
    /// Applies the logit biases and penalties, rounding each operation to Float32 (see
    /// docs/specs/arithmetic.md on sampling).
    ///
    /// `ids` holds the prompt followed by the response so far, which starts at `promptCount`. IDs
    /// outside the vocabulary are ignored.
    mutating func change(_ ids: [Int], promptCount: Int) {
        for bias in settings.biases where bias.id < logits.count {
            logits[bias.id] = logits[bias.id] + bias.value
        }
        if settings.hasPenalty { penalize(ids, promptCount: promptCount) }
        settings.extras.dry?.apply(to: &logits, after: ids, tokenizer: tokenizer)
    }

    private mutating func penalize(_ ids: [Int], promptCount: Int) {
        if counts.count != logits.count { counts = Array(repeating: -1, count: logits.count) }
        let window = ids.suffix(settings.extras.penaltyWindow ?? .max)
        // -1 means unseen, 0 means seen only in the prompt, and n means n occurrences in the
        // response.
        for (place, id) in zip(window.indices, window) where counts.indices.contains(id) {
            counts[id] = max(counts[id], 0) + (place < promptCount ? 0 : 1)
        }
        for id in window where counts.indices.contains(id) && counts[id] >= 0 {
            logits[id] = penalized(logits[id], count: counts[id])
            counts[id] = -1
        }
    }

    private func penalized(_ logit: Float, count: Int32) -> Float {
        let penalty = settings.repetitionPenalty
        var logit = penalty == 1 ? logit : logit > 0 ? logit / penalty : logit * penalty
        if count > 0 {
            let product = Float(count) * settings.frequencyPenalty
            logit = logit - product
            logit = logit - settings.presencePenalty
        }
        return logit.isNaN ? -.infinity : logit
    }
}

/// A counter-based random number generator, keyed by seed and position.
///
/// Recomputing a position on any node draws the same number. The mixing function is SplitMix64's
/// (Steele, Lea, Flood 2014; docs/specs/arithmetic.md).
public enum PositionRandom {
    private static let increment: UInt64 = 0x9E37_79B9_7F4A_7C15

    /// Returns the 64 random bits that sample the token at a sequence position, for a given seed.
    public static func word(seed: UInt64, position: Int) -> UInt64 {
        // Mix the seed first, so that adjacent seeds do not yield shifted copies of one sequence.
        let key = mix(seed &+ increment)
        return mix(key &+ (UInt64(position) &+ 1) &* increment)
    }

    /// Returns the random number in [0, 1) that samples the token at a position: the upper 53 of
    /// that position's 64 random bits, times 2^-53.
    public static func uniform(seed: UInt64, position: Int) -> Double {
        Double(word(seed: seed, position: position) >> 11) * 0x1p-53
    }

    private static func mix(_ value: UInt64) -> UInt64 {
        var mixed = value
        mixed = (mixed ^ (mixed >> 30)) &* 0xBF58_476D_1CE4_E5B9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB
        return mixed ^ (mixed >> 31)
    }
}
