/// Support for FP8 matrices (OCP 8-bit Floating Point 1.0, E4M3), as published by DeepSeek, MiniMax
/// and Mistral. Each block of a matrix has a scale, stored in a separate tensor.
extension FolderTensors {
    /// The ends of the names of scales for activations and KV caches, neither of which is FP8 here.
    private static let unusedEnds = [
        "activation_scale", ".input_scale", ".input_global_scale", ".k_scale", ".v_scale",
    ]

    /// Attaches scales to FP8 matrices, which then appear as Float32. `block` is a block's row and
    /// column count, or nil if each matrix or each row has a single scale.
    mutating func joinScales(block: [Int]?) throws(CheckpointError) {
        let byName = Dictionary(entries.map { ($0.name, $0) }) { first, _ in first }
        var joined: Set<String> = []
        for (index, entry) in entries.enumerated() where entry.type == .f8e4m3 {
            let names = [
                entry.name + "_scale_inv", entry.name + "_scale",
                entry.name.replacingEnd(".weight", by: ".scale"),
            ]
            guard let own = names.lazy.filter({ $0 != entry.name }).compactMap({ byName[$0] }).first
            else { continue }
            let isByRow = own.shape == [entry.rowCount, 1] || own.shape == [entry.rowCount]
            let size = isByRow ? [1, entry.columnCount] : block ?? entry.shape
            guard entry.shape.count == 2, size.count == 2, size[0] > 0, size[1] > 0 else {
                throw wrong(entry, "a matrix in blocks of two dimensions")
            }
            let shape = zip(entry.shape, size).map { ($0 + $1 - 1) / $1 }
            guard own.shape.reduce(1, *) == shape.reduce(1, *),
                [.f32, .bf16, .f16, .f8e8m0].contains(own.type)
            else { throw wrong(own, "scales of shape \(shape)") }
            joined.insert(own.name)
            entries[index].type = .f32
            entries[index].scales = StoredScales(
                fileIndex: own.fileIndex, byteRange: own.byteRange,
                block: .init(
                    type: own.type, rowCount: size[0], columnCount: size[1],
                    matrixColumnCount: entry.columnCount))
        }
        entries.removeAll {
            joined.contains($0.name) || $0.name.hasSuffix("_scale_inv")
                || Self.unusedEnds.contains(where: $0.name.hasSuffix)
        }
    }

    /// Attaches the scales of an MXFP8 tensor, a power of two for each 32 weights of a row.
    mutating func joinMXFP8(at index: Int, scales own: TensorEntry) throws(CheckpointError) {
        let entry = entries[index]
        guard entry.columnCount % 32 == 0, [.u8, .f8e8m0].contains(own.type),
            own.shape == Array(entry.shape.dropLast(1)) + [entry.columnCount / 32]
        else { throw wrong(own, "a scale byte for each 32 weights") }
        entries[index].type = .f32
        entries[index].scales = StoredScales(
            fileIndex: own.fileIndex, byteRange: own.byteRange,
            block: .init(
                type: .f8e8m0, rowCount: 1, columnCount: 32, matrixColumnCount: entry.columnCount))
    }

    /// Throws if an FP8 matrix has no scales, unless `keepUsed` drops it.
    func requireScales(keepUsed: (inout [TensorEntry]) -> Void) throws(CheckpointError) {
        for entry in entries where entry.type == .f8e4m3 && entry.name.hasSuffix(".weight") {
            var used = [entry]
            keepUsed(&used)
            guard !used.isEmpty else { continue }
            throw .tensor(
                file: files[entry.fileIndex].name, name: entry.name,
                expected: "FP8 scales in a weight_scale_inv or weight_scale tensor", found: "none")
        }
    }
}

extension StoredScales.Block {
    /// Reads the scale at a byte offset in a file.
    func scale(in file: Region, at offset: Int) -> Float {
        switch type {
        case .f32: Float(bitPattern: file.integer(UInt32.self, at: offset))
        case .bf16: Float(bitPattern: UInt32(file.integer(UInt16.self, at: offset)) << 16)
        case .f16: float(halfBits: file.integer(UInt16.self, at: offset))
        default:
            Float(
                sign: .plus, exponent: Int(file.integer(UInt8.self, at: offset)) - 127,
                significand: 1)
        }
    }

    /// Returns the index of the block scale for an FP8 matrix's element at offset `place`, and the
    /// number of consecutive elements from there that share the scale.
    func scale(at place: Int) -> (index: Int, count: Int) {
        let (row, column) = place.quotientAndRemainder(dividingBy: matrixColumnCount)
        let countInRow = (matrixColumnCount + columnCount - 1) / columnCount
        let index = row / rowCount * countInRow + column / columnCount
        let end = min((column / columnCount + 1) * columnCount, matrixColumnCount)
        return (index, end - column)
    }
}

/// The Float32 values of the 256 bit patterns of FP8 (E4M3).
let eightBitFloats: [Float] = (0..<256).map { bits in
    let (exponent, fraction) = (bits >> 3 & 15, Float(bits & 7))
    let sign: Float = bits < 128 ? 1 : -1
    if bits & 127 == 127 { return .nan }
    // Subnormal: units of 2^-9.
    if exponent == 0 { return sign * fraction * 0x1p-9 }
    return sign * (1 + fraction / 8) * Float(sign: .plus, exponent: exponent - 7, significand: 1)
}
