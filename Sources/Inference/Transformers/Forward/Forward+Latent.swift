import Primitives
import Tensors

/// Multi-head latent attention (MLA, DeepSeek-AI 2024). The KV cache holds one compressed latent
/// vector per position for all heads. Queries are projected into the latent space and the results
/// are projected back out. Prefill and decode both use this absorbed form, so that they produce the
/// same bits.
extension Forward {
    func attendLatently(
        _ weights: LatentWeights, _ indexer: IndexerWeights?, _ layer: Int, _ batch: Batch,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        guard let latent = shape.attention.latent else { return }
        let sizes = LatentSizes(shape, latent)
        project(weights, sizes, batch.rowCount, &scratch, pool)
        project(
            indexer, compressed: RowLayout(stride: sizes.narrowWidth), batch.rowCount, &scratch,
            pool)
        for part in batch.parts {
            attend(indexer, layer, sizes, part, &scratch, pool)
        }
        let outputCount = batch.parts.reduce(0) { $0 + $1.outputCount }
        // Project each head's result from the latent space (`heads`) to its value size (`inner`).
        scratch.products.removeAll()
        for (head, matrix) in weights.valueUp.enumerated() {
            scratch.products.append(
                matrix, input: RowLayout(offset: head * latent.rank, stride: sizes.resultWidth),
                rowCount: outputCount,
                output: RowLayout(
                    offset: head * latent.valueSize, stride: sizes.headCount * latent.valueSize))
        }
        kernels.multiply(
            &scratch.products, by: scratch.heads, into: &scratch.inner, scratch: &scratch.product,
            pool: pool)
    }

    /// The widths of the intermediate activations in latent attention.
    struct LatentSizes {
        let headCount: Int
        let queryRank: Int
        let rank: Int
        let rotated: Int
        /// The number of dimensions in a query head that RoPE does not rotate.
        let plain: Int

        init(_ shape: ModelShape, _ latent: ModelShape.Attention.Latent) {
            headCount = shape.attention.headCount
            (queryRank, rank) = (latent.queryRank, latent.rank)
            rotated = shape.rotatedSize
            plain = shape.attention.headSize - shape.rotatedSize
        }

        /// The size of a cached key in latent attention, and of a query head in the latent space.
        var keySize: Int { rank + rotated }
        var queryWidth: Int { headCount * (plain + rotated) }
        var narrowWidth: Int { queryRank + keySize }
        /// The number of values per token in latent attention's projections: all query heads in the
        /// latent space, followed by the shared key.
        var wideWidth: Int { (headCount + 1) * keySize }
        var resultWidth: Int { headCount * rank }
    }

    /// Projects a layer's input for latent attention. Writes each head's query in the latent space,
    /// followed by the shared key, to `scratch.wide`, all before RoPE.
    private func project(
        _ weights: LatentWeights, _ sizes: LatentSizes, _ rowCount: Int,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        // inner = the compressed query followed by the key.
        kernels.multiply(
            weights.input, by: scratch.normed, rowCount: rowCount, into: &scratch.inner,
            at: RowLayout(stride: sizes.narrowWidth), scratch: &scratch.product, pool: pool)
        func norm(_ norm: NormWeights, at offset: Int) {
            kernels.norm(
                heads: &scratch.inner, layout: RowLayout(offset: offset, stride: sizes.narrowWidth),
                rowCount: rowCount, headCount: 1, weight: norm.weight, bias: nil,
                epsilon: shape.norms.epsilon, pool: pool)
        }
        if let queryNorm = weights.queryNorm { norm(queryNorm, at: 0) }
        norm(weights.keyNorm, at: sizes.queryRank)
        let isNarrow = sizes.queryRank > 0
        // heads = the full-size queries.
        if isNarrow {
            kernels.multiply(
                weights.query, by: scratch.inner,
                inputLayout: RowLayout(stride: sizes.narrowWidth), rowCount: rowCount,
                into: &scratch.heads, scratch: &scratch.product, pool: pool)
        } else {
            kernels.multiply(
                weights.query, by: scratch.normed, rowCount: rowCount, into: &scratch.heads,
                scratch: &scratch.product, pool: pool)
        }
        scratch.products.removeAll()
        for (head, matrix) in weights.keyUp.enumerated() {
            let start = head * (sizes.plain + sizes.rotated)
            scratch.products.append(
                matrix, input: RowLayout(offset: start, stride: sizes.queryWidth),
                rowCount: rowCount,
                output: RowLayout(offset: head * sizes.keySize, stride: sizes.wideWidth))
            scratch.wide.copyRows(
                of: scratch.heads,
                RowLayout(offset: start + sizes.plain, stride: sizes.queryWidth),
                to: RowLayout(
                    offset: head * sizes.keySize + sizes.rank, stride: sizes.wideWidth),
                rowCount: rowCount, width: sizes.rotated)
        }
        kernels.multiply(
            &scratch.products, by: scratch.heads, into: &scratch.wide, scratch: &scratch.product,
            pool: pool)
        scratch.wide.copyRows(
            of: scratch.inner, RowLayout(offset: sizes.queryRank, stride: sizes.narrowWidth),
            to: RowLayout(offset: sizes.headCount * sizes.keySize, stride: sizes.wideWidth),
            rowCount: rowCount, width: sizes.keySize)
    }

    private func attend(
        _ indexer: IndexerWeights?, _ layer: Int, _ sizes: LatentSizes, _ part: Batch.Part,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        let (cache, rowCount, headCount) = (part.cache, part.rowCount, sizes.headCount)
        let plain = RowLayout(stride: sizes.wideWidth).advanced(by: part.firstRow)
        if let table = rotations.table(layer: cache.layers.lower + layer, isLong: false) {
            kernels.rotate(
                &scratch.wide, layout: plain, rowCount: rowCount, headCount: headCount + 1,
                headSize: sizes.keySize, firstPosition: cache.positionCount, table: table,
                isTrailing: true, pool: pool)
        }
        grow(&scratch.wide, plain, part, width: headCount * sizes.keySize)
        let isPaired = shape.termCount == 2
        let behind = scratch.rowCountMaximum
        let key = headCount * sizes.keySize
        let queries = place(0, in: sizes.wideWidth, part.firstRow, behind: behind)
        let keys = place(key, in: sizes.wideWidth, part.firstRow, behind: behind)
        var values = keys
        if isPaired {
            kernels.writePairs(
                &scratch.wide, layout: plain, pairs: queries, rowCount: rowCount,
                headCount: headCount, headSize: sizes.keySize, isCached: false)
            let row = RowLayout(offset: plain.offset + key, stride: plain.stride)
            kernels.writePairs(
                &scratch.wide, layout: row, pairs: keys, rowCount: rowCount, headCount: 1,
                headSize: sizes.keySize, isCached: true)
            // A value is the leading part of its key. In two-term mode that part is not contiguous,
            // so it is written separately.
            values = RowLayout(
                offset: 3 * behind * sizes.wideWidth, stride: 2 * sizes.rank
            ).advanced(by: part.firstRow)
            kernels.writePairs(
                &scratch.wide, layout: row, pairs: values, rowCount: rowCount, headCount: 1,
                headSize: sizes.rank, isCached: true)
        }
        let output = place(0, in: sizes.resultWidth, part.firstOutput, behind: behind)
        if shape.attention.indexer != nil {
            // The result belongs in `heads`.
            swap(&scratch.inner, &scratch.heads)
            attendSparsely(
                indexer, layer, part, queries: queries, keys: keys, values: values, output: output,
                &scratch, pool)
            swap(&scratch.inner, &scratch.heads)
        } else {
            cache.keyValues.write(
                layer: layer, keys: scratch.wide, keyLayout: keys, values: scratch.wide,
                valueLayout: values, rowCount: rowCount, kernels: kernels, pool: pool)
            guard part.outputCount > 0 else { return }
            kernels.attend(
                query: scratch.wide, queryLayout: queries.advanced(by: part.skippedCount),
                rowCount: part.outputCount, queryHeadCount: headCount, cache: cache.keyValues,
                layer: layer, positionCount: cache.positionCount + rowCount,
                rule: rules.rule(layer: cache.layers.lower + layer), scratch: &scratch.attention,
                into: &scratch.heads, outputLayout: output, pool: pool)
        }
        if isPaired {
            kernels.addPairs(
                &scratch.heads, pairs: output,
                into: RowLayout(stride: sizes.resultWidth).advanced(by: part.firstOutput),
                rowCount: part.outputCount, headCount: headCount, headSize: sizes.rank)
        }
    }
}
