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
    /// Whether each KV head has its own selection, among the groups before the token's own. Every
    /// position then has a key, and a group scores as its best position.
    private let isByHead: Bool
    /// The number of a token's selections.
    private let listCount: Int
    /// The most positions that a token attends to: the budget, and its own group. Tokens before
    /// this position attend to everything.
    public let capacity: Int
    /// The keys and values that were gathered last, as the only layer of a KV cache.
    public private(set) var gathered: KeyValueCache
    private var scores = FloatBuffer(count: 0)
    private let memory: OwnedMemory

    public init(heads: CachedHeads, budget: Int, groupSize: Int, isByHead: Bool = false) {
        precondition(groupSize > 0 && budget >= groupSize && budget % groupSize == 0)
        (self.budget, self.groupSize) = (budget, groupSize)
        (self.isByHead, listCount) = (isByHead, isByHead ? heads.count : 1)
        capacity = budget + groupSize - (isByHead ? 0 : 1)
        gathered = Self.emptyCache(KeyValueLayout(layers: [heads]), capacity: capacity)
        memory = OwnedMemory(byteCount: 4 * Self.rowCountMaximum * listCount * capacity)
    }

    private static func emptyCache(_ layout: KeyValueLayout, capacity: Int) -> KeyValueCache {
        var cache = KeyValueCache(layout, capacity: capacity)
        while cache.pagedCount < capacity { cache.addPage() }
        return cache
    }

    /// The number of positions that the token at `position` attends to.
    public func count(at position: Int) -> Int {
        min(
            position + 1,
            budget + (isByHead ? position % groupSize + 1 : (position + 1) % groupSize))
    }

    // The memory holds `capacity` positions for each selection of each row.
    private func positions(ofRow row: Int) -> UnsafeMutablePointer<Int32> {
        precondition((0..<Self.rowCountMaximum).contains(row))
        return unsafe memory.base.assumingMemoryBound(to: Int32.self) + row * listCount * capacity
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

    /// Makes room for the scores of a sequence of up to `positionCount` tokens, and for
    /// `gatheredCount` gathered keys and values.
    public mutating func reserve(positionCount: Int, gatheredCount: Int = 0) {
        if gathered.capacity < gatheredCount {
            gathered = Self.emptyCache(gathered.layout, capacity: gatheredCount)
        }
        let count = Self.rowCountMaximum * listCount * (positionCount / groupSize)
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
        let (isByHead, listCount) = (isByHead, listCount)
        precondition(rowCount * listCount * groupCount <= scores.count)
        precondition(!isByHead || headCount == listCount)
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
        let keysPerGroup = isByHead ? groupSize : 1
        let (partSize, stride) = (max(1, 256 / keysPerGroup), capacity)
        let partCount = (groupCount + partSize - 1) / partSize
        let work = partCount * partSize * keysPerGroup * rowCount * headCount * keySize
        pool.run(partCount: partCount, work: work, isLocal: true) { part in
            var own = unsafe whole
            let (first, end) = (part * partSize, min(groupCount, (part + 1) * partSize))
            if isByHead {
                unsafe bored_score_groups_by_head(kernels.code, &own, first, end)
            } else {
                unsafe bored_score_groups(kernels.code, &own, first, end)
            }
        }
        pool.share(rowCount: rowCount * listCount, rowWork: partCount * partSize) { lists in
            for list in lists {
                let (end, own) = unsafe (
                    position + list / listCount + 1, selections + list * stride
                )
                let count = (isByHead ? end - 1 : end) / groupSize
                unsafe bored_select_positions(
                    whole.scores + list * groupCount, count, keptCount, groupSize, own)
                let restCount = end - count * groupSize
                for index in 0..<restCount {
                    unsafe own[keptCount * groupSize + index] = Int32(end - restCount + index)
                }
            }
        }
    }

    /// Adds rows that are both keys and values to `gathered`, after its first `firstRow` positions.
    public mutating func gather(
        _ rows: borrowing FloatBuffer, _ layout: RowLayout, rowCount: Int, firstRow: Int,
        kernels: Kernels, pool: some ParallelFor
    ) {
        gathered.write(
            layer: 0, keys: rows, keyLayout: layout, values: rows, valueLayout: layout,
            firstRow: firstRow, rowCount: rowCount, kernels: kernels, pool: pool)
    }

    /// Copies the keys and values at a token's first `count` positions to `gathered`. Both sources
    /// are stored as rows, and may be wider than the gathered heads.
    ///
    /// - Parameters:
    ///   - row: the token whose selection is read, or nil for one that attends to everything.
    ///   - period: copies only the last of every so many of those positions, `count` times.
    public mutating func gather(
        row: Int?, count: Int, period: Int = 1, keys: CacheLayer, values: CacheLayer,
        pool: some ParallelFor
    ) {
        let target = gathered.layer(0)
        let (heads, width) = (target.heads, PanelMatrix.panelWidth)
        precondition(keys.heads.count == heads.count && keys.heads.valueSize >= heads.keySize)
        precondition(values.heads.count == heads.count && values.heads.valueSize >= heads.valueSize)
        let range = 0..<min(keys.pagedCount, values.pagedCount)
        let (listCount, capacity) = (listCount, capacity)
        if let row {
            precondition(count * period <= capacity)
            for list in 0..<listCount {
                let own = unsafe positions(ofRow: row) + list * capacity
                for index in 0..<count {
                    precondition(range.contains(Int(unsafe own[(index + 1) * period - 1])))
                }
            }
        } else {
            precondition(count * period <= range.upperBound)
        }
        // The positions were checked above, and parts write disjoint panels.
        nonisolated(unsafe) let selected = unsafe positions(ofRow: row ?? 0)
        let panelCount = (count + width - 1) / width
        pool.share(rowCount: panelCount, rowWork: width * heads.count * heads.width) { panels in
            for panel in panels {
                let first = panel * width
                let count = min(width, count - first)
                unsafe withUnsafeTemporaryAllocation(of: Int32.self, capacity: width) { buffer in
                    guard let own = buffer.baseAddress else { return }
                    for head in 0..<heads.count {
                        for index in 0..<count where head < listCount {
                            let last = (first + index + 1) * period - 1
                            unsafe own[index] =
                                row == nil ? Int32(last) : selected[head * capacity + last]
                        }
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
}

/// The sizes of gated pooling, which reduces each group of consecutive positions to one vector.
public struct GroupPooling: Hashable, Sendable {
    public var groupSize: Int
    public var size: Int
    /// Whether a vector also draws on the group before its own. A position then has two sets of
    /// values: the first for the next group's vector, and the second for its own group's.
    public var overlaps: Bool

    public init(groupSize: Int, size: Int, overlaps: Bool) {
        (self.groupSize, self.size, self.overlaps) = (groupSize, size, overlaps)
    }

    /// The number of a position's values. As many logits follow them.
    public var valueCount: Int { overlaps ? 2 * size : size }
    /// The number of positions that a vector draws on.
    public var span: Int { overlaps ? 2 * groupSize : groupSize }
}

extension Kernels {
    /// Pools one group to the start of `y`.
    ///
    /// - Parameters:
    ///   - rows: holds the values and logits of `pooling.span` positions, starting with `firstRow`.
    ///   - biases: the biases of the logits, for each position in a group.
    ///   - isFirst: whether the group begins the sequence, so that earlier rows are not read.
    public func pool(
        _ rows: borrowing FloatBuffer, firstRow: Int, _ pooling: GroupPooling, biases: FloatVector,
        isFirst: Bool, into y: inout FloatBuffer
    ) {
        let (span, width) = (pooling.span, pooling.valueCount)
        precondition(firstRow >= 0 && (firstRow + span) * 2 * width <= rows.count)
        precondition(biases.count == pooling.groupSize * width && pooling.size <= y.count)
        let (from, to) = unsafe (rows.base + firstRow * 2 * width, y.base)
        let skipped = isFirst ? span - pooling.groupSize : 0
        // Every pointer is to a row whose bounds were checked above.
        unsafe withUnsafeTemporaryAllocation(of: UnsafePointer<Float>?.self, capacity: 2 * span) {
            guard let list = $0.baseAddress else { return }
            for row in 0..<span {
                let (group, place) = row.quotientAndRemainder(dividingBy: pooling.groupSize)
                unsafe list[row] = UnsafePointer(from + 2 * row * width + group * pooling.size)
                unsafe list[span + row] = biases.base + place * width + group * pooling.size
            }
            unsafe bored_pool_rows(
                code, list + skipped, list + span + skipped, span - skipped, width, pooling.size, to
            )
        }
    }
}

extension CacheLayer {
    /// Describes one head of a layer that is stored as rows to the kernels.
    func rows(ofHead head: Int) -> bored_cached_rows {
        precondition(heads.keySize == 0 && head < heads.count)
        return unsafe bored_cached_rows(
            pages: pages, page_size: pageSize, run_size: runSize, head: start + head * stride,
            period: heads.period)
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
        precondition(heads.count == 1 && heads.keySize == 0 && heads.period == 1)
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
