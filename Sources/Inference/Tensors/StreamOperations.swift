import CKernels
public import Primitives

/// Operations on the residual streams of a model that has several. A token's row holds
/// `streamCount` streams of `width` elements each.
extension Kernels {
    /// Writes the mean of each token's streams, summed in order, to `y`.
    public func average(
        streams x: borrowing FloatBuffer, streamCount: Int, width: Int, rowCount: Int,
        into y: inout FloatBuffer, pool: some ParallelFor
    ) {
        precondition(rowCount * streamCount * width <= x.count && rowCount * width <= y.count)
        // Here and below, parts write to disjoint ranges of memory that outlives them.
        nonisolated(unsafe) let (from, to) = unsafe (x.base, y.base)
        pool.share(rowCount: rowCount, rowWork: streamCount * width) { rows in
            for row in rows {
                let (source, target) = unsafe (from + row * streamCount * width, to + row * width)
                unsafe target.update(from: source, count: width)
                for stream in 1..<streamCount {
                    unsafe bored_add(source + stream * width, width, target)
                }
                unsafe bored_scale(1 / Float(streamCount), width, target)
            }
        }
    }

    /// Adds each token's row of `x` to all of its streams, multiplied by a factor for each stream,
    /// without fused multiply-add.
    public func add(
        _ x: borrowing FloatBuffer, times factors: borrowing FloatBuffer, _ layout: RowLayout,
        toStreams y: inout FloatBuffer, streamCount: Int, width: Int, rowCount: Int,
        pool: some ParallelFor
    ) {
        precondition(rowCount * width <= x.count && rowCount * streamCount * width <= y.count)
        layout.check(rowCount: rowCount, width: streamCount, within: factors.count)
        nonisolated(unsafe) let (from, to) = unsafe (x.base, y.base)
        nonisolated(unsafe) let factors = unsafe factors.base + layout.offset
        pool.share(rowCount: rowCount, rowWork: streamCount * width) { rows in
            for row in rows {
                for stream in 0..<streamCount {
                    unsafe bored_add_scaled(
                        from + row * width, factors[row * layout.stride + stream], width,
                        to + (row * streamCount + stream) * width)
                }
            }
        }
    }

    /// Turns each token's projections, in place, into the weights of a balanced hyper-connection,
    /// one for each of `biases`. With a `roundCount` of 0, there are only those that read streams.
    public func balance(
        _ weights: inout FloatBuffer, biases: FloatVector, scales: FloatVector, streamCount: Int,
        roundCount: Int, epsilon: Float, rowCount: Int
    ) {
        precondition(biases.count == (roundCount > 0 ? 2 + streamCount : 1) * streamCount)
        precondition(scales.count == (roundCount > 0 ? 3 : 1))
        precondition(rowCount * biases.count <= weights.count)
        for row in 0..<rowCount {
            unsafe bored_balance_streams(
                code, weights.base + row * biases.count, biases.base, scales.base, streamCount,
                roundCount, epsilon)
        }
    }

    /// Writes `sumCount` weighted sums of each token's streams to `y`. A token's weights are a
    /// (streamCount, sumCount) matrix.
    public func weigh(
        streams x: borrowing FloatBuffer, by weights: borrowing FloatBuffer, _ layout: RowLayout,
        streamCount: Int, sumCount: Int, width: Int, rowCount: Int, into y: inout FloatBuffer,
        pool: some ParallelFor
    ) {
        precondition(rowCount * streamCount * width <= x.count)
        precondition(rowCount * sumCount * width <= y.count)
        layout.check(rowCount: rowCount, width: streamCount * sumCount, within: weights.count)
        nonisolated(unsafe) let (from, to) = unsafe (x.base, y.base)
        nonisolated(unsafe) let weights = unsafe weights.base + layout.offset
        pool.share(rowCount: rowCount * sumCount, rowWork: streamCount * width) { sums in
            for sum in sums {
                let (row, column) = sum.quotientAndRemainder(dividingBy: sumCount)
                unsafe bored_weigh_streams(
                    from + row * streamCount * width, weights + row * layout.stride + column,
                    sumCount, streamCount, width, to + sum * width)
            }
        }
    }

    /// Writes a weight for each of a token's streams to `weights`: the softmax of their dot
    /// products with `query`, divided by the square root of its size.
    public func score(
        streams x: borrowing FloatBuffer, query: FloatVector, streamCount: Int, rowCount: Int,
        into weights: inout FloatBuffer
    ) {
        let (width, root) = (query.count, Float(query.count).squareRoot())
        precondition(rowCount * streamCount * width <= x.count)
        for row in 0..<rowCount {
            let own = row * streamCount..<(row + 1) * streamCount
            for index in own {
                weights[index] = unsafe bored_dot(x.base + index * width, query.base, width) / root
            }
            softmax(&weights, own)
        }
    }

    /// Returns the dot product of the same range of two buffers, as the sum16 of the products.
    public func dot(_ x: borrowing FloatBuffer, _ y: borrowing FloatBuffer, _ range: Range<Int>)
        -> Float
    {
        precondition(range.lowerBound >= 0 && range.upperBound <= min(x.count, y.count))
        return unsafe bored_dot(x.base + range.lowerBound, y.base + range.lowerBound, range.count)
    }
}
