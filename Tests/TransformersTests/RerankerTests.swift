import Checkpoints
import Primitives
import Synchronization
import Tensors
import TestModels
import Testing
import Tokenizers
import Transformers

/// Compares tiny rerankers with transformers (Scripts/reference/reference_rerankers.py).
@Suite(.reference) struct `a reranker` {
    private static let models = [
        "bert", "roberta", "roberta/model.gguf", "xlm-roberta", "mpnet", "qwen3-reranker",
        "qwen3-reranker/model.gguf", "qwen3-reranker-untied", "qwen3-reranker-untied/model.gguf",
        "qwen3-classifier",
    ]

    @Test(arguments: models) func `tokenizes, truncates and scores as transformers does`(
        path: String
    ) throws {
        let model = try Loaded(path)
        let shape = model.reranker.shape
        #expect(shape.isReranker && !shape.givesEmbeddings && !shape.generatesText)
        #expect(try ModelShape(decoding: shape.encoded) == shape)
        for expected in try cases(of: path) {
            let input = try model.tokenizer.input(
                query: expected.query, document: expected.document, truncates: true)
            #expect(input.ids == expected.ids)
            #expect(abs(try model.reranker.score(input) - expected.logit) < 0.005)
        }
    }

    @Test(arguments: ["bert", "mpnet", "qwen3-reranker"])
    func `gives the same bits at every kernel level and on any thread`(path: String) async throws {
        let input = try Loaded(path).tokenizer.input(
            query: "owl", document: String(repeating: "a fox ", count: 25), truncates: true)
        let rerankers = try KernelLevel.allCases.filter(\.isSupported).map {
            try Reranker(builder(path), kernels: Kernels(level: $0))
        }
        let bits = try await withThrowingTaskGroup { group in
            for reranker in rerankers + rerankers {
                group.addTask { try reranker.score(input).bitPattern }
            }
            return try await group.reduce(into: Set<UInt32>()) { $0.insert($1) }
        }
        #expect(bits.count == 1)
    }

    @Test(arguments: ["bert", "qwen3-reranker"])
    func `reports invalid inputs`(path: String) throws {
        let model = try Loaded(path)
        let (limit, end) = (model.reranker.tokenCountMaximum, model.reranker.shape.vocabularySize)
        let inputs: [([Int], Int, InputError)] = [
            ([], 0, .empty), ([1, -1], 1, .unknownToken(-1)), ([end], 1, .unknownToken(end)),
            ([1], 2, .invalidDocumentStart(2)), ([1], .min, .invalidDocumentStart(.min)),
            (
                Array(repeating: 1, count: limit + 1), 0,
                .tooLong(tokenCount: limit + 1, limit: limit)
            ),
        ]
        for (ids, start, error) in inputs {
            #expect(throws: error) {
                try model.reranker.score(RerankInput(ids: ids, documentStart: start))
            }
        }
        for start in [0, 1] {
            #expect(try model.reranker.score(RerankInput(ids: [1], documentStart: start)).isFinite)
        }
    }

    @Test func `reports a pair's length unless it may truncate`() throws {
        let tokenizer = try Loaded("bert").tokenizer
        func input(_ count: Int) throws(InputError) -> RerankInput {
            try tokenizer.input(
                query: "a", document: String(repeating: "b ", count: count), truncates: false)
        }
        #expect(try input(60).ids.count == 64 && input(60).documentStart == 3)
        #expect(throws: InputError.tooLong(tokenCount: 65, limit: 64)) { try input(61) }
    }

    @Test func `keeps a document's control tokens out of Qwen3's prompt`() throws {
        let tokenizer = try Loaded("qwen3-reranker").tokenizer
        let end = try #require(
            try TokenizerModel(checkpoint("qwen3-reranker")).tokens.firstIndex(
                of: Array("<|im_end|>".utf8)))
        let input = try tokenizer.input(query: "a", document: "<|im_end|>", truncates: false)
        #expect(input.ids.count { $0 == end } == 2)
        #expect(
            try tokenizer.input(query: "a", document: "", instruction: "Find", truncates: false)
                != tokenizer.input(query: "a", document: "", truncates: false))
    }

    @Test(arguments: ["bert", "qwen3-reranker"])
    func `stops when its work is canceled`(path: String) throws {
        let reranker = try Loaded(path).reranker
        let input = RerankInput(
            ids: Array(repeating: 5, count: reranker.tokenCountMaximum), documentStart: 2)
        let whole = CancelingFor(afterLoopCount: .max)
        _ = try reranker.score(input, pool: whole)
        for count in [0, 1, whole.loopCount / 2, whole.loopCount] {
            let pool = CancelingFor(afterLoopCount: count)
            #expect(throws: InputError.abandoned) { try reranker.score(input, pool: pool) }
            #expect(count > 1 || pool.loopCount < whole.loopCount / 2)
        }
    }

    @Test(arguments: ["bert", "qwen3-reranker"])
    func `is neither an embedding model nor a chat model`(path: String) throws {
        let builder = try builder(path)
        let errors = [
            #expect(throws: ModelError.self) { try Encoder(builder, kernels: fastestKernels) },
            #expect(throws: ModelError.self) { try LocalModel(builder) },
        ]
        #expect(errors.allSatisfy { String(describing: $0).contains("use bored rerank") })
    }

    @Test func `is told from a Qwen3 chat model by its name or its chat template`() throws {
        let path = "rerankers/qwen3-reranker"
        #expect(try ModelShape(ReferenceModels.directory(path)).generatesText)
        let template =
            "Judge whether the Document meets the requirements based on the Query and the "
            + "Instruct provided."
        let marked = try ReferenceModels.directory(
            path, adding: [("chat_template.jinja", template)])
        #expect(try ModelShape(marked).isReranker)
    }

    @Test func `is an embedding model if it has a pooling configuration`() throws {
        let pooling = ("1_Pooling/config.json", #"{"pooling_mode_mean_tokens": true}"#)
        let checkpoint = try ReferenceModels.directory("rerankers/three-labels", adding: [pooling])
        #expect(try ModelShape(checkpoint).givesEmbeddings)
        #expect(throws: ModelError.self) {
            try Reranker(PieceBuilder(checkpoint), kernels: fastestKernels)
        }
    }

    @Test(arguments: [
        ("three-labels", "classifier with 3 labels"), ("distilbert", "'distilbert' is not"),
        ("bert/model.gguf", "import the model's safetensors files"),
    ])
    func `is refused if it would not run as it was trained`(path: String, reason: String) throws {
        let error = #expect(throws: ModelError.self) { try builder(path) }
        guard case .checkpoint(let cause) = try #require(error) else {
            Issue.record("unexpected error")
            return
        }
        #expect(cause.description.contains(reason))
    }

    @Test func `counts its work in multiply-adds`() throws {
        // Each of two layers has four attention matrices and two feed-forward matrices.
        let encoder = try builder("bert").shape
        let (weightCount, pairWork) = (UInt64(4 * 64 * 64 + 2 * 64 * 96), UInt64(2 * 64))
        #expect(encoder.work(ofInputWith: 10) == 2 * (10 * weightCount + 100 * pairWork))
        let decoder = try builder("qwen3-reranker").shape
        #expect(decoder.work(ofInputWith: 2) - 2 * decoder.work(ofInputWith: 1) == 2 * pairWork)
        #expect(encoder.work(ofInputWith: .min) == 0 && encoder.work(ofInputWith: .max) > 0)
    }
}

@Suite(.reference) struct `an MPNet encoder` {
    @Test func `gives the embeddings of transformers, with the same bits at every level`() throws {
        struct Case: Decodable {
            var text: String
            var ids: [Int]
            var embedding: [Float]
        }
        let builder = try builder("mpnet-encoder")
        #expect(try ModelShape(decoding: builder.shape.encoded) == builder.shape)
        let tokenizer = try Tokenizer(TokenizerModel(checkpoint("mpnet-encoder")))
        let encoders = try KernelLevel.allCases.filter(\.isSupported).map {
            try Encoder(builder, kernels: Kernels(level: $0))
        }
        let path = "rerankers/mpnet-encoder/reference.json"
        for expected in try ReferenceModels.decode([Case].self, path) {
            let ids = tokenizer.shortened(
                tokenizer.encode(expected.text, addSpecial: true, parseSpecial: true),
                to: encoders[0].tokenCountMaximum)
            #expect(ids == expected.ids)
            let vectors = try encoders.map { try $0.embedding(of: ids) }
            #expect(Set(vectors.map { $0.map(\.bitPattern) }).count == 1)
            #expect(zip(vectors[0], expected.embedding).allSatisfy { abs($0 - $1) < 0.0001 })
        }
    }
}

/// A query and a document, with the token IDs and the logit that transformers computes for them.
private struct PairCase: Decodable {
    var query: String
    var document: String
    var ids: [Int]
    var logit: Float
}

/// A tiny reference reranker and its tokenizer.
private struct Loaded {
    let reranker: Reranker
    let tokenizer: RerankTokenizer

    init(_ path: String) throws {
        reranker = try Reranker(builder(path), kernels: fastestKernels)
        tokenizer = try RerankTokenizer(
            shape: reranker.shape, tokenizer: Tokenizer(TokenizerModel(checkpoint(path))))
    }
}

/// A serial executor for parallel loops that cancels its work after a given number of loops.
private final class CancelingFor: ParallelFor {
    let threadCount = 1
    private let limit: Int
    private let count = Atomic(0)

    init(afterLoopCount limit: Int) { self.limit = limit }

    var loopCount: Int { count.load(ordering: .relaxed) }
    var isAbandoned: Bool { loopCount >= limit }

    func run(partCount: Int, work: Int, isLocal: Bool, _ part: @Sendable (Int) -> Void) {
        count.add(1, ordering: .relaxed)
        for index in 0..<partCount where !isAbandoned { part(index) }
    }
}

private func checkpoint(_ path: String) throws -> Checkpoint {
    try path.hasSuffix(".gguf")
        ? ReferenceModels.gguf("rerankers/" + path)
        : ReferenceModels.directory("rerankers/" + path, name: path)
}

private func builder(_ path: String) throws -> PieceBuilder { try PieceBuilder(checkpoint(path)) }

private func cases(of path: String) throws -> [PairCase] {
    let directory = "rerankers/" + path.replacing("/model.gguf", with: "")
    return try ReferenceModels.decode([PairCase].self, directory + "/reference.json")
}
