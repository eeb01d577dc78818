import Primitives
import Tensors
import TestModels
import Testing
import Transformers

@Suite struct `a batch of inputs to embed or rerank` {
    /// Single tokens, more inputs than fit in a batch, short inputs after longer ones, and lengths
    /// around a KV cache page, a batch and a step.
    private static let lengths =
        [40, 1, 33, 32, 7, 16] + Array(repeating: 3, count: 20) + [128, 1, 129, 9, 260, 31, 2]

    private static func sequences(for shape: ModelShape) -> [[Int]] {
        var random = SeededRandom(seed: 1)
        return lengths.map { length in
            (0..<min(length, shape.contextLength)).map { _ in random.below(shape.vocabularySize) }
        }
    }

    @Test(arguments: RandomEncoder.allCases)
    private func `keeps the bits that stored embeddings have`(kind: RandomEncoder) throws {
        let encoder = try kind.make()
        let sequences = Self.sequences(for: encoder.shape)
        let alone = try sequences.map { try encoder.embedding(of: $0) }
        #expect(digest(of: alone) == kind.digest)
        for threadCount in [1, 3] {
            let pool = BackwardPool(threadCount: threadCount)
            #expect(try bits(encoder.embeddings(of: sequences, pool: pool)) == bits(alone))
        }
    }

    @Test(
        .reference,
        arguments: [
            "architectures/embeddinggemma", "architectures/modernbert", "architectures/nomic",
            "architectures/qwen3-embedding", "rerankers/mpnet-encoder",
        ])
    func `gives each embedding the bits that it has alone`(path: String) throws {
        let checkpoint = try MadeModels.checkpoints(ReferenceModels.folder + "/" + path)[0]
        let builder = try PieceBuilder(checkpoint, tokenizerBytes: [])
        let encoder = try Encoder(builder, kernels: fastestKernels)
        let sequences = Self.sequences(for: encoder.shape)
        let alone = try sequences.map { try encoder.embedding(of: $0) }
        #expect(try bits(encoder.embeddings(of: sequences)) == bits(alone))
    }

    @Test(.reference, arguments: ["bert", "roberta", "mpnet", "qwen3-reranker"])
    func `gives each score the bits that it has alone`(name: String) throws {
        let builder = try PieceBuilder(ReferenceModels.directory("rerankers/" + name, name: name))
        let reranker = try Reranker(builder, kernels: fastestKernels)
        let inputs = Self.sequences(for: reranker.shape).map {
            RerankInput(ids: $0, documentStart: $0[0] % ($0.count + 1))
        }
        let alone = try inputs.map { try reranker.score($0) }
        #expect(try bits([reranker.scores(of: inputs)]) == bits([alone]))
    }

    @Test func `is bounded, and can be canceled before it starts`() throws {
        let encoder = try RandomEncoder.mean.make()
        let sequences = Self.sequences(for: encoder.shape)
        var batches: [Range<Int>] = []
        _ = try encoder.embeddings(of: sequences) { batch in
            batches.append(batch)
            return true
        }
        #expect(
            batches == [
                0..<5, 5..<21, 21..<26, 26..<27, 27..<28, 28..<29, 29..<30, 30..<31, 31..<33,
            ])
        batches = []
        #expect(throws: InputError.abandoned) {
            try encoder.embeddings(of: sequences) { batch in
                batches.append(batch)
                return batches.count < 2
            }
        }
        #expect(batches.count == 2)
    }

    @Test func `is not affected by NaN in an earlier batch`() throws {
        let shape = try RandomEncoder.mean.shape()
        var pieces = (0...shape.layerCount).map { RandomModel.piece($0, shape: shape, seed: 5) }
        // The first two bytes of a Float16 matrix are an element of its first row.
        let table = try #require(PieceLayout.piece(0, of: shape).section(.embedding))
        pieces[0].replaceSubrange(table.offset..<table.offset + 2, with: [0x00, 0x7E])
        let encoder = try Encoder(
            shape: shape, pieces: pieces.map { WeightBytes(copying: $0) }, kernels: fastestKernels)
        let vectors = try encoder.embeddings(of: [Array(repeating: 0, count: 128), [5, 6], [0]])
        #expect(vectors[0][0].isNaN && vectors[2][0].isNaN)
        #expect(try vectors[1] == encoder.embedding(of: [5, 6]))
    }

    @Test func `computes nothing if any input is invalid`() throws {
        let encoder = try RandomEncoder.mean.make()
        #expect(try encoder.embeddings(of: []).isEmpty)
        #expect(throws: InputError.unknownToken(-1)) {
            try encoder.embeddings(of: Self.sequences(for: encoder.shape) + [[-1]]) { _ in false }
        }
    }
}

/// Embedding models with random weights, which take different paths through a batch.
private enum RandomEncoder: CaseIterable {
    case mean, firstRow, quantized, longRotation, decoder, twoTermDecoder

    /// A hash of the model's embeddings. It must never change, because nodes compare their results.
    var digest: UInt64 {
        switch self {
        case .mean: 0xB7D1_2B22_791D_9F56
        case .firstRow: 0x14BA_72F3_FD0F_D8AF
        case .quantized: 0xEDD2_C42A_ADD5_37FD
        case .longRotation: 0x7C9E_92C9_4BB4_7474
        case .decoder: 0x5688_2CB5_716C_0D3D
        case .twoTermDecoder: 0x46BB_DB4E_AA15_4C9A
        }
    }

    func shape() throws -> ModelShape {
        try makeShape(layerCount: 2, feedForwardSize: 96, headCount: 4, contextLength: 300) {
            guard self != .decoder, self != .twoTermDecoder else {
                ($0.pooling, $0.usesTwoTerms) = (.lastRow, self == .twoTermDecoder)
                if self == .decoder { $0.layerInputSize = 32 }
                return
            }
            $0.pooling = self == .firstRow ? .firstRow : .mean
            $0.norms.isLayerNorm = true
            ($0.attention.hasInputBias, $0.attention.hasOutputBias) = (true, true)
            ($0.feedForward.hasBias, $0.feedForward.isGated) = (true, false)
            $0.feedForward.activation = .geluErf
            guard self == .longRotation else { return }
            ($0.encoder.isRotated, $0.rotation.divisors) = (true, [1, 1, 1, 1])
            ($0.rotation.longDivisors, $0.rotation.originalContextLength) = ([2, 3, 4, 5], 32)
        }
    }

    func make() throws -> Encoder {
        let shape = try shape()
        let isQuantized = self == .quantized || self == .twoTermDecoder
        let formats = isQuantized ? WeightFormats(all: .q8) : .float16
        let pieces = (0...shape.layerCount).map {
            WeightBytes(copying: RandomModel.piece($0, shape: shape, seed: 5, formats: formats))
        }
        return try Encoder(shape: shape, pieces: pieces, kernels: fastestKernels)
    }
}

/// Divides loops as for several threads, and runs their parts in reverse order.
private struct BackwardPool: ParallelFor {
    let threadCount: Int

    func run(partCount: Int, work: Int, isLocal: Bool, _ part: @Sendable (Int) -> Void) {
        for index in (0..<partCount).reversed() { part(index) }
    }
}

private func bits(_ vectors: [[Float]]) -> [[UInt32]] { vectors.map { $0.map(\.bitPattern) } }

/// The FNV-1a hash of the vectors' elements, taken as 32-bit words.
private func digest(of vectors: [[Float]]) -> UInt64 {
    vectors.joined().reduce(0xCBF2_9CE4_8422_2325) {
        ($0 ^ UInt64($1.bitPattern)) &* 0x100_0000_01B3
    }
}
