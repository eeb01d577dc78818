import CKernels

/// Some queries that attend to one KV head, with scratch memory of their own. A query is one head
/// of one token. The methods are the steps of attention, in order.
@safe struct AttentionTile {
    /// The most tokens of one request in a tile.
    static let rowCountMaximum = 8
    /// The positions in a block, and the dimensions of the values in a panel.
    static let width = PanelMatrix.panelWidth

    private var arguments: bored_attention
    private let level: CInt

    init(_ arguments: bored_attention, level: CInt) {
        unsafe self.arguments = arguments
        self.level = level
    }

    var rowCount: Int { unsafe arguments.row_count }
    var queries: Range<Int> { unsafe 0..<rowCount * arguments.group_count }
    var panels: Range<Int> { unsafe 0..<(arguments.value_size + Self.width - 1) / Self.width }
    var blocks: Range<Int> {
        var own = unsafe arguments
        let range = unsafe bored_attention_blocks(&own)
        return range.begin..<range.end
    }

    /// The multiply-adds for a block's scores, a query's softmax, and a panel of a query's sums.
    var blockWork: Int { unsafe queries.count * Self.width * arguments.key_size }
    var softmaxWork: Int { 12 * blocks.count * Self.width }
    var panelWork: Int { blocks.count * Self.width * Self.width }

    /// A tile for the first blocks of `count` tiles of one token each, which have those blocks'
    /// pages in common and follow this one in scratch memory. It can only `score` and `sum`.
    func joined(count: Int, blockCount: Int) -> AttentionTile {
        var tile = self
        unsafe (tile.arguments.row_count, tile.arguments.length) = (count, blockCount * Self.width)
        unsafe (tile.arguments.sees_all, tile.arguments.window) = (1, 0)
        return tile
    }

    func begin() {
        var own = unsafe arguments
        unsafe bored_attention_begin(level, &own)
    }

    func score(blocks: Range<Int>) {
        var own = unsafe arguments
        unsafe bored_attention_score(level, &own, bored_range(blocks))
    }

    func soften(queries: Range<Int>) {
        var own = unsafe arguments
        unsafe bored_attention_soften(level, &own, bored_range(queries))
    }

    func sum(queries: Range<Int>, panels: Range<Int>, skippedBlockCount: Int = 0) {
        var own = unsafe arguments
        let first = max(skippedBlockCount, blocks.lowerBound)
        unsafe bored_attention_sum(level, &own, bored_range(queries), bored_range(panels), first)
    }

    /// Sums the values, except those that a joined tile has summed, and writes the output.
    func finish(queries: Range<Int>, panels: Range<Int>, skippedBlockCount: Int = 0) {
        sum(queries: queries, panels: panels, skippedBlockCount: skippedBlockCount)
        var own = unsafe arguments
        unsafe bored_attention_end(&own, bored_range(queries), bored_range(panels))
    }
}

extension bored_range {
    fileprivate init(_ range: Range<Int>) {
        self.init(begin: range.lowerBound, end: range.upperBound)
    }
}
