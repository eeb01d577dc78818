import Primitives
import Tensors

/// The entries of compressed attention that several layers attend to.
extension Forward {
    /// Where a request's tokens keep what concerns shared entries.
    private struct Places {
        /// In `scratch.rows`: the entry that a token completes, its key, and the two selections.
        let entries: RowLayout
        let keys: RowLayout
        let selections: RowLayout
        let candidates: RowLayout
        /// In `scratch.sparse.projections`.
        let queries: RowLayout
        let weights: RowLayout
        let values: RowLayout

        init(_ shape: ModelShape, _ own: ModelShape.SharedEntries, firstRow: Int) {
            func after(_ rows: RowLayout, _ width: Int) -> RowLayout {
                RowLayout(offset: rows.offset + width, stride: rows.stride)
            }
            let carried = shape.carriedWeightRows.advanced(by: firstRow)
            entries = after(carried, shape.hyperConnections?.carriedSize ?? 0)
            keys = after(entries, shape.attention.headSize)
            selections = after(keys, own.headSize)
            candidates = after(selections, own.selectedCount)
            queries = RowLayout(stride: shape.indexerRowWidth).advanced(by: firstRow)
            weights = after(queries, own.querySize)
            values = after(weights, own.headCount)
        }
    }

    /// Computes a selecting layer's projections for a batch. The compressed queries must be in
    /// `scratch.inner`, at `compressed`.
    func project(
        _ weights: SharedEntryWeights, compressed: RowLayout, _ rowCount: Int,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        guard let own = shape.sharedEntries else { return }
        let places = Places(shape, own, firstRow: 0)
        kernels.multiply(
            weights.query, by: scratch.inner, inputLayout: compressed, rowCount: rowCount,
            into: &scratch.sparse.projections, outputLayout: places.queries,
            scratch: &scratch.product, pool: pool)
        kernels.multiply(
            weights.input, by: scratch.normed, rowCount: rowCount,
            into: &scratch.sparse.projections,
            at: places.weights, scratch: &scratch.product, pool: pool)
    }

    /// Does a layer's share for one request: it may compute the entries that the tokens complete,
    /// cache them if it is the first on this stage to need them, and select some for each token.
    func shareEntries(
        _ weights: SharedEntryWeights?, _ layer: Int, _ part: Batch.Part,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        let (cache, modelLayer) = (part.cache, part.cache.layers.lower + layer)
        guard let own = shape.sharedEntries,
            let size = shape.attention.compressed?.groupSizes[modelLayer], size > 0
        else { return }
        let places = Places(shape, own, firstRow: part.firstRow)
        let ends = stride(from: size - 1 - cache.positionCount % size, to: part.rowCount, by: size)
        if let source = weights?.source {
            computeEntries(source, layer, part, ends: ends, places, &scratch, pool)
        }
        if shape.cacheLayer(ofLayer: modelLayer, in: cache.layers) == modelLayer {
            func store(_ rows: RowLayout, size: Int, as kind: SparseCache, row: Int) {
                scratch.sparse.key.copyRows(
                    of: scratch.rows, rows.advanced(by: row), to: RowLayout(stride: 0), rowCount: 1,
                    width: size)
                cacheGroup(&scratch.sparse.key, size: size, as: kind, layer, cache, row: row)
            }
            for row in ends {
                store(places.entries, size: shape.attention.headSize, as: .keys, row: row)
                store(places.keys, size: own.headSize, as: .indexerKeys, row: row)
            }
        }
        if weights != nil { select(own, groupSize: size, layer, part, places, &scratch, pool) }
    }

    /// Writes the entry and the key of each token that ends a group to its activations.
    private func computeEntries(
        _ weights: SharedEntryWeights.Source, _ layer: Int, _ part: Batch.Part, ends: StrideTo<Int>,
        _ places: Places, _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        let (size, keySize, rowCount) = (weights.norm.count, weights.keyNorm.count, part.rowCount)
        let (modelLayer, epsilon) = (part.cache.layers.lower + layer, shape.norms.epsilon)
        if let pooling = weights.pooling, let recent = recents[modelLayer].entries {
            part.cache.states?.extend(
                recent, layer: layer, notedSize: recents[modelLayer].notedSize,
                by: scratch.sparse.projections, places.values, rowCount: rowCount,
                into: &scratch.sparse.joined)
            scratch.rows.clearRows(places.entries, rowCount: rowCount, width: size)
            for row in ends {
                kernels.pool(
                    scratch.sparse.joined, firstRow: row, pooling.sizes, biases: pooling.biases,
                    isFirst: false, into: &scratch.sparse.key)
                scratch.rows.copyRows(
                    of: scratch.sparse.key, RowLayout(stride: 0),
                    to: places.entries.advanced(by: row), rowCount: 1, width: size)
            }
        } else {
            scratch.rows.copyRows(
                of: scratch.sparse.projections, places.values, to: places.entries,
                rowCount: rowCount, width: size)
        }
        kernels.norm(
            heads: &scratch.rows, layout: places.entries, rowCount: rowCount, headCount: 1,
            weight: weights.norm, bias: nil, epsilon: epsilon, pool: pool)
        kernels.multiply(
            weights.key, by: scratch.rows, inputLayout: places.entries, rowCount: rowCount,
            into: &scratch.sparse.projections, outputLayout: places.values,
            scratch: &scratch.product, pool: pool)
        scratch.rows.copyRows(
            of: scratch.sparse.projections, places.values, to: places.keys, rowCount: rowCount,
            width: keySize)
        kernels.norm(
            heads: &scratch.rows, layout: places.keys, rowCount: rowCount, headCount: 1,
            weight: weights.keyNorm, bias: nil, epsilon: epsilon, pool: pool)
        guard let table = rotations.table(layer: modelLayer, isLong: false) else { return }
        for row in ends {
            let start = part.cache.positionCount + row + 1 - (weights.pooling?.sizes.groupSize ?? 1)
            func rotate(_ rows: RowLayout, size: Int) {
                kernels.rotate(
                    &scratch.rows, layout: rows.advanced(by: row), rowCount: 1, headCount: 1,
                    headSize: size, firstPosition: start, table: table, isTrailing: true)
            }
            rotate(places.entries, size: size)
            rotate(places.keys, size: keySize)
        }
    }

    /// Writes the best entries to the activations of each token that has too many to see them all.
    private func select(
        _ own: ModelShape.SharedEntries, groupSize: Int, _ layer: Int, _ part: Batch.Part,
        _ places: Places, _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        let (cache, modelLayer) = (part.cache, part.cache.layers.lower + layer)
        if let table = rotations.table(layer: modelLayer, isLong: false) {
            kernels.rotate(
                &scratch.sparse.projections, layout: places.queries, rowCount: part.rowCount,
                headCount: own.headCount, headSize: own.headSize,
                firstPosition: cache.positionCount, table: table, isTrailing: true, pool: pool)
        }
        let queries = place(
            0, in: places.queries.stride, part.firstRow, behind: scratch.rowCountMaximum)
        if shape.usesTwoTerms {
            kernels.writePairs(
                &scratch.sparse.projections, layout: places.queries, pairs: queries,
                rowCount: part.rowCount, headCount: own.headCount, headSize: own.headSize,
                isCached: false)
        }
        for row in 0..<part.rowCount where !pool.isAbandoned {
            let count = (cache.positionCount + row + 1) / groupSize
            guard count > own.selectedCount else { continue }
            scratch.sparse.ranking.score(
                scratch.sparse.projections, queries: queries.advanced(by: row).offset,
                weights: places.weights.advanced(by: row).offset, headCount: own.headCount,
                keys: cached(.indexerKeys, layer, cache), entryCount: count, groupSize: groupSize,
                kernels: kernels, pool: pool)
            if let blocks = own.candidates, count > blocks.count * blocks.size {
                let list = places.candidates.advanced(by: row).offset
                if modelLayer == blocks.layer {
                    scratch.sparse.ranking.writeBestBlocks(
                        blocks.count, size: blocks.size, to: &scratch.rows, at: list)
                } else if modelLayer > blocks.layer {
                    scratch.sparse.ranking.keepBlocks(
                        blocks.count, size: blocks.size, in: scratch.rows, at: list)
                }
            }
            scratch.sparse.ranking.writeBest(
                own.selectedCount, to: &scratch.rows, at: places.selections.advanced(by: row).offset
            )
        }
    }

    /// Reads a token's selection from its activations into the first row of the selections, and
    /// returns whether it has one. It may come from a peer, so every bit pattern names an entry
    /// that the token may see.
    func takeSharedSelection(
        row: Int, _ layer: Int, _ part: Batch.Part, _ scratch: inout ForwardScratch
    ) -> Bool {
        guard let own = shape.sharedEntries,
            let size = shape.attention.compressed?.groupSizes[part.cache.layers.lower + layer],
            size > 0
        else { return false }
        let count = (part.cache.positionCount + row + 1) / size
        guard count > own.selectedCount else { return false }
        let list = Places(shape, own, firstRow: part.firstRow + row).selections.offset
        for index in 0..<own.selectedCount {
            let value = scratch.rows[list + index]
            let entry = value > 0 ? Int(min(value, Float(count - 1))) : 0
            scratch.sparse.selection[0, index] = (entry + 1) * size - 1
        }
        return true
    }
}
