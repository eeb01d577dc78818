import Primitives
import Tensors

/// The buffers of sparse attention, which are empty in other models.
struct SparseScratch: ~Copyable {
    /// For each token, the indexer's queries, key and head weights. Double-width queries follow all
    /// rows in two-term mode.
    var projections: FloatBuffer
    /// One token's key and RoPE angles, followed by room for one of them in the cache's form.
    var key: FloatBuffer
    /// A layer's recent rows followed by a step's, and then their double-width copies.
    var joined: FloatBuffer
    var selection: PositionSelection
    var ranking: EntryRanking

    init(shape: ModelShape, rowCountMaximum: Int) {
        let (indexer, shared) = (shape.attention.indexer, shape.sharedEntries)
        let copies = shape.termCount == 1 ? 1 : 3
        projections = FloatBuffer(count: copies * rowCountMaximum * shape.indexerRowWidth)
        let entrySize = shape.attention.compressed == nil ? 0 : shape.attention.headSize
        key = FloatBuffer(count: 5 * max(entrySize, indexer?.headSize ?? shared?.headSize ?? 0))
        let recents = (0..<shape.layerCount).flatMap { LayerRecents(shape, layer: $0).all }
        let sizes = recents.map { copies * ($0.count + rowCountMaximum) * $0.width }
        joined = FloatBuffer(count: sizes.max() ?? 0)
        selection = PositionSelection(
            heads: shape.gathersPositions ? shape.cachedHeads(ofLayer: 0) : .none,
            budget: indexer?.budget ?? shared?.selectedCount ?? 1,
            groupSize: indexer?.groupSize ?? 1,
            isByHead: indexer?.keys == .separate)
        ranking = EntryRanking(
            selectedCountMaximum: max(shared?.selectedCount ?? 0, shared?.candidates?.count ?? 0))
    }
}

extension ModelShape {
    /// The number of a token's values in `SparseScratch.projections`.
    var indexerRowWidth: Int {
        guard let own = sharedEntries else { return attention.indexer?.rowWidth ?? 0 }
        return own.querySize + own.headCount + max(2 * attention.headSize, own.headSize)
    }
}

extension ModelShape.Attention.Indexer {
    /// The number of values that an indexer projects for each token.
    var rowWidth: Int { querySize + keyInputSize + headCount }
}

/// Sparse attention: each token attends to the positions that the layer's indexer selects for it.
extension Forward {
    /// Computes the indexer's queries, key and head weights for a batch. If the layer has
    /// compressed queries, they must be in `scratch.inner`, at `compressed`.
    func project(
        _ weights: IndexerWeights?, compressed: RowLayout? = nil, _ rowCount: Int,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        guard let weights, let indexer = shape.attention.indexer else { return }
        let queries = RowLayout(stride: indexer.rowWidth)
        if let compressed {
            kernels.multiply(
                weights.query, by: scratch.inner, inputLayout: compressed, rowCount: rowCount,
                into: &scratch.sparse.projections, outputLayout: queries,
                scratch: &scratch.product, pool: pool)
        } else {
            kernels.multiply(
                weights.query, by: scratch.normed, rowCount: rowCount,
                into: &scratch.sparse.projections, outputLayout: queries,
                scratch: &scratch.product, pool: pool)
        }
        let keys = RowLayout(offset: indexer.querySize, stride: queries.stride)
        kernels.multiply(
            weights.input, by: scratch.normed, rowCount: rowCount,
            into: &scratch.sparse.projections, at: keys, scratch: &scratch.product, pool: pool)
        if indexer.keys == .gated {
            kernels.norm(
                heads: &scratch.sparse.projections, layout: keys, rowCount: rowCount, headCount: 1,
                weight: weights.keyNorm.weight, bias: weights.keyNorm.bias, epsilon: 1e-6)
        }
        guard let norm = weights.queryNorm else { return }
        kernels.norm(
            heads: &scratch.sparse.projections, layout: queries, rowCount: rowCount,
            headCount: indexer.headCount, weight: norm, bias: nil, epsilon: shape.norms.epsilon,
            pool: pool)
    }

    /// Caches one request's keys and values, which are in `scratch.wide` with its queries, and
    /// writes the attention of the tokens that need an output to `scratch.inner`.
    func attendSparsely(
        _ weights: IndexerWeights?, _ layer: Int, _ part: Batch.Part, queries: RowLayout,
        keys: RowLayout, values: RowLayout, output: RowLayout, _ scratch: inout ForwardScratch,
        _ pool: some ParallelFor
    ) {
        let (cache, start) = (part.cache, part.cache.positionCount)
        let keyLayer = SparseCache.keys.index(layer, in: cache.layers)
        let valueLayer = (shape.cachesValuesApart ? SparseCache.values : .keys)
            .index(layer, in: cache.layers)
        cache.keyValues.write(
            layer: keyLayer, rows: scratch.wide, keys, rowCount: part.rowCount, kernels: kernels,
            pool: pool)
        if valueLayer != keyLayer {
            cache.keyValues.write(
                layer: valueLayer, rows: scratch.wide, values, rowCount: part.rowCount,
                kernels: kernels, pool: pool)
        }
        if let weights { index(weights, layer, part, &scratch, pool) }
        /// Attends from a range of tokens, of which the last sees `count` selected positions.
        func attend(_ rows: Range<Int>, slot: Int?, count: Int, _ scratch: inout ForwardScratch) {
            scratch.sparse.selection.gather(
                row: slot, count: count, keys: cache.keyValues.layer(keyLayer),
                values: cache.keyValues.layer(valueLayer), pool: pool)
            kernels.attend(
                query: scratch.wide, queryLayout: queries.advanced(by: rows.lowerBound),
                rowCount: rows.count, queryHeadCount: shape.attention.headCount,
                cache: scratch.sparse.selection.gathered, layer: 0, positionCount: count,
                rule: rules.rule(layer: cache.layers.lower + layer), scratch: &scratch.attention,
                into: &scratch.inner,
                outputLayout: output.advanced(by: rows.lowerBound - part.skippedCount), pool: pool)
        }
        // Tokens within the budget attend to everything, so they share one copy of the cache.
        var first = max(
            part.skippedCount, min(part.rowCount, scratch.sparse.selection.capacity - start))
        if first > part.skippedCount {
            attend(part.skippedCount..<first, slot: nil, count: start + first, &scratch)
        }
        while first < part.rowCount {
            let rows = first..<min(part.rowCount, first + PositionSelection.rowCountMaximum)
            if let weights {
                select(weights, layer, part, rows, &scratch, pool)
            } else {
                takeSelections(part, rows, &scratch)
            }
            for row in rows {
                if pool.isAbandoned { return }
                let count = scratch.sparse.selection.count(at: start + row)
                attend(row..<row + 1, slot: row - first, count: count, &scratch)
            }
            passSelections(after: cache.layers.lower + layer, part, rows, &scratch)
            first = rows.upperBound
        }
    }

    // MARK: the indexer

    /// Applies RoPE to the indexer's queries of one request, and caches its keys.
    func index(
        _ weights: IndexerWeights, _ layer: Int, _ part: Batch.Part,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        guard let indexer = shape.attention.indexer else { return }
        let modelLayer = part.cache.layers.lower + layer
        var rotation = rotation(of: part, modelLayer: modelLayer)
        rotation?.table.style = indexer.style
        let rows = RowLayout(stride: indexer.rowWidth).advanced(by: part.firstRow)
        if let rotation {
            kernels.rotate(
                &scratch.sparse.projections, layout: rows, rowCount: part.rowCount,
                headCount: indexer.headCount, headSize: indexer.headSize,
                firstPosition: rotation.firstPosition, table: rotation.table,
                isTrailing: indexer.keys == .overlapping, pool: pool)
        }
        if shape.usesTwoTerms {
            kernels.writePairs(
                &scratch.sparse.projections, layout: rows,
                pairs: place(0, in: rows.stride, part.firstRow, behind: scratch.rowCountMaximum),
                rowCount: part.rowCount, headCount: indexer.headCount, headSize: indexer.headSize,
                isCached: false)
        }
        let keys = RowLayout(offset: rows.offset + indexer.querySize, stride: rows.stride)
        if let pooling = weights.pooling, let recent = recents[modelLayer].indexerKeys {
            part.cache.states?.extend(
                recent, layer: layer, notedSize: recents[modelLayer].notedSize,
                by: scratch.sparse.projections, keys, rowCount: part.rowCount,
                into: &scratch.sparse.joined)
            return cacheGroups(pooling, as: .indexerKeys, layer, part, &scratch.sparse)
        }
        guard let rotation else { return }
        for row in 0..<part.rowCount {
            scratch.sparse.key.copyRows(
                of: scratch.sparse.projections, keys.advanced(by: row), to: RowLayout(stride: 0),
                rowCount: 1, width: indexer.headSize)
            let position = rotation.firstPosition + row
            for (index, angle) in rotation.table.angles(at: position..<position + 1).enumerated() {
                scratch.sparse.key[indexer.headSize + index] = angle
            }
            cacheKey(weights, indexer, layer, part.cache, row: row, &scratch.sparse.key)
        }
    }

    /// Adds one token's key to its group, and finishes the group's key if the token is its last.
    /// The group so far is read back from the cache, so its rounding does not depend on the steps.
    private func cacheKey(
        _ weights: IndexerWeights, _ indexer: ModelShape.Attention.Indexer, _ layer: Int,
        _ cache: RequestKVCache, row: Int, _ x: inout FloatBuffer
    ) {
        let (size, position) = (indexer.headSize, cache.positionCount + row)
        let (key, angles) = (0..<size, size..<size + shape.rotatedSize)
        let stored = RowLayout(offset: 2 * size, stride: 0)
        func load(_ part: SparseCache, to range: Range<Int>, _ x: inout FloatBuffer) {
            cache.keyValues.layer(part.index(layer, in: cache.layers))
                .read(position - 1, into: &x, at: stored.offset, kernels: kernels)
            let target = RowLayout(offset: range.lowerBound, stride: 0)
            if shape.usesTwoTerms {
                kernels.addPairs(
                    &x, pairs: stored, into: target, rowCount: 1, headCount: 1,
                    headSize: range.count)
            } else {
                x.copyRows(stored, to: target, rowCount: 1, width: range.count)
            }
        }
        func store(_ part: SparseCache, _ range: Range<Int>, _ x: inout FloatBuffer) {
            let source = RowLayout(offset: range.lowerBound, stride: 0)
            if shape.usesTwoTerms {
                kernels.writePairs(
                    &x, layout: source, pairs: stored, rowCount: 1, headCount: 1,
                    headSize: range.count, isCached: true)
            }
            cache.keyValues.write(
                layer: part.index(layer, in: cache.layers), rows: x,
                shape.usesTwoTerms ? stored : source, firstRow: row, rowCount: 1, kernels: kernels)
        }
        let groupSize = indexer.keys == .separate ? 1 : indexer.groupSize
        if position % groupSize > 0 {
            load(.angles, to: angles, &x)
            load(.indexerKeys, to: 4 * size..<5 * size, &x)
            for index in key { x[index] += x[4 * size + index] }
        }
        if groupSize > 1 { store(.angles, angles, &x) }
        if (position + 1) % groupSize == 0 {
            kernels.scale(&x, by: 1 / Float(groupSize), count: size)
            let norm = weights.keyNorm
            kernels.norm(
                heads: &x, layout: RowLayout(stride: 0), rowCount: 1, headCount: 1,
                weight: norm.weight, bias: norm.bias,
                epsilon: norm.bias == nil ? shape.norms.epsilon : 1e-6)
            kernels.rotate(&x, at: 0, angles: angles, style: indexer.style)
        }
        store(.indexerKeys, key, &x)
    }

    func select(
        _ weights: IndexerWeights, _ layer: Int, _ part: Batch.Part, _ rows: Range<Int>,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        guard let indexer = shape.attention.indexer else { return }
        let (cache, first) = (part.cache, part.firstRow + rows.lowerBound)
        let queries = place(0, in: indexer.rowWidth, first, behind: scratch.rowCountMaximum)
        let headWeights = RowLayout(
            offset: indexer.querySize + indexer.keyInputSize, stride: indexer.rowWidth)
        scratch.sparse.selection.select(
            scratch.sparse.projections, queries: queries,
            weights: weights.queryNorm == nil ? headWeights.advanced(by: first) : nil,
            headCount: indexer.headCount, rowCount: rows.count,
            position: cache.positionCount + rows.lowerBound,
            keys: cache.keyValues.layer(SparseCache.indexerKeys.index(layer, in: cache.layers)),
            kernels: kernels, pool: pool)
    }

    // MARK: selections that several layers use

    /// Reads the selections that an earlier layer left in the tokens' activations. They may come
    /// from a peer, so every bit pattern names a position that the token may see.
    private func takeSelections(
        _ part: Batch.Part, _ rows: Range<Int>, _ scratch: inout ForwardScratch
    ) {
        for (slot, row) in rows.enumerated() {
            let own = shape.selectionRows.advanced(by: part.firstRow + row).offset
            let last = Float(part.cache.positionCount + row)
            for index in 0..<shape.selectionSize {
                let value = scratch.rows[own + index]
                scratch.sparse.selection[slot, index] = value > 0 ? Int(min(value, last)) : 0
            }
        }
    }

    /// Leaves the selections in the tokens' activations if the next layer reuses them, and
    /// otherwise zeros, which are packed as tightly as the activations.
    private func passSelections(
        after modelLayer: Int, _ part: Batch.Part, _ rows: Range<Int>,
        _ scratch: inout ForwardScratch
    ) {
        let isReused = shape.attention.indexer?.isReused(byLayer: modelLayer + 1) == true
        for (slot, row) in rows.enumerated() {
            let own = shape.selectionRows.advanced(by: part.firstRow + row).offset
            for index in 0..<shape.selectionSize {
                scratch.rows[own + index] =
                    isReused ? Float(scratch.sparse.selection[slot, index]) : 0
            }
        }
    }
}
