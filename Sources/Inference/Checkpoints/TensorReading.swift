/// Readers for a checkpoint's tensors, which return either dequantized values or the format that an
/// imported model stores.
extension Checkpoint {
    /// Returns the dequantized values of a range of a checkpoint tensor's rows, in row-major order.
    ///
    /// Throws if the tensor is missing or its type is not decodable. Traps if `rows` is out of
    /// range.
    public func floats(_ name: String, rows: Range<Int>) throws(CheckpointError) -> [Float] {
        try Rows(of: try require(name), in: self).floats(rows)
    }

    /// Returns all dequantized values of a tensor.
    public func floats(_ name: String) throws(CheckpointError) -> [Float] {
        try floats(name, rows: 0..<(try require(name)).rowCount)
    }

    /// Returns the raw bytes of a range of a checkpoint tensor's rows, as GGML blocks or plain
    /// values.
    ///
    /// Throws if the tensor is missing. Traps if `rows` is out of range.
    public func bytes(_ name: String, rows: Range<Int>) throws(CheckpointError) -> [UInt8] {
        let entry = try require(name)
        precondition(rows.lowerBound >= 0 && rows.upperBound <= entry.rowCount)
        let source = StoredRows(of: entry, in: self)
        var bytes: [UInt8] = []
        bytes.reserveCapacity(rows.count * entry.rowByteCount)
        for row in rows {
            unsafe source.withBytes(ofRow: row) { own in unsafe bytes.append(contentsOf: own) }
        }
        return bytes
    }

    /// Returns a range of a checkpoint tensor's rows as Float16 bit patterns. F16 is copied
    /// exactly, and other types are rounded to nearest with ties to even.
    ///
    /// Throws if a value is NaN or outside Float16's range.
    public func halves(_ name: String, rows: Range<Int>) throws(CheckpointError) -> [UInt16] {
        try Rows(of: try require(name), in: self).halves(rows)
    }

    /// Returns a whole tensor as Float16 bit patterns.
    public func halves(_ name: String) throws(CheckpointError) -> [UInt16] {
        try halves(name, rows: 0..<(try require(name)).rowCount)
    }

    /// Returns a range of a checkpoint tensor's rows, converted to the element type that an
    /// imported model stores (`storage(of:keepsMXFP4:)`).
    ///
    /// Throws if the tensor is missing or not decodable, or if a value does not fit in Float16.
    /// Traps if `rows` is out of range.
    public func storedBytes(_ name: String, rows: Range<Int>, keepsMXFP4: Bool = false)
        throws(CheckpointError) -> [UInt8]
    {
        let entry = try require(name)
        let storage = storage(of: entry, keepsMXFP4: keepsMXFP4)
        if storage == .f16 { return try halfBytes(name, rows: rows) }
        if storage == .f8e4m3 {
            // The kernels round each weight to Float16, so this check applies too.
            _ = try halves(name, rows: rows)
            return rows.flatMap(StoredRows(of: entry, in: self).float8Blocks(ofRow:))
        }
        let blocks = try bytes(name, rows: rows)
        guard storage == entry.type else { return entry.type.recoded(blocks) }
        // A compatible import finds the same damage when it converts the type to Float16.
        if storage.compatibleStorage == .f16, !storage.hasFiniteScales(blocks) {
            throw .tensor(
                file: files[entry.fileIndex].name, name: name, expected: "finite scales",
                found: "an invalid value in rows \(rows.lowerBound) to \(rows.upperBound - 1)")
        }
        return blocks
    }

    /// Returns a range of a checkpoint tensor's rows as little-endian Float16. F16 tensors are only
    /// validated, not converted.
    private func halfBytes(_ name: String, rows: Range<Int>) throws(CheckpointError) -> [UInt8] {
        if tensor(name)?.type == .f16, tensor(name)?.change == NumberChange.none {
            let bytes = try bytes(name, rows: rows)
            if areFiniteHalves(bytes) { return bytes }
        }
        let halves = try halves(name, rows: rows)
        var bytes = [UInt8](repeating: 0, count: 2 * halves.count)
        for (index, half) in halves.enumerated() {
            bytes[2 * index] = UInt8(truncatingIfNeeded: half)
            bytes[2 * index + 1] = UInt8(truncatingIfNeeded: half >> 8)
        }
        return bytes
    }

    /// Whether all little-endian Float16 values are finite, meaning that none has an all-ones
    /// exponent.
    private func areFiniteHalves(_ bytes: [UInt8]) -> Bool {
        let wordCount = bytes.count / 8
        let sign: UInt64 = 0x8000_8000_8000_8000
        var signs: UInt64 = 0
        unsafe bytes.withUnsafeBytes { bytes in
            for index in 0..<wordCount {
                // In bounds, because `index` is below the count of whole words. Adding one to an
                // all-ones exponent carries into the sign bit and no further.
                let word = UInt64(
                    littleEndian: unsafe bytes.loadUnaligned(
                        fromByteOffset: 8 * index, as: UInt64.self))
                signs |= (word & 0x7C00_7C00_7C00_7C00) &+ 0x0400_0400_0400_0400
            }
        }
        let rest = stride(from: 8 * wordCount + 1, to: bytes.count, by: 2)
        return signs & sign == 0 && !rest.contains { bytes[$0] & 0x7C == 0x7C }
    }
}

/// Decodes the rows of one checkpoint tensor to Float32 or Float16.
private struct Rows {
    let entry: TensorEntry
    let source: StoredRows
    let file: String

    init(of entry: TensorEntry, in checkpoint: Checkpoint) throws(CheckpointError) {
        self.entry = entry
        source = StoredRows(of: entry, in: checkpoint)
        file = checkpoint.files[entry.fileIndex].name
        try checkpoint.requireDecodable(entry)
    }

    func floats(_ rows: Range<Int>) -> [Float] {
        precondition(rows.lowerBound >= 0 && rows.upperBound <= entry.rowCount)
        var values: [Float] = []
        values.reserveCapacity(rows.count * entry.columnCount)
        for row in rows { appendFloats(ofRow: row, to: &values) }
        guard entry.change != .none else { return values }
        return values.map { entry.change($0) }
    }

    func halves(_ rows: Range<Int>) throws(CheckpointError) -> [UInt16] {
        precondition(rows.lowerBound >= 0 && rows.upperBound <= entry.rowCount)
        var halves: [UInt16] = []
        halves.reserveCapacity(rows.count * entry.columnCount)
        var values: [Float] = []
        values.reserveCapacity(entry.columnCount)
        for row in rows {
            let start = halves.count
            if entry.type == .f16, entry.change == .none {
                appendHalves(ofRow: row, to: &halves)
            } else {
                values.removeAll(keepingCapacity: true)
                appendFloats(ofRow: row, to: &values)
                for value in values { halves.append(halfBits(entry.change(value))) }
            }
            for column in start..<halves.count where halves[column] & 0x7C00 == 0x7C00 {
                throw .tensor(
                    file: file, name: entry.name,
                    expected: "finite values within Float16's range, -65504 to 65504",
                    found: "an invalid value in row \(row), column \(column - start)")
            }
        }
        return halves
    }

    private func appendHalves(ofRow row: Int, to halves: inout [UInt16]) {
        unsafe source.withBytes(ofRow: row) { bytes in
            for column in 0..<entry.columnCount {
                // The row has two bytes for each column.
                halves.append(unsafe bytes.integer(UInt16.self, at: 2 * column))
            }
        }
    }

    private func appendFloats(ofRow row: Int, to values: inout [Float]) {
        unsafe source.withBytes(ofRow: row) { bytes in
            let count = entry.columnCount
            // The row has the bytes that its type needs for `count` columns.
            switch entry.type {
            case .f32:
                for column in 0..<count {
                    let bits = unsafe bytes.integer(UInt32.self, at: 4 * column)
                    values.append(Float(bitPattern: bits))
                }
            case .bf16:
                for column in 0..<count {
                    let bits = unsafe bytes.integer(UInt16.self, at: 2 * column)
                    values.append(Float(bitPattern: UInt32(bits) << 16))
                }
            case .f16:
                for column in 0..<count {
                    values.append(
                        float(halfBits: unsafe bytes.integer(UInt16.self, at: 2 * column)))
                }
            default: values += entry.type.values(of: unsafe Array(bytes))
            }
        }
    }
}

extension UnsafeRawBufferPointer {
    /// Loads the little-endian integer at `offset` in a buffer. Traps if it is out of bounds.
    @inline(always)
    func integer<Value: FixedWidthInteger>(_ type: Value.Type, at offset: Int) -> Value {
        precondition(offset >= 0 && offset + MemoryLayout<Value>.size <= count)
        // Inside by the check above; integers have no invalid bit patterns.
        return Value(littleEndian: unsafe loadUnaligned(fromByteOffset: offset, as: Value.self))
    }
}

/// Converts a Float16 bit pattern to Float exactly.
///
/// Uses integer operations, because x86-64 without F16C would make a library call.
@inline(always)
func float(halfBits bits: UInt16) -> Float {
    let sign = UInt32(bits & 0x8000) << 16
    let exponent = UInt32(bits >> 10) & 31
    let fraction = UInt32(bits & 0x3FF)
    switch exponent {
    case 31: return Float(bitPattern: sign | 0x7F80_0000 | fraction << 13)
    case 0:
        // Subnormal: the fraction counts units of 2^-24, which a Float holds exactly.
        let magnitude = Float(fraction) * 0x1p-24
        return sign == 0 ? magnitude : -magnitude
    default: return Float(bitPattern: sign | (exponent + 112) << 23 | fraction << 13)
    }
}

/// Converts a Float to the nearest Float16 bit pattern, with ties to even (IEEE 754 section 4.3.1).
/// Overflow yields infinity, and NaN stays NaN.
@inline(always)
func halfBits(_ value: Float) -> UInt16 {
    let bits = value.bitPattern
    let sign = UInt16(truncatingIfNeeded: bits >> 16) & 0x8000
    let magnitude = bits & 0x7FFF_FFFF
    if magnitude > 0x7F80_0000 { return sign | 0x7E00 }
    // Values from 65520 up would round to 65536, which overflows.
    if magnitude >= 0x477F_F000 { return sign | 0x7C00 }
    if magnitude < 0x3880_0000 {
        // Below 2^-14 the result counts units of 2^-24; adding 0.5 makes the hardware round there.
        let rounded = Float(bitPattern: magnitude) + 0.5
        return sign | UInt16(truncatingIfNeeded: rounded.bitPattern &- 0x3F00_0000)
    }
    let odd = (magnitude >> 13) & 1
    let rounded = magnitude &- 0x3800_0000 &+ 0xFFF &+ odd
    return sign | UInt16(truncatingIfNeeded: rounded >> 13)
}
