import CKernels
public import Primitives

extension Kernels {
    /// Rounds tokens' activations in place to a format such as bfloat16 or 8-bit. Each token's row
    /// has `width` elements.
    public func round(
        _ x: inout FloatBuffer, rows: Range<Int>, width: Int, to format: ActivationFormat
    ) {
        precondition(rows.lowerBound >= 0 && width > 0 && rows.upperBound * width <= x.count)
        for row in rows {
            // In bounds: checked above.
            switch format {
            case .f32: return
            case .bf16: unsafe bored_round_bf16(width, x.base + row * width)
            case .q8: unsafe bored_round_q8(width, x.base + row * width)
            }
        }
    }
}
