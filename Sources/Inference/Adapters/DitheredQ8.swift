import Tensors

/// Quantizes weights to Q8_0 with stochastic rounding, whose noise is a function of each weight's
/// position.
///
/// The weights of a quantized model lie on a grid, so rounding to nearest would put each one back
/// where it was and erase any update below half a step. Stochastic rounding keeps it on average.
enum DitheredQ8 {
    /// Returns GGML blocks of 32 weights: a Float16 scale, then the signed bytes.
    ///
    /// - Parameter firstIndex: the position of the first value in its matrix.
    static func blocks(of values: [Float], firstIndex: Int) -> [UInt8] {
        let (count, byteCount) = (WeightFormat.q8.blockInputCount, WeightFormat.q8.blockByteCount)
        var blocks = [UInt8](repeating: 0, count: values.count / count * byteCount)
        for block in 0..<values.count / count {
            let (first, start) = (block * count, block * byteCount)
            var largest: Float = 0
            for index in first..<first + count { largest = max(largest, values[index].magnitude) }
            let bits = Kernels.halfBits(largest / 127)
            let step = Kernels.float(halfBits: bits)
            guard step > 0 else { continue }
            blocks[start] = UInt8(truncatingIfNeeded: bits)
            blocks[start + 1] = UInt8(truncatingIfNeeded: bits >> 8)
            for index in 0..<count {
                // The offset makes the number positive, so that truncation rounds down.
                let raised = values[first + index] / step + 256 + noise(firstIndex + first + index)
                let quant = max(-127, min(127, Int32(raised) - 256))
                blocks[start + 2 + index] = UInt8(truncatingIfNeeded: quant)
            }
        }
        return blocks
    }

    /// A pseudorandom number in [0, 1), from two rounds of multiplicative hashing.
    private static func noise(_ index: Int) -> Float {
        let golden: UInt64 = 0x9E37_79B9_7F4A_7C15
        let mixed = UInt64(index) &* golden
        return Float(Int32(((mixed ^ mixed >> 32) &* golden) >> 52)) / 4_096
    }
}
