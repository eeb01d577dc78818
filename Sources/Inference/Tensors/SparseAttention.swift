import CKernels
public import Primitives

/// The working memory of sparse attention: the positions that a few consecutive tokens attend to,
/// and a small KV cache into which one token's positions are gathered.
@safe public struct PositionSelection: ~Copyable {
    /// The number of tokens that are scored together, which share one pass over the indexer's keys.
    public static let rowCountMaximum = 8
    /// The widest key that an indexer can score.
    public static let keySizeMaximum = Int(BORED_INDEXER_KEY_SIZE)

    /// The number of positions that a token selects, a multiple of `groupSize`.
    let budget: Int
    /// The number of consecutive positions that are scored and selected as one.
    let groupSize: Int
    /// The keys and values that were gathered last, as the only layer of a KV cache.
    public private(set) var gathered: KeyValueCache
    private var scores = FloatBuffer(count: 0)
    private let memory: OwnedMemory

    public init(heads: CachedHeads, budget: Int, groupSize: Int) {
        precondition(groupSize > 0 && budget >= groupSize && budget % groupSize == 0)
        (self.budget, self.groupSize) = (budget, groupSize)
        let capacity = budget + groupSize - 1
        var cache = KeyValueCache(KeyValueLayout(layers: [heads]), capacity: capacity)
        while cache.pagedCount < capacity { cache.addPage() }
        gathered = cache
        memory = OwnedMemory(byteCount: 4 * Self.rowCountMaximum * capacity)
    }

    /// The most positions that a token attends to: the budget, and its own incomplete group. Tokens
    /// before this position attend to everything.
    public var capacity: Int { budget + groupSize - 1 }

    /// The number of positions that the token at `position` attends to.
    public func count(at position: Int) -> Int {
        min(position + 1, budget + (position + 1) % groupSize)
    }

    // The memory holds `capacity` positions for each row.
    private func positions(ofRow row: Int) -> UnsafeMutablePointer<Int32> {
        precondition((0..<Self.rowCountMaximum).contains(row))
        return unsafe memory.base.assumingMemoryBound(to: Int32.self) + row * capacity
    }

    /// One of the positions that a token attends to.
    public subscript(row: Int, index: Int) -> Int {
        get {
            precondition((0..<capacity).contains(index))
            return Int(unsafe positions(ofRow: row)[index])
        }
        set {
            precondition((0..<capacity).contains(index))
            unsafe positions(ofRow: row)[index] = Int32(newValue)
        }
    }

    /// Makes room for the scores of a sequence of up to `positionCount` tokens.
    public mutating func reserve(positionCount: Int) {
        let count = Self.rowCountMaximum * (positionCount / groupSize)
        if scores.count < count { scores = FloatBuffer(count: count) }
    }

    /// Selects the positions of `rowCount` consecutive tokens, the first of which is at `position`,
    /// `capacity` or later. If the work is canceled, the selections must not be used.
    ///
    /// - Parameters:
    ///   - rows: holds each token's `headCount` query heads, and a weight for each if `weights` is
    ///     not nil.
    ///   - keys: one row for each position, of which the last in each group is the group's key.
    public mutating func select(
        _ rows: borrowing FloatBuffer, queries: RowLayout, weights: RowLayout?, headCount: Int,
        rowCount: Int, position: Int, keys: CacheLayer, kernels: Kernels, pool: some ParallelFor
    ) {
        let (keySize, end, groupSize) = (keys.heads.valueSize, position + rowCount, groupSize)
        let (groupCount, keptCount) = (end / groupSize, budget / groupSize)
        precondition(position >= capacity && (1...Self.rowCountMaximum).contains(rowCount))
        precondition(keySize <= Self.keySizeMaximum && end <= keys.pagedCount)
        precondition(rowCount * groupCount <= scores.count)
        queries.check(rowCount: rowCount, width: headCount * keySize, within: rows.count)
        weights?.check(rowCount: rowCount, width: headCount, within: rows.count)
        // The pointers outlive `run`, and parts write disjoint scores and selections.
        nonisolated(unsafe) var indexer = unsafe bored_indexer(
            keys: keys.rows(ofHead: 0), key_size: keySize, group_size: groupSize,
            queries: rows.base + queries.offset, query_stride: queries.stride, row_count: rowCount,
            head_count: headCount, weights: nil, weight_stride: weights?.stride ?? 0,
            scores: scores.base, score_stride: groupCount)
        if let weights { unsafe indexer.weights = UnsafePointer(rows.base + weights.offset) }
        nonisolated(unsafe) let (whole, selections) = unsafe (indexer, positions(ofRow: 0))
        let (partSize, stride) = (256, capacity)
        let partCount = (groupCount + partSize - 1) / partSize
        let work = partCount * partSize * rowCount * headCount * keySize
        pool.run(partCount: partCount, work: work, isLocal: true) { part in
            var own = unsafe whole
            unsafe bored_score_groups(
                kernels.code, &own, part * partSize, min(groupCount, (part + 1) * partSize))
        }
        pool.share(rowCount: rowCount, rowWork: partCount * partSize) { rows in
            for row in rows {
                let (end, own) = unsafe (position + row + 1, selections + row * stride)
                unsafe bored_select_positions(
                    whole.scores + row * groupCount, end / groupSize, keptCount, groupSize, own)
                let restCount = end % groupSize
                for index in 0..<restCount {
                    unsafe own[keptCount * groupSize + index] = Int32(end - restCount + index)
                }
            }
        }
    }

    /// Copies the keys and values at a token's first `count` positions to `gathered`. Both sources
    /// are stored as rows, and may be wider than the gathered heads.
    public mutating func gather(
        row: Int, count: Int, keys: CacheLayer, values: CacheLayer, pool: some ParallelFor
    ) {
        let target = gathered.layer(0)
        let (heads, width) = (target.heads, PanelMatrix.panelWidth)
        precondition(keys.heads.count == heads.count && keys.heads.valueSize >= heads.keySize)
        precondition(values.heads.count == heads.count && values.heads.valueSize >= heads.valueSize)
        let range = 0..<min(keys.pagedCount, values.pagedCount)
        for index in 0..<count { precondition(range.contains(self[row, index])) }
        // The positions were checked above, and parts write disjoint panels.
        nonisolated(unsafe) let positions = unsafe positions(ofRow: row)
        let panelCount = (count + width - 1) / width
        pool.share(rowCount: panelCount, rowWork: width * heads.count * heads.width) { panels in
            for panel in panels {
                let first = panel * width
                let (own, count) = unsafe (positions + first, min(width, count - first))
                for head in 0..<heads.count {
                    let place = unsafe target.panels(at: first, ofHead: head)
                    var source = unsafe keys.rows(ofHead: head)
                    unsafe bored_gather_keys(&source, own, count, heads.keySize, place.keys)
                    unsafe source = values.rows(ofHead: head)
                    unsafe bored_gather_values(
                        &source, own, count, heads.valueSize, target.runSize, place.values)
                }
            }
        }
    }
}

extension CacheLayer {
    /// Describes one head of a layer that is stored as rows to the kernels.
    fileprivate func rows(ofHead head: Int) -> bored_cached_rows {
        precondition(heads.keySize == 0 && head < heads.count)
        return unsafe bored_cached_rows(
            pages: pages, page_size: pageSize, run_size: runSize, head: start + head * stride)
    }

    /// Locates a head's key panel and first values for the 32 positions from `position` on.
    fileprivate func panels(at position: Int, ofHead head: Int)
        -> (keys: UnsafeMutablePointer<UInt16>, values: UnsafeMutablePointer<UInt16>)
    {
        let (run, place) = unsafe place(of: position)
        let own = unsafe UnsafeMutablePointer(mutating: run + head * stride)
        return unsafe (
            own + place * heads.keySize,
            own + runSize * heads.keySize + place * PanelMatrix.panelWidth
        )
    }

    /// Reads the row at `position` of a layer that has one head and is stored as rows.
    public func read(_ position: Int, into y: inout FloatBuffer, at offset: Int, kernels: Kernels) {
        precondition(heads.count == 1 && heads.keySize == 0)
        RowLayout(offset: offset, stride: 0).check(
            rowCount: 1, width: heads.valueSize, within: y.count)
        let (row, width) = unsafe (panels(at: position, ofHead: 0).values, PanelMatrix.panelWidth)
        for first in Swift.stride(from: 0, to: heads.valueSize, by: width) {
            // In bounds: checked above.
            unsafe bored_float_from_half(
                kernels.code, row + first * runSize, min(width, heads.valueSize - first),
                y.base + offset + first)
        }
    }
}
