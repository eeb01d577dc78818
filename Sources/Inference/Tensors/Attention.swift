import CKernels

/// Which positions a position sees, and how attention scores are scaled.
public struct AttentionRule: Sendable, Hashable {
    /// What scores are multiplied by: usually 1 / sqrt(headSize).
    public var scale: Float
    /// Each position sees only this many positions up to itself (Mistral, Gemma); nil: all. Where
    /// it sees later ones, too, it stands in their middle, and the number is odd (ModernBERT).
    public var window: Int?
    /// Scores become cap * tanh(score / cap); nil: they stay (Gemma 2).
    public var cap: Float?
    /// Positions see later ones of the request, too (BERT).
    public var seesAll: Bool

    /// Traps unless window and cap, where there are any, are positive, or where a window has no
    /// middle to see later positions from.
    public init(scale: Float, window: Int? = nil, cap: Float? = nil, seesAll: Bool = false) {
        precondition((window ?? 1) > 0 && (cap ?? 1) > 0 && !(seesAll && (window ?? 1) % 2 == 0))
        self.scale = scale
        self.window = window
        self.cap = cap
        self.seesAll = seesAll
    }
}

extension Kernels {
    /// Rows of one cached head that one pass handles together.
    private static let attentionRowCount = 8

    /// Floats of scratch that `attend` needs for any layer of such a cache that has
    /// `queryHeadCount` heads of queries, or fewer.
    public static func attentionScratchCount(
        queryHeadCount: Int, cache: borrowing KeyValueCache
    ) -> Int {
        // A loop, since an array of sizes would be made anew in each step.
        var (keySize, valueSize) = (0, 0)
        for heads in cache.layout.layers {
            keySize = max(keySize, heads.keySize)
            valueSize = max(valueSize, heads.valueSize)
        }
        return bored_attention_scratch(
            attentionRowCount, queryHeadCount, keySize, valueSize, cache.capacity)
    }

    /// Attention of `rowCount` neighbouring positions, the last of `positionCount` that one layer
    /// of the cache has written, over those that `rule` lets them see.
    ///
    /// Query rows hold `queryHeadCount` rotated heads of the size of a key; neighbouring heads
    /// share a cached head. Output rows hold as many of the size of a value. Pages before the
    /// window of the first row are not read.
    ///
    /// - Parameter sinks: for each query head a score that takes its share of the attention and has
    ///   no value (attention sinks, Xiao et al. 2023, as gpt-oss has them).
    public func attend(
        query: borrowing FloatBuffer, queryLayout: RowLayout, rowCount: Int, queryHeadCount: Int,
        cache: borrowing KeyValueCache, layer: Int, positionCount: Int, rule: AttentionRule,
        sinks: FloatVector? = nil, scratch: inout FloatBuffer, into output: inout FloatBuffer,
        outputLayout: RowLayout? = nil, pool: some ParallelFor
    ) {
        let layout = cache.layout
        precondition(layer >= 0 && layer < layout.layerCount)
        let heads = layout.layers[layer]
        precondition(heads.count > 0 && queryHeadCount % heads.count == 0)
        precondition(sinks.map { $0.count == queryHeadCount } ?? true)
        let outputWidth = queryHeadCount * heads.valueSize
        let outputLayout = outputLayout ?? RowLayout(stride: outputWidth)
        queryLayout.check(
            rowCount: rowCount, width: queryHeadCount * heads.keySize, within: query.count)
        outputLayout.check(rowCount: rowCount, width: outputWidth, within: output.count)
        precondition(rowCount <= positionCount && positionCount <= cache.pagedCount)
        let scratchPerHead = bored_attention_scratch(
            Self.attentionRowCount, 1, heads.keySize, heads.valueSize, cache.capacity)
        precondition(scratch.count >= queryHeadCount * scratchPerHead)
        // The pointers outlive `run`, which returns after every part; a part writes only its
        // own heads of the output and its own slice of the scratch.
        nonisolated(unsafe) let whole = unsafe bored_attention(
            query: query.base + queryLayout.offset, query_stride: queryLayout.stride,
            row_count: rowCount, group_count: 0, key_size: heads.keySize,
            value_size: heads.valueSize, pages: UnsafePointer(cache.table),
            page_size: layout.pagePositionCount, run_size: layout.runPositionCount,
            head: layout.start(ofLayer: layer), capacity: cache.capacity,
            length: 0, sees_all: 0, window: 0, scale: rule.scale,
            cap: rule.cap ?? 0, sinks: sinks?.base, scratch: scratch.base,
            output: output.base + outputLayout.offset, output_stride: outputLayout.stride)
        let headWork = (heads.keySize + heads.valueSize) * max(1, positionCount)
        let parts = AttentionParts(
            queryHeadCount: queryHeadCount, cachedHeadCount: heads.count,
            threadCount: pool.threadCount)
        let rowsPerPass = min(
            Self.attentionRowCount, max(1, Self.workLimit / (headWork * parts.size)))
        // By whole pages, or no two steps of an answer would have as much work.
        let pagedCount = layout.pageCount(ofPositions: positionCount) * layout.pagePositionCount
        let work =
            rowCount * queryHeadCount * (heads.keySize + heads.valueSize) * pagedCount
        pool.run(partCount: parts.count, work: work, isLocal: true) { index in
            let (queryHeads, cachedHead) = parts[index]
            let first = queryHeads.lowerBound
            var part = unsafe whole
            unsafe part.group_count = queryHeads.count
            unsafe part.head += cachedHead * layout.stride(of: heads)
            unsafe part.scratch += first * scratchPerHead
            if unsafe part.sinks != nil { unsafe part.sinks += first }
            var row = 0
            while row < rowCount {
                if pool.isAbandoned { return }
                let view = RowView(
                    rule, position: positionCount - rowCount + row, of: positionCount)
                unsafe part.query =
                    whole.query + row * whole.query_stride + first * heads.keySize
                unsafe part.output =
                    whole.output + row * whole.output_stride + first * heads.valueSize
                unsafe part.row_count = min(rowsPerPass, rowCount - row, view.rowCountMaximum)
                unsafe part.length = view.end
                unsafe part.window = view.window
                unsafe part.sees_all = view.isCommon ? 1 : 0
                unsafe bored_attend(code, &part)
                row += unsafe part.row_count
            }
        }
    }
}

/// What a position sees, and what those behind it see by the same words.
private struct RowView {
    /// Positions from the first on up to the last one seen.
    let end: Int
    /// Of these only the last ones; 0 for all.
    let window: Int
    /// Later rows see the same, and not each one more.
    let isCommon: Bool
    /// Rows from this one on that these words hold for.
    let rowCountMaximum: Int

    init(_ rule: AttentionRule, position: Int, of positionCount: Int) {
        guard rule.seesAll else {
            (end, window, isCommon) = (position + 1, rule.window ?? 0, false)
            rowCountMaximum = .max
            return
        }
        guard let width = rule.window else {
            (end, window, isCommon) = (positionCount, 0, true)
            rowCountMaximum = .max
            return
        }
        // The window moves on with each row until it meets the end. From there on it only shrinks.
        let reach = width / 2
        let movingCount = positionCount - reach - position
        isCommon = false
        end = min(positionCount, position + reach + 1)
        window = movingCount > 0 ? width : positionCount - position + reach
        rowCountMaximum = max(1, movingCount)
    }
}

/// How threads share the query heads of a layer: by cached heads, and where these are fewer than
/// the threads, by shares of the heads that use one.
private struct AttentionParts {
    let count: Int
    /// Query heads of a part at most.
    let size: Int
    private let perCachedHead: Int
    private let shareCount: Int

    init(queryHeadCount: Int, cachedHeadCount: Int, threadCount: Int) {
        perCachedHead = queryHeadCount / cachedHeadCount
        shareCount = max(1, min(perCachedHead, threadCount / cachedHeadCount))
        size = (perCachedHead + shareCount - 1) / shareCount
        count = cachedHeadCount * shareCount
    }

    subscript(index: Int) -> (queryHeads: Range<Int>, cachedHead: Int) {
        let (cachedHead, share) = index.quotientAndRemainder(dividingBy: shareCount)
        let first = cachedHead * perCachedHead
        let begin = first + share * perCachedHead / shareCount
        return (begin..<first + (share + 1) * perCachedHead / shareCount, cachedHead)
    }
}

// MARK: in two terms

/// Heads in two terms: one rounded, and the rest, rounded as well (Protocol.md, exact-1, "Two
/// terms"). A cache of heads twice as wide holds both.
extension Kernels {
    /// Writes heads as a cache of heads twice as wide takes them, each number's nearest Float16 and
    /// the rest (`isCached`), or as it is read there, each number twice.
    public func writePairs(
        _ x: inout FloatBuffer, layout: RowLayout, pairs: RowLayout, rowCount: Int,
        headCount: Int, headSize: Int, isCached: Bool
    ) {
        layout.check(rowCount: rowCount, width: headCount * headSize, within: x.count)
        pairs.check(rowCount: rowCount, width: 2 * headCount * headSize, within: x.count)
        for row in 0..<rowCount {
            for head in 0..<headCount {
                // Inside, as checked.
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

    /// Adds the halves of each head of `pairs`. All in one buffer.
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
