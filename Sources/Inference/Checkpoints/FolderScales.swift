/// Support for FP8 matrices (OCP 8-bit Floating Point 1.0, E4M3), as published by DeepSeek, MiniMax
/// and Mistral. Each block of a matrix has a scale, stored in a separate tensor.
extension FolderTensors {
    private static let scaleEnd = "_scale_inv"

    /// Attaches scales to FP8 matrices, which then appear as Float32. `block` is a block's row and
    /// column count, or nil if each matrix has a single scale.
    mutating func joinScales(block: [Int]?) throws(CheckpointError) {
        var scales: [String: TensorEntry] = [:]
        for entry in entries where entry.name.hasSuffix(Self.scaleEnd) {
            scales[entry.name.replacingEnd(Self.scaleEnd, by: "")] = entry
        }
        // Activation scales are dropped too, because activations are not quantized to FP8.
        entries.removeAll {
            $0.name.hasSuffix(Self.scaleEnd) || $0.name.hasSuffix("activation_scale")
        }
        for index in entries.indices where entries[index].type == .f8e4m3 {
            let entry = entries[index]
            guard let own = scales[entry.name] else { continue }
            let size = block ?? entry.shape
            guard entry.shape.count == 2, size.count == 2, size[0] > 0, size[1] > 0 else {
                throw wrong(entry, "a matrix in blocks of two dimensions")
            }
            let shape = zip(entry.shape, size).map { ($0 + $1 - 1) / $1 }
            guard own.shape.reduce(1, *) == shape.reduce(1, *), [.f32, .bf16].contains(own.type)
            else { throw wrong(own, "scales of shape \(shape)") }
            entries[index].type = .f32
            entries[index].scales = StoredScales(
                fileIndex: own.fileIndex, byteRange: own.byteRange,
                block: .init(
                    type: own.type, rowCount: size[0], columnCount: size[1],
                    matrixColumnCount: entry.columnCount))
        }
    }
}

extension StoredScales.Block {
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
