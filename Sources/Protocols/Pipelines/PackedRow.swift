public import Primitives

/// One token's activations in a compact, lossless wire encoding (see packed steps in Protocol.md).
///
/// Packing never rounds. The leading values that are exact in a smaller form are stored in that
/// form, and the rest stay Float32. Hashes and kernels always work on the unpacked values.
public struct PackedRow: Hashable, Sendable {
    /// The number format of the leading values in one token's packed activation vector, stored in
    /// its first byte.
    enum Form: UInt8 {
        case float32 = 0
        case bfloat16 = 1
        case q8 = 2
        case float16 = 3
        case quantized = 4
    }

    /// The flag in a packed activation vector's first byte which says that it ends early, and that
    /// the missing values are zeros.
    private static let shortFlag: UInt8 = 0x80

    public let bytes: [UInt8]

    /// Whether the packed activations are a token's embedding in the model's storage format.
    var isStoredEmbedding: Bool {
        [.float16, .quantized].contains(
            bytes.first.flatMap { Form(rawValue: $0 & ~Self.shortFlag) })
    }

    public func hash(into hasher: inout Hasher) {
        // The buffer is only read during the call. An array would hash one byte at a time.
        unsafe bytes.withUnsafeBytes { unsafe hasher.combine(bytes: $0) }
    }

    // MARK: packing

    /// Losslessly packs one token's Float32 activations that were rounded to `format`. Any other
    /// vector is packed as far as its values fit that format exactly.
    public init(_ row: Span<UInt8>, roundedTo format: ActivationFormat) {
        var body: [UInt8] = []
        body.reserveCapacity(format.byteCount(of: row.count / 4))
        switch format {
        case .f32: self.init(.float32, count: 0, body, of: row)
        case .bf16: self.init(.bfloat16, count: Self.packBFloat16(row, into: &body), body, of: row)
        case .q8: self.init(.q8, count: Self.packQ8(row, into: &body), body, of: row)
        }
    }

    /// Losslessly packs one token's activation vector that starts with its `embedding` multiplied
    /// by `scale`, using the model's own storage format for the embedding.
    public init(_ row: Span<UInt8>, embedding: StoredEmbedding, scale: Float) {
        var writer = ByteWriter(reserving: row.count / 2 + 8)
        writer.write(scale.bitPattern)
        switch embedding {
        case .float16(let halves):
            var body = [UInt8](repeating: 0, count: 2 * halves.count)
            var target = body.mutableSpan
            for (index, half) in halves.enumerated() {
                target[2 * index] = UInt8(truncatingIfNeeded: half)
                target[2 * index + 1] = UInt8(half >> 8)
            }
            self.init(.float16, count: halves.count, writer.bytes + body, of: row)
        case .quantized(let quants, let scales, let minimums):
            Self.packQuantized(quants, scales: scales, minimums: minimums, into: &writer)
            self.init(.quantized, count: quants.count, writer.bytes, of: row)
        }
    }

    /// Losslessly packs one token's activations in a request with image values, without their
    /// trailing zeros. `pack` packs the other values, of which there are at least `keptCount`.
    public init(
        trimming row: Span<UInt8>, keptCount: Int = 0, pack: (Span<UInt8>) -> PackedRow
    ) {
        var count = row.count / 4
        while count > keptCount, row.number(at: count - 1).bitPattern == 0 { count -= 1 }
        var bytes = pack(row.extracting(0..<4 * count)).bytes
        bytes[0] |= Self.shortFlag
        self.bytes = bytes
    }

    private init(_ form: Form, count: Int, _ body: [UInt8], of row: Span<UInt8>) {
        var writer = ByteWriter(reserving: body.count + row.count - 4 * count + 4)
        writer.write(form.rawValue)
        writer.writeVarint(count)
        writer.write(body)
        var bytes = writer.bytes
        for index in 4 * count..<row.count { bytes.append(row[index]) }
        self.bytes = bytes
    }

    private static func packBFloat16(_ row: Span<UInt8>, into body: inout [UInt8]) -> Int {
        for index in stride(from: 0, to: row.count, by: 4) {
            guard row[index] == 0, row[index + 1] == 0 else { break }
            body.append(row[index + 2])
            body.append(row[index + 3])
        }
        return body.count / 2
    }

    /// Packs Float32 activations that were already rounded to 8-bit blocks back into those blocks.
    /// After rounding, each block's largest magnitude is 127 times its scale, so the scale can be
    /// recovered.
    private static func packQ8(_ row: Span<UInt8>, into body: inout [UInt8]) -> Int {
        let total = row.count / 4
        for first in stride(from: 0, to: total, by: ActivationFormat.blockSize) {
            let (block, start) = (
                first..<min(first + ActivationFormat.blockSize, total), body.count
            )
            var top: Float = 0
            for index in block { top = max(top, row.number(at: index).magnitude) }
            let bits = (top / 127).bitPattern >> 16
            let scale = Float(bitPattern: bits << 16)
            body.append(UInt8(truncatingIfNeeded: bits))
            body.append(UInt8(truncatingIfNeeded: bits >> 8))
            for index in block {
                let number = row.number(at: index)
                let ratio = top == 0 ? 0 : number / scale
                guard ratio.magnitude <= 127,
                    (Float(Int8(ratio)) * scale).bitPattern == number.bitPattern
                else {
                    body.removeLast(body.count - start)
                    return first
                }
                body.append(UInt8(bitPattern: Int8(ratio)))
            }
        }
        return total
    }

    private static func packQuantized(
        _ quants: [Int8], scales: [Float], minimums: [Float], into writer: inout ByteWriter
    ) {
        let (lowest, highest) = (Int(quants.min() ?? 0), Int(quants.max() ?? 0))
        let bitCount = max(1, Int.bitWidth - (highest - lowest).leadingZeroBitCount)
        func halvesDiffer(_ factors: [Float]) -> Bool {
            stride(from: 0, to: factors.count, by: 2).contains {
                factors[$0].bitPattern != factors[$0 + 1].bitPattern
            }
        }
        let (hasTwoScales, hasTwoMinimums) = (halvesDiffer(scales), halvesDiffer(minimums))
        let hasMinimums = minimums.contains { $0.bitPattern != 0 }
        let flags = (hasTwoScales ? 16 : 0) | (hasMinimums ? 32 : 0) | (hasTwoMinimums ? 64 : 0)
        writer.write(UInt8(bitCount | flags))
        writer.write(UInt8(truncatingIfNeeded: lowest))
        for group in 0..<quants.count / 32 {
            writer.write(scales[2 * group].bitPattern)
            if hasTwoScales { writer.write(scales[2 * group + 1].bitPattern) }
            if hasMinimums { writer.write(minimums[2 * group].bitPattern) }
            if hasTwoMinimums { writer.write(minimums[2 * group + 1].bitPattern) }
            var (pending, pendingCount) = (0, 0)
            for index in 32 * group..<32 * (group + 1) {
                pending |= (Int(quants[index]) - lowest) << pendingCount
                pendingCount += bitCount
                guard pendingCount >= 8 else { continue }
                writer.write(UInt8(truncatingIfNeeded: pending))
                (pending, pendingCount) = (pending >> 8, pendingCount - 8)
            }
        }
    }

    // MARK: unpacking

    /// Wraps one token's packed activations as received from the wire. `unpack` validates them.
    public init(unchecked bytes: [UInt8]) { self.bytes = bytes }

    /// Unpacks one token's activations into `width` little-endian Float32 values. Throws if the
    /// encoding is invalid.
    public func unpack(width: Int) throws(WireError) -> [UInt8] {
        var reader = ByteReader(bytes)
        let first = try reader.readUInt8()
        guard let form = Form(rawValue: first & ~Self.shortFlag) else { throw .invalid }
        let count = try reader.readCount(limit: form == .float32 ? 0 : width)
        var row = [UInt8](repeating: 0, count: 4 * count)
        var target = row.mutableSpan
        switch form {
        case .float32: break
        case .bfloat16:
            let body = try reader.readBytes(2 * count)
            for index in 0..<count {
                target[4 * index + 2] = body[2 * index]
                target[4 * index + 3] = body[2 * index + 1]
            }
        case .q8: try Self.unpackQ8(&reader, into: &target)
        case .float16:
            let factor = Float(bitPattern: try reader.readUInt32())
            let body = try reader.readBytes(2 * count)
            for index in 0..<count {
                let half = UInt32(body[2 * index]) | UInt32(body[2 * index + 1]) << 8
                target.setNumber(Self.number(ofHalf: half) * factor, at: index)
            }
        case .quantized: try Self.unpackQuantized(&reader, into: &target)
        }
        var restCount = width - count
        if first & Self.shortFlag != 0 { restCount = min(restCount, reader.remaining / 4) }
        let rest = try reader.readBytes(4 * restCount)
        try reader.finish()
        return count == width
            ? row : row + rest + repeatElement(0, count: 4 * (width - count - restCount))
    }

    /// Converts the bits of a Float16 to a Float32 exactly, avoiding a library call on CPUs whose
    /// baseline has no conversion instruction.
    @inline(always)
    private static func number(ofHalf half: UInt32) -> Float {
        let (sign, magnitude) = ((half & 0x8000) << 16, half & 0x7FFF)
        let bits =
            switch magnitude {
            case ..<0x400: (Float(magnitude) * 0x1p-24).bitPattern
            case ..<0x7C00: (magnitude << 13) + (112 << 23)
            default: magnitude << 13 | 0x7F80_0000
            }
        return Float(bitPattern: sign | bits)
    }

    private static func unpackQ8(_ reader: inout ByteReader, into row: inout MutableSpan<UInt8>)
        throws(WireError)
    {
        let count = row.count / 4
        let body = try reader.readBytes(ActivationFormat.q8.byteCount(of: count))
        var offset = 0
        for first in stride(from: 0, to: count, by: ActivationFormat.blockSize) {
            let bits = UInt32(body[offset]) << 16 | UInt32(body[offset + 1]) << 24
            offset += 2
            for index in first..<min(first + ActivationFormat.blockSize, count) {
                let whole = Float(Int8(bitPattern: body[offset]))
                row.setNumber(whole * Float(bitPattern: bits), at: index)
                offset += 1
            }
        }
    }

    private static func unpackQuantized(
        _ reader: inout ByteReader, into row: inout MutableSpan<UInt8>
    ) throws(WireError) {
        let factor = Float(bitPattern: try reader.readUInt32())
        let layout = try reader.readUInt8()
        let (bitCount, lowest) = (Int(layout & 15), Int(Int8(bitPattern: try reader.readUInt8())))
        guard (1...8).contains(bitCount), [0, 32, 96].contains(layout & 224), row.count % 128 == 0
        else { throw .invalid }
        for group in 0..<row.count / 128 {
            let first = Float(bitPattern: try reader.readUInt32())
            let second = layout & 16 == 0 ? first : Float(bitPattern: try reader.readUInt32())
            let minimum = layout & 32 == 0 ? 0 : Float(bitPattern: try reader.readUInt32())
            let other = layout & 64 == 0 ? minimum : Float(bitPattern: try reader.readUInt32())
            var (pending, pendingCount) = (0, 0)
            for index in 0..<32 {
                if pendingCount < bitCount {
                    pending |= Int(try reader.readUInt8()) << pendingCount
                    pendingCount += 8
                }
                let quant = Float((pending & ((1 << bitCount) - 1)) + lowest)
                (pending, pendingCount) = (pending >> bitCount, pendingCount - bitCount)
                let number = index < 16 ? first * quant - minimum : second * quant - other
                row.setNumber(number * factor, at: 32 * group + index)
            }
        }
    }
}

extension Span<UInt8> {
    /// Reads the value at an index from bytes that hold an array of little-endian Float32.
    @inline(always)
    fileprivate func number(at index: Int) -> Float {
        var bits: UInt32 = 0
        for byte in 0..<4 { bits |= UInt32(self[4 * index + byte]) << UInt32(8 * byte) }
        return Float(bitPattern: bits)
    }
}

extension MutableSpan<UInt8> {
    @inline(always)
    fileprivate mutating func setNumber(_ number: Float, at index: Int) {
        for byte in 0..<4 {
            self[4 * index + byte] = UInt8(truncatingIfNeeded: number.bitPattern >> (8 * byte))
        }
    }
}
