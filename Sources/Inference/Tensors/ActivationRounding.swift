import CKernels
public import Primitives

extension Kernels {
    /// Rounds tokens' activations in place to a format such as bfloat16 or 8-bit. Each token's row
    /// has `width` elements.
    public func round(
        _ x: inout FloatBuffer, rows: Range<Int>, width: Int, to format: ActivationFormat,
        pool: some ParallelFor = SerialFor()
    ) {
        precondition(rows.lowerBound >= 0 && width > 0 && rows.upperBound * width <= x.count)
        guard format != .f32 else { return }
        // In bounds as checked above, and parts write disjoint rows.
        nonisolated(unsafe) let base = unsafe x.base + rows.lowerBound * width
        pool.share(rowCount: rows.count, rowWork: width) { own in
            for row in own {
                switch format {
                case .f32: break
                case .bf16: unsafe bored_round_bf16(width, base + row * width)
                case .q8: unsafe bored_round_q8(width, base + row * width)
                }
            }
        }
    }
}
