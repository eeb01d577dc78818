import Checkpoints

/// Turns a drafter's logits into a draft token and the probability that it is accepted.
///
/// The draft is the likeliest token even if the response samples, because two models seldom rank
/// the other tokens alike. The constants are a logistic regression on 1,520 tokens that
/// SmolLM2-135M drafted for SmolLM2-1.7B. `DraftCalibration` adapts the result to other models.
struct DraftSampler {
    private var sampler: Sampler
    private let promptCount: Int

    init(_ settings: SamplingSettings, promptCount: Int) {
        sampler = Sampler(settings)
        self.promptCount = promptCount
    }

    /// - Parameter match: what prompt lookup proposes for the same position.
    mutating func draft(_ logits: Span<Float>, after ids: [Int], match: PromptLookup.Match?)
        -> DraftOutcome
    {
        let settings = sampler.settings
        var best = Self.likeliest(logits)
        if settings.changesLogits {
            sampler.load(logits)
            sampler.change(ids, promptCount: promptCount)
            best = Self.likeliest(sampler.logits.span)
        }
        // The response walks down the ranked tokens as far as its random number says.
        let uniform = PositionRandom.uniform(seed: settings.seed, position: ids.count)
        let logOdds =
            0.4 - 1.2 * ExactMath.logarithm(best.oddsAgainst)
            + Double(settings.temperature) * (0.3 - 1.7 * uniform)
            + (match?.id == best.id ? 0.5 : 0)
        let smaller = ExactMath.exponential(-abs(logOdds))
        let confidence = (logOdds < 0 ? smaller : 1) / (1 + smaller)
        if let match, match.confidence * match.confidence > confidence {
            return .token(match.id, confidence: match.confidence * match.confidence)
        }
        return .token(best.id, confidence: confidence)
    }

    /// The token with the highest logit, and the odds against it under the softmax.
    private static func likeliest(_ logits: Span<Float>) -> (id: Int, oddsAgainst: Double) {
        let best = Sampler.best(logits)
        guard logits[best].isFinite else { return (best, 1) }
        var others = 0.001
        logits.forEachIndex(atLeast: logits[best] - 8) { id in
            if id != best { others += ExactMath.exponential(Double(logits[id] - logits[best])) }
        }
        return (best, others)
    }
}
