import CKernels
public import Primitives

/// The operations around attention with relative positions (docs/specs/arithmetic.md).
extension Kernels {
    /// Multiplies each head by any `scales`, which span all heads, and then shortens it to an L2
    /// norm of at most `limit`.
    public func clip(
        heads x: inout FloatBuffer, layout: RowLayout, rowCount: Int, headCount: Int, headSize: Int,
        scales: FloatVector?, limit: Float
    ) {
        let width = headCount * headSize
        layout.check(rowCount: rowCount, width: width, within: x.count)
        precondition((scales?.count ?? width) == width)
        for row in 0..<rowCount {
            // In bounds: checked above.
            let start = unsafe x.base + layout.advanced(by: row).offset
            if let factors = unsafe scales?.base {
                for index in 0..<width { unsafe start[index] = start[index] * factors[index] }
            }
            for head in 0..<headCount {
                let own = unsafe start + head * headSize
                let factor = unsafe limit / (bored_dot(own, own, headSize).squareRoot() + 1e-6)
                if factor < 1 { unsafe bored_scale(factor, headSize, own) }
            }
        }
    }

    /// Adds a causal depthwise convolution of rows to them, and scales each sum to unit variance.
    ///
    /// - Parameters:
    ///   - joined: the rows that precede the first one, followed by a copy of the rows in `x`.
    ///   - weights: `width` weights per tap, oldest tap first.
    ///   - ownTaps: where `x` has each token's own taps, which are added to the weights: for each
    ///     of `headCount` heads, one per tap, newest first.
    public func addConvolution(
        of joined: borrowing FloatBuffer, weights: FloatVector, to x: inout FloatBuffer,
        layout: RowLayout, rowCount: Int, width: Int, ownTaps: RowLayout? = nil, headCount: Int = 1,
        pool: some ParallelFor
    ) {
        let (tapCount, headSize) = (weights.count / width, width / headCount)
        precondition((tapCount - 1 + rowCount) * width <= joined.count)
        layout.check(rowCount: rowCount, width: width, within: x.count)
        ownTaps?.check(rowCount: rowCount, width: headCount * tapCount, within: x.count)
        let factor = 1 / Float((ownTaps == nil ? 1 : 2) * tapCount + 1).squareRoot()
        // The bounds were checked above, and parts write disjoint rows.
        nonisolated(unsafe) let (inputs, base) = unsafe (joined.base, x.base)
        pool.share(rowCount: rowCount, rowWork: tapCount * width) { rows in
            for row in rows {
                let y = unsafe base + layout.advanced(by: row).offset
                for tap in 0..<tapCount {
                    let (input, fixed) = unsafe (
                        inputs + (row + tap) * width, weights.base + tap * width
                    )
                    for head in 0..<headCount {
                        let place = ownTaps?.advanced(by: row).offset
                        let own =
                            place.map { unsafe base[$0 + (head + 1) * tapCount - 1 - tap] } ?? 0
                        for index in head * headSize..<(head + 1) * headSize {
                            unsafe y[index] = y[index] + (fixed[index] + own) * input[index]
                        }
                    }
                }
                unsafe bored_scale(factor, width, y)
            }
        }
    }
}

/// The attention sinks and position biases that one token has computed for itself, in the form
/// that `Kernels.attend` takes.
public struct TokenBiases: ~Copyable {
    private let memory: WeightBytes
    private let headCount: Int
    private let reachMaximum: Int

    public init(headCount: Int, reachMaximum: Int) {
        (self.headCount, self.reachMaximum) = (headCount, reachMaximum)
        memory = WeightBytes(reusedByteCount: 4 * headCount * (2 * reachMaximum + 2))
    }

    /// Computes a token's biases, which are valid until the next call.
    ///
    /// - Parameters:
    ///   - offset: where `x` has `size` coefficients for each head, and then each head's sink.
    ///   - table: for each coefficient, a bias for each distance from 0 on. Other distances get 0.
    public mutating func compute(
        _ x: borrowing FloatBuffer, at offset: Int, size: Int, table: FloatVector, position: Int,
        pool: some ParallelFor
    ) -> (sinks: FloatVector, biases: FloatVector) {
        let (headCount, stride) = (headCount, table.count / size)
        let reach = min(stride, position + 1)
        precondition(reach <= reachMaximum)
        precondition(offset >= 0 && headCount * (size + 1) <= x.count - offset)
        // The bounds were checked above, and parts write disjoint heads.
        nonisolated(unsafe) let coefficients = unsafe x.base + offset
        nonisolated(unsafe) let sinks = unsafe memory.reusedBase.assumingMemoryBound(to: Float.self)
        unsafe sinks.update(from: coefficients + headCount * size, count: headCount)
        pool.share(rowCount: headCount, rowWork: size * reach) { heads in
            for head in heads {
                // The biases of later positions are never read, so their place holds the sums.
                let own = unsafe sinks + headCount + head * (2 * reach + 1)
                let sums = unsafe own + reach + 1
                unsafe sums.update(repeating: 0, count: reach)
                for index in 0..<size {
                    unsafe bored_add_scaled(
                        table.base + index * stride, coefficients[head * size + index], reach, sums)
                }
                unsafe own[0] = 0
                for distance in 0..<reach { unsafe own[reach - distance] = sums[distance] }
            }
        }
        return (
            FloatVector(bytes: memory, byteOffset: 0, count: headCount),
            FloatVector(
                bytes: memory, byteOffset: 4 * headCount, count: headCount * (2 * reach + 1))
        )
    }
}
