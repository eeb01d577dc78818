import CKernels

/// Immutable, 64-byte aligned memory for weights, shared by views. It is either a mapped file or an
/// owned allocation that requests huge pages.
@safe public final class WeightBytes: Sendable {
    // Written only before `init` returns, freed only in `deinit`: sharing it is safe.
    nonisolated(unsafe) let base: UnsafeRawPointer
    public let byteCount: Int
    /// Keeps externally owned memory alive, or nil if this object owns the memory.
    public let owner: (any AnyObject & Sendable)?

    /// Allocates zeroed memory and initializes it with `fill`, rethrowing any error.
    public init<Failure: Error>(
        byteCount: Int, fill: (inout MutableRawSpan) throws(Failure) -> Void
    ) throws(Failure) {
        precondition(byteCount >= 0)
        guard let memory = unsafe bored_allocate(byteCount) else {
            fatalError("out of memory allocating \(byteCount) bytes for weights")
        }
        unsafe base = UnsafeRawPointer(memory)
        self.byteCount = byteCount
        owner = nil
        var span = unsafe MutableRawSpan(_unsafeStart: memory, byteCount: byteCount)
        try fill(&span)
    }

    public convenience init(copying bytes: [UInt8]) {
        self.init(byteCount: bytes.count) { span in span.write(bytes, at: 0) }
    }

    /// Wraps externally owned memory. While `owner` lives, the memory must neither move nor change,
    /// and must be readable up to the next multiple of 64 bytes. Traps unless `base` is 64-byte
    /// aligned.
    @unsafe
    public init(owner: any AnyObject & Sendable, base: UnsafeRawPointer, byteCount: Int) {
        precondition(byteCount >= 0 && Int(bitPattern: base) % 64 == 0)
        unsafe self.base = base
        self.byteCount = byteCount
        self.owner = owner
    }

    deinit {
        // Allocated by `init`.
        if owner == nil { unsafe bored_free(UnsafeMutableRawPointer(mutating: base), byteCount) }
    }

    /// Copies the bytes in `range`. Intended for headers and other small sections.
    public func bytes(in range: Range<Int>) -> [UInt8] {
        precondition(range.lowerBound >= 0 && range.upperBound <= byteCount)
        // In bounds as checked above, and the memory is immutable.
        return unsafe Array(
            UnsafeRawBufferPointer(start: base + range.lowerBound, count: range.count))
    }
}

extension MutableRawSpan {
    /// Copies `bytes` to `byteOffset`. Traps if they don't fit.
    public mutating func write(_ bytes: [UInt8], at byteOffset: Int) {
        precondition(byteOffset >= 0 && bytes.count <= byteCount - byteOffset)
        unsafe withUnsafeMutableBytes { target in
            unsafe bytes.withUnsafeBytes { source in
                guard let first = source.baseAddress, let base = target.baseAddress else { return }
                // Inside the span: checked above.
                unsafe (base + byteOffset).copyMemory(from: first, byteCount: source.count)
            }
        }
    }
}

/// A view of a weight matrix with `outputCount` rows of `inputCount` elements, packed in panels of
/// 32 rows (see `exact-1` in Protocol.md).
@safe public struct PanelMatrix: Sendable {
    public static let panelWidth = Int(BORED_PANEL_WIDTH)

    public let outputCount: Int
    public let inputCount: Int
    public let format: WeightFormat
    public let bytes: WeightBytes
    let byteOffset: Int

    /// Traps unless the offset is a multiple of 64 and the whole matrix lies inside `bytes`.
    public init(
        bytes: WeightBytes, byteOffset: Int, outputCount: Int, inputCount: Int,
        format: WeightFormat = .float16
    ) {
        let byteCount = Self.byteCount(
            outputCount: outputCount, inputCount: inputCount, format: format)
        precondition(byteOffset >= 0 && byteOffset % 64 == 0)
        precondition(byteCount <= bytes.byteCount && byteOffset <= bytes.byteCount - byteCount)
        self.bytes = bytes
        self.byteOffset = byteOffset
        self.outputCount = outputCount
        self.inputCount = inputCount
        self.format = format
    }

    public var panelCount: Int { (outputCount + Self.panelWidth - 1) / Self.panelWidth }
    public var panelByteCount: Int { bored_panel_bytes(format.code, inputCount) }

    /// The packed size of a matrix, always a multiple of 64 bytes. Traps unless the format can
    /// represent rows of `inputCount` elements.
    public static func byteCount(
        outputCount: Int, inputCount: Int, format: WeightFormat = .float16
    ) -> Int {
        precondition(outputCount > 0 && format.holds(inputCount: inputCount))
        return (outputCount + panelWidth - 1) / panelWidth
            * bored_panel_bytes(format.code, inputCount)
    }

    // Inside `bytes`, which this value keeps alive; checked by `init`.
    public var base: UnsafePointer<UInt8> {
        unsafe UnsafePointer((bytes.base + byteOffset).assumingMemoryBound(to: UInt8.self))
    }

    /// Packs row-major Float16 bit patterns into little-endian panels, as stored in a model piece.
    public static func pack(rows: [UInt16], outputCount: Int, inputCount: Int) -> [UInt8] {
        unsafe rows.withUnsafeBytes {
            unsafe pack(
                $0, outputCount: outputCount, inputCount: inputCount, format: .float16)
        }
    }

    /// Packs row-major checkpoint data, either GGML blocks or little-endian Float16, into panels.
    public static func pack(
        bytes rows: [UInt8], outputCount: Int, inputCount: Int, format: WeightFormat
    ) -> [UInt8] {
        unsafe rows.withUnsafeBytes {
            unsafe pack($0, outputCount: outputCount, inputCount: inputCount, format: format)
        }
    }

    private static func pack(
        _ rows: UnsafeRawBufferPointer, outputCount: Int, inputCount: Int, format: WeightFormat
    ) -> [UInt8] {
        let byteCount = byteCount(
            outputCount: outputCount, inputCount: inputCount, format: format)
        precondition(rows.count == outputCount * format.rowByteCount(inputCount: inputCount))
        var panels = [UInt8](repeating: 0, count: byteCount)
        // Both buffers have the sizes that the counts imply. Padding stays zero.
        unsafe bored_pack(
            format.code, rows.baseAddress, 0, outputCount, inputCount, &panels)
        return panels
    }
}

/// A view of a vector of Float32 weights, such as a norm's.
@safe public struct FloatVector: Sendable {
    public let count: Int
    public let bytes: WeightBytes
    let byteOffset: Int

    /// Traps unless the offset is a multiple of 4 and `count` floats lie inside `bytes`.
    public init(bytes: WeightBytes, byteOffset: Int, count: Int) {
        precondition(count >= 0 && count <= bytes.byteCount / 4)
        precondition(byteOffset >= 0 && byteOffset % 4 == 0)
        precondition(byteOffset <= bytes.byteCount - 4 * count)
        self.bytes = bytes
        self.byteOffset = byteOffset
        self.count = count
    }

    // Inside `bytes`, which this value keeps alive; checked by `init`.
    public var base: UnsafePointer<Float> {
        unsafe UnsafePointer((bytes.base + byteOffset).assumingMemoryBound(to: Float.self))
    }

    public subscript(index: Int) -> Float {
        precondition(index >= 0 && index < count)
        return unsafe base[index]
    }
}

/// The storage format of a weight matrix. All but `float16` are GGML quantization types with their
/// values unchanged. Protocol.md defines each format and its panel layout under `exact-1`.
public enum WeightFormat: UInt8, Sendable, CaseIterable {
    case float16 = 1
    /// GGML's Q8_0: blocks of 32 8-bit integers with a scale.
    case q8
    /// GGML's Q4_0: blocks of 32 4-bit integers with a scale.
    case q4
    /// GGML's Q4_K: 8 groups of 32 4-bit integers, each group with a scale and a minimum.
    case q4K
    /// GGML's Q5_K: like Q4_K, with 5-bit integers.
    case q5K
    /// GGML's Q6_K: 16 groups of 16 6-bit integers, each group with a scale.
    case q6K
    /// GGML's MXFP4: blocks of 32 4-bit floats (E2M1) with a power-of-two scale, as defined by the
    /// Open Compute Project's microscaling formats. Row lengths must be multiples of 64.
    case mxfp4

    /// The name that GGUF tools use.
    public var name: String {
        switch self {
        case .float16: "F16"
        case .q8: "Q8_0"
        case .q4: "Q4_0"
        case .q4K: "Q4_K"
        case .q5K: "Q5_K"
        case .q6K: "Q6_K"
        case .mxfp4: "MXFP4"
        }
    }

    /// The number of weights per block, or per pair of blocks for MXFP4. Row lengths must be
    /// multiples of it.
    public var blockInputCount: Int { bored_block_inputs(code) }
    /// The size of `blockInputCount` weights, which is the same in a checkpoint and in a panel.
    public var blockByteCount: Int { bored_block_bytes(code) }

    /// Whether the format can store rows of `inputCount` elements.
    public func holds(inputCount: Int) -> Bool {
        inputCount > 0 && inputCount % blockInputCount == 0
    }

    /// The size of an unpacked row, as stored in a checkpoint.
    public func rowByteCount(inputCount: Int) -> Int {
        precondition(holds(inputCount: inputCount))
        return inputCount / blockInputCount * blockByteCount
    }

    var code: CInt { CInt(rawValue) - 1 }
}
