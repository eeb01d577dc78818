import CKernels
public import Primitives

/// A layer's attention mask and score scaling.
public struct AttentionRule: Sendable, Hashable {
    /// The factor applied to attention scores, usually 1 / sqrt(headSize).
    public var scale: Float
    /// The sliding window size, including the current position (Mistral, Gemma), or nil for full
    /// attention. A bidirectional window is centered on the position, so its size is odd
    /// (ModernBERT).
    public var window: Int?
    /// The soft cap, which maps a score to cap * tanh(score / cap) (Gemma 2), or nil for none.
    public var cap: Float?
    /// Whether attention is bidirectional rather than causal (BERT).
    public var seesAll: Bool
    /// Whether causal attention is extended to the last cached position, as among the tokens of an
    /// image (Gemma 3). A sliding window then limits only how far back a token attends.
    public var seesAhead = false

    /// Creates a layer's attention mask and score scaling. Traps if the sliding window or the soft
    /// cap is not positive, or if a bidirectional window has an even size.
    public init(scale: Float, window: Int? = nil, cap: Float? = nil, seesAll: Bool = false) {
        precondition((window ?? 1) > 0 && (cap ?? 1) > 0 && !(seesAll && (window ?? 1) % 2 == 0))
        self.scale = scale
        self.window = window
        self.cap = cap
        self.seesAll = seesAll
    }
}

extension Kernels {
    /// The number of scratch floats that attention needs for any layer of a KV cache, with up to
    /// `queryHeadCount` query heads.
    public static func attentionScratchCount(
        queryHeadCount: Int, cache: borrowing KeyValueCache
    ) -> Int {
        // Use a loop, because mapping to an array would allocate in every step.
        var (keySize, valueSize) = (0, 0)
        for heads in cache.layout.layers {
            keySize = max(keySize, heads.keySize)
            valueSize = max(valueSize, heads.valueSize)
        }
        let stride = bored_attention_stride(keySize, valueSize, cache.capacity)
        return ScratchSlots.headerCount + AttentionTile.rowCountMaximum * queryHeadCount * stride
    }

    /// Computes one layer's attention for one request. `PreparedAttention` describes the operands.
    public func attend(
        query: borrowing FloatBuffer, queryLayout: RowLayout, rowCount: Int, queryHeadCount: Int,
        cache: borrowing KeyValueCache, layer: Int, positionCount: Int, rule: AttentionRule,
        sinks: FloatVector? = nil, biases: FloatVector? = nil, scratch: inout FloatBuffer,
        into output: inout FloatBuffer, outputLayout: RowLayout? = nil, pool: some ParallelFor
    ) {
        let attention = PreparedAttention(
            query: query, queryLayout: queryLayout, rowCount: rowCount,
            queryHeadCount: queryHeadCount, cache: cache, layer: layer,
            positionCount: positionCount, rule: rule, sinks: sinks, biases: biases, into: &output,
            outputLayout: outputLayout)
        attend(attention, scratch: &scratch, pool: pool)
    }

    /// Threads take whole tiles, whose scores then stay in one core's cache. If there are too few
    /// tiles to keep all threads busy, the threads share each step of all tiles instead.
    func attend(_ attention: PreparedAttention, scratch: inout FloatBuffer, pool: some ParallelFor)
    {
        guard attention.rowCount > 0 else { return }
        let slots = ScratchSlots(&scratch, stride: attention.stride, pool.threadCount)
        guard let tiling = Tiling(attention, queryLimit: slots.queryLimit, pool.threadCount) else {
            return attendInSteps(attention, slots.whole, pool)
        }
        pool.run(
            partCount: tiling.count, work: attention.pagedWork, isLocal: true,
            workOfPart: { tiling[$0].rows.count * tiling[$0].heads.count * attention.queryWork },
            { index in
                let (rows, heads) = tiling[index]
                slots.withSlot { slot in
                    var row = rows.lowerBound
                    while row < rows.upperBound {
                        let tile = attention.tile(row..<rows.upperBound, heads, in: slot, code)
                        tile.begin()
                        tile.score(blocks: tile.blocks)
                        tile.soften(queries: tile.queries)
                        tile.finish(queries: tile.queries, panels: tile.panels)
                        row += tile.rowCount
                    }
                }
            })
    }

    /// Divides the scores by position, the softmax by query, and the values by dimension. No sum is
    /// divided, so no bit changes.
    private func attendInSteps(
        _ attention: PreparedAttention, _ slot: ScratchSlot, _ pool: some ParallelFor
    ) {
        let (headCount, threadCount) = (attention.cachedHeadCount, pool.threadCount)
        var row = 0
        while row < attention.rowCount, !pool.isAbandoned {
            let rows = row..<min(attention.rowCount, row + AttentionTile.rowCountMaximum)
            let first = attention.tile(rows, attention.queryHeads(of: 0), in: slot, code)
            let (blocks, queryCount) = (first.blocks, first.queries.count)
            precondition(headCount * queryCount <= slot.queryCount)
            @Sendable func tile(_ head: Int) -> AttentionTile {
                let own = slot.dropFirst(head * queryCount)
                return attention.tile(rows, attention.queryHeads(of: head), in: own, code)
            }
            for head in 0..<headCount { tile(head).begin() }
            let work = attention.pagedWork / attention.rowCount * first.rowCount
            let leastCount = (work / Self.workLimit / threadCount + 1) * threadCount
            let partCount = max(leastCount, ProductParts.partsPerThread * threadCount)
            pool.share(
                headCount * blocks.count, among: partCount, unitWork: first.blockWork, work: work
            ) { cells in
                cells.forEachRow(width: blocks.count) { head, own in
                    let start = blocks.lowerBound
                    tile(head).score(blocks: start + own.lowerBound..<start + own.upperBound)
                }
            }
            pool.share(headCount * queryCount, among: partCount, unitWork: first.softmaxWork) {
                $0.forEachRow(width: queryCount) { tile($0).soften(queries: $1) }
            }
            // Parts that share a panel each read it, which is worth it only for a few queries.
            let (width, panelCount) = (first.panels.count, headCount * first.panels.count)
            let worthCount = panelCount * max(1, queryCount / 4) / threadCount * threadCount
            let count = min(partCount, max(leastCount, worthCount))
            pool.share(
                panelCount * queryCount, among: count, unitWork: first.panelWork, work: work
            ) { cells in
                cells.forEachRow(width: queryCount) { index, queries in
                    let (head, panel) = index.quotientAndRemainder(dividingBy: width)
                    tile(head).finish(queries: queries, panels: panel..<panel + 1)
                }
            }
            row += first.rowCount
        }
    }
}

/// Divides a request's attention into tiles of a few tokens by query heads of one KV head. Those
/// of a KV head are adjacent, so that a thread finds its keys and values in the cache again.
struct Tiling {
    /// With this many parts for each thread, the others can take over from one that is slow.
    static let partsPerThread = 4
    /// Below this many multiply-adds, two more barriers would cost more than idle threads do.
    private static let steppedWork = 1 << 20

    let count: Int
    private let attention: PreparedAttention
    private let shareCount: Int
    private let rowsPerTile: Int
    private let passCount: Int

    /// Returns nil if threads had better share each step.
    ///
    /// - Parameter queryLimit: the most tokens times heads in a tile.
    init?(_ attention: PreparedAttention, queryLimit: Int, _ threadCount: Int) {
        guard queryLimit > 0 else { return nil }
        let limit = min(queryLimit, max(1, Kernels.workLimit / attention.queryWork))
        self.init(attention, queryLimit: limit, rowLimit: AttentionTile.rowCountMaximum)
        let rowCount = min(attention.rowCount, AttentionTile.rowCountMaximum)
        let work = rowCount * attention.queryHeadCount * attention.queryWork
        if suits(threadCount) || work < Self.steppedWork { return }
        self = Tiling(attention, queryLimit: limit, rowLimit: AttentionTile.rowCountMaximum / 2)
        guard suits(threadCount) else { return nil }
    }

    private init(_ attention: PreparedAttention, queryLimit: Int, rowLimit: Int) {
        self.attention = attention
        shareCount = (attention.groupCount + queryLimit - 1) / queryLimit
        let headCount = (attention.groupCount + shareCount - 1) / shareCount
        rowsPerTile = min(rowLimit, queryLimit / headCount)
        passCount = (attention.rowCount + rowsPerTile - 1) / rowsPerTile
        count = attention.cachedHeadCount * shareCount * passCount
    }

    /// Whether the busiest thread would have at most a tenth more than the mean.
    private func suits(_ threadCount: Int) -> Bool {
        let most = (count + threadCount - 1) / threadCount
        return threadCount == 1
            || most >= Self.partsPerThread && 10 * most * threadCount <= 11 * count
    }

    subscript(index: Int) -> (rows: Range<Int>, heads: Range<Int>) {
        let (share, pass) = index.quotientAndRemainder(dividingBy: passCount)
        let row = pass * rowsPerTile
        return (
            row..<min(attention.rowCount, row + rowsPerTile),
            attention.queryHeads(of: share / shareCount).part(share % shareCount, of: shareCount)
        )
    }
}

// MARK: two-term mode

/// Attention in two-term mode, which adds precision by caching each key and value as a Float16 plus
/// its rounding error, in a head of double width (see `exact-1` in docs/specs/arithmetic.md).
extension Kernels {
    /// Expands attention heads to double width for a higher-precision KV cache. Keys and values
    /// (`isCached`) are split into the nearest Float16 and the remainder. Queries are duplicated,
    /// so that they multiply both terms.
    public func writePairs(
        _ x: inout FloatBuffer, layout: RowLayout, pairs: RowLayout, rowCount: Int,
        headCount: Int, headSize: Int, isCached: Bool
    ) {
        layout.check(rowCount: rowCount, width: headCount * headSize, within: x.count)
        pairs.check(rowCount: rowCount, width: 2 * headCount * headSize, within: x.count)
        for row in 0..<rowCount {
            for head in 0..<headCount {
                // In bounds: checked above.
                let source = unsafe x.base + layout.offset + row * layout.stride + head * headSize
                let target =
                    unsafe x.base + pairs.offset + row * pairs.stride + 2 * head * headSize
                if isCached {
                    unsafe bored_split_half(code, source, headSize, target, target + headSize)
                } else {
                    unsafe target.update(from: source, count: headSize)
                    unsafe (target + headSize).update(from: source, count: headSize)
                }
            }
        }
    }

    /// Sums the two halves of each double-width attention output head: the results for the rounded
    /// values and for their rounding errors. The source and destination are both in `x`.
    public func addPairs(
        _ x: inout FloatBuffer, pairs: RowLayout, into layout: RowLayout, rowCount: Int,
        headCount: Int, headSize: Int
    ) {
        pairs.check(rowCount: rowCount, width: 2 * headCount * headSize, within: x.count)
        layout.check(rowCount: rowCount, width: headCount * headSize, within: x.count)
        for row in 0..<rowCount {
            for head in 0..<headCount {
                let source =
                    unsafe x.base + pairs.offset + row * pairs.stride
                    + 2 * head * headSize
                // Checked above.
                unsafe bored_sum(
                    source, source + headSize, headSize,
                    x.base + layout.offset + row * layout.stride + head * headSize)
            }
        }
    }
}
