import Engine
import Grammars
import JSON
import Pipelines
import Primitives
import Tensors
import TestModels
import TestVectors
import Testing
import Transformers

/// Gives orders to a stage that holds all layers of a model.
@Suite(.reference) struct `a model on one stage` {
    /// It repeats itself, so that prompt lookup has something to draft.
    private static let prompt = (0..<70).map { 3 + $0 * $0 % 211 % 9 }

    private static func settings(tokenCount: Int = 60) throws -> GenerationSettings {
        let sampling = try SamplingSettings(
            temperature: 1, topK: 40, topP: 0.95, repetitionPenalty: 1.1, frequencyPenalty: 0.05,
            biases: (3..<12).map { .init(id: $0, value: 6) }, seed: 5)
        return GenerationSettings(sampling: sampling, maximumTokenCount: tokenCount)
    }

    private static func answerAlone(_ model: LocalModel, _ settings: GenerationSettings) throws
        -> [Int]
    {
        var generation = try Generation(
            promptIDs: prompt, settings: settings, vocabularySize: model.shape.vocabularySize,
            contextLength: model.shape.contextLength)
        var run = LocalRun(
            model, kernels: Kernels(level: .detected),
            positionCount: generation.cachePositionCount, rowCountMaximum: 64)
        run.run(&generation)
        return Array(generation.answerIDs)
    }

    private static func chain(
        _ name: String, holderCount: Int = 3, cacheByteLimit: Int = 1 << 28,
        keepTime: Interval = .zero
    ) throws -> (EngineChain, LocalModel) {
        let (model, pieces) = try ReferenceModels.random(name)
        let chain = try EngineChain(
            model, pieces: pieces, holderCount: holderCount, cacheByteLimit: cacheByteLimit,
            keepTime: keepTime, bounds: [0, model.shape.layerCount])
        chain.placesOrders = true
        return (chain, model)
    }

    @Test(arguments: `a model split over three stages`.names, [false, true])
    func `writes what one machine writes, though one holder dies and another's owner returns`(
        name: String, isAtOnce: Bool
    ) throws {
        let (chain, model) = try Self.chain(name)
        chain.plan = [
            (10, { $0.kill(stage: 0) }), (30, { $0.reclaim(stage: 0, isAtOnce: isAtOnce) }),
        ]
        let answer = try chain.answer(to: Self.prompt, settings: try Self.settings())
        #expect(answer == (try Self.answerAlone(model, try Self.settings())))
        #expect(chain.losses.first?.cause == .unreachable && chain.migrationCount == 1)
        #expect(chain.members[1...].map { $0.core.counters.ordersAccepted } == [1, 1, 1])
    }

    @Test(arguments: `a model split over three stages`.names, [20, 50])
    func `verifies a predecessor's tokens in few steps, and is not misled by a wrong one`(
        name: String, wrongIndex: Int
    ) throws {
        let (chain, model) = try Self.chain(name, holderCount: 1)
        let expected = try Self.answerAlone(model, try Self.settings())
        chain.expectedIDs = expected
        chain.expectedIDs[wrongIndex] ^= 1
        #expect(try chain.answer(to: Self.prompt, settings: try Self.settings()) == expected)
        #expect(chain.members[1].engine.counters.batchesRun <= 60 - wrongIndex + 14)
    }

    @Test func `reads a short prompt in one pass over its weights`() throws {
        let (chain, _) = try Self.chain("granite", holderCount: 1)
        let settings = try Self.settings(tokenCount: 1)
        #expect(try chain.answer(to: Array(Self.prompt[..<30]), settings: settings).count == 1)
        #expect(chain.members[1].engine.counters.batchesRun == 1)
    }

    @Test(arguments: ["granite", "qwen35"])
    func `stops by itself, sends only tokens, and reuses its prefix cache`(name: String) throws {
        let (chain, model) = try Self.chain(name, holderCount: 1, keepTime: .seconds(600))
        var settings = try Self.settings()
        let whole = try Self.answerAlone(model, settings)
        settings.stopIDs = [try #require(whole.last { whole.firstIndex(of: $0) ?? 0 > 5 })]
        let expected = try Self.answerAlone(model, settings)
        for _ in 0..<2 {
            #expect(try chain.answer(to: Self.prompt, settings: settings) == expected)
        }
        #expect(chain.members[1].core.counters.tokensGenerated == 2 * UInt64(expected.count + 1))
        #expect(chain.sharedRowCount >= 64)
        #expect(chain.sentByteCounts[0]?.reduce(0, +) ?? 0 < 2_000)
    }

    @Test(arguments: [false, true])
    func `gets steps if it lacks the output head, or the memory for it`(hasHead: Bool) throws {
        let shape = try ReferenceModels.random("granite").0.shape
        let needed = RequestKVCache.byteCount(
            shape: shape, layers: shape.layers, positionCount: 130, format: .f16)
        let (chain, model) = try Self.chain(
            "granite", holderCount: 1, cacheByteLimit: hasHead ? needed : 1 << 28)
        chain.storesHead = hasHead
        let answer = try chain.answer(to: Self.prompt, settings: try Self.settings())
        #expect(answer == (try Self.answerAlone(model, try Self.settings())))
        let counters = chain.members[1].core.counters
        #expect(counters.ordersAccepted == 1 && counters.tokensGenerated == 0)
        #expect(chain.losses.isEmpty)
    }

    /// Most tokens are a letter, so that the model's biased tokens are not all allowed.
    private static func vocabulary(of model: LocalModel) -> GrammarVocabulary {
        let tokens = (0..<model.shape.vocabularySize).map { $0 < 3 ? [] : [UInt8(97 + $0 % 26)] }
        return GrammarVocabulary(tokens: tokens, endIDs: [2])
    }

    @Test(arguments: ["granite", "qwen35"], [false, true])
    func `follows a grammar, also after a predecessor's tokens`(name: String, endsItself: Bool)
        throws
    {
        let (chain, model) = try Self.chain(name)
        let vocabulary = Self.vocabulary(of: model)
        let word = Grammar.sequence([.choice(["d", "e", "fg"]), "x"])
        var settings = try Self.settings()
        settings.sampling = try SamplingSettings(
            temperature: 1, biases: [.init(id: 2, value: 100)], seed: 5)
        settings.grammar = GrammarMatcher(
            .repetition(of: word, minimum: 12, maximum: endsItself ? 12 : nil), vocabulary)
        chain.compiler = ConstraintCompiler(vocabulary)
        chain.plan = [(9, { $0.kill(stage: 0) })]
        let answer = try chain.answer(to: Self.prompt, settings: settings)
        #expect(try answer == Self.answerAlone(model, settings) && (24...36).contains(answer.count))
        #expect(chain.generation.finishReason == .stop && !chain.losses.isEmpty)
        #expect(chain.members[1...].map { $0.core.counters.ordersAccepted }.sorted() == [0, 1, 1])
        let generatedCount = chain.members.reduce(0) { $0 + $1.core.counters.tokensGenerated }
        #expect(generatedCount >= answer.count + (endsItself ? 0 : 1))
    }

    @Test(arguments: [false, true])
    func `gets steps if it can't compile the grammar, or a mask takes too long`(compiles: Bool)
        throws
    {
        let (chain, model) = try Self.chain("granite", holderCount: 1)
        if compiles { chain.compiler = ConstraintCompiler(Self.vocabulary(of: model)) }
        chain.compiler?.effortLimit = 1
        var settings = try Self.settings()
        settings.grammar = GrammarMatcher("dexter", Self.vocabulary(of: model))
        let answer = try chain.answer(to: Self.prompt, settings: settings)
        #expect(try answer == Self.answerAlone(model, settings) && answer.count == 6)
        #expect(chain.members[1].core.counters.tokensGenerated == 0 && chain.losses.isEmpty)
    }

    @Test func `is not believed a token that the grammar rules out`() throws {
        let model = try ReferenceModels.random("granite").0
        var settings = try Self.settings()
        settings.grammar = GrammarMatcher("de", Self.vocabulary(of: model))
        var generation = try Generation(
            promptIDs: Self.prompt, settings: settings, vocabularySize: model.shape.vocabularySize,
            contextLength: model.shape.contextLength)
        // The end is too early, a control token is never allowed, and "e" has to follow "d".
        let verdicts = [2, 0, 4, 3, 3, 2, 4].map { generation.adopt($0) { _ in true } }
        #expect(verdicts == [false, false, false, true, false, false, true])
        #expect(generation.answerIDs == [3, 4] && generation.finishReason == .stop)
    }

    @Test func `reads the constraints of another implementation`() throws {
        let bytes = try ByteVectors("orders.json")["constraints"]
        let schema = try JSONValue(
            parsing: Array(#"{"type":"object","properties":{"n":{"maximum":1.5}}}"#.utf8))
        var tags = TagNotation()
        (tags.nameStart, tags.nameEnd, tags.textStart) = ("<p=", ">", "\n")
        (tags.closingTag, tags.valueEnd) = ("</p>", "\n</p>")
        (tags.callEnds, tags.areTokens) = (["</f>"], true)
        let grammar = Grammar.sequence([
            .text(upTo: "<call>"), .choice([.json, .jsonObject]),
            .repetition(of: "é", minimum: 1, maximum: 3),
            .repetition(of: try Grammar(schema: schema)), try Grammar(schema: schema, tags: tags),
            .text,
        ])
        #expect(Constraints.encode(stopStrings: ["\n\n", "END"], grammar: grammar) == bytes)
        let tokens = ["E", "N", "", "Dx"].map { Array($0.utf8) }
        var compiler = ConstraintCompiler(GrammarVocabulary(tokens: tokens, endIDs: []))
        var constraints = try compiler.compile(bytes)
        #expect(constraints.matcher?.grammar == grammar)
        #expect([1, 3, 0, 1, 2, 3].map { constraints.read($0) }.firstIndex(of: false) == 5)
    }

    @Test func `reads the sampling settings of another implementation`() throws {
        let bytes = try ByteVectors("orders.json")["sampling"]
        let settings = try SamplingSettings(
            temperature: 0.5, topK: 200, topP: 0.75, minP: 0.125, repetitionPenalty: 1.25,
            frequencyPenalty: 0.25, presencePenalty: -1, biases: [.init(id: 300, value: -100)],
            seed: 7)
        #expect(try SamplingSettings(decoding: bytes) == settings && settings.encoded == bytes)
        #expect(throws: (any Error).self) { try SamplingSettings(decoding: bytes + [0]) }
        var more = settings
        (more.extras.penaltyWindow, more.extras.minimumTokenCount) = (64, 300)
        more.extras.xtc = .init(probability: 0.5, threshold: 0.125)
        let longer = try ByteVectors("orders.json")["samplingWithExtras"]
        #expect(try SamplingSettings(decoding: longer) == more && more.encoded == longer)
    }

    @Test func `reads a regular expression of another implementation`() throws {
        let bytes = try ByteVectors("orders.json")["pattern"]
        let grammar = try Grammar(pattern: #"[a-z]+\d"#)
        #expect(Constraints.encode(stopStrings: [], grammar: grammar) == bytes)
        let tokens = ["ab", "1", "\"", "b2"].map { Array($0.utf8) }
        var compiler = ConstraintCompiler(GrammarVocabulary(tokens: tokens, endIDs: []))
        var matcher = try #require(compiler.compile(bytes).matcher)
        #expect([1, 2, 0, 3, 0].map { matcher.accept($0) } == [false, false, true, true, false])
        #expect(matcher.isComplete)
    }
}
