import CKernels
public import Primitives

/// Operations that only vision encoders use.
extension Kernels {
    /// Clamps `width` elements of each row in place. NaN stays NaN, and is no bound.
    public func clamp(
        _ x: inout FloatBuffer, layout: RowLayout, rowCount: Int, width: Int, low: Float,
        high: Float, pool: some ParallelFor
    ) {
        layout.check(rowCount: rowCount, width: width, within: x.count)
        // Here and below, parts write to disjoint rows of memory that outlives them.
        nonisolated(unsafe) let base = unsafe x.base + layout.offset
        pool.share(rowCount: rowCount, rowWork: width) { rows in
            for row in rows {
                let start = unsafe base + row * layout.stride
                var index = 0
                while index < width {
                    let value = unsafe start[index]
                    unsafe start[index] = value < low ? low : value > high ? high : value
                    index += 1
                }
            }
        }
    }

    /// Applies half-split RoPE in place to rows of `headCount` heads, with separate angles for each
    /// row. `angles` has the shape (row, dimension pair, [cosine, sine]).
    public func rotate(
        patches x: inout FloatBuffer, rowCount: Int, headCount: Int, headSize: Int,
        angles: borrowing FloatBuffer, pool: some ParallelFor
    ) {
        let width = headCount * headSize
        RowLayout(stride: width).check(rowCount: rowCount, width: width, within: x.count)
        precondition(headSize % 2 == 0 && rowCount * headSize <= angles.count)
        nonisolated(unsafe) let (base, table) = unsafe (x.base, angles.base)
        pool.share(rowCount: rowCount, rowWork: width) { rows in
            for row in rows {
                for head in 0..<headCount {
                    unsafe bored_rotate_halves(
                        base + row * width + head * headSize, table + row * headSize, headSize / 2)
                }
            }
        }
    }
}
