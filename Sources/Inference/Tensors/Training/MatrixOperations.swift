import CKernels
package import Primitives

/// Weight matrices that share an input and are not trained. Their outputs follow each other, and so
/// do their biases.
package struct FrozenProjection: Sendable {
    let matrices: [PanelMatrix]
    let biases: [FloatVector]

    package init(matrices: [PanelMatrix], biases: [FloatVector]) {
        self.matrices = matrices
        self.biases = biases
    }
}

/// The operations that the forward and backward passes of training are made of. They run on the
/// calling thread. Once the pool is abandoned, the matmuls return early and leave wrong values.
///
/// Each one checks the sizes of its operands before it passes their rows to a kernel.
package final class MatrixOperations {
    /// The number of outputs and inputs of a frozen matrix that are dequantized at once. The block
    /// stays in L2, and the padding keeps its rows in different cache sets.
    private static let block = (outputCount: 128, inputCount: 256, padding: 16)

    private let kernels: Kernels
    private let pool: any ParallelFor
    private var scratch: ProductScratch
    private let unpacked = FloatMatrix(block.outputCount, block.inputCount + block.padding)

    package init(kernels: Kernels, pool: any ParallelFor, scratch: consuming ProductScratch) {
        self.kernels = kernels
        self.pool = pool
        self.scratch = scratch
    }

    /// Waits while the work is paused, which a pool does before it runs a part. Returns whether the
    /// work is still wanted.
    package func mayGoOn() -> Bool {
        pool.run(partCount: 1) { _ in }
        return !pool.isAbandoned
    }

    // MARK: matmuls

    /// y = x w, or y += x w. If `isTransposed`, the transpose of `x` takes its place.
    package func multiply(
        _ x: FloatMatrix, isTransposed: Bool = false, _ w: FloatMatrix, into y: FloatMatrix,
        accumulates: Bool = false
    ) {
        let (rowCount, inputCount) =
            isTransposed ? (x.columnCount, x.rowCount) : (x.rowCount, x.columnCount)
        precondition(rowCount == y.rowCount && inputCount == w.rowCount)
        precondition(w.columnCount == y.columnCount)
        let (stride, step) = isTransposed ? (1, x.stride) : (x.stride, 1)
        for inputs in (0..<inputCount).parts(of: Self.block.outputCount) where mayGoOn() {
            var product = unsafe bored_float_product(
                row_count: rowCount, input_count: inputs.count, output_count: y.columnCount,
                x: x.row(0) + inputs.lowerBound * step, x_stride: stride, x_step: step,
                w: w.row(inputs.lowerBound), w_stride: w.stride, y: y.row(0), y_stride: y.stride,
                accumulates: accumulates || inputs.lowerBound > 0 ? 1 : 0)
            unsafe bored_multiply_floats(kernels.code, &product)
        }
    }

    /// Applies frozen matrices and their biases, as inference does. `x` and `y` must be in
    /// different allocations.
    package func project(_ x: FloatMatrix, by frozen: FrozenProjection, into y: FloatMatrix) {
        var first = 0
        for matrix in frozen.matrices {
            let own = y.columns(first..<first + matrix.outputCount)
            kernels.multiply(
                matrix, by: x.storage.buffer, inputLayout: x.layout, rowCount: x.rowCount,
                into: &y.storage.buffer, outputLayout: own.layout, scratch: &scratch, pool: pool)
            first += matrix.outputCount
        }
        first = 0
        for bias in frozen.biases {
            let own = y.columns(first..<first + bias.count)
            kernels.add(bias: bias, to: &y.storage.buffer, layout: own.layout, rowCount: y.rowCount)
            first += bias.count
        }
    }

    /// Computes the gradient of a frozen projection's input from that of its output. The weights
    /// are dequantized a block at a time, so no transposed copy of the model is needed.
    package func projectBack(_ dy: FloatMatrix, by frozen: FrozenProjection, into dx: FloatMatrix) {
        for inputs in (0..<dx.columnCount).parts(of: Self.block.inputCount) {
            var first = 0
            for matrix in frozen.matrices {
                let own = dy.columns(first..<first + matrix.outputCount)
                for outputs in (0..<matrix.outputCount).parts(of: Self.block.outputCount) {
                    guard !pool.isAbandoned else { return }
                    multiply(
                        own.columns(outputs), unpack(matrix, outputs, inputs),
                        into: dx.columns(inputs), accumulates: first + outputs.lowerBound > 0)
                }
                first += matrix.outputCount
            }
        }
    }

    private func unpack(_ matrix: PanelMatrix, _ outputs: Range<Int>, _ inputs: Range<Int>)
        -> FloatMatrix
    {
        precondition(inputs.upperBound <= matrix.inputCount)
        for row in Swift.stride(from: 0, to: outputs.count, by: PanelMatrix.panelWidth) {
            let panel = (outputs.lowerBound + row) / PanelMatrix.panelWidth
            unsafe bored_unpack_panel(
                kernels.code, matrix.format.code, matrix.base + panel * matrix.panelByteCount,
                inputs.lowerBound, inputs.count, unpacked.row(row), unpacked.stride)
        }
        return unpacked.rows(0..<outputs.count).columns(0..<inputs.count)
    }

    // MARK: elementwise and row by row

    /// Writes the embedding of each token to its row.
    package func embed(_ ids: ArraySlice<Int>, _ table: PanelMatrix, into y: FloatMatrix) {
        precondition(ids.count == y.rowCount && table.inputCount == y.columnCount)
        for (row, id) in ids.enumerated() {
            kernels.copyRow(
                id, of: table, into: &y.storage.buffer, at: y.layout.advanced(by: row).offset)
        }
    }

    /// Applies RoPE to the heads of a sequence that starts at position 0.
    package func rotate(_ x: FloatMatrix, headSize: Int, by table: RotaryTable) {
        kernels.rotate(
            &x.storage.buffer, layout: x.layout, rowCount: x.rowCount,
            headCount: x.columnCount / headSize, headSize: headSize, firstPosition: 0, table: table)
    }

    package func transpose(_ x: FloatMatrix, into y: FloatMatrix) {
        precondition(x.rowCount == y.columnCount && x.columnCount == y.rowCount)
        unsafe bored_transpose(x.row(0), x.stride, x.rowCount, x.columnCount, y.row(0), y.stride)
    }

    /// z = x + y
    package func add(_ x: FloatMatrix, _ y: FloatMatrix, into z: FloatMatrix) {
        precondition(x.hasSize(of: z) && y.hasSize(of: z))
        for row in 0..<z.rowCount {
            unsafe bored_sum(x.row(row), y.row(row), z.columnCount, z.row(row))
        }
    }

    package func scale(_ x: FloatMatrix, by factor: Float) {
        guard factor != 1 else { return }
        for row in 0..<x.rowCount { unsafe bored_scale(factor, x.columnCount, x.row(row)) }
    }

    package func softCap(_ x: FloatMatrix, at cap: Float) {
        for row in 0..<x.rowCount {
            unsafe bored_soft_cap(kernels.code, x.row(row), cap, x.columnCount, x.row(row))
        }
    }

    /// Turns the gradient of `softCap`'s output `y` into that of its input.
    package func softCapBack(_ y: FloatMatrix, at cap: Float, _ dy: FloatMatrix) {
        precondition(y.hasSize(of: dy))
        for row in 0..<y.rowCount {
            unsafe bored_soft_cap_gradient(y.row(row), cap, y.columnCount, dy.row(row))
        }
    }

    /// Applies RMSNorm to each row or, if the weights are narrower, to each of its heads.
    package func norm(_ x: FloatMatrix, _ weight: FloatVector, epsilon: Float, into y: FloatMatrix)
    {
        precondition(x.hasSize(of: y) && x.columnCount % weight.count == 0)
        for row in 0..<x.rowCount {
            for first in Swift.stride(from: 0, to: x.columnCount, by: weight.count) {
                unsafe bored_rms_norm(
                    kernels.code, x.row(row) + first, weight.base, epsilon, weight.count,
                    y.row(row) + first)
            }
        }
    }

    /// Turns the gradient of `norm`'s output into that of its input `x`.
    package func normBack(
        _ x: FloatMatrix, _ weight: FloatVector, epsilon: Float, _ dy: FloatMatrix
    ) {
        precondition(x.hasSize(of: dy) && x.columnCount % weight.count == 0)
        for row in 0..<x.rowCount {
            for first in Swift.stride(from: 0, to: x.columnCount, by: weight.count) {
                unsafe bored_rms_norm_gradient(
                    x.row(row) + first, weight.base, epsilon, weight.count, dy.row(row) + first)
            }
        }
    }

    /// y = activation(gate) * up, where each row of `x` has the gate values and then the up values.
    package func gate(_ activation: Activation, _ x: FloatMatrix, into y: FloatMatrix) {
        let width = y.columnCount
        precondition(x.rowCount == y.rowCount && x.columnCount == 2 * width)
        for row in 0..<y.rowCount where mayGoOn() {
            unsafe bored_activate(
                kernels.code, activation.code, x.row(row), x.row(row) + width, width,
                y.row(row))
        }
    }

    /// Replaces the input of `gate` with its gradient, for SiLU or GELU's tanh approximation.
    package func gateBack(_ activation: Activation, _ x: FloatMatrix, _ dy: FloatMatrix) {
        let width = dy.columnCount
        precondition(x.rowCount == dy.rowCount && x.columnCount == 2 * width)
        precondition(activation == .silu || activation == .geluTanh)
        let kernel = unsafe activation == .silu ? bored_swiglu_gradient : bored_geglu_gradient
        for row in 0..<x.rowCount where mayGoOn() {
            unsafe kernel(kernels.code, dy.row(row), width, x.row(row), x.row(row) + width)
        }
    }

    /// Replaces some columns of a row with the softmax of their scaled values, and the others with
    /// zeros. Returns the largest scaled value and the denominator.
    @discardableResult
    package func softmax(_ x: FloatMatrix, row: Int, over columns: Range<Int>, scale: Float)
        -> (highest: Float, sum: Float)
    {
        precondition(!columns.isEmpty)
        clear(x, row: row, outside: columns)
        let result = unsafe bored_softmax(
            kernels.code, scale, columns.count, x.row(row) + columns.lowerBound)
        return (result.highest, result.sum)
    }

    /// Turns a row of the gradient of `softmax`'s output `y` into that of its input.
    package func softmaxBack(
        _ y: FloatMatrix, row: Int, over columns: Range<Int>, scale: Float, _ dy: FloatMatrix
    ) {
        precondition(y.hasSize(of: dy))
        clear(dy, row: row, outside: columns)
        unsafe bored_softmax_gradient(
            y.row(row) + columns.lowerBound, scale, columns.count, dy.row(row) + columns.lowerBound)
    }

    private func clear(_ x: FloatMatrix, row: Int, outside columns: Range<Int>) {
        precondition(columns.lowerBound >= 0 && columns.upperBound <= x.columnCount)
        unsafe x.row(row).update(repeating: 0, count: columns.lowerBound)
        unsafe (x.row(row) + columns.upperBound).update(
            repeating: 0, count: x.columnCount - columns.upperBound)
    }
}
