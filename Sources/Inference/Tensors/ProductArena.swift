import CKernels

/// The memory for matmuls whose inputs come from another computer.
@safe public struct ProductArena: ~Copyable {
    private let memory: OwnedMemory
    private var usedByteCount = 0

    public init(byteCount: Int) { memory = OwnedMemory(byteCount: byteCount) }

    /// Frees the memory of all matmuls, which must not be used afterward.
    public mutating func removeAll() { usedByteCount = 0 }

    private mutating func take(_ byteCount: Int) -> UnsafeMutableRawPointer? {
        // Kernels may read up to the end of a cache line.
        let size = (byteCount + 127) / 64 * 64
        guard size <= memory.byteCount - usedByteCount else { return nil }
        usedByteCount += size
        return unsafe memory.base + (usedByteCount - size)
    }

    /// Makes a matmul gated by another with its sizes. Returns nil if the memory is used up.
    public mutating func gate(
        _ product: PreparedProduct, up: PanelMatrix, activation: Activation, kernels: Kernels
    ) -> PreparedProduct? {
        precondition(up.canBeGated(by: product.matrix))
        guard let spare = unsafe take(4 * product.rowCount * up.outputCount) else { return nil }
        var gated = product
        unsafe gated.gating = .init(
            up: up, activation: activation, level: kernels.code,
            spare: spare.assumingMemoryBound(to: Float.self))
        return gated
    }

    /// Prepares a matmul from an input that `packInput` wrote. Returns nil if the input is too
    /// short or the memory is used up.
    ///
    /// - Parameter twin: An earlier matmul with the same packed input, whose copy may be reused.
    public mutating func product(
        _ matrix: PanelMatrix, rowCount: Int, input: Span<UInt8>, twin: PreparedProduct?
    ) -> PreparedProduct? {
        let (size, inputCount) = (matrix.packedRowByteCount, matrix.inputCount)
        guard rowCount * size <= input.count,
            let y = unsafe take(4 * rowCount * matrix.outputCount)
        else { return nil }
        var product = unsafe bored_product(
            format: matrix.format.code, panels: matrix.base, panel_stride: matrix.panelByteCount,
            panel_begin: 0, panel_end: matrix.panelCount, output_count: matrix.outputCount,
            input_count: inputCount, x: twin?.product.x, x_stride: inputCount,
            groups: twin?.product.groups, group_stride: bored_group_stride(inputCount),
            row_count: rowCount, y: y.assumingMemoryBound(to: Float.self),
            y_stride: matrix.outputCount, stream_count: 1, stream_distance: 0)
        let isQuantized = matrix.format.isQuantized
        if let twin, twin.rowCount == rowCount, twin.matrix.inputCount == inputCount,
            twin.matrix.format.isQuantized == isQuantized
        {
            return unsafe PreparedProduct(matrix, product)
        }
        let stride =
            isQuantized ? ProductScratch.byteCount(rowCount: 1, inputCount: inputCount) : size
        guard let rows = unsafe take(rowCount * stride) else { return nil }
        unsafe input.withUnsafeBytes { input in
            guard let base = input.baseAddress else { return }
            guard isQuantized else {
                return unsafe rows.copyMemory(from: base, byteCount: rowCount * size)
            }
            for row in 0..<rowCount {
                unsafe bored_unpack_groups(
                    base + row * size, inputCount,
                    (rows + row * stride).assumingMemoryBound(to: bored_input_group.self))
            }
        }
        // Kernels for quantized weights step through `x` too, but never read it.
        unsafe product.x = UnsafePointer(rows.assumingMemoryBound(to: Float.self))
        if isQuantized {
            unsafe product.x_stride = 0
            unsafe product.groups = UnsafePointer(
                rows.assumingMemoryBound(to: bored_input_group.self))
        }
        return unsafe PreparedProduct(matrix, product)
    }
}
