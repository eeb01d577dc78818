import Primitives
package import Tensors

/// Per-layer embeddings (Gemma 4 E): an extra input for each layer that combines a table lookup
/// with a projection of the token embedding. They travel between stages with the token's
/// activations.
package struct LayerInputTable: Sendable {
    /// The lookup table of per-layer embeddings, (vocabularySize, layerCount * layerInputSize).
    package let table: PanelMatrix
    /// The projection from a token's embedding to its per-layer embeddings, (layerCount *
    /// layerInputSize, hiddenSize).
    package let projection: PanelMatrix
    /// The norm weights for the projected per-layer embeddings, with layerInputSize elements.
    package let norm: FloatVector

    init(_ view: PieceView) {
        table = view.matrix(.layerEmbedding)
        projection = view.matrix(.layerInputGate)
        norm = view.vector(.layerInputNorm)
    }

    /// Computes each token's per-layer embeddings (Gemma 4 E), and writes them after its token
    /// embedding in `rows`.
    func write(
        _ ids: ArraySlice<Int>, into rows: inout FloatBuffer, shape: ModelShape, kernels: Kernels
    ) {
        let (size, count) = (shape.layerInputSize, table.inputCount)
        let stride = shape.rowSize
        var embedded = FloatBuffer(count: ids.count * shape.hiddenSize)
        embedded.copyRows(
            of: rows, RowLayout(stride: stride), to: RowLayout(stride: shape.hiddenSize),
            rowCount: ids.count, width: shape.hiddenSize)
        var projected = FloatBuffer(count: ids.count * count)
        var scratch = ProductScratch(
            rowCount: ids.count, inputCount: shape.hiddenSize,
            twoTermOutputCount: shape.termCount == 1 ? nil : count)
        kernels.multiply(
            projection, by: embedded, rowCount: ids.count, into: &projected, scratch: &scratch,
            pool: SerialFor())
        kernels.scale(
            &projected, by: 1 / Float(shape.hiddenSize).squareRoot(), count: ids.count * count)
        kernels.norm(
            heads: &projected, layout: RowLayout(stride: count), rowCount: ids.count,
            headCount: shape.layerCount, weight: norm, bias: nil, epsilon: shape.norms.epsilon)
        let (tableScale, half) = (Float(size).squareRoot(), 1 / Float(2).squareRoot())
        var own = FloatBuffer(count: count)
        for (row, id) in ids.enumerated() {
            kernels.copyRow(id, of: table, into: &own)
            for index in 0..<count {
                rows[row * stride + shape.hiddenSize + index] =
                    (projected[row * count + index] + own[index] * tableScale) * half
            }
        }
    }
}

extension Forward {
    /// Adds a layer's per-layer embedding to the residual stream (Gemma 4 E): hidden +=
    /// norm(output(gelu(gate(hidden)) * embedding)).
    func addLayerInput(
        _ weights: LayerInputWeights, _ layer: Int, _ rowCount: Int, to hidden: inout FloatBuffer,
        _ scratch: inout ForwardScratch,
        _ pool: some ParallelFor
    ) {
        let size = shape.layerInputSize
        kernels.multiply(
            weights.gate, by: hidden, rowCount: rowCount, into: &scratch.wide,
            scratch: &scratch.product, pool: pool)
        scratch.inner.copyRows(
            of: scratch.rows,
            RowLayout(offset: shape.layerInputOffset(ofLayer: layer), stride: shape.rowSize),
            to: RowLayout(stride: size), rowCount: rowCount, width: size)
        kernels.gate(
            shape.feedForward.activation, rows: scratch.wide, layout: RowLayout(stride: size),
            rowCount: rowCount, width: size, times: &scratch.inner,
            outputLayout: RowLayout(stride: size), pool: pool)
        projectOut(weights.output, rowCount, &scratch, pool)
        norm(scratch.branch, weights.norm, rowCount, into: &scratch.normed, pool)
        kernels.add(scratch.normed, count: rowCount * shape.hiddenSize, into: &hidden, pool: pool)
    }

    // MARK: KV sharing between layers

    /// Copies the keys and values that a layer shares with later layers into each token's
    /// activations, so that they reach later stages.
    func lend(
        _ row: WideRow, _ modelLayer: Int, _ part: Batch.Part, _ scratch: inout ForwardScratch
    ) {
        guard shape.lendingLayers.contains(modelLayer) else { return }
        scratch.rows.copyRows(
            of: scratch.wide,
            RowLayout(offset: row.key, stride: row.width).advanced(by: part.firstRow),
            to: RowLayout(
                offset: shape.lentOffset(ofLayer: modelLayer), stride: shape.rowSize
            ).advanced(by: part.firstRow), rowCount: part.rowCount,
            width: 2 * row.heads.cachedSize)
    }

    /// Reads the keys and values that a layer reuses from a layer on an earlier stage, which sent
    /// them along with each token's activations.
    func borrow(
        _ row: WideRow, from lender: Int, _ part: Batch.Part, _ scratch: inout ForwardScratch
    ) {
        scratch.wide.copyRows(
            of: scratch.rows,
            RowLayout(offset: shape.lentOffset(ofLayer: lender), stride: shape.rowSize)
                .advanced(by: part.firstRow),
            to: RowLayout(offset: row.key, stride: row.width).advanced(by: part.firstRow),
            rowCount: part.rowCount, width: 2 * row.heads.cachedSize)
    }
}
