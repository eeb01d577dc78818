import Primitives
import Tensors

/// Compressed attention, and the pooling of groups that it shares with some indexers.
extension Forward {
    /// Computes a layer's compressed attention from its normalized input. Leaves the result in
    /// `scratch.inner` for the output projection.
    func attendCompressed(
        _ weights: CompressedWeights, _ indexer: IndexerWeights?, _ layer: Int, _ batch: Batch,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        guard let own = shape.attention.compressed else { return }
        let (attention, rowCount) = (shape.attention, batch.rowCount)
        // inner = the compressed query, the key, and the values and logits of the entries.
        let narrow = RowLayout(stride: weights.input.reduce(0) { $0 + $1.outputCount })
        let keys = RowLayout(offset: own.queryRank, stride: narrow.stride)
        kernels.multiply(
            weights.input, by: scratch.normed, rowCount: rowCount, into: &scratch.inner, at: narrow,
            scratch: &scratch.product, pool: pool)
        for (rows, norm) in [(narrow, weights.queryNorm), (keys, weights.keyNorm)] {
            kernels.norm(
                heads: &scratch.inner, layout: rows, rowCount: rowCount, headCount: 1, weight: norm,
                bias: nil, epsilon: shape.norms.epsilon, pool: pool)
        }
        kernels.multiply(
            weights.query, by: scratch.inner, inputLayout: narrow, rowCount: rowCount,
            into: &scratch.wide, scratch: &scratch.product, pool: pool)
        if own.shared == nil, let ones = constants.ones(attention.headSize) {
            kernels.norm(
                heads: &scratch.wide, layout: RowLayout(stride: attention.querySize),
                rowCount: rowCount, headCount: attention.headCount, weight: ones.weight, bias: nil,
                epsilon: shape.norms.epsilon, pool: pool)
        }
        project(indexer, compressed: narrow, rowCount, &scratch, pool)
        if let shared = weights.shared {
            project(shared, compressed: narrow, rowCount, &scratch, pool)
        }
        for part in batch.parts where part.rowCount > 0 {
            shareEntries(weights.shared, layer, part, &scratch, pool)
            if let indexer { index(indexer, layer, part, &scratch, pool) }
            remember(weights, layer, part, keys: keys.advanced(by: part.firstRow), &scratch, pool)
            attend(weights, indexer, layer, part, &scratch, pool)
        }
        let outputCount = batch.parts.reduce(0) { $0 + $1.outputCount }
        scratch.products.removeAll()
        for (group, matrix) in weights.outputDown.enumerated() {
            scratch.products.append(
                matrix,
                input: RowLayout(offset: group * matrix.inputCount, stride: attention.querySize),
                rowCount: outputCount,
                output: RowLayout(offset: group * own.outputRank, stride: own.outputSize))
        }
        kernels.multiply(
            &scratch.products, by: scratch.heads, into: &scratch.inner, scratch: &scratch.product,
            pool: pool)
    }

    /// Caches the entries that one request's tokens complete, and leaves the keys of their windows
    /// in `scratch.sparse.joined`.
    private func remember(
        _ weights: CompressedWeights, _ layer: Int, _ part: Batch.Part, keys: RowLayout,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        let recents = recents[part.cache.layers.lower + layer]
        func extend(_ recent: RecentRows?, by rows: RowLayout, _ scratch: inout ForwardScratch) {
            guard let recent, let states = part.cache.states else { return }
            states.extend(
                recent, layer: layer, notedSize: recents.notedSize, by: scratch.inner, rows,
                rowCount: part.rowCount, into: &scratch.sparse.joined)
        }
        if let entries = weights.entries {
            let inputs = keys.offset + shape.attention.headSize
            extend(recents.entries, by: RowLayout(offset: inputs, stride: keys.stride), &scratch)
            cacheGroups(entries, as: .keys, layer, part, &scratch.sparse)
        }
        rotateEnds(&scratch.inner, keys, headCount: 1, layer, part, rows: 0..<part.rowCount, pool)
        extend(recents.window, by: keys, &scratch)
    }

    /// Pools each group that ends within a request's step, and caches it at its last position. The
    /// groups' inputs must be in `scratch.joined`.
    func cacheGroups(
        _ weights: PoolingWeights, as cachePart: SparseCache, _ layer: Int, _ part: Batch.Part,
        _ scratch: inout SparseScratch
    ) {
        let (cache, sizes) = (part.cache, weights.sizes)
        let plain = RowLayout(stride: 0)
        let first = sizes.groupSize - 1 - cache.positionCount % sizes.groupSize
        for row in stride(from: first, to: part.rowCount, by: sizes.groupSize) {
            let start = cache.positionCount + row + 1 - sizes.groupSize
            kernels.pool(
                scratch.joined, firstRow: row, sizes, biases: weights.biases, isFirst: start == 0,
                into: &scratch.key)
            if let norm = weights.norm {
                kernels.norm(
                    heads: &scratch.key, layout: plain, rowCount: 1, headCount: 1, weight: norm,
                    bias: nil, epsilon: shape.norms.epsilon)
            }
            if weights.norm != nil,
                let table = rotations.table(layer: cache.layers.lower + layer, isLong: false)
            {
                kernels.rotate(
                    &scratch.key, layout: plain, rowCount: 1, headCount: 1, headSize: sizes.size,
                    firstPosition: start, table: table, isTrailing: true)
            }
            cacheGroup(&scratch.key, size: sizes.size, as: cachePart, layer, cache, row: row)
        }
    }

    /// Caches the vector at the start of `x` at the last position of its group, a step's `row`.
    func cacheGroup(
        _ x: inout FloatBuffer, size: Int, as part: SparseCache, _ layer: Int,
        _ cache: RequestKVCache, row: Int
    ) {
        let (plain, pairs) = (RowLayout(stride: 0), RowLayout(offset: size, stride: 0))
        if shape.usesTwoTerms {
            kernels.writePairs(
                &x, layout: plain, pairs: pairs, rowCount: 1, headCount: 1, headSize: size,
                isCached: true)
        }
        cache.keyValues.write(
            layer: part.index(layer, in: cache.layers), rows: x, shape.usesTwoTerms ? pairs : plain,
            firstRow: row, rowCount: 1, kernels: kernels)
    }

    /// Returns a part of the cache that a layer reads, which another layer may have written.
    func cached(_ part: SparseCache, _ layer: Int, _ cache: RequestKVCache) -> CacheLayer {
        let source = shape.cacheLayer(ofLayer: cache.layers.lower + layer, in: cache.layers)
        return cache.keyValues.layer(part.index(source - cache.layers.lower, in: cache.layers))
    }

    /// Applies RoPE, or undoes it, at the end of each head of some of a request's tokens.
    private func rotateEnds(
        _ x: inout FloatBuffer, _ layout: RowLayout, headCount: Int, _ layer: Int,
        _ part: Batch.Part, rows: Range<Int>, isBackward: Bool = false, _ pool: some ParallelFor
    ) {
        guard let table = rotations.table(layer: part.cache.layers.lower + layer, isLong: false)
        else { return }
        kernels.rotate(
            &x, layout: layout, rowCount: rows.count, headCount: headCount,
            headSize: shape.attention.headSize,
            firstPosition: part.cache.positionCount + rows.lowerBound, table: table,
            isTrailing: true, isBackward: isBackward, pool: pool)
    }

    /// Writes the attention of one request's tokens that need an output to `scratch.heads`.
    private func attend(
        _ weights: CompressedWeights, _ indexer: IndexerWeights?, _ layer: Int, _ part: Batch.Part,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        let (count, size) = (shape.attention.headCount, shape.attention.headSize)
        let (all, behind) = (RowLayout(stride: count * size), scratch.rowCountMaximum)
        let (plain, result) = (all.advanced(by: part.firstRow), all.advanced(by: part.firstOutput))
        let queries = place(0, in: all.stride, part.firstRow, behind: behind)
        let output = place(0, in: all.stride, part.firstOutput, behind: behind)
        let joinedCount = (shape.attention.compressed?.window ?? 1) - 1 + part.rowCount
        let window = place(0, in: size, 0, behind: joinedCount)
        rotateEnds(
            &scratch.wide, plain, headCount: count, layer, part, rows: 0..<part.rowCount, pool)
        if shape.usesTwoTerms {
            kernels.writePairs(
                &scratch.wide, layout: plain, pairs: queries, rowCount: part.rowCount,
                headCount: count, headSize: size, isCached: false)
            kernels.writePairs(
                &scratch.sparse.joined, layout: RowLayout(stride: size), pairs: window,
                rowCount: joinedCount, headCount: 1, headSize: size, isCached: true)
        }
        var selected = 0..<0
        for row in part.skippedCount..<part.rowCount {
            if pool.isAbandoned { return }
            let isBeyondBudget = part.cache.positionCount + row >= scratch.sparse.selection.capacity
            if let indexer, isBeyondBudget, !selected.contains(row) {
                selected = row..<min(part.rowCount, row + PositionSelection.rowCountMaximum)
                select(indexer, layer, part, selected, &scratch, pool)
            }
            if takeSharedSelection(row: row, layer, part, &scratch) { selected = row..<row + 1 }
            let seenCount = gather(
                row, slot: selected.isEmpty ? nil : row - selected.lowerBound, window: window,
                layer, part, &scratch.sparse, pool)
            kernels.attend(
                query: scratch.wide, queryLayout: queries.advanced(by: row), rowCount: 1,
                queryHeadCount: count, cache: scratch.sparse.selection.gathered, layer: 0,
                positionCount: seenCount, rule: rules.rule(layer: part.cache.layers.lower + layer),
                sinks: weights.sinks, scratch: &scratch.attention, into: &scratch.heads,
                outputLayout: output.advanced(by: row - part.skippedCount), pool: pool)
        }
        if shape.usesTwoTerms {
            kernels.addPairs(
                &scratch.heads, pairs: output, into: result, rowCount: part.outputCount,
                headCount: count, headSize: size)
        }
        // The values carry RoPE too, so undoing the token's own leaves relative positions.
        rotateEnds(
            &scratch.heads, result, headCount: count, layer, part,
            rows: part.skippedCount..<part.rowCount, isBackward: true, pool)
    }

    /// Gathers the entries that one token attends to, followed by its window, and returns their
    /// number.
    ///
    /// - Parameter slot: the token's row among the selections, or nil if it sees all entries.
    private func gather(
        _ row: Int, slot: Int?, window: RowLayout, _ layer: Int, _ part: Batch.Part,
        _ scratch: inout SparseScratch, _ pool: some ParallelFor
    ) -> Int {
        guard let own = shape.attention.compressed else { return 0 }
        let (cache, end) = (part.cache, part.cache.positionCount + row + 1)
        let seenCount = shape.compressedCount(positionCount: end, layer: cache.layers.lower + layer)
        let windowCount = min(own.window, end)
        if seenCount > windowCount {
            let entries = cached(.keys, layer, cache)
            // A shared selection lists only the last position of each group.
            let isListed = own.shared != nil && slot != nil
            scratch.selection.gather(
                row: slot, count: seenCount - windowCount,
                period: isListed ? 1 : own.groupSizes[cache.layers.lower + layer], keys: entries,
                values: entries, pool: pool)
        }
        let rows = window.advanced(by: row + own.window - windowCount)
        scratch.selection.gather(
            scratch.joined, rows, rowCount: windowCount, firstRow: seenCount - windowCount,
            kernels: kernels, pool: pool)
        return seenCount
    }
}
