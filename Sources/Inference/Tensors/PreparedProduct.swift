import CKernels
public import Primitives

/// Other computers that compute some outputs of this one's matmuls. Every output is still computed
/// whole, by one kernel, so no bit changes.
public protocol TensorGroup: AnyObject, Sendable {
    /// Whether there is anyone to share with. It is cheap enough to ask before every matmul.
    var hasHelpers: Bool { get }

    /// Runs matmuls together with the helpers. Returns false if the caller has to run them instead.
    func multiply(count: Int, pool: any ParallelFor, product: (Int) -> PreparedProduct) -> Bool

    /// Whether a helper has been caught with a wrong result since the last call, so that its
    /// earlier results are in doubt.
    func takeDoubt() -> Bool
}

/// A matmul whose input has been quantized if its weights are, so that it can be handed to a GPU or
/// to other computers. Its pointers are valid only during the call that runs it.
@safe public struct PreparedProduct: Sendable {
    /// The second half of a feed-forward network's gated input: the outputs are then
    /// activation(matrix x) * (up x). They are only ever quantized, so they travel in 8 bits.
    @safe public struct Gating: Sendable {
        public var up: PanelMatrix
        public let activation: Activation
        let level: CInt
        /// Room for the up projection's outputs, laid out like the matmul's own.
        nonisolated(unsafe) var spare: UnsafeMutablePointer<Float>
    }

    public let matrix: PanelMatrix
    public internal(set) var gating: Gating?
    public let rowCount: Int
    nonisolated(unsafe) var product: bored_product

    init(_ matrix: PanelMatrix, _ product: bored_product) {
        unsafe self.product = product
        self.matrix = matrix
        rowCount = unsafe product.row_count
    }

    /// The size in memory of one token's input: Float32 values, or 8-bit groups if the weights are
    /// quantized.
    public var rowByteCount: Int {
        matrix.format.isQuantized
            ? matrix.inputCount / Int(BORED_GROUP) * MemoryLayout<bored_input_group>.stride
            : 4 * matrix.inputCount
    }

    public func row(_ index: Int) -> UnsafeRawPointer {
        if !matrix.format.isQuantized {
            return unsafe UnsafeRawPointer(product.x + index * product.x_stride)
        }
        return unsafe UnsafeRawPointer(product.groups + index * product.group_stride)
    }

    public func results(ofRow index: Int) -> UnsafeMutablePointer<Float> {
        unsafe product.y + index * product.y_stride
    }

    /// The matmul that computes only some of this one's panels, in place.
    public func slice(panels: Range<Int>) -> PreparedProduct {
        let part = matrix.slice(panels: panels)
        var product = unsafe product
        unsafe product.panels = part.base
        unsafe (product.panel_end, product.output_count) = (part.panelCount, part.outputCount)
        unsafe product.y += panels.lowerBound * PanelMatrix.panelWidth
        var slice = unsafe PreparedProduct(part, product)
        guard var gating else { return slice }
        gating.up = gating.up.slice(panels: panels)
        unsafe gating.spare += panels.lowerBound * PanelMatrix.panelWidth
        slice.gating = gating
        return slice
    }
}

// MARK: results on the wire

extension PreparedProduct {
    /// The size on the wire of one panel's outputs for one row.
    private var packedPanelByteCount: Int {
        gating == nil ? 4 * PanelMatrix.panelWidth : Int(BORED_PACKED_GROUP)
    }

    /// One panel's outputs for one row. A matrix's last panel may have fewer than 32.
    private func outputs(panel: Int, row: Int) -> (base: UnsafeMutablePointer<Float>, count: Int) {
        precondition((0..<matrix.panelCount).contains(panel) && (0..<rowCount).contains(row))
        let first = panel * PanelMatrix.panelWidth
        return unsafe (
            results(ofRow: row) + first, min(PanelMatrix.panelWidth, matrix.outputCount - first)
        )
    }

    /// Writes a panel's outputs for one row to `bytes`: 32 Float32 values, padded with zeros, or
    /// 8-bit ones if the matmul is gated.
    public func load(panel: Int, row: Int, into bytes: inout [UInt8], at offset: Int) {
        let source = unsafe outputs(panel: panel, row: row)
        let (count, size) = unsafe (4 * source.count, packedPanelByteCount)
        precondition(offset >= 0 && offset + size <= bytes.count)
        unsafe bytes.withUnsafeMutableBytes { all in
            guard let target = unsafe all.baseAddress?.advanced(by: offset) else { return }
            if let gating { return unsafe bored_pack_rounded(gating.level, source.base, target) }
            unsafe target.copyMemory(from: source.base, byteCount: count)
            unsafe (target + count).initializeMemory(
                as: UInt8.self, repeating: 0, count: size - count)
        }
    }

    /// Sets a panel's outputs for one row from what `load` wrote.
    public func store(panel: Int, row: Int, _ bytes: Span<UInt8>) {
        let target = unsafe outputs(panel: panel, row: row)
        precondition(bytes.count == packedPanelByteCount)
        unsafe bytes.withUnsafeBytes { bytes in
            guard let source = bytes.baseAddress else { return }
            guard gating == nil else { return unsafe bored_unpack_rounded(source, target.base) }
            unsafe UnsafeMutableRawPointer(target.base).copyMemory(
                from: source, byteCount: 4 * target.count)
        }
    }

    /// Whether two things that `load` wrote for the same outputs agree. CPUs differ in the bits of
    /// NaN, so any NaN matches any other.
    public func agree(_ one: [UInt8], _ other: [UInt8]) -> Bool {
        func float(_ bytes: [UInt8], at offset: Int) -> Float {
            Float(bitPattern: (0..<4).reduce(0) { $0 | UInt32(bytes[offset + $1]) << (8 * $1) })
        }
        for offset in stride(from: 0, to: packedPanelByteCount, by: 4) {
            let (x, y) = (float(one, at: offset), float(other, at: offset))
            guard x.bitPattern == y.bitPattern || gating == nil && x.isNaN && y.isNaN else {
                return false
            }
        }
        return true
    }
}

// MARK: inputs on the wire

extension PanelMatrix {
    /// Whether this up projection and a gate can be shared as one matmul.
    public func canBeGated(by gate: PanelMatrix) -> Bool {
        bytes === gate.bytes && format == gate.format && inputCount == gate.inputCount
            && outputCount == gate.outputCount && outputCount % Self.panelWidth == 0
    }

    /// The size on the wire of one row of a matmul's input: Float32 values, or 32 quants and a
    /// scale for each group if the weights are quantized.
    public var packedRowByteCount: Int {
        format.isQuantized
            ? inputCount / Int(BORED_GROUP) * Int(BORED_PACKED_GROUP) : 4 * inputCount
    }
}

extension PreparedProduct {
    public func hasSameInput(as other: PreparedProduct) -> Bool {
        rowCount == other.rowCount && matrix.inputCount == other.matrix.inputCount
            && matrix.format.isQuantized == other.matrix.format.isQuantized
            && (0..<min(2, rowCount)).allSatisfy { unsafe row($0) == other.row($0) }
    }

    public func packInput(into bytes: inout [UInt8], at offset: Int) {
        let size = matrix.packedRowByteCount
        precondition(offset >= 0 && offset + rowCount * size <= bytes.count)
        unsafe bytes.withUnsafeMutableBytes { bytes in
            guard let base = bytes.baseAddress else { return }
            for index in 0..<rowCount {
                let target = unsafe base + offset + index * size
                if matrix.format.isQuantized {
                    unsafe bored_pack_groups(
                        product.groups + index * product.group_stride, matrix.inputCount, target)
                } else {
                    unsafe target.copyMemory(from: row(index), byteCount: size)
                }
            }
        }
    }
}
