import Tensors

/// Decoding and re-encoding of GGML's quantized blocks during an import. The kernels' decoders do
/// most of the work.
extension ElementType {
    /// The weight format whose blocks are those of a tensor element type, if any. FP8 has none,
    /// because checkpoints keep its scales in another tensor.
    var weightFormat: WeightFormat? { self == .f8e4m3 ? nil : WeightFormat(named: rawValue) }

    /// Dequantizes whole GGML blocks of this element type, which for NVFP4 are each preceded by the
    /// matrix's scale. Traps if the type is not decodable.
    func values(of blocks: [UInt8]) -> [Float] {
        if self == .q8_K { return eachBlock(of: blocks, Self.values(ofQ8K:)) }
        guard let format = weightFormat else { preconditionFailure("\(rawValue) is not decodable") }
        if self == .nvfp4 { return format.values(of: blocks) }
        // The kernels read MXFP4 in pairs of blocks.
        let padding = [UInt8](repeating: 0, count: blocks.count % format.blockByteCount)
        let count = blocks.count / block.byteCount * block.elementCount
        return Array(format.values(of: blocks + padding).prefix(count))
    }

    /// Whether the Float16 factors of all GGML blocks of this element type are finite.
    func hasFiniteScales(_ blocks: [UInt8]) -> Bool {
        if self == .nvfp4 {
            return stride(from: 0, to: blocks.count, by: WeightFormat.nvfp4.blockByteCount)
                .allSatisfy { blocks[$0 + 3] & 0x7F != 0x7F }
        }
        let (offsets, size) = (weightFormat?.factorOffsets ?? [], block.byteCount)
        return stride(from: 0, to: blocks.count, by: size).allSatisfy { start in
            // IQ1_M keeps only the top three bits of its exponent there, so decode the rare block
            // in which they are all set.
            !offsets.contains { blocks[start + $0 + 1] & 0x70 == 0x70 }
                || values(of: Array(blocks[start..<start + size])).allSatisfy(\.isFinite)
        }
    }

    /// Losslessly re-encodes GGML blocks in the type that older nodes store them as
    /// (`compatibleStorage`), which must be a quantized one.
    func recoded(_ blocks: [UInt8]) -> [UInt8] {
        guard let format = weightFormat, compatibleStorage != self else { return blocks }
        let quants = format.quants(of: blocks)
        var start = 0
        return eachBlock(of: blocks) { bytes in
            let own = Array(quants[start..<start + block.elementCount])
            let scale = Array(bytes[format.factorOffsets[0]...].prefix(2))
            start += block.elementCount
            switch compatibleStorage {
            case .q8_0: return scale + own.map(UInt8.init(bitPattern:))
            case .q4_0: return Self.q4Blocks(own, scale: scale)
            default: return Self.q6KBlock(own, ofQ3K: bytes) + scale
            }
        }
    }

    private func eachBlock<Element>(of blocks: [UInt8], _ body: ([UInt8]) -> [Element]) -> [Element]
    {
        stride(from: 0, to: blocks.count, by: block.byteCount).flatMap {
            body(Array(blocks[$0..<$0 + block.byteCount]))
        }
    }

    /// Dequantizes a Q8_K block, which begins with a Float32 scale and 256 signed bytes.
    private static func values(ofQ8K block: [UInt8]) -> [Float] {
        let scale = Float(bitPattern: block[..<4].reversed().reduce(0) { $0 << 8 | UInt32($1) })
        return block[4..<260].map { Float(Int8(bitPattern: $0)) * scale }
    }

    /// Encodes quants from -8 to 7 as Q4_0 blocks that all have the same scale.
    private static func q4Blocks(_ quants: [Int8], scale: [UInt8]) -> [UInt8] {
        let nibbles = quants.map { UInt8($0 + 8) }
        var blocks: [UInt8] = []
        for start in stride(from: 0, to: nibbles.count, by: 32) {
            blocks += scale
            for low in start..<start + 16 { blocks.append(nibbles[low] | nibbles[low + 16] << 4) }
        }
        return blocks
    }

    /// Encodes a Q3_K block's quants and its sixteen 6-bit scales as the first 208 bytes of a Q6_K
    /// block.
    private static func q6KBlock(_ quants: [Int8], ofQ3K source: [UInt8]) -> [UInt8] {
        var block = [UInt8](repeating: 0, count: 192)
        for (index, quant) in quants.enumerated() {
            let (half, rest) = index.quotientAndRemainder(dividingBy: 128)
            let six = UInt8(quant + 32)
            block[64 * half + rest % 64] |= rest < 64 ? six & 15 : (six & 15) << 4
            block[128 + 32 * half + rest % 32] |= (six >> 4) << UInt8(rest / 32 * 2)
        }
        for part in 0..<16 {
            let low = source[96 + part % 8] >> UInt8(4 * (part / 8)) & 15
            let high = source[104 + part % 4] >> UInt8(2 * (part / 4)) & 3
            block.append((low | high << 4) &- 32)
        }
        return block
    }
}
