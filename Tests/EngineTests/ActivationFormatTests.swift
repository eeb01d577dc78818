import Engine
import Foundation
import Pipelines
import Primitives
import Tensors
import TestFigures
import Testing
import Transformers

/// Checks that the pipeline's packing agrees with the kernels' rounding and the models' embeddings.
@Suite struct ActivationFormatTests {
    private func encoded(_ numbers: [Float]) -> [UInt8] {
        var writer = ByteWriter()
        for number in numbers { writer.write(number.bitPattern) }
        return writer.bytes
    }

    @Test(arguments: [ActivationFormat.bf16, .q8])
    func `rounding gives the bits of another implementation`(format: ActivationFormat) throws {
        let file = URL(filePath: #filePath).deletingLastPathComponent()
            .appending(path: "../Vectors/activations.json")
        let table = try JSONDecoder().decode([String: String].self, from: Data(contentsOf: file))
            .compactMapValues { bytes(hexadecimal: $0) }
        var reader = ByteReader(try #require(table["unrounded"]))
        var row = FloatBuffer(count: reader.remaining / 4)
        row.write(try (0..<row.count).map { _ in Float(bitPattern: try reader.readUInt32()) })
        Kernels.best().round(&row, rows: 0..<1, width: row.count, to: format)
        #expect(encoded(row.array()) == table[format.name])
    }

    @Test(arguments: [ActivationFormat.bf16, .q8])
    func `a rounded row of any magnitude packs to its nominal size`(format: ActivationFormat) {
        var random = SeededRandom(seed: 1)
        for exponent in -110..<125 {
            let width = 1 + random.below(120)
            var row = FloatBuffer(count: width)
            row.write(
                (0..<width).map { _ in
                    Float(random.below(1 << 24) - (1 << 23)) / 0x1p23 * exp2(Float(exponent))
                })
            Kernels.best().round(&row, rows: 0..<1, width: width, to: format)
            let plain = encoded(row.array())
            let size = PackedRow(plain.span, roundedTo: format).bytes.count
            #expect(size == 2 + format.byteCount(of: width), "2^\(exponent)")
        }
    }

    @Test(.slow, arguments: WeightFormat.allCases, [Float(1), 22.627417])
    func `an embedding travels as its model stores it, to the same bits`(
        format: WeightFormat, scale: Float
    ) throws {
        var fields = UncheckedShape(
            architecture: .llama, layerCount: 1, hiddenSize: 512, vocabularySize: 70,
            contextLength: 64, norms: .init(epsilon: 1e-5),
            attention: .init(headCount: 8, keyValueHeadCount: 2, headSize: 32),
            rotation: .init(base: 10_000), feedForward: .init(size: 256))
        fields.embeddingScale = scale
        let ends = RandomModel.make(
            shape: try ModelShape(fields), seed: 1, formats: WeightFormats(all: format)
        ).ends
        var hidden = FloatBuffer(count: 512)
        for id in 0..<70 {
            ends.embed([id], into: &hidden, kernels: .best())
            let (row, stored) = (
                encoded(hidden.array()), try #require(ends.storedEmbedding(of: id))
            )
            let packed = PackedRow(row.span, embedding: stored, scale: scale)
            #expect(try packed.unpack(width: 512) == row, "token \(id)")
            #expect(packed.bytes.count <= (format.isQuantized ? 600 : 1_031))
        }
    }
}
