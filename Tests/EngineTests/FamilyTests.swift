import Pipelines
import Primitives
import Tensors
import TestModels
import Testing
import Transformers

/// Runs three-stage chains for each model family that keeps different per-request state.
@Suite(.reference) struct `a model split over three stages` {
    static let names = [
        "glm4moe", "minimax2", "qwen35", "qwen35moe", "gptoss", "glmflash", "deepseek3", "gemma4",
        "gemma4-e", "gemma4-moe", "ministral3", "granite", "olmo3", "smollm3", "lfm2",
        "glm52", "qwen4", "qwen4-moe", "nemotron", "granite4-experts", "glm53", "deepseek4",
        "lfm2moe", "minimax3-published", "lfm3", "qwen35-folded", "inkling2-loop", "deepseek41",
    ]
    /// The families with recurrent layers or sparse attention, whose state is unusual.
    static let statefulNames = [
        "qwen35", "qwen35moe", "lfm2", "glm52", "qwen4-moe", "nemotron", "glm53", "deepseek4",
        "minimax3-published", "lfm3", "inkling2-loop", "deepseek41",
    ]

    /// The families that also run with a q8 cache.
    static let quantizedNames = [
        "gptoss", "deepseek3", "gemma4-e", "nemotron", "minimax3-published", "inkling2-loop",
    ]

    private static let prompt = (0..<70).map { 3 + $0 * $0 % 211 }

    private static func settings(tokenCount: Int, cache: CacheFormat = .f16) throws
        -> GenerationSettings
    {
        var settings = GenerationSettings(
            sampling: try SamplingSettings(temperature: 1, seed: 5), maximumTokenCount: tokenCount)
        settings.precision.cache = cache
        return settings
    }

    private static func answerAlone(
        _ model: LocalModel, to promptIDs: [Int], tokenCount: Int, cache: CacheFormat = .f16
    ) throws -> [Int] {
        var generation = try Generation(
            promptIDs: promptIDs, settings: try settings(tokenCount: tokenCount, cache: cache),
            vocabularySize: model.shape.vocabularySize, contextLength: model.shape.contextLength)
        var run = LocalRun(
            model, kernels: Kernels(level: .detected),
            positionCount: generation.cachePositionCount, rowCountMaximum: 64,
            precision: Precision(cache: cache))
        run.run(&generation)
        return Array(generation.answerIDs)
    }

    /// One stage is killed, and the owner of another comes back.
    @Test(arguments: names.map { ($0, CacheFormat.f16) } + quantizedNames.map { ($0, .q8) })
    func `writes what one machine writes, whatever becomes of its stages`(
        name: String, cache: CacheFormat
    ) throws {
        let (model, pieces) = try ReferenceModels.random(name)
        let expected = try Self.answerAlone(model, to: Self.prompt, tokenCount: 60, cache: cache)
        for stage in 0..<3 {
            let chain = try EngineChain(model, pieces: pieces)
            chain.plan = [
                (10 + stage, { $0.kill(stage: stage) }),
                (30 + stage, { $0.reclaim(stage: (stage + 1) % 3, isAtOnce: stage == 2) }),
            ]
            let answer = try chain.answer(
                to: Self.prompt, settings: try Self.settings(tokenCount: 60, cache: cache),
                draftedBy: CarelessDrafter(Self.prompt + expected))
            #expect(answer == expected, "stage \(stage)")
            #expect(chain.killedStepCounts.allSatisfy { $0 > 1 })
            #expect(
                chain.losses.map(\.cause) == [.unreachable] && chain.migrationCount == 1,
                "stage \(stage): \(chain.losses.map { ($0.layers, $0.cause) })")
        }
    }

    /// Member 2 is the second stage, and member 5 its spare.
    @Test(
        arguments: [("granite", []), ("granite", [2]), ("granite", [5]), ("qwen35", [])], 10..<17)
    func `survives two losses at any point among tentative steps`(
        chain: (name: String, older: [Int]), tokenCount: Int
    ) throws {
        let (name, older) = chain
        let (model, pieces) = try ReferenceModels.random(name)
        let expected = try Self.answerAlone(model, to: Self.prompt, tokenCount: 40)
        let chain = try EngineChain(model, pieces: pieces, holderCount: 3, olderMembers: older)
        chain.plan = [(tokenCount, { $0.kill(stage: 1) }), (tokenCount + 2, { $0.kill(stage: 2) })]
        let answer = try chain.answer(
            to: Self.prompt, settings: try Self.settings(tokenCount: 40),
            draftedBy: CarelessDrafter(Self.prompt + expected))
        #expect(answer == expected)
        // An older stage gets one step at a time, and as a replacement it needs a fresh start.
        #expect((chain.killedStepCounts[0] == 1) == (older == [2]))
        #expect(chain.losses.contains { $0.cause == .givenUp } == (older == [5]))
    }

    @Test(arguments: statefulNames)
    func `goes on where a stage without another holder loses its memory`(name: String) throws {
        let (model, pieces) = try ReferenceModels.random(name)
        let expected = try Self.answerAlone(model, to: Self.prompt, tokenCount: 40)
        let chain = try EngineChain(model, pieces: pieces, holderCount: 1)
        chain.plan = (0..<3).map { stage in (10 * (stage + 1), { $0.drop(stage: stage) }) }
        let answer = try chain.answer(
            to: Self.prompt, settings: try Self.settings(tokenCount: 40),
            draftedBy: CarelessDrafter(Self.prompt + expected))
        #expect(answer == expected && chain.losses.count == 3)
    }

    /// The prefix cache then has every token, and must not split a step that may be rolled back.
    @Test(arguments: statefulNames)
    func `repeats a response without losing a stage`(name: String) throws {
        let (model, pieces) = try ReferenceModels.random(name)
        let expected = try Self.answerAlone(model, to: Self.prompt, tokenCount: 40)
        let chain = try EngineChain(model, pieces: pieces, holderCount: 1, keepTime: .seconds(600))
        for isDrafted in [false, true, true] {
            let answer = try chain.answer(
                to: Self.prompt, settings: try Self.settings(tokenCount: 40),
                draftedBy: isDrafted ? CarelessDrafter(Self.prompt + expected) : nil)
            #expect(answer == expected && chain.losses.isEmpty)
        }
    }

    /// Each turn resends the whole conversation, but templates drop the end of the previous prompt.
    @Test(
        arguments: statefulNames.map { ($0, CacheFormat.f16) } + [
            ("granite", .q8), ("qwen35", .q8),
        ])
    func `runs no row of a chat again that an earlier turn ran`(name: String, cache: CacheFormat)
        throws
    {
        let (model, pieces) = try ReferenceModels.random(name)
        let chain = try EngineChain(
            model, pieces: pieces, holderCount: 1, keepTime: .seconds(600))
        var (prompt, knownCount) = (Self.prompt, 0)
        for (turn, cutCount) in [0, 2, 0].enumerated() {
            let expected = try Self.answerAlone(model, to: prompt, tokenCount: 40, cache: cache)
            let before = chain.sharedRowCount
            let answer = try chain.answer(
                to: prompt, settings: try Self.settings(tokenCount: 40, cache: cache),
                draftedBy: CarelessDrafter(prompt + expected))
            #expect(answer == expected && chain.losses.isEmpty)
            // A stage without recurrent layers can also reuse rows that it ran as drafts.
            let mayReuseDrafts = model.shape.recurrence == nil || name == "qwen4-moe"
            let extraCount = Int(chain.sharedRowCount - before) - 3 * knownCount
            #expect(mayReuseDrafts ? extraCount >= 0 : extraCount == 0, "turn \(turn)")
            // The last token was never run through the layers.
            knownCount = cutCount > 0 ? prompt.count - cutCount : prompt.count + answer.count - 1
            prompt = Array(prompt.dropLast(cutCount)) + answer + (0..<30).map { 7 + turn + $0 }
        }
    }
}
