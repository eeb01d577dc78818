import CKernels
public import Primitives

/// The compute kernels for recurrent layers, as docs/specs/arithmetic.md specifies them.
extension Kernels {
    /// Applies a causal depthwise convolution across rows, in place.
    ///
    /// - Parameters:
    ///   - weights: `width` weights per tap, oldest tap first. `width` must be a multiple of 16.
    ///   - before: holds the input rows that precede the first one, at `offset`.
    ///   - after: receives the last input rows at `offset`, for the next call.
    public func convolve(
        _ x: inout FloatBuffer, layout: RowLayout, rowCount: Int, width: Int,
        weights: FloatVector, before: borrowing FloatBuffer, after: inout FloatBuffer,
        offset: Int, pool: some ParallelFor
    ) {
        let tapCount = weights.count / width
        let earlierCount = (tapCount - 1) * width
        precondition(width % 16 == 0 && tapCount > 1 && weights.count == tapCount * width)
        layout.check(rowCount: rowCount, width: width, within: x.count)
        precondition(offset >= 0 && earlierCount <= min(before.count, after.count) - offset)
        let start = unsafe x.base + layout.offset
        let (old, new) = unsafe (before.base + offset, after.base + offset)
        for place in 0..<tapCount - 1 {
            let row = rowCount + place - (tapCount - 1)
            // The row comes from this call's input or from the history. Both were bounds-checked
            // above.
            let source =
                unsafe row >= 0
                ? start + row * layout.stride : old + (row + tapCount - 1) * width
            unsafe (new + place * width).update(from: source, count: width)
        }
        // Parts write disjoint columns of memory that outlives them.
        nonisolated(unsafe) let whole = unsafe bored_convolution(
            x: start, stride: layout.stride, row_count: rowCount, width: width, begin: 0,
            end: width, weights: weights.base, tap_count: tapCount, before: old)
        let partWidth = max(16, (1 << 14) / max(1, rowCount) / 16 * 16)
        pool.run(
            partCount: (width + partWidth - 1) / partWidth, work: rowCount * width * tapCount,
            isLocal: true
        ) { part in
            var own = unsafe whole
            unsafe own.begin = part * partWidth
            unsafe own.end = min(width, (part + 1) * partWidth)
            unsafe bored_convolve(code, &own)
        }
    }

    /// The head configuration of a Gated DeltaNet layer, in which each value head has a `headSize`
    /// x `headSize` state.
    public struct DeltaHeads: Hashable, Sendable {
        /// For each Gated DeltaNet value head, the index of the key head that it reads.
        public var keyHeads: [Int]
        public var keyHeadCount: Int
        /// The dimension of a Gated DeltaNet head, a multiple of 16.
        public var headSize: Int
        /// Whether each row of a head's state has a decay of its own (Kimi Delta Attention).
        public var decaysByChannel = false

        public init(keyHeads: [Int], keyHeadCount: Int, headSize: Int) {
            precondition(keyHeads.allSatisfy { (0..<keyHeadCount).contains($0) })
            precondition(headSize > 0 && headSize % 16 == 0)
            self.keyHeads = keyHeads
            self.keyHeadCount = keyHeadCount
            self.headSize = headSize
        }
    }

    /// Runs the gated delta rule, in which each position in turn updates and reads every head's
    /// state (Gated DeltaNet, Yang et al. 2024).
    ///
    /// - Parameters:
    ///   - rows: the queries and keys of all key heads, then the values of all value heads.
    ///   - rates: for each row from `firstRow` on, the decays of all value heads, then their update
    ///     strengths.
    ///   - before: holds the states before the first row, at `offset`. It is not modified.
    ///   - after: receives the states after the last row, at `offset`.
    public func readStates(
        _ rows: borrowing FloatBuffer, layout: RowLayout, rates: borrowing FloatBuffer,
        firstRow: Int = 0, rowCount: Int, heads: DeltaHeads, before: borrowing FloatBuffer,
        after: inout FloatBuffer, offset: Int, into output: inout FloatBuffer,
        outputLayout: RowLayout, pool: some ParallelFor
    ) {
        let (size, count) = (heads.headSize, heads.keyHeads.count)
        let keySize = heads.keyHeadCount * size
        layout.check(rowCount: rowCount, width: 2 * keySize + count * size, within: rows.count)
        outputLayout.check(rowCount: rowCount, width: count * size, within: output.count)
        let decayCount = heads.decaysByChannel ? size : 1
        let rateStride = (decayCount + 1) * count
        precondition(firstRow >= 0 && rateStride * (firstRow + rowCount) <= rates.count)
        precondition(
            offset >= 0 && count * size * size <= min(before.count, after.count) - offset)
        // Each part handles one head, so it writes only its own output columns and its own state.
        nonisolated(unsafe) let whole = unsafe bored_delta(
            queries: rows.base + layout.offset, keys: rows.base + layout.offset + keySize,
            values: rows.base + layout.offset + 2 * keySize, stride: layout.stride,
            row_count: rowCount, size: size, decays: rates.base + firstRow * rateStride,
            rates: rates.base + (firstRow + 1) * rateStride - count, rate_stride: rateStride,
            decay_step: heads.decaysByChannel ? 1 : 0,
            before: before.base + offset, after: after.base + offset,
            output: output.base + outputLayout.offset, output_stride: outputLayout.stride)
        pool.run(partCount: count, work: 4 * rowCount * count * size * size, isLocal: true) {
            head in
            var own = unsafe whole
            unsafe own.queries += heads.keyHeads[head] * size
            unsafe own.keys += heads.keyHeads[head] * size
            unsafe own.values += head * size
            unsafe own.decays += head * decayCount
            unsafe own.rates += head
            unsafe own.before += head * size * size
            unsafe own.after += head * size * size
            unsafe own.output += head * size
            unsafe bored_read_delta(code, &own)
        }
    }

    /// Turns each row's projections, in place, into the decays of Kimi Delta Attention:
    /// exp(bound * sigmoid(-speed * (x + bias))), with a speed for each head.
    public func makeDecays(
        _ x: inout FloatBuffer, layout: RowLayout, rowCount: Int, bias: FloatVector,
        speeds: FloatVector, bound: Float, pool: some ParallelFor
    ) {
        let (width, size) = (bias.count, bias.count / speeds.count)
        layout.check(rowCount: rowCount, width: width, within: x.count)
        nonisolated(unsafe) let start = unsafe x.base + layout.offset
        pool.share(rowCount: rowCount, rowWork: 4 * width) { rows in
            for row in rows {
                let own = unsafe start + row * layout.stride
                unsafe bored_add(bias.base, width, own)
                for head in 0..<speeds.count {
                    unsafe bored_scale(-speeds[head], size, own + head * size)
                }
                unsafe bored_activate(code, Activation.sigmoid.code, own, nil, width, own)
                unsafe bored_scale(bound, width, own)
                unsafe bored_exponential(code, own, width, own)
            }
        }
    }

    /// The sizes of a Mamba-2 layer (Dao and Gu 2024). Each head has a `stateSize` x `headSize`
    /// state, and the heads of a group write and read it with the same vectors, B and C.
    public struct StateSpace: Hashable, Sendable {
        public var headCount: Int
        /// A multiple of 16.
        public var headSize: Int
        public var stateSize: Int
        public var groupCount: Int

        public init(headCount: Int, headSize: Int, stateSize: Int, groupCount: Int) {
            (self.headCount, self.headSize) = (headCount, headSize)
            (self.stateSize, self.groupCount) = (stateSize, groupCount)
        }

        /// The total size of one token's heads.
        public var innerSize: Int { headCount * headSize }
        /// The number of channels in the convolution: all heads, then B and C of all groups.
        public var mixedSize: Int { innerSize + 2 * groupCount * stateSize }
    }

    /// Runs Mamba-2's recurrence. The parameters are those of `readStates`, except that `rows` has
    /// the convolution's channels, and that step sizes take the place of the update strengths.
    ///
    /// - Parameter skips: the factor by which each head's input is added to its output.
    public func scanStates(
        _ rows: borrowing FloatBuffer, layout: RowLayout, rates: borrowing FloatBuffer,
        firstRow: Int, rowCount: Int, space: StateSpace, skips: FloatVector,
        before: borrowing FloatBuffer, after: inout FloatBuffer, offset: Int,
        into output: inout FloatBuffer, outputLayout: RowLayout, pool: some ParallelFor
    ) {
        let (count, size, stateSize) = (space.headCount, space.headSize, space.stateSize)
        precondition(size % 16 == 0 && count % space.groupCount == 0 && skips.count == count)
        layout.check(rowCount: rowCount, width: space.mixedSize, within: rows.count)
        outputLayout.check(rowCount: rowCount, width: space.innerSize, within: output.count)
        precondition(firstRow >= 0 && 2 * count * (firstRow + rowCount) <= rates.count)
        precondition(
            offset >= 0 && space.innerSize * stateSize <= min(before.count, after.count) - offset)
        let first = unsafe rows.base + layout.offset
        // Each part handles one head, so it writes only its own output columns and its own state.
        nonisolated(unsafe) let whole = unsafe bored_scan(
            inputs: first, writes: first + space.innerSize,
            reads: first + space.innerSize + space.groupCount * stateSize, stride: layout.stride,
            row_count: rowCount, size: size, state_size: stateSize,
            decays: rates.base + 2 * firstRow * count,
            steps: rates.base + (2 * firstRow + 1) * count, rate_stride: 2 * count, skip: 0,
            before: before.base + offset, after: after.base + offset,
            output: output.base + outputLayout.offset, output_stride: outputLayout.stride)
        let work = 3 * rowCount * space.innerSize * stateSize
        pool.run(partCount: count, work: work, isLocal: true) { head in
            let group = head / (count / space.groupCount)
            var own = unsafe whole
            unsafe own.inputs += head * size
            unsafe own.writes += group * stateSize
            unsafe own.reads += group * stateSize
            unsafe own.decays += head
            unsafe own.steps += head
            unsafe own.skip = skips[head]
            unsafe own.before += head * size * stateSize
            unsafe own.after += head * size * stateSize
            unsafe own.output += head * size
            unsafe bored_scan_states(code, &own)
        }
    }

    // MARK: row operations

    /// Gates `y` in place, computing y = activation(x) * y for `width` elements of each row.
    public func gate(
        _ activation: Activation, rows x: borrowing FloatBuffer, layout: RowLayout,
        rowCount: Int, width: Int, times y: inout FloatBuffer, outputLayout: RowLayout,
        pool: some ParallelFor
    ) {
        layout.check(rowCount: rowCount, width: width, within: x.count)
        outputLayout.check(rowCount: rowCount, width: width, within: y.count)
        nonisolated(unsafe) let from = unsafe x.base + layout.offset
        nonisolated(unsafe) let to = unsafe y.base + outputLayout.offset
        pool.share(rowCount: rowCount, rowWork: width) { rows in
            for row in rows {
                let target = unsafe to + row * outputLayout.stride
                unsafe bored_activate(
                    code, activation.code, from + row * layout.stride, target, width, target)
            }
        }
    }

    /// Applies an activation function in place to `width` elements of each row.
    public func activate(
        _ activation: Activation, rows x: inout FloatBuffer, layout: RowLayout, rowCount: Int,
        width: Int, pool: some ParallelFor = SerialFor()
    ) {
        layout.check(rowCount: rowCount, width: width, within: x.count)
        nonisolated(unsafe) let start = unsafe x.base + layout.offset
        pool.share(rowCount: rowCount, rowWork: width) { rows in
            for row in rows {
                let own = unsafe start + row * layout.stride
                unsafe bored_activate(code, activation.code, own, nil, width, own)
            }
        }
    }

    /// Multiplies the rows at `layout` elementwise by the rows at `factors`, in the same buffer.
    public func multiply(
        rows x: inout FloatBuffer, layout: RowLayout, by factors: RowLayout, rowCount: Int,
        width: Int
    ) {
        layout.check(rowCount: rowCount, width: width, within: x.count)
        factors.check(rowCount: rowCount, width: width, within: x.count)
        for row in 0..<rowCount {
            let own = unsafe x.base + layout.offset + row * layout.stride
            let other = unsafe x.base + factors.offset + row * factors.stride
            for index in 0..<width { unsafe own[index] = own[index] * other[index] }
        }
    }

    /// Transforms `width` elements of each row of a buffer in place by calling `body` on several
    /// threads. Intended for expensive functions such as logarithms.
    public func change(
        rows x: inout FloatBuffer, layout: RowLayout, rowCount: Int, width: Int,
        pool: some ParallelFor, _ body: @Sendable (inout MutableSpan<Float>) -> Void
    ) {
        layout.check(rowCount: rowCount, width: width, within: x.count)
        nonisolated(unsafe) let start = unsafe x.base + layout.offset
        pool.share(rowCount: rowCount, rowWork: width * Self.slowWork) { rows in
            for row in rows {
                // In bounds as checked above, and parts get disjoint rows.
                var span = unsafe MutableSpan(
                    _unsafeStart: start + row * layout.stride, count: width)
                body(&span)
            }
        }
    }

    /// The assumed cost per element of an expensive function such as a logarithm, in plain element
    /// writes. It determines how finely the work is divided among threads.
    private static let slowWork = 64

    /// Gathers the rows of `x` whose indices are `rows[places]` into `y`. Rows have `width`
    /// elements.
    public func gather(
        _ x: borrowing FloatBuffer, rows: [Int], _ places: Range<Int>, width: Int,
        into y: inout FloatBuffer, pool: some ParallelFor
    ) {
        precondition(width >= 0 && places.count * width <= y.count)
        let count = x.count
        nonisolated(unsafe) let (from, to) = unsafe (x.base, y.base)
        pool.share(rowCount: places.count, rowWork: width) { own in
            for place in own {
                let row = rows[places.lowerBound + place]
                precondition(row >= 0 && (row + 1) * width <= count)
                unsafe (to + place * width).update(from: from + row * width, count: width)
            }
        }
    }

    /// Scatter-adds scaled rows, as when combining expert outputs: y[rows[p]] += factors[p] * x[p]
    /// for each p in `places` in order, without fused multiply-add. Row 0 of `x` belongs to the
    /// first p, and `y` has `rowCount` rows.
    public func add(
        _ x: borrowing FloatBuffer, times factors: [Float], _ places: Range<Int>, width: Int,
        to rows: [Int], of y: inout FloatBuffer, rowCount: Int, pool: some ParallelFor
    ) {
        precondition(width >= 0 && places.count * width <= x.count)
        precondition(rowCount > 0 && rowCount * width <= y.count)
        nonisolated(unsafe) let (from, to) = unsafe (x.base, y.base)
        // Parts divide `y`, which preserves the order of accumulation. They read whole rows if they
        // can, since the CPU does not prefetch short pieces.
        pool.share(rowCount: rowCount * width, rowWork: (places.count - 1) / rowCount + 1) { own in
            for (index, place) in places.enumerated() {
                precondition((0..<rowCount).contains(rows[place]))
                let start = rows[place] * width
                let cells = (start..<start + width).clamped(to: own)
                guard !cells.isEmpty else { continue }
                let source = unsafe from + index * width + (cells.lowerBound - start)
                unsafe bored_add_scaled(source, factors[place], cells.count, to + cells.lowerBound)
            }
        }
    }

    /// Multiplies `width` elements of a buffer, starting at `offset`, by `factor` in place.
    public func scale(row x: inout FloatBuffer, at offset: Int, width: Int, by factor: Float) {
        precondition(offset >= 0 && width >= 0 && width <= x.count - offset)
        unsafe bored_scale(factor, width, x.base + offset)
    }
}

extension FloatBuffer {
    /// Copies `width` elements of each row to another location in the same buffer.
    public mutating func copyRows(
        _ layout: RowLayout, to target: RowLayout, rowCount: Int, width: Int
    ) {
        layout.check(rowCount: rowCount, width: width, within: count)
        target.check(rowCount: rowCount, width: width, within: count)
        for row in 0..<rowCount {
            unsafe (base + target.offset + row * target.stride).update(
                from: base + layout.offset + row * layout.stride, count: width)
        }
    }
    /// Copies `width` elements of each row from another buffer.
    public mutating func copyRows(
        of other: borrowing FloatBuffer, _ layout: RowLayout, to target: RowLayout,
        rowCount: Int, width: Int
    ) {
        layout.check(rowCount: rowCount, width: width, within: other.count)
        target.check(rowCount: rowCount, width: width, within: count)
        for row in 0..<rowCount {
            unsafe (base + target.offset + row * target.stride).update(
                from: other.base + layout.offset + row * layout.stride, count: width)
        }
    }
}
