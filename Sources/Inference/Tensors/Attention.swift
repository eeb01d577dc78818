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
    /// The maximum number of tokens that one kernel pass processes for a KV head.
    private static let attentionRowCount = 8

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
        return bored_attention_scratch(
            attentionRowCount, queryHeadCount, keySize, valueSize, cache.capacity)
    }

    /// Computes one layer's attention for the last `rowCount` of the `positionCount` positions
    /// written to the cache, masked by `rule`.
    ///
    /// Each query row holds `queryHeadCount` key-sized heads, with RoPE applied. Consecutive query
    /// heads share a KV head. Each output row holds the same number of value-sized heads. Pages
    /// before the first token's window are not read.
    ///
    /// - Parameters:
    ///   - sinks: one extra softmax logit per query head, which has no value (attention sinks, Xiao
    ///     et al. 2023, as used by gpt-oss).
    ///   - biases: for each query head, the 2r + 1 values that are added to the scores of keys from
    ///     r positions before the query to r after it (MPNet). Farther keys get the outermost ones.
    public func attend(
        query: borrowing FloatBuffer, queryLayout: RowLayout, rowCount: Int, queryHeadCount: Int,
        cache: borrowing KeyValueCache, layer: Int, positionCount: Int, rule: AttentionRule,
        sinks: FloatVector? = nil, biases: FloatVector? = nil, scratch: inout FloatBuffer,
        into output: inout FloatBuffer, outputLayout: RowLayout? = nil, pool: some ParallelFor
    ) {
        let layout = cache.layout
        precondition(layer >= 0 && layer < layout.layerCount)
        let heads = layout.layers[layer]
        precondition(heads.count > 0 && queryHeadCount % heads.count == 0)
        precondition(sinks.map { $0.count == queryHeadCount } ?? true)
        let biasCount = (biases?.count ?? 0) / queryHeadCount
        precondition(biases == nil || biasCount % 2 == 1)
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
            output: output.base + outputLayout.offset, output_stride: outputLayout.stride,
            biases: biases?.base, bias_reach: biasCount / 2, position: 0)
        let headWork = (heads.keySize + heads.valueSize) * max(1, positionCount)
        let parts = AttentionParts(
            queryHeadCount: queryHeadCount, cachedHeadCount: heads.count,
            threadCount: pool.threadCount)
        let rowsPerPass = min(
            Self.attentionRowCount, max(1, Self.workLimit / (headWork * parts.size)))
        // Round up to whole pages, so that consecutive decode steps report the same amount of work.
        let pagedCount = layout.pageCount(ofPositions: positionCount) * layout.pagePositionCount
        let work = rowCount * queryHeadCount * (heads.keySize + heads.valueSize) * pagedCount
        pool.run(partCount: parts.count, work: work, isLocal: true) { index in
            let (queryHeads, cachedHead) = parts[index]
            let first = queryHeads.lowerBound
            var part = unsafe whole
            unsafe part.group_count = queryHeads.count
            unsafe part.head += cachedHead * layout.stride(of: heads)
            unsafe part.scratch += first * scratchPerHead
            if unsafe part.sinks != nil { unsafe part.sinks += first }
            if unsafe part.biases != nil { unsafe part.biases += first * biasCount }
            var row = 0
            while row < rowCount {
                if pool.isAbandoned { return }
                unsafe part.position = positionCount - rowCount + row
                let view = unsafe RowView(rule, position: part.position, of: positionCount)
                unsafe part.query =
                    whole.query + row * whole.query_stride + first * heads.keySize
                unsafe part.output =
                    whole.output + row * whole.output_stride + first * heads.valueSize
                unsafe part.row_count = min(rowsPerPass, rowCount - row, view.rowCountMaximum)
                unsafe part.length = view.end
                unsafe part.window = view.window
                unsafe part.sees_all = view.isCommon ? 1 : 0
                unsafe attend(&part, over: heads.format)
                row += unsafe part.row_count
            }
        }
    }

    private func attend(_ part: inout bored_attention, over format: CacheFormat) {
        switch format {
        case .f16: unsafe bored_attend(code, &part)
        case .q8: unsafe bored_attend_quantized(code, &part)
        }
    }
}

/// The range of positions that a token attends to, in a form from which the attention kernel can
/// derive the ranges of the following tokens.
private struct RowView {
    /// One past the last position that a token attends to.
    let end: Int
    /// The number of positions in a token's attention window, or 0 if it reaches back to the start.
    let window: Int
    /// Whether the following tokens attend to the same positions as this one, as in bidirectional
    /// attention, instead of one more position each.
    let isCommon: Bool
    /// The number of consecutive tokens whose attention ranges the kernel can derive from the first
    /// one's, and so process in one call.
    let rowCountMaximum: Int

    init(_ rule: AttentionRule, position: Int, of positionCount: Int) {
        if rule.seesAhead {
            // Tokens attend to the same positions until the window leaves the first one behind.
            let commonCount = rule.window.map { $0 - position } ?? .max
            (end, isCommon, rowCountMaximum) = (positionCount, true, max(1, commonCount))
            window = commonCount > 0 ? 0 : positionCount + commonCount - 1
            return
        }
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
        // The window slides with each token until it reaches the end of the sequence, and then
        // shrinks.
        let reach = width / 2
        let movingCount = positionCount - reach - position
        isCommon = false
        end = min(positionCount, position + reach + 1)
        window = movingCount > 0 ? width : positionCount - position + reach
        rowCountMaximum = max(1, movingCount)
    }
}

/// Divides a layer's query heads among threads by KV head. If there are fewer KV heads than
/// threads, each KV head's query heads are split further.
private struct AttentionParts {
    let count: Int
    /// The maximum number of query heads in one thread's attention task.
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
