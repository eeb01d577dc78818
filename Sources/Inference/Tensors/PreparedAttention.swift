import CKernels
import Primitives

/// One layer's attention for some tokens of one request. Its pointers are valid as long as its
/// buffers are, and until its KV cache gets another page.
@safe public struct PreparedAttention: Sendable {
    nonisolated(unsafe) private let whole: bored_attention
    private let rule: AttentionRule
    private let headStride: Int
    private let biasCount: Int
    let rowCount: Int
    let positionCount: Int
    let cachedHeadCount: Int
    /// The number of query heads that share a KV head.
    let groupCount: Int
    /// The multiply-adds for one head of one token.
    let queryWork: Int
    /// Those of all, rounded up to whole pages, so that consecutive decode steps report the same.
    let pagedWork: Int

    /// Describes attention for the last `rowCount` of the `positionCount` positions written to the
    /// cache, masked by `rule`.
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
    public init(
        query: borrowing FloatBuffer, queryLayout: RowLayout, rowCount: Int, queryHeadCount: Int,
        cache: borrowing KeyValueCache, layer: Int, positionCount: Int, rule: AttentionRule,
        sinks: FloatVector? = nil, biases: FloatVector? = nil, into output: inout FloatBuffer,
        outputLayout: RowLayout? = nil
    ) {
        let layout = cache.layout
        precondition(layer >= 0 && layer < layout.layerCount)
        let heads = layout.layers[layer]
        precondition(heads.count > 0 && queryHeadCount % heads.count == 0)
        precondition(sinks.map { $0.count == queryHeadCount } ?? true)
        biasCount = (biases?.count ?? 0) / queryHeadCount
        precondition(biases == nil || biasCount % 2 == 1)
        let outputWidth = queryHeadCount * heads.valueSize
        let outputLayout = outputLayout ?? RowLayout(stride: outputWidth)
        queryLayout.check(
            rowCount: rowCount, width: queryHeadCount * heads.keySize, within: query.count)
        outputLayout.check(rowCount: rowCount, width: outputWidth, within: output.count)
        precondition(rowCount <= positionCount && positionCount <= cache.pagedCount)
        unsafe whole = bored_attention(
            query: query.base + queryLayout.offset, query_stride: queryLayout.stride,
            row_count: 0, group_count: 0, key_size: heads.keySize, value_size: heads.valueSize,
            pages: UnsafePointer(cache.table), page_size: layout.pagePositionCount,
            run_size: layout.runPositionCount, head: layout.start(ofLayer: layer),
            is_quantized: heads.format == .q8 ? 1 : 0, length: 0, sees_all: 0, window: 0,
            scale: rule.scale, cap: rule.cap ?? 0, sinks: sinks?.base, scratch: nil,
            scratch_stride: 0, output: output.base + outputLayout.offset,
            output_stride: outputLayout.stride, biases: biases?.base, bias_reach: biasCount / 2,
            position: 0)
        (self.rule, self.rowCount, self.positionCount) = (rule, rowCount, positionCount)
        (cachedHeadCount, groupCount) = (heads.count, queryHeadCount / heads.count)
        headStride = layout.stride(of: heads)
        let seenCount = max(1, min(positionCount, rule.window ?? .max))
        let pagedCount = layout.pageCount(ofPositions: seenCount) * layout.pagePositionCount
        queryWork = (heads.keySize + heads.valueSize) * seenCount
        pagedWork = rowCount * queryHeadCount * (heads.keySize + heads.valueSize) * pagedCount
    }

    var queryHeadCount: Int { cachedHeadCount * groupCount }

    /// The scratch floats for one head of one token.
    var stride: Int {
        unsafe bored_attention_stride(whole.key_size, whole.value_size, positionCount)
    }

    func queryHeads(of cachedHead: Int) -> Range<Int> {
        cachedHead * groupCount..<(cachedHead + 1) * groupCount
    }

    /// The tile of some query heads of one KV head. It has only the first of `rows` if the kernels
    /// can't derive the later ones' masks.
    func tile(_ rows: Range<Int>, _ heads: Range<Int>, in slot: ScratchSlot, _ level: CInt)
        -> AttentionTile
    {
        let (row, head) = (rows.lowerBound, heads.lowerBound)
        let view = RowView(rule, position: positionCount - rowCount + row, of: positionCount)
        var part = unsafe whole
        unsafe part.position = positionCount - rowCount + row
        unsafe (part.row_count, part.group_count) = (
            min(rows.count, view.rowCountMaximum), heads.count
        )
        unsafe (part.length, part.window) = (view.end, view.window)
        unsafe part.sees_all = view.isCommon ? 1 : 0
        unsafe part.head += head / groupCount * headStride
        unsafe part.query += row * whole.query_stride + head * whole.key_size
        unsafe part.output += row * whole.output_stride + head * whole.value_size
        if unsafe part.sinks != nil { unsafe part.sinks += head }
        if unsafe part.biases != nil { unsafe part.biases += head * biasCount }
        unsafe precondition(part.row_count * heads.count <= slot.queryCount)
        unsafe (part.scratch, part.scratch_stride) = (slot.base, slot.stride)
        return unsafe AttentionTile(part, level: level)
    }

    /// The number of leading positions for which two single tokens read the same pages.
    func sharedCount(with other: PreparedAttention) -> Int {
        guard unsafe whole.head == other.whole.head,
            max(positionCount, other.positionCount) <= rule.window ?? .max, rule == other.rule
        else { return 0 }
        let size = unsafe whole.page_size
        let pageCount = min(positionCount, other.positionCount) / size
        let first = (0..<pageCount).first { index in
            let (own, its) = unsafe (whole.pages[index], other.whole.pages[index])
            return unsafe own.run != its.run || own.position != its.position
        }
        return (first ?? pageCount) * size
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
