import Primitives
import TestVectors
import Testing
import Tokenizers
import Transformers

/// Compares the penalty window, the minimum length, DRY and XTC with another implementation, whose
/// greedy draws are those of llama.cpp.
@Suite struct SamplingExtrasTests {
    private struct Case: Decodable {
        var seed: UInt64, ids: [Int], promptCount: Int, logits: [Float], chosen: [Int]
        var temperature: Float, topK: Int, topP: Float, minP: Float
        var repetition: Float, frequency: Float, presence: Float, window: Int, minimum: Int
        var multiplier: Float, base: Float, allowed: Int, dryWindow: Int, breakers: [String]
        var xtc: Float, threshold: Float

        func settings() throws -> SamplingSettings {
            var settings = try SamplingSettings(
                temperature: temperature, topK: topK, topP: topP, minP: minP,
                repetitionPenalty: repetition, frequencyPenalty: frequency,
                presencePenalty: presence, seed: seed)
            (settings.extras.penaltyWindow, settings.extras.minimumTokenCount) = (window, minimum)
            if xtc > 0 { settings.extras.xtc = .init(probability: xtc, threshold: threshold) }
            var dry = DRYPenalty(multiplier: multiplier)
            (dry.base, dry.allowedLength, dry.window) = (base, allowed, dryWindow)
            dry.breakers = breakers
            if multiplier > 0 { settings.extras.dry = dry }
            return settings
        }
    }

    private func tokenizer(_ texts: [String]) throws -> Tokenizer {
        try Tokenizer(
            TokenizerModel(
                kind: .bytePairs, tokens: texts.map { Array($0.utf8) },
                types: texts.map { _ in .userDefined }))
    }

    @Test func `draws the tokens of the vectors`() throws {
        let letters = try tokenizer("abcdefghijkl".map(String.init))
        let cases = try VectorFiles.load([Case].self, "sampling_extras.json")
        #expect(cases.count == 200)
        for each in cases {
            var sampler = Sampler(try each.settings())
            (sampler.stopIDs, sampler.tokenizer) = ([0], letters)
            let chosen = each.chosen.indices.map { position in
                sampler.draw(
                    each.logits.span, position: position, ids: each.ids,
                    promptCount: each.promptCount)
            }
            #expect(chosen == each.chosen, "case \(each.seed)")
        }
    }

    /// Token 2 would extend the repetition of tokens 0 and 1, and token 3 is the next best.
    @Test(arguments: [("!", 3), ("Dee", 3), ("b:", 2), ("n:B", 2), ("Cy", 2)])
    func `a breaker counts within a token and across tokens`(breaker: String, expected: Int) throws
    {
        var settings = SamplingSettings.greedy
        settings.extras.dry = DRYPenalty(multiplier: 5)
        settings.extras.dry?.breakers = [breaker]
        var sampler = Sampler(settings)
        sampler.tokenizer = try tokenizer(["Ann:", "Bob:", "Cyd", "Dee"])
        let logits: [Float] = [0, 0, 2, 1]
        #expect(sampler.draw(logits.span, position: 6, ids: [3, 0, 1, 2, 0, 1]) == expected)
    }

    @Test func `a token's rank counts the likelier ones, and ties with lower IDs`() {
        let logits: [Float] = [1, 3, 1, -.infinity, 2]
        let ranks = logits.indices.map { LogProbabilities(logits.span, of: $0, bestCount: 0).rank }
        #expect(ranks == [3, 1, 4, 5, 2])
    }
}
