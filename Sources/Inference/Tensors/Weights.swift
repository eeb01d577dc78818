import CKernels

/// Immutable weights memory that views share: 64-byte aligned. It is a mapped file, or memory of
/// its own, with huge pages asked for.
@safe public final class WeightBytes: Sendable {
    // Written only before `init` returns, freed only in `deinit`: sharing it is safe.
    nonisolated(unsafe) let base: UnsafeRawPointer
    public let byteCount: Int
    /// Keeps foreign memory alive; nil where the memory is its own.
    public let owner: (any AnyObject & Sendable)?

    /// Zeroed memory that `fill` writes; what it throws is thrown on.
    public init<Failure: Error>(
        byteCount: Int, fill: (inout MutableRawSpan) throws(Failure) -> Void
    ) throws(Failure) {
        precondition(byteCount >= 0)
        guard let memory = unsafe bored_allocate(byteCount) else {
            fatalError("no memory for \(byteCount) bytes of weights")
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

    /// Memory that somebody else owns. It must stay at its address, unchanged, for as long as
    /// `owner` lives, and can be read up to the next multiple of 64 bytes. Traps unless it is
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

    /// A copy of the bytes of `range`: for headers and other small parts.
    public func bytes(in range: Range<Int>) -> [UInt8] {
        precondition(range.lowerBound >= 0 && range.upperBound <= byteCount)
        // Inside the memory, checked above, and never written again.
        return unsafe Array(
            UnsafeRawBufferPointer(start: base + range.lowerBound, count: range.count))
    }
}

extension MutableRawSpan {
    /// Copies `bytes` to `byteOffset`; traps where they don't fit.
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

/// A matrix of `outputCount` rows of `inputCount` numbers of one format, in panels of 32 rows
/// (Protocol.md, exact-1, "Panels"), inside weights memory.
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

    /// Bytes of such a matrix in panels: always a multiple of 64. Traps unless the format holds
    /// rows of `inputCount` numbers.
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

    /// Panel bytes (little-endian, as in a model piece) of rows given one after the other as
    /// half-precision bits.
    public static func pack(rows: [UInt16], outputCount: Int, inputCount: Int) -> [UInt8] {
        unsafe rows.withUnsafeBytes {
            unsafe pack(
                $0, outputCount: outputCount, inputCount: inputCount, format: .float16)
        }
    }

    /// Panel bytes of rows given one after the other as a checkpoint has them: blocks of GGML, or
    /// little-endian halves.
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
        // Both hold what their counts promise; padding stays zero.
        unsafe bored_pack(
            format.code, rows.baseAddress, 0, outputCount, inputCount, &panels)
        return panels
    }
}

/// Float32 weights (of a norm) inside weights memory.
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

/// How the numbers of a matrix are stored. Protocol.md, "exact-1", gives each one's meaning and its
/// layout in panels; all but the first are GGML's types, kept as they are.
public enum WeightFormat: UInt8, Sendable, CaseIterable {
    case float16 = 1
    /// GGML's Q8_0: 32 whole numbers of 8 bits and a scale.
    case q8
    /// GGML's Q4_0: 32 whole numbers of 4 bits and a scale.
    case q4
    /// GGML's Q4_K: 8 groups of 32 whole numbers of 4 bits, each with a scale and a minimum.
    case q4K
    /// GGML's Q5_K: the same of 5 bits.
    case q5K
    /// GGML's Q6_K: 16 groups of 16 whole numbers of 6 bits, each with a scale.
    case q6K
    /// GGML's MXFP4: 32 floats of 4 bits (E2M1) and a power of two, as the Open Compute Project's
    /// microscaling formats define them. Rows are multiples of 64.
    case mxfp4

    /// As GGUF tools print it.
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

    /// Inputs in one block, of MXFP4 in two: rows have whole ones.
    public var blockInputCount: Int { bored_block_inputs(code) }
    /// Bytes of so many inputs of a row, in a checkpoint and in a panel.
    public var blockByteCount: Int { bored_block_bytes(code) }

    /// Whether the format can store rows of `inputCount` numbers.
    public func holds(inputCount: Int) -> Bool {
        inputCount > 0 && inputCount % blockInputCount == 0
    }

    /// Bytes of a row before it is packed, as a checkpoint has it.
    public func rowByteCount(inputCount: Int) -> Int {
        precondition(holds(inputCount: inputCount))
        return inputCount / blockInputCount * blockByteCount
    }

    var code: CInt { CInt(rawValue) - 1 }
}
