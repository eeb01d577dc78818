import Primitives
import Tensors

/// Standard attention with a per-head KV cache.
extension Forward {
    /// The layout of one token's attention projections in the scratch buffer: queries, keys, values
    /// and the output gate.
    struct WideRow {
        let heads: ModelShape.Heads
        let isGated: Bool

        var key: Int { heads.querySize }
        var value: Int { heads.querySize + heads.cachedSize }
        var gate: Int { heads.querySize + 2 * heads.cachedSize }
        var width: Int { gate + (isGated ? heads.querySize : 0) }

        init(_ shape: ModelShape, layer: Int) {
            heads = shape.attention.heads(ofLayer: layer)
            isGated = shape.attention.isGated
        }
    }

    /// Computes a layer's attention, attention(RoPE(q), RoPE(k), v), from its normalized input.
    /// Leaves the result in `scratch.inner` for the output projection.
    func attend(
        _ weights: AttentionWeights, _ indexer: IndexerWeights?, _ layer: Int, _ batch: Batch,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        guard let lower = batch.segments.first?.cache.layers.lower else { return }
        let row = WideRow(shape, layer: lower + layer)
        let isBorrowing = !shape.computesKeys(inLayer: lower + layer)
        transform(&scratch.normed, width: shape.hiddenSize, batch.rowCount, pool)
        project(weights, row, batch.rowCount, isBorrowing: isBorrowing, &scratch, pool)
        project(indexer, batch.rowCount, &scratch, pool)
        for part in batch.parts { attend(weights, indexer, layer, row, part, &scratch, pool) }
        kernels.attend(&scratch.attentions, scratch: &scratch.attention, pool: pool)
        for part in batch.parts where row.isGated && part.outputCount > 0 {
            kernels.gate(
                .sigmoid, rows: scratch.wide,
                layout: RowLayout(offset: row.gate, stride: row.width).advanced(
                    by: part.firstRow + part.skippedCount),
                rowCount: part.outputCount, width: row.heads.querySize, times: &scratch.inner,
                outputLayout: RowLayout(stride: row.heads.querySize).advanced(
                    by: part.firstOutput), pool: pool)
        }
    }

    /// Projects a layer's normalized input to attention's queries, keys, values and output gate, in
    /// `scratch.wide`.
    private func project(
        _ weights: AttentionWeights, _ row: WideRow, _ rowCount: Int, isBorrowing: Bool,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        let hasValues = weights.input.reduce(0) { $0 + $1.outputCount } == row.width
        var offset = 0
        for matrix in weights.input {
            // A layer without a value projection leaves a gap here.
            if !hasValues, offset == row.value { offset = row.gate }
            kernels.multiply(
                matrix, by: scratch.normed, rowCount: rowCount, into: &scratch.wide,
                outputLayout: RowLayout(offset: offset, stride: row.width),
                scratch: &scratch.product, pool: pool)
            offset += matrix.outputCount
        }
        addBiases(weights.biases, rowCount, stride: row.width, to: &scratch.wide, pool)
        if !hasValues, !isBorrowing {
            scratch.wide.copyRows(
                RowLayout(offset: row.key, stride: row.width),
                to: RowLayout(offset: row.value, stride: row.width), rowCount: rowCount,
                width: row.heads.cachedSize)
        }
        normHeads(weights, row, rowCount, isBorrowing: isBorrowing, &scratch, pool)
    }

    /// Applies the model's QK norm, per head or across all heads, and its value norm, if any.
    private func normHeads(
        _ weights: AttentionWeights, _ row: WideRow, _ rowCount: Int, isBorrowing: Bool,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        func norm(_ norm: NormWeights?, at offset: Int, width: Int) {
            guard let norm else { return }
            kernels.norm(
                heads: &scratch.wide, layout: RowLayout(offset: offset, stride: row.width),
                rowCount: rowCount, headCount: width / norm.weight.count, weight: norm.weight,
                bias: norm.bias, epsilon: shape.norms.epsilon, pool: pool)
        }
        norm(weights.queryNorm, at: 0, width: row.heads.querySize)
        norm(weights.keyNorm, at: row.key, width: row.heads.cachedSize)
        guard shape.attention.normsValues, !isBorrowing else { return }
        norm(constants.ones(row.heads.size), at: row.value, width: row.heads.cachedSize)
    }

    private func attend(
        _ weights: AttentionWeights, _ indexer: IndexerWeights?, _ layer: Int, _ row: WideRow,
        _ part: Batch.Part, _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        let (cache, rowCount, heads) = (part.cache, part.rowCount, row.heads)
        let plain = RowLayout(stride: row.width).advanced(by: part.firstRow)
        let modelLayer = cache.layers.lower + layer
        let lender = shape.lender(ofLayer: modelLayer)
        let hasKeys = shape.computesKeys(inLayer: modelLayer)
        let cacheLayer = shape.cacheLayer(ofLayer: modelLayer, in: cache.layers)
        // BERT uses learned position embeddings instead of RoPE.
        if shape.isRotated, let (table, first) = rotation(of: part, modelLayer: modelLayer) {
            // Keys follow queries in memory, so one call applies RoPE to both.
            kernels.rotate(
                &scratch.wide, layout: plain, rowCount: rowCount,
                headCount: heads.queryCount + (hasKeys ? heads.cachedCount : 0),
                headSize: heads.size, firstPosition: first, table: table, pool: pool)
        }
        lend(row, modelLayer, part, &scratch)
        if let lender, cacheLayer == modelLayer { borrow(row, from: lender, part, &scratch) }
        grow(&scratch.wide, plain, part, width: heads.querySize)
        // In two-term mode, double-width heads are written after the plain rows and read from
        // there.
        let isPaired = shape.termCount == 2
        let behind = scratch.rowCountMaximum
        func place(_ offset: Int, in stride: Int, _ firstRow: Int) -> RowLayout {
            self.place(offset, in: stride, firstRow, behind: behind)
        }
        let query = place(0, in: row.width, part.firstRow)
        let output = place(0, in: heads.querySize, part.firstOutput)
        if isPaired {
            kernels.writePairs(
                &scratch.wide, layout: plain, pairs: query, rowCount: rowCount,
                headCount: heads.queryCount, headSize: heads.size, isCached: false)
            // Values follow keys in memory.
            kernels.writePairs(
                &scratch.wide,
                layout: RowLayout(offset: plain.offset + row.key, stride: plain.stride),
                pairs: place(row.key, in: row.width, part.firstRow), rowCount: rowCount,
                headCount: 2 * heads.cachedCount, headSize: heads.size, isCached: true)
        }
        let keys = place(row.key, in: row.width, part.firstRow)
        let values = place(row.value, in: row.width, part.firstRow)
        if shape.attention.indexer != nil, !shape.attendsFully(layer: modelLayer) {
            attendSparsely(
                indexer, layer, part, queries: query, keys: keys, values: values, output: output,
                &scratch, pool)
        } else {
            if cacheLayer == modelLayer, part.target == nil {
                cache.keyValues.write(
                    layer: layer, keys: scratch.wide, keyLayout: keys, values: scratch.wide,
                    valueLayout: values, rowCount: rowCount, kernels: kernels, pool: pool)
            }
            listAttention(weights, modelLayer, part, query: query, output: output, &scratch)
        }
        if isPaired {
            kernels.attend(&scratch.attentions, scratch: &scratch.attention, pool: pool)
            kernels.addPairs(
                &scratch.inner, pairs: output,
                into: RowLayout(stride: heads.querySize).advanced(by: part.firstOutput),
                rowCount: part.outputCount, headCount: heads.queryCount, headSize: heads.size)
        }
    }

    /// Lists the attention of a request's tokens that need an output, once its KV cache holds all
    /// of their keys and values.
    private func listAttention(
        _ weights: AttentionWeights, _ modelLayer: Int, _ part: Batch.Part, query: RowLayout,
        output: RowLayout, _ scratch: inout ForwardScratch
    ) {
        let cache = part.target?.cache ?? part.cache
        let cacheLayer =
            part.target?.layers[modelLayer]
            ?? shape.cacheLayer(ofLayer: modelLayer, in: cache.layers)
        var (rule, first) = (rules.rule(layer: modelLayer), part.skippedCount)
        while first < part.rowCount {
            let run = attentionRun(of: part, from: first, modelLayer: modelLayer)
            let doneCount = first - part.skippedCount
            rule.seesAhead = run.seesAhead
            let attention = PreparedAttention(
                query: scratch.wide, queryLayout: query.advanced(by: part.firstKeptRow + doneCount),
                rowCount: run.end - first, queryHeadCount: shape.attention.headCount,
                cache: cache.keyValues, layer: cacheLayer - cache.layers.lower,
                positionCount: part.target?.positionCount ?? cache.positionCount + run.end,
                rule: rule, sinks: weights.sinks, biases: weights.positionBiases,
                into: &scratch.inner, outputLayout: output.advanced(by: doneCount))
            scratch.attentions.append(attention)
            first = run.end
        }
    }

    /// Returns the scratch buffer layout of attention heads that start at `offset` in rows of
    /// `stride` elements. In two-term mode, which stores each value with its rounding error, the
    /// heads are twice as wide and follow `rowCount` ordinary rows.
    func place(
        _ offset: Int, in stride: Int, _ firstRow: Int, behind rowCount: Int
    ) -> RowLayout {
        guard shape.termCount == 2 else {
            return RowLayout(offset: offset, stride: stride).advanced(by: firstRow)
        }
        return RowLayout(offset: rowCount * stride + 2 * offset, stride: 2 * stride)
            .advanced(by: firstRow)
    }

    /// Scales attention queries by a position-dependent factor, in models that use one.
    func grow(
        _ rows: inout FloatBuffer, _ layout: RowLayout, _ part: Batch.Part, width: Int
    ) {
        guard let growth = shape.attention.growth else { return }
        for row in 0..<part.rowCount {
            let factor = growth.factor(at: part.cache.positionCount + row)
            guard factor != 1 else { continue }
            kernels.scale(
                row: &rows, at: layout.offset + row * layout.stride, width: width, by: factor)
        }
    }

    /// Whether a request may exceed the model's context length before RoPE scaling, in which case
    /// all of its positions use LongRoPE's long factors.
    public func isLong(_ cache: RequestKVCache) -> Bool {
        let original = shape.rotation.originalContextLength
        return original > 0 && cache.capacity > original
    }
}
