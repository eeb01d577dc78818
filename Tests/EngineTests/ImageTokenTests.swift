import Engine
import Pipelines
import Platform
import Primitives
import Tensors
import TestFigures
import Testing
import Transformers

/// Prompts with images in one process, at one stage and on a chain.
@Suite struct ImageTokenTests {
    @Test(arguments: ImageModel.Kind.allCases)
    func `the bits do not depend on the size of steps`(kind: ImageModel.Kind) throws {
        var made = try ImageModel(kind)
        var settings = try made.settings()
        let expected = try made.alone(settings).likelihoods
        for count in [1, 7, 200] {
            settings.prefillRowCount = count
            #expect(try made.alone(settings).likelihoods == expected, "steps of \(count)")
        }
        made.images[1] = made.image(at: 40..<140, last: -9)
        #expect(try made.alone(made.settings()).likelihoods != expected)
    }

    @Test(.slow, arguments: ImageModel.Kind.allCases)
    func `text gives the bits and the messages of a text-only import`(kind: ImageModel.Kind) throws
    {
        var seeing = try ImageModel(kind)
        seeing.images = []
        let both = [seeing, try ImageModel(kind, seesImages: false)]
        for format in ActivationFormat.allCases {
            let settings = try seeing.settings(format)
            let results = try both.map { try $0.alone(settings).likelihoods }
            #expect(results[0] == results[1])
        }
        let sizes = try both.map { made in
            let chain = try EngineChain(made.model, pieces: made.pieces, holderCount: 1)
            _ = try chain.answer(to: Array(made.ids.prefix(20)), settings: made.settings())
            return chain.sentByteCounts.mapValues { $0.max() }
        }
        #expect(sizes[0] == sizes[1])
    }

    @Test func `drafts never change a response about images`() throws {
        let made = try ImageModel(.recurrent)
        let (settings, kernels) = (try made.settings(), Kernels(level: .detected))
        let piece = RandomModel.piece(2, shape: try made.shape.mtpShape(), seed: 5)
        let drafters: [any Drafter] = [
            MTPDrafter(
                try MTPLayer(WeightBytes(copying: piece), ends: made.model.ends),
                sampling: settings.sampling, promptCount: 150, kernels: kernels, pool: SerialFor()),
            ModelDrafter(
                made.model, sampling: settings.sampling, promptCount: 150,
                kernels: kernels, pool: SerialFor()),
        ]
        let expected = try made.alone(settings).likelihoods
        for drafter in drafters {
            let drafted = try made.alone(settings, drafting: Drafting(drafter) { .origin })
            #expect(drafted.likelihoods == expected && drafted.draftedCount > 0)
        }
    }

    /// One stage is killed, within the prompt or after it, and the owner of another comes back.
    @Test(.slow, arguments: ImageModel.Kind.allCases)
    func `a chain writes what one machine writes through failover and migration`(
        kind: ImageModel.Kind
    ) throws {
        let made = try ImageModel(kind)
        for (stage, format) in ActivationFormat.allCases.enumerated() {
            let settings = try made.settings(format)
            let expected = Array(try made.alone(settings).answerIDs)
            let chain = try EngineChain(made.model, pieces: made.pieces)
            chain.plan = [
                (stage == 1 ? 0 : 3, { $0.kill(stage: stage) }),
                (6, { $0.reclaim(stage: (stage + 1) % 3, isAtOnce: true) }),
            ]
            let drafter = CarelessDrafter(made.ids + expected)
            #expect(
                try chain.answer(to: made.ids, settings: settings, draftedBy: drafter) == expected)
            #expect(chain.losses.map(\.cause) == [.unreachable], "stage \(stage)")
        }
    }

    @Test(.slow, arguments: ImageModel.Kind.allCases)
    func `the prefix cache serves the same image and no other`(kind: ImageModel.Kind) throws {
        var made = try ImageModel(kind)
        let chain = try EngineChain(
            made.model, pieces: made.pieces, holderCount: 1, keepTime: .seconds(3_600))
        /// Checks a response, and returns how many tokens the last stage found in its cache.
        func ask() throws -> Int {
            let (settings, before) = (try made.settings(), chain.members[3].engine.counters)
            let expected = Array(try made.alone(settings).answerIDs)
            #expect(try chain.answer(to: made.ids, settings: settings) == expected)
            return Int(chain.members[3].engine.counters.rowsShared - before.rowsShared)
        }
        #expect(try ask() == 0)
        let sentCount = chain.sentByteCounts[0]?.count ?? 0
        #expect(try ask() >= 149)
        let largest = chain.sentByteCounts[0]?.dropFirst(sentCount).max() ?? 0
        #expect(kind == .recurrent || largest < 4_000, "only hashes were sent")
        made.images[1] = made.image(at: 40..<140, last: -9)
        let sharedCount = try ask()
        #expect(made.shape.imageTokenLimit == nil ? sharedCount < 140 : sharedCount == 40)
    }

    @Test func `spent and absent features take no bandwidth`() throws {
        let made = try ImageModel(.deepStack, hiddenSize: 256)
        let chain = try EngineChain(made.model, pieces: made.pieces, holderCount: 1)
        _ = try chain.answer(to: made.ids, settings: made.settings())
        // Decode steps from the entry, between stages and back: about 1,024 bytes, not 4,108.
        for member in 0...3 {
            let sizes = try #require(chain.sentByteCounts[member])
            #expect(sizes.count { (1_036...1_110).contains($0) } >= 15, "member \(member)")
        }
    }

    @Test(.slow) func `an image that is too large for one message travels in halves`() throws {
        var made = try ImageModel(.allLayers, hiddenSize: 3_840)
        made.ids += made.ids
        made.images = [made.image(at: 5..<285)]
        var settings = try made.settings()
        settings.maximumTokenCount = 3
        let chain = try EngineChain(made.model, pieces: made.pieces)
        chain.plan = [(1, { $0.kill(stage: 2) })]
        let expected = Array(try made.alone(settings).answerIDs)
        #expect(try chain.answer(to: made.ids, settings: settings) == expected)
        let largest = try #require(chain.sentByteCounts.values.joined().max())
        #expect(largest < Limits.messageByteCount && chain.losses.count == 1)
    }

    @Test func `images that do not suit the model are refused`() throws {
        var made = try ImageModel(.allLayers)
        made.ids = Array(repeating: 1, count: 600)
        let good = made.image(at: 4..<8)
        func image(_ values: [Float], width: Int = 64) -> PromptImage {
            PromptImage(
                positions: [9], embedding: .init(columnCount: 1, width: width, values: values))
        }
        let cases = [
            [good, good], [made.image(at: 598..<602)], [made.image(at: 4..<515)],
            [PromptImage(positions: [1, 2, 3, 5], embedding: good.embedding)],
            [image([1], width: 1)], [image(Array(repeating: .nan, count: 64))],
        ]
        for images in cases {
            made.images = images
            let settings = try made.settings()
            #expect(throws: GenerationError.self) { try made.generation(settings) }
        }
        // Only image tokens may lack an embedding.
        (made.images, made.ids[4]) = ([good], 500)
        #expect(try made.generation(made.settings()).ids[4] == 0)
        made.ids[8] = 500
        #expect(throws: GenerationError.unknownToken(500)) { try made.generation(made.settings()) }
    }
}

/// Steps with image values at one stage.
@Suite struct ImageStepTests {
    /// An engine with all layers and requests 1 to 4 open. The odd ones have image values.
    private func engine(_ made: ImageModel) throws -> StageEngine {
        let engine = StageEngine(
            kernels: Kernels(level: .detected), pool: try ThreadPool(threadCount: 1),
            cacheByteLimit: 1 << 26, keepTime: .zero)
        let shape = made.shape
        _ = try engine.load(
            EngineChain.model, shape: shape, layers: shape.layers, pieces: made.pieces)
        for number in 1...4 {
            try engine.open(
                request(1, entry: UInt8(number)), model: EngineChain.model, layers: shape.layers,
                hiddenSize: shape.rowSize + number % 2 * shape.imageValueCount, positionLimit: 200)
        }
        return engine
    }

    /// The first `count` tokens of the prompt as a step of one of the engine's requests.
    private func step(_ made: ImageModel, _ number: Int, count: Int) throws -> Step {
        let images = number % 2 == 0 ? nil : try made.generation(made.settings()).images
        let rows = made.model.ends.rows(of: Array(made.ids.prefix(count)), images: images)
        var step = Step(
            request: request(1, entry: UInt8(number)), index: 0, position: 0, rowCount: count,
            resultCount: min(count, 12), rows: rows)
        step.isLast = number > 1
        return step
    }

    @Test(arguments: ImageModel.Kind.allCases)
    func `requests with and without images share batches`(kind: ImageModel.Kind) throws {
        let made = try ImageModel(kind)
        let steps = try [(2, 9), (3, 20), (1, 150), (4, 90)].map { try step(made, $0, count: $1) }
        let (alone, together) = (try engine(made), try engine(made))
        var outputs: [RequestID: [UInt8]] = [:]
        for step in steps { together.submit(step) }
        while outputs.count < steps.count {
            let round = together.runRound(mayDelay: false) {
                if case .computed(let step, let output, _) = $0 {
                    outputs[step.request] = output ?? []
                }
            }
            try #require(round == .again)
        }
        for step in steps { #expect(alone.run(step)?.output == outputs[step.request]) }
        #expect(together.counters.batchesRun < alone.counters.batchesRun)
    }

    @Test func `a step that ends within an image fails`() throws {
        let made = try ImageModel(.allLayers)
        #expect(try engine(made).run(step(made, 1, count: 16)) == nil)
        #expect(try engine(made).run(step(made, 1, count: 17)) != nil)
    }

    @Test func `coordinates from a peer are clamped`() throws {
        let made = try ImageModel(.recurrent)
        func output(lag: Float) throws -> ArraySlice<UInt8>? {
            var step = try step(made, 1, count: 3)
            for offset in [12, 8, 4] {
                for byte in 0..<4 {
                    step.rows[step.rows.count - offset + byte] = UInt8(
                        truncatingIfNeeded: lag.bitPattern >> (8 * byte))
                }
            }
            return try engine(made).run(step)?.output.dropLast(12)
        }
        let (none, most) = (try #require(try output(lag: 0)), try #require(try output(lag: 2)))
        #expect(none != most)
        for lag in [-1, .nan, -.infinity, 0.9] as [Float] { #expect(try output(lag: lag) == none) }
        for lag in [3, 1e30, .infinity] as [Float] { #expect(try output(lag: lag) == most) }
    }
}
