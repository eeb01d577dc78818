import CKernels

/// The storage format of a weight matrix: Float16, FP8, or a GGML quantization type with its values
/// unchanged. The formats are the rows of the kernels' table (`weight_formats.h`), and
/// docs/specs/arithmetic.md defines each one under `exact-1`.
public struct WeightFormat: RawRepresentable, Hashable, Sendable, CaseIterable {
    /// The weight format's number in a piece header.
    public let rawValue: UInt8

    public init?(rawValue: UInt8) {
        guard (1...BORED_FORMAT_COUNT).contains(Int(rawValue)) else { return nil }
        self.rawValue = rawValue
    }

    /// Looks up a weight format by its name in GGUF tools, such as `Q4_K`.
    public init?(named name: String) {
        guard let format = Self.byName[name] else { return nil }
        self = format
    }

    init(code: Int) { rawValue = UInt8(code + 1) }

    public static let allCases = (0..<BORED_FORMAT_COUNT).map(WeightFormat.init(code:))
    private static let byName = Dictionary(uniqueKeysWithValues: allCases.map { ($0.name, $0) })

    public static var float16: WeightFormat { .init(code: BORED_FLOAT16) }
    public static var float8: WeightFormat { .init(code: BORED_F8_E4M3) }
    public static var q8: WeightFormat { .init(code: BORED_Q8_0) }
    public static var q4: WeightFormat { .init(code: BORED_Q4_0) }
    public static var q4K: WeightFormat { .init(code: BORED_Q4_K) }
    public static var q5K: WeightFormat { .init(code: BORED_Q5_K) }
    public static var q6K: WeightFormat { .init(code: BORED_Q6_K) }
    public static var mxfp4: WeightFormat { .init(code: BORED_MXFP4) }
    public static var nvfp4: WeightFormat { .init(code: BORED_NVFP4) }

    var code: CInt { CInt(rawValue) - 1 }
    private var row: bored_format { bored_describe_format(code) }

    /// The weight format's name in GGUF tools, such as `Q4_K`.
    public var name: String {
        // The name is a C string literal.
        unsafe String(cString: bored_format_name(code))
    }

    /// The number of weights per quantization block, or per pair of blocks for MXFP4. A matrix's
    /// row length must be a multiple of it.
    public var blockInputCount: Int { Int(row.block_inputs) }
    /// The size in bytes of one quantization block, or of a pair for MXFP4. It is the same in a
    /// checkpoint and in a packed matrix.
    public var blockByteCount: Int { Int(row.block_bytes) }

    /// Whether a weight format holds integers, whose matmuls quantize the activations to 8 bits.
    /// False for Float16 and FP8.
    public var isQuantized: Bool { Int(row.traits) & BORED_FLOATS == 0 }

    /// The number of consecutive weights that share a scale in a quantized weight format.
    public var scaleInputCount: Int { Int(row.traits) & BORED_HALF_SCALES == 0 ? 32 : 16 }
    /// Whether a quantized weight format subtracts a minimum from its scaled quants.
    public var hasMinimums: Bool { Int(row.traits) & BORED_MINIMUMS != 0 }

    /// The byte offsets of the Float16 factors in a quantization block: the scale, then the factor
    /// of the minimums if there are any. Empty for FP4 and FP8, whose scales have other types.
    public var factorOffsets: [Int] {
        guard self != .mxfp4, self != .nvfp4, self != .float8 else { return [] }
        return [Int(row.scale_at)] + (hasMinimums ? [Int(row.scale_at) + 2] : [])
    }

    /// Whether a matrix row of `inputCount` weights divides into whole blocks of this weight
    /// format.
    public func holds(inputCount: Int) -> Bool {
        inputCount > 0 && inputCount % blockInputCount == 0
    }

    /// The size in bytes of a matrix row in this weight format, as a checkpoint stores it.
    public func rowByteCount(inputCount: Int) -> Int {
        precondition(holds(inputCount: inputCount))
        return inputCount / blockInputCount * blockByteCount
    }
}

extension WeightFormat: CustomStringConvertible {
    public var description: String { name }
}

// MARK: decoding GGML blocks

extension WeightFormat {
    /// Dequantizes consecutive GGML blocks of this weight format. Traps if the last is incomplete.
    public func values(of blocks: [UInt8]) -> [Float] {
        let (panels, count) = packed(blocks)
        var values = [Float](repeating: 0, count: count * blockInputCount)
        unsafe values.withUnsafeMutableBufferPointer { target in
            guard let base = target.baseAddress else { return }
            // Each call writes one block's values.
            for index in 0..<count {
                unsafe bored_unpack_row(
                    code, panels, blockInputCount, index, base + index * blockInputCount)
            }
        }
        return values
    }

    /// Returns the signed integers that consecutive GGML blocks of this quantized weight format
    /// multiply by their scales. Traps if the last block is incomplete.
    public func quants(of blocks: [UInt8]) -> [Int8] {
        precondition(isQuantized)
        let (panels, count) = packed(blocks)
        var quants = [Int8](repeating: 0, count: blockInputCount)
        var scales = [Float](repeating: 0, count: blockInputCount / 16)
        var minimums = scales
        return (0..<count).flatMap { index in
            // Each array has exactly the length that the kernel writes.
            unsafe bored_stored_quants(
                code, panels, blockInputCount, index, &quants, &scales, &minimums)
            return quants
        }
    }

    /// Packs GGML blocks as a matrix with one block per row, which leaves little padding.
    private func packed(_ blocks: [UInt8]) -> (panels: [UInt8], blockCount: Int) {
        guard !blocks.isEmpty else { return ([], 0) }
        let count = blocks.count / blockByteCount
        let panels = PanelMatrix.pack(
            bytes: blocks, outputCount: count, inputCount: blockInputCount, format: self)
        return (panels, count)
    }
}
