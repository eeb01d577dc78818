import Grammars
import JSON
import Primitives
import Tensors
import Testing
import Transformers

/// One token per printable ASCII character, with 99 as the end-of-sequence token.
private let characters = (0..<100).map { $0 < 95 ? [UInt8($0 + 32)] : [] }
private let vocabulary = GrammarVocabulary(tokens: characters, endIDs: [99])

private func text(_ ids: some Sequence<Int>) -> String {
    String(decoding: ids.flatMap { characters[$0] }, as: UTF8.self)
}

private func ids(_ text: String) -> [Int] { text.utf8.map { Int($0) - 32 } }

private func schema(_ text: String) throws -> Grammar {
    try Grammar(schema: JSONValue(parsing: Array(text.utf8)))
}

/// A drafter that proposes a known sequence, with a wrong token at chosen positions.
private func foreteller(_ ids: [Int], isWrong: @escaping (Int) -> Bool) -> any Drafter {
    ScriptedDrafter { known in
        ids.dropFirst(known.count).first.map { isWrong(known.count) ? ($0 + 1) % 100 : $0 }
    }
}

@Suite struct `an answer with a grammar` {
    private func generation(
        _ grammar: Grammar, _ sampling: SamplingSettings = .greedy, count: Int = 400,
        prompt: [Int] = [1, 2, 3]
    ) throws -> Generation {
        var settings = GenerationSettings(
            sampling: sampling, maximumTokenCount: count, stopIDs: [99], likelihoodCount: 2)
        settings.grammar = GrammarMatcher(grammar, vocabulary)
        return try Generation(
            promptIDs: prompt, settings: settings, vocabularySize: 100, contextLength: 128)
    }

    /// Samples the next token from `logits`.
    private func step(_ generation: inout Generation, _ logits: [Float]) throws -> Int? {
        let next = generation.nextRows()
        return generation.accept(try #require(next), logits: logits.span)
    }

    @Test(arguments: [0, 1.5] as [Float])
    func `keeps to it, and to its bits, however much is drafted`(temperature: Float) throws {
        let grammar = try schema(
            #"""
            {"type": "object", "required": ["name", "tags", "size"], "properties": {
              "name": {"type": "string", "maxLength": 6}, "size": {"type": "integer"},
              "tags": {"type": "array", "items": {"enum": ["red", "green"]}, "minItems": 2,
                "maxItems": 3}}}
            """#)
        let model = try SmallShape.rests.model()
        let sampling = try SamplingSettings(temperature: temperature, seed: 11)
        func answer(_ drafter: (any Drafter)?) throws -> Generation {
            var generation = try generation(grammar, sampling)
            var run = LocalRun(
                model, kernels: fastestKernels, positionCount: generation.positionCountMaximum,
                rowCountMaximum: 64)
            run.run(&generation, drafting: drafter.map { Drafting($0) { .origin } })
            return generation
        }
        let plain = try answer(nil)
        #expect(plain.finishReason == .stop)
        let document = try JSONValue(parsing: Array(text(plain.answerIDs).utf8))
        #expect(document.object?.keys.contains("tags") == true)
        for drafter in [
            PromptLookup(), foreteller(plain.ids) { _ in false },
            foreteller(plain.ids) { $0 % 5 == 0 },
        ] as [any Drafter] {
            let drafted = try answer(drafter)
            #expect(drafted.ids == plain.ids && drafted.finishReason == .stop)
            #expect(drafted.likelihoods == plain.likelihoods)
            if drafter is ScriptedDrafter { #expect(drafted.heldDraftCount > 0) }
        }
    }

    @Test func `has no other token, however likely or wanted`() throws {
        let sampling = try SamplingSettings(
            temperature: 1, topK: 1, biases: [.init(id: ids("x")[0], value: 1_000)])
        var generation = try generation(.choice(["yes", "no"]), sampling)
        var logits = [Float](repeating: 0, count: 100)
        logits[ids("z")[0]] = 50
        logits[ids("n")[0]] = 1
        #expect(try step(&generation, logits) == ids("n")[0])
        // The logprobs come from the unmasked logits.
        #expect(generation.likelihoods[0].best[0].id == ids("z")[0])
        #expect(generation.likelihoods[0].chosen.value < -48)
        // An allowed token is chosen even if the model gives it zero probability.
        logits[ids("o")[0]] = -.infinity
        #expect(try step(&generation, logits) == ids("o")[0])
        #expect(generation.finishReason == .stop)
    }

    @Test func `may end only where its text may`() throws {
        var generation = try generation(try schema(#"{"type": "integer"}"#))
        var logits = [Float](repeating: 0, count: 100)
        logits[99] = 9
        logits[ids("4")[0]] = 5
        #expect(try step(&generation, logits) == ids("4")[0])
        #expect(generation.finishReason == nil)
        #expect(try step(&generation, logits) == nil)
        #expect(generation.finishReason == .stop && text(generation.answerIDs) == "4")
    }

    @Test func `is cut where the vocabulary can't spell what follows`() throws {
        var generation = try generation("a\n")
        let logits = [Float](repeating: 0, count: 100)
        #expect(try step(&generation, logits) == ids("a")[0])
        #expect(try step(&generation, logits) == nil)
        #expect(generation.finishReason == .length)
    }
}

@Suite struct `the log-probabilities of a prompt` {
    @Test func `are those that an answer of the same tokens has`() throws {
        let model = try SmallShape.rests.model()
        func run(_ prompt: [Int], _ count: Int, keepsPrompt: Bool) throws -> Generation {
            var settings = GenerationSettings(maximumTokenCount: count, likelihoodCount: 3)
            settings.keepsPromptLikelihoods = keepsPrompt
            var generation = try Generation(
                promptIDs: prompt, settings: settings, vocabularySize: model.shape.vocabularySize,
                contextLength: model.shape.contextLength)
            var run = LocalRun(
                model, kernels: fastestKernels, positionCount: generation.positionCountMaximum,
                rowCountMaximum: 64)
            run.run(&generation)
            return generation
        }
        let answer = try run([5], 40, keepsPrompt: false)
        #expect(answer.promptLikelihoods.isEmpty)
        let read = try run(answer.ids, 1, keepsPrompt: true)
        #expect(read.promptLikelihoods == answer.likelihoods)
        #expect(try run(answer.ids, 1, keepsPrompt: false).ids == read.ids)
    }

    @Test func `come once, though the prompt is read again`() throws {
        var settings = GenerationSettings(maximumTokenCount: 1)
        settings.keepsPromptLikelihoods = true
        settings.draftCountMaximum = 1
        var generation = try Generation(
            promptIDs: [1, 2, 3, 4, 5], settings: settings, vocabularySize: 10, contextLength: 100)
        for isSecond in [false, true] {
            while let rows = generation.nextRows() {
                #expect(rows.rowCount <= 2)
                let logits = [Float](repeating: 0, count: 10 * rows.yieldingRowCount)
                generation.accept(rows, logits: logits.span, at: .origin) { _ in true }
                if !isSecond { break }
            }
            if !isSecond { generation.rewind() }
        }
        #expect(generation.promptLikelihoods.map(\.chosen.id) == [2, 3, 4, 5])
        #expect(generation.finishReason == .length)
    }
}
