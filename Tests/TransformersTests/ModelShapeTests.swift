import Primitives
import TestFigures
import Testing
import Transformers

/// Creates a small valid shape, of which each test changes one property.
func makeShape(
    layerCount: Int = 3, hiddenSize: Int = 64, feedForwardSize: Int = 172, headCount: Int = 8,
    keyValueHeadCount: Int = 4, headSize: Int = 8, vocabularySize: Int = 100,
    contextLength: Int = 128, normEpsilon: Float = 1e-5, rotaryBase: Float = 10_000,
    rotaryDivisors: [Float] = [], _ change: (inout UncheckedShape) -> Void = { _ in }
) throws(ModelError) -> ModelShape {
    var shape = UncheckedShape(
        architecture: .llama, layerCount: layerCount, hiddenSize: hiddenSize,
        vocabularySize: vocabularySize, contextLength: contextLength,
        norms: .init(epsilon: normEpsilon),
        attention: .init(
            headCount: headCount, keyValueHeadCount: keyValueHeadCount, headSize: headSize),
        rotation: .init(base: rotaryBase), feedForward: .init(size: feedForwardSize))
    shape.rotation.divisors = rotaryDivisors
    change(&shape)
    return try ModelShape(shape)
}

extension UncheckedShape {
    /// Sets every parameter to a non-default value, for heads of size 8 with 4 RoPE dimensions.
    mutating func makeUnusual(layerCount: Int) {
        rotation.size = 4
        rotation.localBase = 100
        rotation.scale = 1.25
        rotation.divisors = [1, 2]
        rotation.longDivisors = [3, 4]
        rotation.originalContextLength = 64
        attention.scale = 0.5
        attention.softCap = 50
        head.softCap = 30
        embeddingScale = 8
        attention.window = 16
        attention.windowedLayers = (0..<layerCount).map { $0 % 3 != 1 }
        feedForward.experts.count = 4
        feedForward.experts.usedCount = 2
        feedForward.experts.denseSize = 300
        feedForward.experts.denseLayers = (0..<layerCount).map { $0 % 4 == 1 }
    }
}

@Suite struct `a model's shape` {
    @Test func `survives its encoding`() throws {
        for shape in [
            try makeShape(), try makeShape(rotaryDivisors: [1, 2, 4, 8]) { $0.head.isTied = true },
            try makeShape(layerCount: 1_024, headCount: 2, keyValueHeadCount: 1, headSize: 128),
            try makeShape(layerCount: 11) { $0.makeUnusual(layerCount: 11) },
        ] {
            #expect(try ModelShape(decoding: shape.encoded) == shape)
            #expect(shape.encoded[0] == 1)
        }
    }

    @Test(.slow, arguments: SmallShape.ofSecondVersion + SmallShape.ofFourthVersion)
    func `has a later version where earlier nodes lack a part`(
        small: SmallShape
    ) throws {
        let shape = try small.make()
        let bytes = shape.encoded
        #expect(bytes[0] == (SmallShape.ofSecondVersion.contains(small) ? 2 : 4))
        #expect(try ModelShape(decoding: bytes) == shape && shape.codingVersion == bytes[0])
        for count in bytes.indices {
            #expect(throws: ModelError.self) { try ModelShape(decoding: Array(bytes[..<count])) }
        }
        // The same bytes are invalid when labeled as version 1.
        #expect(throws: ModelError.self) { try ModelShape(decoding: [1] + bytes.dropFirst()) }
        var random = SeededRandom(seed: 5)
        for _ in 0..<5_000 {
            var mutated = bytes
            for _ in 0...random.below(3) {
                mutated[random.below(bytes.count)] = UInt8(random.below(256))
            }
            guard let other = try? ModelShape(decoding: mutated) else { continue }
            #expect(other.encoded == mutated)
        }
    }

    @Test func `has a second version where no earlier node knows the architecture`() throws {
        let old = try makeShape { $0.architecture = .lfm2 }
        let new = try makeShape { $0.architecture = .nomicBERT }
        #expect(old.encoded[0] == 1 && new.encoded[0] == 2 && new.codingVersion == 2)
        #expect(try ModelShape(decoding: new.encoded) == new)
        // Neither shape is valid when encoded in the other version, even with no feature flags.
        #expect(throws: ModelError.self) {
            try ModelShape(decoding: [1] + new.encoded.dropFirst().dropLast(4))
        }
        #expect(throws: ModelError.self) {
            try ModelShape(decoding: [2] + old.encoded.dropFirst() + [0, 0, 0, 0])
        }
    }

    @Test func `tells in what an encoder differs from BERT`() throws {
        func encoder(_ change: (inout UncheckedShape) -> Void) throws -> ModelShape {
            try makeShape(headCount: 8, keyValueHeadCount: 8) {
                $0.pooling = .mean
                $0.norms.isLayerNorm = true
                change(&$0)
            }
        }
        let bert = try encoder { _ in }
        #expect(bert.encoded[0] == 1)
        let rotated = try encoder { $0.encoder.isRotated = true }
        let whole = try encoder {
            ($0.encoder.isRotated, $0.encoder.normsFirst) = (true, true)
            ($0.encoder.hasPlainEmbedding, $0.encoder.skipsFirstNorm) = (true, true)
            $0.encoder.denseSize = 40
        }
        for shape in [rotated, whole] {
            #expect(shape.encoded[0] == 2)
            #expect(try ModelShape(decoding: shape.encoded) == shape)
        }
        let wrong: [(inout UncheckedShape) -> Void] = [
            { $0.encoder.normsFirst = true }, { $0.encoder.denseSize = 40 },
            { $0.encoder.skipsFirstNorm = true }, { $0.attention.hasSinks = true },
            { $0.head.isTied = true },
            { ($0.attention.window, $0.attention.windowedLayers) = (8, [true, true, false]) },
        ]
        for change in wrong { #expect(throws: ModelError.self) { try encoder(change) } }
        #expect(throws: ModelError.self) { try makeShape { $0.encoder.isRotated = true } }
    }

    @Test func `has the documented bytes`() throws {
        let bytes = try makeShape(rotaryDivisors: [1, 2, 4, 8]) { $0.head.isTied = true }.encoded
        #expect(
            bytes == [
                1, 1, 1, 0, 0, 0, 3, 64, 0xAC, 1, 8, 4, 8, 100, 0x80, 1,
                0xAC, 0xC5, 0x27, 0x37, 0, 0x40, 0x1C, 0x46, 4,
                0, 0, 0x80, 0x3F, 0, 0, 0, 0x40, 0, 0, 0x80, 0x40, 0, 0, 0, 0x41,
                // Full-head RoPE, no local base, scale 1, no long divisors, no original context.
                0, 0, 0, 0, 0, 0, 0, 0x80, 0x3F, 0, 0,
                // Default attention scale, no soft caps, embedding scale 1, no window, no experts.
                0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0x80, 0x3F, 0, 0, 0,
            ])
    }

    @Test func `refuses every cut and every longer encoding`() throws {
        let bytes = try makeShape(layerCount: 11) { $0.makeUnusual(layerCount: 11) }.encoded
        for count in bytes.indices {
            #expect(throws: ModelError.self) { try ModelShape(decoding: Array(bytes[..<count])) }
        }
        #expect(throws: ModelError.malformedShape(.trailing)) {
            try ModelShape(decoding: bytes + [0])
        }
        #expect(throws: ModelError.malformedShape(.overLimit)) {
            try ModelShape(decoding: [UInt8](repeating: 0, count: 9_000))
        }
    }

    @Test(.slow, arguments: [UInt64(1), 2, 3]) func `never traps on mutated bytes`(seed: UInt64)
        throws
    {
        var random = SeededRandom(seed: seed)
        let bytes = try makeShape(layerCount: 11) { $0.makeUnusual(layerCount: 11) }.encoded
        var acceptedCount = 0
        for _ in 0..<20_000 {
            var mutated = bytes
            for _ in 0...random.below(3) {
                mutated[random.below(bytes.count)] = UInt8(random.below(256))
            }
            guard let shape = try? ModelShape(decoding: mutated) else { continue }
            #expect(shape.encoded == mutated)
            acceptedCount += 1
        }
        #expect(acceptedCount > 0)
    }

    @Test func `refuses values that no model has`() {
        #expect(throws: ModelError.self) { try makeShape(layerCount: 0) }
        #expect(throws: ModelError.self) { try makeShape(layerCount: 1_025) }
        #expect(throws: ModelError.self) { try makeShape(hiddenSize: 0) }
        #expect(throws: ModelError.self) { try makeShape(hiddenSize: .max) }
        #expect(throws: ModelError.self) { try makeShape(feedForwardSize: -1) }
        #expect(throws: ModelError.self) { try makeShape(headCount: 6) }
        #expect(throws: ModelError.self) { try makeShape(keyValueHeadCount: 16) }
        #expect(throws: ModelError.self) { try makeShape(headSize: 7) }
        #expect(throws: ModelError.self) {
            try makeShape(headCount: 4_096, keyValueHeadCount: 4_096, headSize: 1_024)
        }
        #expect(throws: ModelError.self) { try makeShape(vocabularySize: 1 << 30) }
        #expect(throws: ModelError.self) {
            try makeShape(hiddenSize: 1 << 16, vocabularySize: 1 << 21)
        }
        #expect(throws: ModelError.self) { try makeShape(contextLength: 0) }
        #expect(throws: ModelError.self) { try makeShape(normEpsilon: 0) }
        #expect(throws: ModelError.self) { try makeShape(normEpsilon: .nan) }
        #expect(throws: ModelError.self) { try makeShape(rotaryBase: .infinity) }
        #expect(throws: ModelError.self) { try makeShape(rotaryBase: 0.5) }
        #expect(throws: ModelError.self) { try makeShape(rotaryDivisors: [1, 1]) }
        #expect(throws: ModelError.self) { try makeShape(rotaryDivisors: [1, 0, 1, 1]) }
    }

    /// An unknown flag, CLS pooling without an encoder, and two activations.
    @Test(arguments: [0x10_0000, 0x1_0000, 0x1800] as [UInt32])
    func `refuses options that no model has`(options: UInt32) throws {
        var bytes = try makeShape().encoded
        for index in 0..<4 { bytes[2 + index] = UInt8(truncatingIfNeeded: options >> (8 * index)) }
        #expect(throws: ModelError.self) { try ModelShape(decoding: bytes) }
    }

    @Test func `has dense layers only beside others with experts`() throws {
        var experts = ModelShape.Experts()
        experts.count = 4
        experts.usedCount = 2
        experts.denseLayers = [false, true, false]
        experts.denseSize = 40
        let shape = try makeShape { $0.feedForward.experts = experts }
        #expect((0..<3).map { shape.feedForward.expertCount(ofLayer: $0) } == [4, 0, 4])
        #expect((0..<3).map { shape.feedForward.size(ofLayer: $0) } == [172, 40, 172])
        let dense = PieceLayout.layer(1, of: shape)
        #expect(dense.section(.router) == nil && dense.section(.down)?.columnCount == 40)
        #expect(dense.byteCount < PieceLayout.layer(2, of: shape).byteCount)
        let wrong: [(inout ModelShape.Experts) -> Void] = [
            { $0.denseLayers = [] }, { $0.denseLayers = [false, true] },
            { $0.denseLayers = [true, true, true] }, { $0.denseLayers = [false, false, false] },
            { $0.denseSize = 0 }, { ($0.count, $0.usedCount) = (0, 0) },
        ]
        for change in wrong {
            var other = experts
            change(&other)
            #expect(throws: ModelError.self) { try makeShape { $0.feedForward.experts = other } }
        }
        // An oversized piece is detected even if it is not the first layer's.
        experts.denseSize = Limits.layerWidth
        #expect(throws: ModelError.self) {
            try makeShape(hiddenSize: 1 << 16) { $0.feedForward.experts = experts }
        }
    }
}

@Suite struct `a piece's layout` {
    @Test func `puts every section at a multiple of 64 in the documented order`() throws {
        let layer = PieceLayout.layer(0, of: try makeShape())
        #expect(
            layer.sections.map(\.role) == [
                .attentionNorm, .feedForwardNorm, .query, .key, .value, .output, .gate, .up, .down,
            ])
        #expect(
            layer.sections.map(\.offset) == [
                64, 320, 576, 8_768, 12_864, 16_960, 25_152, 49_728, 74_304,
            ])
        #expect(layer.byteCount == 74_304 + 2 * 172 * 64)
        let ends = PieceLayout.ends(try makeShape(), tokenizerByteCount: 5)
        #expect(ends.sections.map(\.role) == [.finalNorm, .embedding, .head, .tokenizer])
        #expect(ends.sections.map(\.offset) == [64, 320, 16_704, 33_088])
        #expect(ends.byteCount == 33_093)
        let tied = PieceLayout.ends(try makeShape { $0.head.isTied = true })
        #expect(tied.sections.map(\.role) == [.finalNorm, .embedding, .tokenizer])
    }

    @Test func `has the documented header`() throws {
        let ends = PieceLayout.ends(try makeShape(), tokenizerByteCount: 5)
        let expected: [UInt8] =
            Array("bored-pc".utf8) + [1, 0, 0, 0, 4, 0, 0, 0, 0x45, 0x81, 0, 0, 0, 0, 0, 0, 5]
            + [UInt8](repeating: 0, count: 15) + [1, 1]
        #expect(ends.header == expected + [UInt8](repeating: 0, count: 64 - expected.count))
        #expect(try PieceLayout.piece(0, of: try makeShape(), header: ends.header) == ends)
    }

    @Test func `refuses every other header of the ends`() throws {
        let shape = try makeShape()
        let header = PieceLayout.ends(shape, tokenizerByteCount: 5).header
        for index in header.indices {
            var wrong = header
            wrong[index] ^= 0x80
            #expect(throws: ModelError.wrongPieceHeader) {
                try PieceLayout.piece(0, of: shape, header: wrong)
            }
        }
        #expect(throws: ModelError.wrongPieceHeader) {
            try PieceLayout.piece(0, of: shape, header: Array(header.dropLast()))
        }
    }
}
