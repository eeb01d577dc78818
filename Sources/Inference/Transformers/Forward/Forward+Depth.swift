import Primitives
import Tensors

/// The layers of a model with attention over the depth. A token's first stream is the current one,
/// and those set aside follow, oldest first.
extension Forward {
    /// Runs both blocks of a layer. Every token goes through both, because later tokens convolve
    /// the results.
    func addLayer(
        _ weights: LayerWeights, _ depth: DepthWeights, _ layer: Int, to hidden: inout FloatBuffer,
        _ batch: Batch, _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        guard let own = shape.depthAttention, case .relativeAttention(let mixer) = weights.mixer,
            let lower = batch.segments.first?.cache.layers.lower
        else { return }
        let (rowCount, width) = (batch.rowCount, shape.hiddenSize)
        let (stream, place) = own.depth(ofLayer: lower + layer)
            .quotientAndRemainder(dividingBy: own.span)
        if own.pass(ofLayer: lower + layer) ?? 0 > 0, stream * own.span + place == own.loop?.start {
            beginPass(own, first: 1 + stream, &hidden, rowCount)
        }
        let row = RelativeRow(shape, layer: lower + layer)
        for (index, matrices) in mixer.inputs.enumerated() {
            if index == 0 || !depth.hasOneAttentionInput {
                let count = stream + (place == 0 ? 1 : 2)
                read(depth.inputs[index], streamCount: count, hidden, rowCount, &scratch, pool)
            }
            kernels.multiply(
                matrices, by: scratch.normed, rowCount: rowCount, into: &scratch.wide,
                at: row.projections(ofInput: index), scratch: &scratch.product, pool: pool)
        }
        mix(weights, layer, batch.segments, rowCount, isNarrow: false, &scratch, pool)
        projectOut(weights.output, rowCount, &scratch, pool)
        if place == 0 {
            hidden.copyRows(
                rows(ofStream: 0), to: rows(ofStream: 1 + stream), rowCount: rowCount, width: width)
            hidden.clearRows(rows(ofStream: 0), rowCount: rowCount, width: width)
        }
        addConvolved(mixer, 2, layer, to: &hidden, batch, &scratch, pool)
        read(depth.inputs[3], streamCount: stream + 2, hidden, rowCount, &scratch, pool)
        feedForward(weights, hidden, rowCount, &scratch, pool)
        addConvolved(mixer, 3, layer, to: &hidden, batch, &scratch, pool)
    }

    private func rows(ofStream stream: Int) -> RowLayout {
        RowLayout(offset: stream * shape.hiddenSize, stride: shape.residualSize)
    }

    /// Keeps the results of the pass that has ended, and returns to the loop's input, which that
    /// pass set aside as stream `first`.
    private func beginPass(
        _ own: ModelShape.DepthAttention, first: Int, _ hidden: inout FloatBuffer, _ rowCount: Int
    ) {
        func copy(_ from: Int, to: Int) {
            hidden.copyRows(
                rows(ofStream: from), to: rows(ofStream: to), rowCount: rowCount,
                width: shape.hiddenSize)
        }
        let kept = own.earlierPass
        for (index, stream) in kept.enumerated() {
            copy(index == kept.count - 1 ? 0 : first + 1 + index, to: stream)
        }
        copy(first, to: 0)
    }

    /// Writes one of a layer's normalized inputs to `scratch.normed`.
    private func read(
        _ input: DepthWeights.Input, streamCount: Int, _ hidden: borrowing FloatBuffer,
        _ rowCount: Int, _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        let plain = RowLayout(stride: shape.hiddenSize)
        if let query = input.query {
            scratch.streams.depth.read(
                0..<streamCount, of: hidden, query: query, rowCount, into: &scratch.normed, kernels,
                pool)
        } else {
            scratch.normed.copyRows(
                of: hidden, rows(ofStream: 0), to: plain, rowCount: rowCount, width: plain.stride)
        }
        if let message = input.message, let streams = shape.depthAttention?.earlierPass {
            scratch.streams.depth.admit(
                message, from: streams, of: hidden, rowCount, to: &scratch.normed, kernels, pool)
        }
        kernels.norm(
            heads: &scratch.normed, layout: plain, rowCount: rowCount, headCount: 1,
            weight: input.norm, bias: nil, epsilon: shape.norms.epsilon, pool: pool)
    }

    /// Passes a block's result through convolution `index`, and adds it to the current stream.
    private func addConvolved(
        _ weights: RelativeWeights, _ index: Int, _ layer: Int, to hidden: inout FloatBuffer,
        _ batch: Batch, _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        let (width, streamCount) = (shape.hiddenSize, shape.streamCount)
        for part in batch.parts {
            convolve(
                &scratch.branch, RowLayout(stride: width), weights, index, layer, part,
                &scratch.sparse, pool)
        }
        for row in 0..<batch.rowCount {
            hidden.add(
                row: row, of: scratch.branch, times: 1, to: row * streamCount, width: width)
        }
    }
}
