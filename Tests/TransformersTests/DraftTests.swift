import Primitives
import Tensors
import TestFigures
import Testing
import Transformers

/// A drafter whose proposals come from a closure, which is given the tokens before them.
final class ScriptedDrafter: Drafter {
    let name = "script"
    let guess: ([Int]) -> Int?

    init(_ guess: @escaping ([Int]) -> Int?) { self.guess = guess }

    func draft(_ request: DraftRequest) -> DraftOutcome {
        guess(request.ids).map { .token($0, confidence: 0.9) } ?? .nothing
    }
}

extension Drafter {
    /// Up to `count` drafts, each of which continues the one before.
    func draft(after ids: [Int], count: Int) -> [Int] {
        var request = DraftRequest(ids: ids)
        while request.ids.count < ids.count + count {
            switch draft(request) {
            case .token(let id, _): request.ids.append(id)
            case .behind: continue
            case .nothing: return Array(request.ids[ids.count...])
            }
        }
        return Array(request.ids[ids.count...])
    }
}

private let prompt = (0..<30).map { ($0 * 37 + 11) % 100 }

private func makeGeneration(
    temperature: Float, maximumTokenCount: Int = 60, shape: ModelShape
) throws -> Generation {
    try Generation(
        promptIDs: prompt,
        settings: GenerationSettings(
            sampling: try SamplingSettings(temperature: temperature, topP: 0.9, seed: 4),
            maximumTokenCount: maximumTokenCount),
        vocabularySize: shape.vocabularySize, contextLength: shape.contextLength)
}

@Suite struct `drafting ahead` {
    /// Returns the response and the counts of drafted and accepted tokens.
    private func answer(
        _ model: LocalModel, _ drafter: (any Drafter)?, temperature: Float, telling: Int = .max
    ) throws -> (ids: [Int], drafted: Int, held: Int) {
        var generation = try makeGeneration(temperature: temperature, shape: model.shape)
        var run = LocalRun(
            model, kernels: fastestKernels, positionCount: generation.positionCountMaximum,
            rowCountMaximum: 64)
        var told: [Int] = []
        run.run(&generation, drafting: drafter.map { Drafting($0) { .origin } }) { id in
            told.append(id)
            return told.count < telling
        }
        #expect(told == Array(generation.answerIDs))
        return (told, generation.draftedCount, generation.heldDraftCount)
    }

    @Test(.slow, arguments: SmallShape.allCases, [0, 1] as [Float])
    func `never changes the text`(small: SmallShape, temperature: Float) throws {
        let model = try small.model()
        let plain = try answer(model, nil, temperature: temperature).ids
        let whole = prompt + plain
        var random = SeededRandom(seed: 9)
        let drafters: [any Drafter] = [
            PromptLookup(),
            // Drafts that are always right, always wrong, and sometimes right.
            ScriptedDrafter { whole[$0.count] },
            ScriptedDrafter { (whole[$0.count] + 1) % 100 },
            ScriptedDrafter { ids in
                random.below(6) == 0 ? nil : (whole[ids.count] + random.below(4) / 3) % 100
            },
            ModelDrafter(
                model, sampling: try SamplingSettings(temperature: temperature, topP: 0.9, seed: 4),
                promptCount: prompt.count, kernels: fastestKernels,
                pool: SerialFor()),
            ModelDrafter(
                RandomModel.make(shape: try small.make(), seed: 99),
                sampling: try SamplingSettings(temperature: temperature, topP: 0.9, seed: 4),
                promptCount: prompt.count, kernels: fastestKernels,
                pool: SerialFor()),
        ]
        for (index, drafter) in drafters.enumerated() {
            let drafted = try answer(model, drafter, temperature: temperature)
            #expect(drafted.ids == plain, "drafter \(index)")
            #expect(drafted.drafted > 0 || index == 0)
            // Correct drafts are always accepted.
            if index == 1 { #expect(drafted.held == drafted.drafted) }
            if index == 4, temperature == 0 { #expect(drafted.held > 0) }
            if index == 2 { #expect(drafted.held == 0) }
            let cut = try answer(model, drafter, temperature: temperature, telling: 7)
            #expect(cut.ids == Array(plain.prefix(7)))
        }
    }

    @Test func `a text beyond the original context is what its ids give as a prompt`() throws {
        let shape = try makeShape(headSize: 16, rotaryDivisors: [1, 1, 1, 1, 1, 1, 1, 1]) {
            $0.rotation.longDivisors = (0..<8).map { 2 + Float($0) }
            $0.rotation.originalContextLength = 40
        }
        let model = RandomModel.make(shape: shape, seed: 7)
        func answer(_ prompt: [Int], _ count: Int, _ drafter: (any Drafter)? = nil) throws -> [Int]
        {
            var generation = try Generation(
                promptIDs: prompt,
                settings: GenerationSettings(
                    sampling: try SamplingSettings(temperature: 0.9, seed: 4),
                    maximumTokenCount: count), vocabularySize: model.shape.vocabularySize,
                contextLength: model.shape.contextLength, originalContextLength: 40)
            var run = LocalRun(
                model, kernels: fastestKernels, positionCount: generation.cachePositionCount,
                rowCountMaximum: 64)
            run.run(&generation, drafting: drafter.map { Drafting($0) { .origin } })
            return generation.ids
        }
        let prompt = Array(1...37)
        let long = try answer(prompt, 12)
        #expect(try answer(prompt, 12, PromptLookup()) == long)
        // The token limit does not change any token of the response.
        for count in 1...12 { #expect(try answer(prompt, count) == Array(long.prefix(37 + count))) }
        // Neither does the prompt length. The first 40 tokens need only the short RoPE factors.
        for split in 38...48 {
            #expect(try answer(Array(long.prefix(split)), 49 - split) == long, "\(split)")
        }
    }

    @Test func `a draft model reads a long prompt in parts, and only its end`() throws {
        let model = try SmallShape.sinks.model()
        func drafter() -> any Drafter {
            ModelDrafter(
                model, sampling: .greedy, promptCount: 0, kernels: fastestKernels, pool: SerialFor()
            )
        }
        var random = SeededRandom(seed: 2)
        let window = model.shape.contextLength
        let ids = (0..<3 * window).map { _ in random.below(100) }
        let long = drafter()
        #expect(long.draft(DraftRequest(ids: ids)) == .behind)
        let end = drafter().draft(after: ids.suffix(window / 2), count: 1)
        #expect(long.draft(after: ids, count: 1) == end && end.count == 1)
        // It also drafts beyond its own context length.
        #expect(long.draft(after: ids, count: window).count == window)
    }

    @Test func `a lookup guesses what followed before`() {
        let lookup = PromptLookup()
        #expect(lookup.draft(after: [1, 2, 3, 4, 5], count: 3).isEmpty)
        #expect(lookup.draft(after: [1, 2, 3, 4, 5, 2, 3, 4], count: 3) == [5, 2, 3])
        // A 2-gram match applies if no 3-gram matches, and the latest occurrence wins.
        #expect(lookup.draft(after: [1, 2, 3, 4, 5, 2, 3, 4, 9, 3, 4], count: 2) == [9, 3])
        // A repeating pattern is continued.
        #expect(PromptLookup().draft(after: [7, 8, 7, 8, 7], count: 5) == [8, 7, 8, 7, 8])
        #expect(PromptLookup().draft(after: [7], count: 5).isEmpty)
        #expect(PromptLookup().draft(after: [], count: 5).isEmpty)
    }
}
