import Engine
import Identity
import Pipelines
import Platform
import Primitives
import Store
import Tensors
import TestHost
import TestModels
import TestVectors
import Testing
import Transformers
import Wire

@Suite struct `a prefix that is restored by its cache tags` {
    private typealias Families = `a model split over three stages`
    private typealias Model = (model: LocalModel, pieces: [WeightBytes])

    private let folder = Scratch()
    private let disk: DiskCache
    private let prompt = (0..<170).map { 3 + $0 * $0 % 211 }

    init() throws {
        var allowance = DiskCache.Allowance(diskByteCount: 1 << 40)
        allowance.spareByteCount = 0
        disk = DiskCache(in: try DataDirectory(folder.path), allowance: allowance)
    }

    private var files: [String] {
        Files.list(disk.path).filter { $0.count == 64 }.map { "\(disk.path)/\($0)" }
    }

    private func small(_ kind: ImageModel.Kind = .plain) throws -> Model {
        let made = try ImageModel(kind)
        return (made.model, made.pieces)
    }

    /// Stages that have just started, and share only the disk with earlier ones.
    private func chain(_ model: Model, bounds: [Int]? = nil) throws -> EngineChain {
        try EngineChain(
            model.model, pieces: model.pieces, keepTime: .seconds(600), disk: disk, bounds: bounds)
    }

    /// Compares a response and its logprobs with one process's, and returns the restored tokens.
    @discardableResult
    private func ask(
        _ chain: EngineChain, _ model: Model, _ ids: [Int], hasDrafts: Bool = true,
        _ adjust: (inout GenerationSettings) -> Void = { _ in }
    ) throws -> Int? {
        var settings = GenerationSettings(
            sampling: try SamplingSettings(temperature: 1, seed: 5), maximumTokenCount: 12,
            likelihoodCount: 5)
        adjust(&settings)
        let shape = model.model.shape
        var alone = try Generation(
            promptIDs: ids, settings: settings, vocabularySize: shape.vocabularySize,
            contextLength: shape.contextLength, shape: shape)
        var run = LocalRun(
            model.model, kernels: Kernels(level: .detected),
            positionCount: alone.cachePositionCount,
            rowCountMaximum: 64, precision: settings.precision)
        run.run(&alone)
        let drafter = hasDrafts ? CarelessDrafter(alone.ids) : nil
        _ = try chain.answer(to: ids, settings: settings, draftedBy: drafter)
        #expect(
            chain.generation.ids == alone.ids && chain.generation.likelihoods == alone.likelihoods)
        return chain.restoredCounts.last
    }

    @Test(
        .reference,
        arguments: Families.names.map { ($0, CacheFormat.f16) }
            + Families.quantizedNames.map { ($0, .q8) })
    func `survives a restart with any split, and stays in memory`(name: String, cache: CacheFormat)
        throws
    {
        let model = try ReferenceModels.random(name)
        let count = model.model.shape.layerCount
        func adjust(_ settings: inout GenerationSettings) {
            settings.precision = Precision(activations: cache == .q8 ? .q8 : .f32, cache: cache)
        }
        #expect(try ask(chain(model), model, prompt, adjust) == 0)
        for bounds in [[0, count], [0, count - 1, count], [0, 1, count]] {
            let chain = try chain(model, bounds: bounds)
            #expect(try ask(chain, model, prompt, adjust) == 128)
            let history = chain.generation.ids
            #expect(try ask(chain, model, history + [5, 6, 7], adjust) == history.count - 1)
            #expect(chain.losses.isEmpty)
        }
    }

    @Test(arguments: ImageModel.Kind.allCases)
    func `ends within an image, but not within another one`(kind: ImageModel.Kind) throws {
        let made = try ImageModel(kind)
        let model = (made.model, made.pieces)
        try ask(chain(model), model, prompt) { $0.images = made.images }
        #expect(
            try ask(chain(model, bounds: [0, 3]), model, prompt) { $0.images = made.images } == 128)
        let other = [made.images[0], made.image(at: 40..<140, last: 2)]
        #expect(try ask(chain(model), model, prompt) { $0.images = other } == 0)
    }

    @Test func `includes a response, but no rejected draft`() throws {
        let model = try small()
        let first = try chain(model)
        try ask(first, model, prompt) { $0.maximumTokenCount = 100 }
        #expect(try ask(chain(model), model, first.generation.ids + [9]) == 256)
    }

    /// Blocks end within responses, within long questions, and in the last tokens of a prompt.
    @Test(arguments: [(3, 70), (50, 2), (9, 9)], [false, true])
    func `covers a recurrent model's chat of many turns`(
        turn: (question: Int, response: Int), hasDrafts: Bool
    ) throws {
        let model = try small(.recurrent)
        let running = try chain(model)
        var history = Array(prompt.prefix(20))
        while history.count < 390 {
            try ask(running, model, history + prompt.prefix(turn.question), hasDrafts: hasDrafts) {
                $0.maximumTokenCount = turn.response
            }
            history = running.generation.ids
        }
        let count = try ask(chain(model, bounds: [0, 3]), model, history + [5])
        #expect(count == (history.count - 1) / 128 * 128)
    }

    @Test(.reference, arguments: Families.names)
    func `covers a response whose drafts span a block's end`(name: String) throws {
        let model = try ReferenceModels.random(name)
        let first = try chain(model)
        try ask(first, model, Array(prompt.prefix(115))) { $0.maximumTokenCount = 24 }
        #expect(try ask(chain(model), model, first.generation.ids + [9]) == 128)
    }

    @Test func `has the state before a response's end that the next turn rewrites`() throws {
        let model = try small(.recurrent)
        let first = try chain(model)
        try ask(first, model, Array(prompt.prefix(20))) { $0.maximumTokenCount = 240 }
        #expect(try ask(chain(model), model, first.generation.ids.prefix(250) + prompt) == 128)
    }

    @Test func `is wanted by a stage that has loaded the layers of a helper`() throws {
        let model = try small()
        let shape = model.model.shape
        let chain = try chain(model, bounds: [0, 2, 3])
        _ = try chain.members[2].engine.load(
            EngineChain.model, shape: shape, layers: shape.layers, pieces: model.pieces)
        var saved: [String] = []
        chain.plan = [
            (
                4,
                { _ in
                    saved = files
                    try? disk.erase()
                }
            )
        ]
        try ask(chain, model, prompt + prompt)
        let wanted = Set(chain.wantedNames.map { "\(disk.path)/\($0)" })
        #expect(wanted.count == 2 * 2)
        #expect(wanted.isSubset(of: saved))
    }

    @Test func `obeys the node's time in memory, and stays off the disk`() throws {
        let model = try small()
        let chain = try chain(model)
        try DiskCache(in: try DataDirectory(folder.path)).setMemoryOnly(seconds: 0)
        try ask(chain, model, prompt)
        #expect(files.isEmpty)
        #expect(try ask(chain, model, prompt) == 0)
    }

    @Test func `stays in memory for hours if the disk has no room`() throws {
        let model = try small()
        let full = DiskCache(in: try DataDirectory(folder.path), allowance: .init(diskByteCount: 0))
        let chain = try EngineChain(
            model.model, pieces: model.pieces, keepTime: .microseconds(1), disk: full)
        try ask(chain, model, prompt)
        for member in chain.members { _ = member.engine.runRound { _ in } }
        #expect(try ask(chain, model, prompt) == prompt.count - 1 && files.isEmpty)
    }

    @Test func `is found only with its key and its precision`() throws {
        let model = try small()
        let chain = try chain(model)
        try ask(chain, model, prompt)
        #expect(try ask(chain, model, prompt) { $0.precision.cache = .q8 } == 0)
        chain.cacheKey = Digest(.zero)
        #expect(try ask(chain, model, prompt) == 0 && chain.sharedRowCount == 0)
        #expect(chain.members.allSatisfy { $0.engine.eraseCaches() } && files.isEmpty)
        #expect(try ask(chain, model, prompt) == 0)
    }

    @Test(arguments: [ImageModel.Kind.plain, .recurrent])
    func `is computed and saved again where a file is damaged`(kind: ImageModel.Kind) throws {
        let (model, ids) = (try small(kind), prompt + prompt)
        var random = SeededRandom(seed: 1)
        try ask(chain(model), model, ids)
        for (index, path) in files.enumerated() {
            var bytes = try #require(try Files.read(path, limit: 1 << 20))
            switch index % 3 {
            case 0: bytes[random.below(bytes.count)] ^= 1
            case 1: bytes.removeLast(1 + random.below(bytes.count))
            default: bytes = try #require(try Files.read(files[0], limit: 1 << 20))
            }
            try Files.write(bytes, to: path, isDurable: false)
            #expect(try ask(chain(model), model, ids) ?? 256 < 256)
            #expect(try ask(chain(model), model, ids) == 256)
        }
    }

    @Test(arguments: [ImageModel.Kind.plain, .recurrent], 0..<3)
    func `is restored again when a stage is lost`(kind: ImageModel.Kind, stage: Int) throws {
        let model = try small(kind)
        try ask(chain(model), model, prompt)
        let chain = try chain(model)
        chain.whileRestoring = { $0.kill(stage: (stage + 2) % 3) }
        chain.plan = [(4, { $0.kill(stage: stage) }), (20, { $0.reclaim(stage: (stage + 1) % 3) })]
        try ask(chain, model, prompt + prompt) { $0.maximumTokenCount = 40 }
        #expect(chain.restoredCounts == [128, 256] && chain.migrationCount == 1)
    }

    @Test(arguments: [ImageModel.Kind.plain, .recurrent], [1, 3])
    func `includes the running request, once all of its stages are lost`(
        kind: ImageModel.Kind, stageCount: Int
    ) throws {
        let model = try small(kind)
        let chain = try chain(model, bounds: stageCount == 1 ? [0, 3] : nil)
        chain.plan = [(4, { chain in for stage in 0..<stageCount { chain.kill(stage: stage) } })]
        try ask(chain, model, prompt + prompt)
        #expect(chain.restoredCounts == [0, 256])
    }

    @Test func `is not searched for while a stage still has its cache`() throws {
        let model = try small()
        let chain = try chain(model)
        chain.plan = [(4, { $0.kill(stage: 1) })]
        try ask(chain, model, prompt + prompt)
        #expect(chain.restoredCounts == [0] && chain.losses.count == 1)
    }

    @Test func `has the file names and keys of the specification`() throws {
        let (model, vectors) = (try small(), try ByteVectors("blocks.json"))
        try ask(chain(model), model, prompt)
        let bytes = try #require(disk.read(Digest(try vectors.raw("name")), count: 1 << 20))
        let plain = RandomNonceSealing.open(
            Array(bytes[24...]), authenticating: [], key: SealingKey(try vectors["key"]),
            nonce: Array(bytes[..<24]))
        #expect(plain?.count == 128 * 64)
    }
}
