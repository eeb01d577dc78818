import Checkpoints
import Primitives
import Tensors

/// Mamba-2 layers.
extension Forward {
    /// Runs a layer's Mamba-2 mixer on its normalized input. Leaves the gated and normalized result
    /// in `scratch.inner` for the output projection.
    func scanStates(
        _ weights: MambaWeights, _ layer: Int, _ batch: Batch, _ scratch: inout ForwardScratch,
        _ pool: some ParallelFor
    ) {
        guard let space = shape.recurrence?.mamba else { return }
        let (stride, rowCount) = (space.inputSize, batch.rowCount)
        kernels.multiply(
            weights.input, by: scratch.normed, rowCount: rowCount, into: &scratch.wide,
            scratch: &scratch.product, pool: pool)
        makeSteps(weights, space, rowCount, &scratch, pool)
        let mixed = RowLayout(offset: space.innerSize, stride: stride)
        for part in batch.parts {
            note(layer, part, mixed, scratch)
            part.cache.withStates { states in
                scan(
                    weights, layer, mixed.advanced(by: part.firstRow), part.firstRow, part.rowCount,
                    from: states.current, into: &states.previous, states.layout, &scratch, pool)
            }
        }
        kernels.gate(
            .silu, rows: scratch.wide, layout: RowLayout(stride: stride), rowCount: rowCount,
            width: space.innerSize, times: &scratch.heads,
            outputLayout: RowLayout(stride: space.innerSize), pool: pool)
        for (group, norm) in weights.norms.enumerated() {
            kernels.norm(
                heads: &scratch.heads,
                layout: RowLayout(offset: group * norm.count, stride: space.innerSize),
                rowCount: rowCount, headCount: 1, weight: norm, bias: nil,
                epsilon: shape.norms.epsilon, pool: pool)
        }
        keepOutputs(batch, width: space.innerSize, &scratch)
    }

    /// Computes each head's decay and step size, in `scratch.rates`.
    private func makeSteps(
        _ weights: MambaWeights, _ space: Kernels.StateSpace, _ rowCount: Int,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        let (count, decay, bias) = (space.headCount, weights.decay, weights.decayBias)
        let all = RowLayout(stride: 2 * count)
        scratch.rates.copyRows(
            of: scratch.wide, RowLayout(offset: space.inputSize - count, stride: space.inputSize),
            to: all, rowCount: rowCount, width: count)
        kernels.change(
            rows: &scratch.rates, layout: all, rowCount: rowCount, width: 2 * count, pool: pool
        ) { rates in
            for head in 0..<count {
                let step = ExactMath.softplus(Double(rates[head] + bias[head]))
                rates[head] = Float(ExactMath.exponential(min(0, Double(decay[head]) * step)))
                rates[count + head] = Float(step)
            }
        }
    }

    /// Runs one request's tokens through the causal convolution, and then through every head's
    /// recurrence, whose results go to `scratch.heads`.
    func scan(
        _ weights: MambaWeights, _ layer: Int, _ rows: RowLayout, _ firstRow: Int, _ rowCount: Int,
        from before: borrowing FloatBuffer, into after: inout FloatBuffer,
        _ layout: RecurrentState.Layout, _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        guard let space = shape.recurrence?.mamba, let offset = layout.offsets[layer], rowCount > 0
        else { return }
        kernels.convolve(
            &scratch.wide, layout: rows, rowCount: rowCount, width: space.mixedSize,
            weights: weights.convolution, before: before, after: &after, offset: offset, pool: pool)
        kernels.add(
            bias: weights.convolutionBias, to: &scratch.wide, layout: rows, rowCount: rowCount,
            pool: pool)
        kernels.activate(
            .silu, rows: &scratch.wide, layout: rows, rowCount: rowCount, width: space.mixedSize,
            pool: pool)
        kernels.scanStates(
            scratch.wide, layout: rows, rates: scratch.rates, firstRow: firstRow,
            rowCount: rowCount, space: space, skips: weights.skips, before: before, after: &after,
            offset: offset + weights.convolution.count - space.mixedSize, into: &scratch.heads,
            outputLayout: RowLayout(stride: space.innerSize).advanced(by: firstRow), pool: pool)
    }
}
