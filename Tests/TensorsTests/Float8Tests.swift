import Primitives
import Tensors
import Testing

@Suite struct `FP8 weights` {
    /// A random FP8 matrix, and the Float16 matrix of its weights. Some scales are small enough to
    /// make weights subnormal.
    private func matrices(outputs: Int, blocks: Int, _ random: inout SeededRandom)
        -> (float8: PanelMatrix, float16: PanelMatrix)
    {
        var (bytes, halves): ([UInt8], [UInt16]) = ([], [])
        for _ in 0..<outputs * blocks {
            let scale = random.numbers(1)[0] * [0x1p-5, 0x1p-20][random.below(2)]
            bytes += (0..<4).map { UInt8(truncatingIfNeeded: scale.bitPattern >> (8 * $0)) }
            for _ in 0..<64 {
                let (isNegative, exponent) = (random.below(2), random.below(16))
                let fraction = random.below(exponent == 15 ? 7 : 8)
                bytes.append(UInt8(isNegative << 7 | exponent << 3 | fraction))
                let value = Float(
                    sign: isNegative == 1 ? .minus : .plus, exponent: max(exponent, 1) - 10,
                    significand: Float(exponent == 0 ? fraction : 8 + fraction))
                halves.append(Float16(value * scale).bitPattern)
            }
        }
        let panels = PanelMatrix.pack(
            bytes: bytes, outputCount: outputs, inputCount: 64 * blocks, format: .float8)
        let float8 = PanelMatrix(
            bytes: WeightBytes(copying: panels), byteOffset: 0, outputCount: outputs,
            inputCount: 64 * blocks, format: .float8)
        return (float8, matrix(halves, outputs: outputs, inputs: 64 * blocks))
    }

    @Test func `give the bits of their Float16 conversion at every level`() {
        var random = SeededRandom(seed: 61)
        for round in 0..<20 {
            let (float8, float16) = matrices(
                outputs: 1 + random.below(130), blocks: 1 + random.below(5), &random)
            let rows = round % 3 == 0 ? 1 : 1 + random.below(30)
            let x = random.numbers(rows * float8.inputCount)
            let expected = bits(product(scalar, float16, x, rows: rows))
            for level in fastLevels + [.scalar] {
                let pool = BackwardFor(threadCount: 1 + random.below(3))
                let result = product(Kernels(level: level), float8, x, rows: rows, pool: pool)
                #expect(bits(result) == expected, "\(level), round \(round)")
            }
            let last = float8.outputCount - 1
            #expect(float8.storedRow(last) == float16.storedRow(last))
        }
    }
}
