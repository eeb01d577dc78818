/// A decoder for one block of a GGML quantization type, following ggml's `ggml-common.h` and
/// `ggml-quants.c`. It uses Float32 operations in a fixed order.
struct QuantizedBlock {
    let type: ElementType
    let bytes: [UInt8]

    /// Dequantizes a GGML block and appends its weights to `values`.
    func append(to values: inout [Float]) {
        switch type {
        case .q4_0: appendNibbles(from: 2, to: &values) { Float($0 - 8) * half(0) }
        case .q4_1: appendNibbles(from: 4, to: &values) { Float($0) * half(0) + half(2) }
        case .q5_0, .q5_1: appendFiveBits(to: &values)
        case .q8_0: for index in 0..<32 { values.append(Float(signed(2 + index)) * half(0)) }
        case .q8_K:
            let scale = Float(bitPattern: UInt32(word(0)) | UInt32(word(2)) << 16)
            for index in 0..<256 { values.append(Float(signed(4 + index)) * scale) }
        case .iq4_nl:
            appendNibbles(from: 2, to: &values) { Float(Self.curve[$0]) * half(0) }
        case .iq4_xs: appendCurved(to: &values)
        case .q2_K: appendTwoBits(to: &values)
        case .q3_K:
            let (quants, scales) = threeBits
            for (index, quant) in quants.enumerated() {
                values.append(Float(quant) * (half(108) * Float(scales[index / 16])))
            }
        case .q4_K, .q5_K: appendWithMinima(to: &values)
        case .q6_K:
            for index in 0..<256 {
                let scale = half(208) * Float(signed(192 + index / 16))
                values.append(Float(sixBits(index) - 32) * scale)
            }
        case .mxfp4:
            let scale = halfOfPower
            appendNibbles(from: 1, to: &values) { Float(Self.fourBitFloats[$0]) * scale }
        case .iq1_s, .iq1_m, .iq2_xxs, .iq2_xs, .iq2_s, .iq3_xxs, .iq3_s:
            appendFromCodebook(to: &values)
        case .tq1_0, .tq2_0: appendTernary(to: &values)
        default: preconditionFailure("\(type.rawValue) is not decodable")
        }
    }

    /// The quantized block, losslessly re-encoded in a type that has a matmul kernel
    /// (`ElementType.storage`).
    var recoded: [UInt8] {
        switch type {
        case .q5_0:
            return bytes[0..<2] + (0..<32).map { UInt8(bitPattern: Int8(fiveBits($0) - 16)) }
        case .iq4_nl:
            let quants = (0..<32).map { index in
                let byte = Int(bytes[2 + index % 16])
                return UInt8(bitPattern: Int8(Self.curve[index < 16 ? byte & 15 : byte >> 4]))
            }
            return bytes[0..<2] + quants
        case .q3_K: return recodedToSixBits
        case .tq1_0, .tq2_0: return ternaryInNibbles
        default: return bytes
        }
    }

    /// The 16 nonlinear levels of GGML's IQ4 quantization types, which are denser near zero.
    private static let curve = [
        -127, -104, -83, -65, -49, -35, -22, -10, 1, 13, 25, 38, 53, 69, 89, 113,
    ]

    /// The values of MXFP4's 4-bit codes, doubled (OCP Microscaling Formats 1.0, section 5.3.3).
    private static let fourBitFloats = [
        0, 1, 2, 3, 4, 6, 8, 12, 0, -1, -2, -3, -4, -6, -8, -12,
    ]

    /// Half of an MXFP4 block's scale, which is a power of two with an exponent bias of 127.
    /// Halving it compensates for the doubled values in the lookup table.
    private var halfOfPower: Float {
        let exponent = UInt32(bytes[0])
        return Float(
            bitPattern: exponent < 2 ? 0x0020_0000 << exponent : (exponent - 1) << 23)
    }

    // MARK: bits

    private func word(_ offset: Int) -> UInt16 {
        UInt16(bytes[offset]) | UInt16(bytes[offset + 1]) << 8
    }
    private func half(_ offset: Int) -> Float { float(halfBits: word(offset)) }
    private func signed(_ offset: Int) -> Int { Int(Int8(bitPattern: bytes[offset])) }

    /// Dequantizes 32 4-bit weights packed in 16 bytes, with elements 0 ... 15 in the low nibbles
    /// and 16 ... 31 in the high nibbles.
    private func appendNibbles(
        from offset: Int, to values: inout [Float], _ number: (Int) -> Float
    ) {
        for index in 0..<32 {
            let byte = Int(bytes[offset + index % 16])
            values.append(number(index < 16 ? byte & 15 : byte >> 4))
        }
    }

    /// Extracts a 5-bit quant from a Q5_0 or Q5_1 block. The low four bits are packed as nibbles,
    /// preceded by a 32-bit word of fifth bits.
    private func fiveBits(_ index: Int) -> Int {
        let fifths = type == .q5_0 ? 2 : 4
        let byte = Int(bytes[fifths + 4 + index % 16])
        let fifth = Int(bytes[fifths + index / 8] >> UInt8(index % 8)) & 1
        return (index < 16 ? byte & 15 : byte >> 4) | fifth << 4
    }

    private func appendFiveBits(to values: inout [Float]) {
        for index in 0..<32 {
            let quant = fiveBits(index)
            values.append(
                type == .q5_0
                    ? Float(quant - 16) * half(0) : Float(quant) * half(0) + half(2))
        }
    }

    /// Dequantizes an IQ4_XS block, which has eight groups of 32 weights with 6-bit scales.
    private func appendCurved(to values: inout [Float]) {
        for index in 0..<256 {
            let group = index / 32
            let low = Int(bytes[4 + group / 2] >> UInt8(4 * (group % 2))) & 15
            let high = Int(word(2) >> UInt16(2 * group)) & 3
            let byte = Int(bytes[8 + 16 * group + index % 16])
            let step = Self.curve[index % 32 < 16 ? byte & 15 : byte >> 4]
            values.append(half(0) * Float((low | high << 4) - 32) * Float(step))
        }
    }

    /// Extracts one of a quantized block's 256 2-bit values, which are packed in 64 bytes, with 32
    /// bytes for each half of the block.
    private func twoBits(_ index: Int, from offset: Int) -> Int {
        let byte = bytes[offset + index / 128 * 32 + index % 32]
        return Int(byte >> UInt8(index % 128 / 32 * 2)) & 3
    }

    private func appendTwoBits(to values: inout [Float]) {
        for index in 0..<256 {
            let scales = bytes[index / 16]
            let scale = half(80) * Float(scales & 15)
            values.append(scale * Float(twoBits(index, from: 16)) - half(82) * Float(scales >> 4))
        }
    }

    /// A Q3_K block unpacked into 256 quants in -4 ... 3 and sixteen scales in -32 ... 31.
    private var threeBits: (quants: [Int], scales: [Int]) {
        let quants = (0..<256).map { index in
            let isHigh = bytes[index % 32] >> UInt8(index / 32) & 1 == 1
            return twoBits(index, from: 32) - (isHigh ? 0 : 4)
        }
        let scales = (0..<16).map { group in
            let low = Int(bytes[96 + group % 8] >> UInt8(4 * (group / 8))) & 15
            let high = Int(bytes[104 + group % 4] >> UInt8(2 * (group / 4))) & 3
            return (low | high << 4) - 32
        }
        return (quants, scales)
    }

    /// Dequantizes a Q4_K or Q5_K block, which has eight groups of 32 weights, each with a 6-bit
    /// scale and a 6-bit minimum.
    private func appendWithMinima(to values: inout [Float]) {
        for index in 0..<256 {
            let group = index / 32
            let (scale, minimum): (Int, Int)
            if group < 4 {
                (scale, minimum) = (Int(bytes[4 + group]) & 63, Int(bytes[8 + group]) & 63)
            } else {
                let both = Int(bytes[8 + group])
                scale = both & 15 | Int(bytes[group] >> 6) << 4
                minimum = both >> 4 | Int(bytes[4 + group] >> 6) << 4
            }
            let quants = type == .q4_K ? 16 : 48
            let byte = Int(bytes[quants + group / 2 * 32 + index % 32])
            var quant = group % 2 == 0 ? byte & 15 : byte >> 4
            if type == .q5_K { quant |= Int(bytes[16 + index % 32] >> UInt8(group) & 1) << 4 }
            values.append(
                Float(quant) * (half(0) * Float(scale)) - half(2) * Float(minimum))
        }
    }

    /// Extracts a 6-bit quant from a Q6_K block. The low four bits are packed in 128 bytes, and the
    /// high two bits in 64.
    private func sixBits(_ index: Int) -> Int {
        let (halfIndex, rest) = index.quotientAndRemainder(dividingBy: 128)
        let byte = Int(bytes[64 * halfIndex + rest % 64])
        let upper = Int(bytes[128 + 32 * halfIndex + rest % 32] >> UInt8(rest / 32 * 2)) & 3
        return (rest < 64 ? byte & 15 : byte >> 4) | upper << 4
    }

    /// Re-encodes Q3_K as Q6_K, which has the same scales and a wider range of quants.
    private var recodedToSixBits: [UInt8] {
        let (quants, scales) = threeBits
        var block = [UInt8](repeating: 0, count: ElementType.q6_K.block.byteCount)
        for (index, quant) in quants.enumerated() {
            let (halfIndex, rest) = index.quotientAndRemainder(dividingBy: 128)
            let six = UInt8(quant + 32)
            block[64 * halfIndex + rest % 64] |= rest < 64 ? six & 15 : (six & 15) << 4
            block[128 + 32 * halfIndex + rest % 32] |= (six >> 4) << UInt8(rest / 32 * 2)
        }
        for (group, scale) in scales.enumerated() {
            block[192 + group] = UInt8(bitPattern: Int8(scale))
        }
        block[208...209] = bytes[108...109]
        return block
    }
}

// MARK: IQ types

/// Decoders for GGML's IQ quantization types, in which each group of four or eight weights is a
/// codebook entry. A block of 256 weights is decoded as 32 parts of eight.
extension QuantizedBlock {
    private func appendFromCodebook(to values: inout [Float]) {
        switch type {
        case .iq2_xxs: appendIQ2XXS(to: &values)
        case .iq2_xs: appendIQ2XS(to: &values)
        case .iq2_s: appendIQ2S(to: &values)
        case .iq3_xxs: appendIQ3XXS(to: &values)
        case .iq3_s: appendIQ3S(to: &values)
        case .iq1_s: appendIQ1S(to: &values)
        case .iq1_m: appendIQ1M(to: &values)
        default: preconditionFailure("\(type.rawValue) has no codebook")
        }
    }

    /// Expands the seven stored sign bits of an IQ-quantized group of eight weights, choosing the
    /// last sign so that an even number of them are negative.
    private func evenSigns(_ bits: UInt32) -> UInt8 {
        let seven = UInt8(truncatingIfNeeded: bits & 127)
        return seven | UInt8(seven.nonzeroBitCount & 1) << 7
    }

    /// Returns a quantized block's nibble `index`, counting from byte `offset` with low nibbles
    /// first.
    private func nibble(_ index: Int, from offset: Int) -> Int {
        Int(bytes[offset + index / 2] >> UInt8(4 * (index % 2))) & 15
    }

    private func longWord(_ offset: Int) -> UInt32 {
        UInt32(word(offset)) | UInt32(word(offset + 2)) << 16
    }

    /// Dequantizes an IQ2_XXS block. Per 32 weights, it has four 8-bit codebook indices, then a
    /// word with their signs and a scale.
    private func appendIQ2XXS(to values: inout [Float]) {
        let (codebook, scale) = (IQCodebook.iq2XXS, half(0))
        for part in 0..<32 {
            let start = 2 + part / 4 * 8
            let both = longWord(start + 4)
            codebook.append(
                Int(bytes[start + part % 4]), scale: scale * (0.5 + Float(both >> 28)) * 0.25,
                signs: evenSigns(both >> UInt32(7 * (part % 4))), to: &values)
        }
    }

    /// Dequantizes an IQ2_XS block. It has a 9-bit codebook index and signs per eight weights, and
    /// a scale per 16.
    private func appendIQ2XS(to values: inout [Float]) {
        let (codebook, scale) = (IQCodebook.iq2XS, half(0))
        for part in 0..<32 {
            let both = word(2 + 2 * part)
            let step = Float(nibble(part / 2, from: 66))
            codebook.append(
                Int(both & 511), scale: scale * (0.5 + step) * 0.25,
                signs: evenSigns(UInt32(both >> 9)), to: &values)
        }
    }

    /// Dequantizes an IQ2_S block. It has 10-bit codebook indices with the top two bits stored
    /// separately, a sign bit for every weight, and a scale per 16 weights.
    private func appendIQ2S(to values: inout [Float]) {
        let (codebook, scale) = (IQCodebook.iq2S, half(0))
        for part in 0..<32 {
            let upper = Int(bytes[66 + part / 4] >> UInt8(2 * (part % 4))) & 3
            let step = Float(nibble(part / 2, from: 74))
            codebook.append(
                Int(bytes[2 + part]) | upper << 8, scale: scale * (0.5 + step) * 0.25,
                signs: bytes[34 + part], to: &values)
        }
    }

    /// Dequantizes an IQ3_XXS block. It has two 8-bit codebook indices per eight weights, and a
    /// word with signs and a scale per 32.
    private func appendIQ3XXS(to values: inout [Float]) {
        let (codebook, scale) = (IQCodebook.iq3XXS, half(0))
        for part in 0..<32 {
            let both = longWord(66 + part / 4 * 4)
            let step = scale * (0.5 + Float(both >> 28)) * 0.5
            let signs = evenSigns(both >> UInt32(7 * (part % 4)))
            for four in 0..<2 {
                codebook.append(
                    Int(bytes[2 + 2 * part + four]), scale: step,
                    signs: signs >> UInt8(4 * four), to: &values)
            }
        }
    }

    /// Dequantizes an IQ3_S block. It has 9-bit codebook indices with the top bit stored
    /// separately, a sign bit for every weight, and a scale per 32 weights.
    private func appendIQ3S(to values: inout [Float]) {
        let (codebook, scale) = (IQCodebook.iq3S, half(0))
        for part in 0..<32 {
            let step = scale * Float(1 + 2 * nibble(part / 4, from: 106))
            for four in 0..<2 {
                let place = 2 * part + four
                let upper = Int(bytes[66 + place / 8] >> UInt8(place % 8)) & 1
                codebook.append(
                    Int(bytes[2 + place]) | upper << 8, scale: step,
                    signs: bytes[74 + part] >> UInt8(4 * four), to: &values)
            }
        }
    }

    /// Dequantizes an IQ1_S block, which has 11-bit codebook indices. Per 32 weights, one word
    /// holds the top three bits of all four indices, a scale, and the sign of a 1/8 offset that is
    /// added to every weight.
    private func appendIQ1S(to values: inout [Float]) {
        let (codebook, scale) = (IQCodebook.iq1, half(0))
        for part in 0..<32 {
            let both = Int(word(34 + part / 4 * 2))
            let upper = both >> (3 * (part % 4)) & 7
            appendShifted(
                codebook, Int(bytes[2 + part]) | upper << 8,
                scale: scale * Float(2 * (both >> 12 & 7) + 1), isDown: both & 0x8000 != 0,
                to: &values)
        }
    }

    /// Dequantizes an IQ1_M block. Per eight weights, a nibble holds the top three bits of an
    /// 11-bit codebook index and the sign of a 1/8 offset. There is a scale per 16 weights, and the
    /// block's own scale is spread across the words that hold those scales.
    private func appendIQ1M(to values: inout [Float]) {
        let codebook = IQCodebook.iq1
        let words = (0..<4).map { word(48 + 2 * $0) }
        let bits = words.enumerated().reduce(UInt16(0)) {
            $0 | ($1.element >> 12) << UInt16(4 * $1.offset)
        }
        let scale = float(halfBits: bits)
        for part in 0..<32 {
            let both = nibble(part, from: 32)
            let step = Int(words[part / 8] >> UInt16(3 * (part / 2 % 4))) & 7
            appendShifted(
                codebook, Int(bytes[part]) | (both & 7) << 8, scale: scale * Float(2 * step + 1),
                isDown: both & 8 != 0, to: &values)
        }
    }

    /// Appends the weights of an IQ1 codebook entry, with ±1/8 added to each before scaling.
    private func appendShifted(
        _ codebook: IQCodebook, _ entry: Int, scale: Float, isDown: Bool, to values: inout [Float]
    ) {
        for index in 0..<codebook.dimension {
            let number = codebook.numbers[entry * codebook.dimension + index]
            values.append(scale * (number + (isDown ? -0.125 : 0.125)))
        }
    }
}

// MARK: ternary types

/// Decoders for GGML's ternary quantization types, in which each of a block's 256 weights is -1, 0
/// or 1 times a single scale.
extension QuantizedBlock {
    /// A ternary block's unscaled weights, in -1 ... 2. Only TQ2_0's 2-bit encoding can produce a
    /// 2.
    private var factors: [Int] {
        switch type {
        case .tq2_0: (0..<256).map { twoBits($0, from: 0) - 1 }
        case .tq1_0: (0..<256).map(digit)
        default: preconditionFailure("\(type.rawValue) is not ternary")
        }
    }

    /// Extracts a ternary weight from a TQ1_0 block, which packs five base-3 digits per byte for
    /// the first 160 weights and the next 80, then four per byte for the last 16. Each byte is a
    /// fraction of 256, and multiplication shifts a digit out.
    private func digit(_ index: Int) -> Int {
        let (start, width, place): (Int, Int, Int) =
            switch index {
            case ..<160: (0, 32, index)
            case ..<240: (32, 16, index - 160)
            default: (48, 4, index - 240)
            }
        let powers: [UInt8] = [1, 3, 9, 27, 81]
        let shifted = bytes[start + place % width] &* powers[place / width]
        return Int((UInt16(shifted) * 3) >> 8) - 1
    }

    private var scaleOffset: Int { type == .tq2_0 ? 64 : 52 }

    private func appendTernary(to values: inout [Float]) {
        let scale = half(scaleOffset)
        for factor in factors { values.append(Float(factor) * scale) }
    }

    /// A ternary block, losslessly re-encoded as eight Q4_0 blocks, whose quants span -8 ... 7.
    private var ternaryInNibbles: [UInt8] {
        let factors = factors
        return (0..<8).flatMap { block in
            bytes[scaleOffset..<scaleOffset + 2]
                + (0..<16).map { index in
                    let (low, high) = (
                        factors[32 * block + index], factors[32 * block + index + 16]
                    )
                    return UInt8(low + 8) | UInt8(high + 8) << 4
                }
        }
    }
}
