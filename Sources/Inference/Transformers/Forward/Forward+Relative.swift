import Checkpoints
import Primitives
import Tensors

/// Attention with relative positions.
extension Forward {
    /// The layout of one token's projections in `scratch.wide`, which begins with its queries.
    struct RelativeRow {
        let gate: Int
        /// The coefficients of all heads, which their sinks follow.
        let coefficients: Int
        /// The keys and the values, each followed by the token's own taps if `hasTaps`.
        let key: Int
        let value: Int
        let width: Int
        let hasTaps: Bool

        init(_ shape: ModelShape, layer: Int) {
            let (attention, own) = (shape.attention, shape.attention.relative)
            hasTaps = !attention.hasWindow(layer: layer)
            let tapCount = hasTaps ? attention.keyValueHeadCount * (own?.tapCount ?? 0) : 0
            (gate, coefficients) = (attention.querySize, 2 * attention.querySize)
            key = coefficients + attention.headCount * ((own?.size ?? 0) + 1)
            value = key + attention.keyValueSize + tapCount
            width = 2 * value - key
        }

        /// The place of the projections of the input for the queries, the keys or the values.
        func projections(ofInput index: Int) -> RowLayout {
            rows(at: index == 0 ? 0 : index == 1 ? key : value)
        }

        func rows(at offset: Int) -> RowLayout { RowLayout(offset: offset, stride: width) }
    }

    /// Computes a layer's attention from the projections in `scratch.wide`. Leaves the result in
    /// `scratch.inner` for the output projection.
    func attendRelatively(
        _ weights: RelativeWeights, _ layer: Int, _ batch: Batch, _ scratch: inout ForwardScratch,
        _ pool: some ParallelFor
    ) {
        guard let own = shape.attention.relative,
            let lower = batch.segments.first?.cache.layers.lower
        else { return }
        let (attention, row) = (shape.attention, RelativeRow(shape, layer: lower + layer))
        for part in batch.parts {
            for index in 0..<2 {
                let rows = row.projections(ofInput: 1 + index)
                convolve(
                    &scratch.wide, rows, weights, index, layer, part, &scratch.sparse, pool,
                    ownTaps: row.hasTaps ? row.rows(at: rows.offset + attention.keyValueSize) : nil)
            }
        }
        func clip(_ offset: Int, _ count: Int, _ size: Int, _ scales: FloatVector?, _ limit: Float)
        {
            kernels.clip(
                heads: &scratch.wide, layout: row.rows(at: offset), rowCount: batch.rowCount,
                headCount: count, headSize: size, scales: scales, limit: limit)
        }
        let (count, size) = (attention.headCount, attention.headSize)
        clip(0, count, size, weights.queryScales, own.headLimit)
        clip(row.key, attention.keyValueHeadCount, size, nil, own.headLimit)
        clip(row.coefficients, count, own.size, weights.coefficientScales, own.coefficientLimit)
        if let ones = constants.ones(size) {
            kernels.norm(
                heads: &scratch.wide, layout: row.rows(at: row.value), rowCount: batch.rowCount,
                headCount: attention.keyValueHeadCount, weight: ones.weight, bias: nil,
                epsilon: shape.norms.epsilon, pool: pool)
        }
        for part in batch.parts where part.rowCount > 0 {
            if row.hasTaps { grow(own, row, part, &scratch.wide) }
            attend(weights, own, layer, row, part, &scratch, pool)
        }
        kernels.gate(
            .sigmoid, rows: scratch.wide, layout: row.rows(at: row.gate), rowCount: batch.rowCount,
            width: attention.querySize, times: &scratch.inner,
            outputLayout: RowLayout(stride: attention.querySize), pool: pool)
    }

    /// Applies a layer's convolution `index` to one request's tokens among the batch's `rows`.
    func convolve(
        _ x: inout FloatBuffer, _ rows: RowLayout, _ weights: RelativeWeights, _ index: Int,
        _ layer: Int, _ part: Batch.Part, _ scratch: inout SparseScratch, _ pool: some ParallelFor,
        ownTaps: RowLayout? = nil
    ) {
        let recents = recents[part.cache.layers.lower + layer]
        let (recent, rows) = (recents.convolved[index], rows.advanced(by: part.firstRow))
        part.cache.states?.extend(
            recent, layer: layer, notedSize: recents.notedSize, by: x, rows,
            rowCount: part.rowCount, into: &scratch.joined)
        kernels.addConvolution(
            of: scratch.joined, weights: weights.convolutions[index], to: &x, layout: rows,
            rowCount: part.rowCount, width: recent.width,
            ownTaps: ownTaps?.advanced(by: part.firstRow),
            headCount: ownTaps == nil ? 1 : shape.attention.keyValueHeadCount, pool: pool)
    }

    /// Scales the queries and coefficients of a request's tokens by their positions.
    private func grow(
        _ own: ModelShape.Attention.Relative, _ row: RelativeRow, _ part: Batch.Part,
        _ x: inout FloatBuffer
    ) {
        for index in 0..<part.rowCount where part.cache.positionCount + index >= own.growth.period {
            let ratio = Double(part.cache.positionCount + index + 1) / Double(own.growth.period)
            let factor = Float(1 + Double(own.growth.weight) * ExactMath.logarithm(ratio))
            let start = (part.firstRow + index) * row.width
            kernels.scale(row: &x, at: start, width: shape.attention.querySize, by: factor)
            kernels.scale(
                row: &x, at: start + row.coefficients, width: shape.attention.headCount * own.size,
                by: factor)
        }
    }

    /// Caches a request's keys and values, and attends from each of its tokens in turn.
    private func attend(
        _ weights: RelativeWeights, _ own: ModelShape.Attention.Relative, _ layer: Int,
        _ row: RelativeRow, _ part: Batch.Part, _ scratch: inout ForwardScratch,
        _ pool: some ParallelFor
    ) {
        let (attention, cache, behind) = (shape.attention, part.cache, scratch.rowCountMaximum)
        func heads(at offset: Int, count: Int) -> RowLayout {
            let pairs = place(offset, in: row.width, part.firstRow, behind: behind)
            if shape.usesTwoTerms {
                kernels.writePairs(
                    &scratch.wide, layout: row.rows(at: offset).advanced(by: part.firstRow),
                    pairs: pairs, rowCount: part.rowCount, headCount: count,
                    headSize: attention.headSize, isCached: offset > 0)
            }
            return pairs
        }
        let queries = heads(at: 0, count: attention.headCount)
        let keys = heads(at: row.key, count: attention.keyValueHeadCount)
        let values = heads(at: row.value, count: attention.keyValueHeadCount)
        let output = place(0, in: attention.querySize, part.firstRow, behind: behind)
        cache.keyValues.write(
            layer: layer, keys: scratch.wide, keyLayout: keys, values: scratch.wide,
            valueLayout: values, rowCount: part.rowCount, kernels: kernels, pool: pool)
        for index in 0..<part.rowCount where !pool.isAbandoned {
            let position = cache.positionCount + index
            let (sinks, biases) = scratch.biases.compute(
                scratch.wide, at: (part.firstRow + index) * row.width + row.coefficients,
                size: own.size, table: weights.table, position: position, pool: pool)
            kernels.attend(
                query: scratch.wide, queryLayout: queries.advanced(by: index), rowCount: 1,
                queryHeadCount: attention.headCount, cache: cache.keyValues, layer: layer,
                positionCount: position + 1, rule: rules.rule(layer: cache.layers.lower + layer),
                sinks: sinks, biases: biases, scratch: &scratch.attention, into: &scratch.inner,
                outputLayout: output.advanced(by: index), pool: pool)
        }
        guard shape.usesTwoTerms else { return }
        kernels.addPairs(
            &scratch.inner, pairs: output,
            into: RowLayout(stride: attention.querySize).advanced(by: part.firstRow),
            rowCount: part.rowCount, headCount: attention.headCount, headSize: attention.headSize)
    }
}
