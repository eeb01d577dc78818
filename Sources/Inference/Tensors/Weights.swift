import CKernels
public import Primitives

/// Immutable, 64-byte aligned memory for weights, shared by views. It is either a mapped file or an
/// owned allocation that requests huge pages.
@safe public final class WeightBytes: Sendable {
    // Written only before `init` returns unless it is reused, and freed only in `deinit`.
    nonisolated(unsafe) let base: UnsafeRawPointer
    public let byteCount: Int
    /// The object that keeps externally owned weight memory alive, such as a file mapping. Nil if
    /// the memory was allocated here.
    public let owner: (any AnyObject & Sendable)?
    /// Whether other weights take the place of these from time to time, so that no copy may be
    /// kept.
    let isReused: Bool
    /// The hash of the model's piece that these bytes are, if they come from the store.
    public let root: Digest?

    /// Allocates memory that its user refills between matmuls, through `reusedBase`.
    public convenience init(reusedByteCount: Int) {
        self.init(byteCount: reusedByteCount, isReused: true) { _ in }
    }

    public var reusedBase: UnsafeMutableRawPointer {
        precondition(isReused)
        return unsafe UnsafeMutableRawPointer(mutating: base)
    }

    /// Allocates zeroed memory for weights and initializes it with `fill`, rethrowing any error.
    public init<Failure: Error>(
        byteCount: Int, isReused: Bool = false, fill: (inout MutableRawSpan) throws(Failure) -> Void
    ) throws(Failure) {
        precondition(byteCount >= 0)
        guard let memory = unsafe bored_allocate(byteCount) else {
            fatalError("out of memory allocating \(byteCount) bytes for weights")
        }
        unsafe base = UnsafeRawPointer(memory)
        self.byteCount = byteCount
        (owner, root) = (nil, nil)
        self.isReused = isReused
        var span = unsafe MutableRawSpan(_unsafeStart: memory, byteCount: byteCount)
        try fill(&span)
    }

    public convenience init(copying bytes: [UInt8]) {
        self.init(byteCount: bytes.count) { span in span.write(bytes, at: 0) }
    }

    /// Wraps externally owned weights, such as a mapped file. While `owner` lives, the memory must
    /// neither move nor change, and must be readable up to the next multiple of 64 bytes. Traps
    /// unless `base` is 64-byte aligned.
    @unsafe
    public init(
        owner: any AnyObject & Sendable, base: UnsafeRawPointer, byteCount: Int, root: Digest? = nil
    ) {
        precondition(byteCount >= 0 && Int(bitPattern: base) % 64 == 0)
        unsafe self.base = base
        self.byteCount = byteCount
        (self.owner, self.root) = (owner, root)
        isReused = false
    }

    deinit {
        // Allocated by `init`.
        if owner == nil { unsafe bored_free(UnsafeMutableRawPointer(mutating: base), byteCount) }
    }

    /// Copies a range of the weight memory into an array. Intended for headers and other small
    /// sections.
    public func bytes(in range: Range<Int>) -> [UInt8] {
        precondition(range.lowerBound >= 0 && range.upperBound <= byteCount)
        // In bounds as checked above, and the memory is immutable.
        return unsafe Array(
            UnsafeRawBufferPointer(start: base + range.lowerBound, count: range.count))
    }
}

extension MutableRawSpan {
    /// Copies `bytes` into this memory span at `byteOffset`. Traps if they don't fit.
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
/// 32 rows (see `exact-1` in docs/specs/arithmetic.md).
@safe public struct PanelMatrix: Sendable {
    public static let panelWidth = Int(BORED_PANEL_WIDTH)

    public let outputCount: Int
    public let inputCount: Int
    public let format: WeightFormat
    /// Whether the matrix belongs to a routed expert, so that most tokens don't read it.
    public var isRouted = false
    public let bytes: WeightBytes
    let byteOffset: Int

    /// Creates a view of a packed weight matrix. Traps unless the offset is a multiple of 64 and
    /// the whole matrix lies inside `bytes`.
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

    /// Where the matrix lies in `bytes`.
    public var byteRange: Range<Int> { byteOffset..<byteOffset + panelCount * panelByteCount }

    /// Returns the same matrix in a copy of its bytes, which starts `distance` bytes further on.
    public func moved(to bytes: WeightBytes, by distance: Int) -> PanelMatrix {
        PanelMatrix(
            bytes: bytes, byteOffset: byteOffset + distance, outputCount: outputCount,
            inputCount: inputCount, format: format)
    }

    /// Returns the matrix of some consecutive panels. Traps if there are none or they are missing.
    public func slice(panels: Range<Int>) -> PanelMatrix {
        precondition(panels.lowerBound >= 0 && panels.upperBound <= panelCount)
        let end = min(outputCount, panels.upperBound * Self.panelWidth)
        return PanelMatrix(
            bytes: bytes, byteOffset: byteOffset + panels.lowerBound * panelByteCount,
            outputCount: end - panels.lowerBound * Self.panelWidth, inputCount: inputCount,
            format: format)
    }

    public var panelCount: Int { (outputCount + Self.panelWidth - 1) / Self.panelWidth }
    public var panelByteCount: Int { bored_panel_bytes(format.code, inputCount) }

    /// The size of a weight matrix packed for the matmul kernels, always a multiple of 64 bytes.
    /// Traps unless the format can represent rows of `inputCount` elements.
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

    /// Packs a row-major Float16 matrix into little-endian panels of 32 rows, the layout that model
    /// pieces store and the matmul kernels read.
    public static func pack(rows: [UInt16], outputCount: Int, inputCount: Int) -> [UInt8] {
        unsafe rows.withUnsafeBytes {
            unsafe pack(
                $0, outputCount: outputCount, inputCount: inputCount, format: .float16)
        }
    }

    /// Packs a checkpoint's row-major matrix, either GGML blocks or little-endian Float16, into the
    /// panels of 32 rows that the matmul kernels read.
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

    /// Creates a view of a Float32 weight vector. Traps unless the offset is a multiple of 4 and
    /// `count` floats lie inside `bytes`.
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
