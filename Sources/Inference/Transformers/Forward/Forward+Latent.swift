import Primitives
import Tensors

/// Latent attention (DeepSeek-AI 2024): a position's keys and values of all heads are one narrow
/// row in the cache. Queries are brought into that narrow space, and results out of it again: the
/// same for prompts and for single tokens, since it fixes the bits.
extension Forward {
    func attendLatently(
        _ weights: LatentWeights, _ layer: Int, _ batch: Batch,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        guard let latent = shape.attention.latent else { return }
        let sizes = LatentSizes(shape, latent)
        project(weights, sizes, batch.rowCount, &scratch, pool)
        for part in batch.parts {
            attend(weights, layer, sizes, part, &scratch, pool)
        }
        let outputCount = batch.parts.reduce(0) { $0 + $1.outputCount }
        // heads = results in the narrow space; inner = those of each head's own width.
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

    /// Widths of rows on the way.
    struct LatentSizes {
        let headCount: Int
        let queryRank: Int
        let rank: Int
        let rotated: Int
        /// Numbers of a query's head that are not rotated.
        let plain: Int

        init(_ shape: ModelShape, _ latent: ModelShape.Attention.Latent) {
            headCount = shape.attention.headCount
            (queryRank, rank) = (latent.queryRank, latent.rank)
            rotated = shape.rotatedSize
            plain = shape.attention.headSize - shape.rotatedSize
        }

        /// A key in the cache, and a query's head that reads it.
        var keySize: Int { rank + rotated }
        var queryWidth: Int { headCount * (plain + rotated) }
        var narrowWidth: Int { queryRank + keySize }
        /// Narrow queries of all heads, then the key.
        var wideWidth: Int { (headCount + 1) * keySize }
        var resultWidth: Int { headCount * rank }
    }

    /// wide = each head's query in the narrow space, then the key; nothing is rotated yet.
    private func project(
        _ weights: LatentWeights, _ sizes: LatentSizes, _ rowCount: Int,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        // inner = the queries' narrow row and the key.
        var offset = 0
        for matrix in weights.input {
            kernels.multiply(
                matrix, by: scratch.normed, rowCount: rowCount, into: &scratch.inner,
                outputLayout: RowLayout(offset: offset, stride: sizes.narrowWidth),
                scratch: &scratch.product, pool: pool)
            offset += matrix.outputCount
        }
        func norm(_ norm: NormWeights, at offset: Int) {
            kernels.norm(
                heads: &scratch.inner, layout: RowLayout(offset: offset, stride: sizes.narrowWidth),
                rowCount: rowCount, headCount: 1, weight: norm.weight, bias: nil,
                epsilon: shape.norms.epsilon, pool: pool)
        }
        if let queryNorm = weights.queryNorm { norm(queryNorm, at: 0) }
        norm(weights.keyNorm, at: sizes.queryRank)
        let isNarrow = sizes.queryRank > 0
        // heads = queries of the usual width.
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
        _ weights: LatentWeights, _ layer: Int, _ sizes: LatentSizes, _ part: Batch.Part,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        let (cache, rowCount, headCount) = (part.cache, part.rowCount, sizes.headCount)
        let plain = RowLayout(stride: sizes.wideWidth).advanced(by: part.firstRow)
        if let table = rotations.table(layer: cache.layers.lower + layer, isLong: false) {
            // The last numbers of each head: the place of each is moved by those before them.
            kernels.rotate(
                &scratch.wide,
                layout: RowLayout(offset: plain.offset + sizes.rank, stride: plain.stride),
                rowCount: rowCount, headCount: headCount + 1, headSize: sizes.keySize,
                firstPosition: cache.positionCount, table: table, pool: pool)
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
            // Values are the first numbers of keys; in two terms their halves lie apart.
            values = RowLayout(
                offset: 3 * behind * sizes.wideWidth, stride: 2 * sizes.rank
            ).advanced(by: part.firstRow)
            kernels.writePairs(
                &scratch.wide, layout: row, pairs: values, rowCount: rowCount, headCount: 1,
                headSize: sizes.rank, isCached: true)
        }
        cache.keyValues.write(
            layer: layer, keys: scratch.wide, keyLayout: keys, values: scratch.wide,
            valueLayout: values, rowCount: rowCount, kernels: kernels, pool: pool)
        guard part.outputCount > 0 else { return }
        let output = place(0, in: sizes.resultWidth, part.firstOutput, behind: behind)
        kernels.attend(
            query: scratch.wide, queryLayout: queries.advanced(by: part.skippedCount),
            rowCount: part.outputCount, queryHeadCount: headCount, cache: cache.keyValues,
            layer: layer, positionCount: cache.positionCount + rowCount,
            rule: rules.rule(layer: cache.layers.lower + layer), scratch: &scratch.attention,
            into: &scratch.heads, outputLayout: output, pool: pool)
        if isPaired {
            kernels.addPairs(
                &scratch.heads, pairs: output,
                into: RowLayout(stride: sizes.resultWidth).advanced(by: part.firstOutput),
                rowCount: part.outputCount, headCount: headCount, headSize: sizes.rank)
        }
    }
}
