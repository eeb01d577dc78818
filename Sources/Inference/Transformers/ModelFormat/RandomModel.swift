import Primitives
import Tensors

/// Generates models of any shape with seeded random weights, for benchmarks and tests.
public enum RandomModel {
    /// Generates piece `index` of a model with random weights. Matrix weights are uniform in
    /// ±sqrt(3 / columns), which keeps activations near unit scale. Norm weights are uniform in 0.5
    /// ... 1.5.
    ///
    /// Quantization is naive, so the matrices match a real model's in size and speed but not in
    /// quality.
    public static func piece(
        _ index: Int, shape: ModelShape, seed: UInt64, formats: WeightFormats = .float16
    ) -> [UInt8] {
        var random = SeededRandom(seed: seed &+ UInt64(index) &* 0x9E37_79B9_7F4A_7C15)
        let kernels = Kernels(level: .detected)
        var piece: [UInt8] = []
        PieceLayout.piece(index, of: shape, formats: formats).write(
            bytes: { [] },
            vector: { section in
                guard section.role != .expertTable else {
                    let count = shape.feedForward.experts.count
                    return (0..<section.columnCount).map { _ in Float(random.below(count)) }
                }
                if section.role == .tokenMap {
                    return (0..<section.columnCount).map { Float($0 / 2) }
                }
                // The decay rate must be negative.
                let sign: Float = section.role == .decay ? -1 : 1
                return (0..<section.columnCount).map { _ in sign * (1 + 0.5 * signed(&random)) }
            },
            rows: { section, rows in
                let scale = Float((3 / Double(section.columnCount)).squareRoot())
                let numbers = (0..<rows.count * section.columnCount).map { _ in
                    signed(&random) * scale
                }
                return RandomBlocks.bytes(
                    of: numbers, section.format.weightFormat ?? .float16, kernels)
            }, to: { piece += $0 })
        return piece
    }

    public static func make(
        shape: ModelShape, seed: UInt64, formats: WeightFormats = .float16
    ) -> LocalModel {
        let pieces = (0...shape.layerCount).map {
            WeightBytes(copying: piece($0, shape: shape, seed: seed, formats: formats))
        }
        guard let model = try? LocalModel(shape: shape, pieces: pieces) else {
            preconditionFailure("the pieces were generated from this shape")
        }
        return model
    }

    /// Draws a uniform random number in -1 ..< 1.
    private static func signed(_ random: inout SeededRandom) -> Float {
        Float(Int64(bitPattern: random.next()) >> 40) * 0x1p-23
    }
}

/// Encodes quantized blocks that roughly match given values, for test models with random weights.
enum RandomBlocks {
    static func bytes(of numbers: [Float], _ format: WeightFormat, _ kernels: Kernels) -> [UInt8] {
        guard format != .float16 else {
            return kernels.halfBits(numbers).flatMap {
                [UInt8(truncatingIfNeeded: $0), UInt8(truncatingIfNeeded: $0 >> 8)]
            }
        }
        let count = format.blockInputCount
        return stride(from: 0, to: numbers.count, by: count).flatMap {
            block(numbers[$0..<$0 + count], format)
        }
    }

    private static func block(_ numbers: ArraySlice<Float>, _ format: WeightFormat) -> [UInt8] {
        let top = numbers.reduce(Float(1e-6)) { max($0, $1.magnitude) }
        switch format {
        case .q8:
            return half(top / 127)
                + numbers.map { UInt8(bitPattern: Int8(($0 / top * 127).rounded())) }
        case .q4:
            let quants = numbers.map { UInt8(($0 / top * 7).rounded() + 8) }
            return half(top / 7) + (0..<16).map { quants[$0] | quants[$0 + 16] << 4 }
        default: return noise(numbers, top, format)
        }
    }

    /// Returns a quantized block of arbitrary bits, for a model with random weights. Any bit
    /// pattern is valid, so only the scale has to be chosen.
    private static func noise(_ numbers: ArraySlice<Float>, _ top: Float, _ format: WeightFormat)
        -> [UInt8]
    {
        var bytes = (0..<format.blockByteCount).map { index in
            let number = numbers[numbers.startIndex + index % numbers.count]
            return UInt8(truncatingIfNeeded: Int(number / top * 0x1p20) >> (index / 256 * 4))
        }
        switch format {
        case .q6K: bytes.replaceSubrange(208..<210, with: half(top / 2_300))
        case .mxfp4:
            // Two MXFP4 blocks. The largest integer value is 12, in units of one half.
            let exponent = UInt8(clamping: Int((top / 12).exponent) + 128)
            for start in [0, 17] { bytes[start] = exponent }
        case .float8, .nvfp4:
            let scale = (top / (format == .float8 ? 480 : 6 * 480)).bitPattern
            for index in 0..<4 { bytes[index] = UInt8(truncatingIfNeeded: scale >> (8 * index)) }
        case .q4K, .q5K:
            // Quants go up to 15 or 31, and scales and mins up to 63.
            let most: Float = format == .q4K ? 15 : 31
            bytes.replaceSubrange(0..<2, with: half(top / (most * 31)))
            bytes.replaceSubrange(2..<4, with: half(top / 62))
        default:
            func setFactors(_ factor: Float) {
                for at in format.factorOffsets {
                    bytes.replaceSubrange(at..<at + 2, with: half(factor))
                }
            }
            setFactors(1)
            setFactors(top / format.values(of: bytes).reduce(1) { max($0, $1.magnitude) })
        }
        return bytes
    }

    private static func half(_ number: Float) -> [UInt8] {
        let bits = Kernels.halfBits(number)
        return [UInt8(truncatingIfNeeded: bits), UInt8(truncatingIfNeeded: bits >> 8)]
    }
}
