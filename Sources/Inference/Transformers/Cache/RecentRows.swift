import Tensors

/// Vectors of the last few positions, which an attention layer keeps in its recurrent state instead
/// of the KV cache, because no later token needs them: a window, or the inputs of unfinished
/// groups or of convolutions.
struct RecentRows: Sendable {
    let count: Int
    let width: Int
    /// Where they start in the layer's recurrent state, and in a token's logged inputs.
    let stateOffset: Int
    let noteOffset: Int
}

/// All recent rows of one layer.
struct LayerRecents: Sendable {
    private(set) var window: RecentRows?
    private(set) var entries: RecentRows?
    private(set) var indexerKeys: RecentRows?
    /// The inputs of the convolutions in `ModelShape.convolvedWidths`.
    private(set) var convolved: [RecentRows] = []
    /// The size of the layer's recurrent state, and of a token's logged inputs.
    private(set) var stateSize = 0
    private(set) var notedSize = 0

    init(_ shape: ModelShape, layer: Int) {
        if let own = shape.attention.compressed {
            window = add(count: own.window - 1, width: shape.attention.headSize)
        }
        if let pooling = shape.entryPooling(ofLayer: layer) {
            entries = add(count: pooling.span - 1, width: 2 * pooling.valueCount)
        }
        if let pooling = shape.indexer(ofLayer: layer)?.pooling {
            indexerKeys = add(count: pooling.span - 1, width: 2 * pooling.valueCount)
        }
        for width in shape.convolvedWidths {
            let rows = add(count: (shape.attention.relative?.tapCount ?? 1) - 1, width: width)
            convolved.append(rows)
        }
    }

    var all: [RecentRows] { [window, entries, indexerKeys].compactMap { $0 } + convolved }

    private mutating func add(count: Int, width: Int) -> RecentRows {
        defer { (stateSize, notedSize) = (stateSize + count * width, notedSize + width) }
        return RecentRows(count: count, width: width, stateOffset: stateSize, noteOffset: notedSize)
    }
}

extension RecurrentState {
    /// Writes a layer's recent rows to `joined`, followed by a step's, and keeps the last of them
    /// for the next step. Rows before the start of the sequence are zero.
    ///
    /// - Parameter notedSize: that of the layer's `LayerRecents`.
    func extend(
        _ recent: RecentRows, layer: Int, notedSize: Int, by rows: borrowing FloatBuffer,
        _ rowLayout: RowLayout, rowCount: Int, into joined: inout FloatBuffer
    ) {
        guard rowCount > 0 else { return }
        if rowCount <= Self.noteRowCount {
            notes.copyRows(
                of: rows, rowLayout, to: noteRows(recent, layer, notedSize), rowCount: rowCount,
                width: recent.width)
        }
        recent.shift(
            from: current, at: stateRows(recent, layer), by: rows, rowLayout, rowCount: rowCount,
            through: &joined, to: &previous)
    }

    /// Rebuilds a layer's recent rows from the logged inputs of `rowCount` accepted draft tokens.
    func replay(_ recents: LayerRecents, layer: Int, rowCount: Int, using joined: inout FloatBuffer)
    {
        guard recents.stateSize > 0 else { return }
        for recent in recents.all {
            recent.shift(
                from: previous, at: stateRows(recent, layer), by: notes,
                noteRows(recent, layer, recents.notedSize), rowCount: rowCount, through: &joined,
                to: &current)
        }
    }

    private func stateRows(_ recent: RecentRows, _ layer: Int) -> RowLayout {
        RowLayout(offset: (layout.offsets[layer] ?? 0) + recent.stateOffset, stride: recent.width)
    }

    private func noteRows(_ recent: RecentRows, _ layer: Int, _ notedSize: Int) -> RowLayout {
        RowLayout(offset: noteOffset(layer: layer) + recent.noteOffset, stride: notedSize)
    }
}

extension RecentRows {
    fileprivate func shift(
        from before: borrowing FloatBuffer, at state: RowLayout, by rows: borrowing FloatBuffer,
        _ layout: RowLayout, rowCount: Int, through joined: inout FloatBuffer,
        to after: inout FloatBuffer
    ) {
        let plain = RowLayout(stride: width)
        joined.copyRows(of: before, state, to: plain, rowCount: count, width: width)
        joined.copyRows(
            of: rows, layout, to: plain.advanced(by: count), rowCount: rowCount, width: width)
        after.copyRows(
            of: joined, plain.advanced(by: rowCount), to: state, rowCount: count, width: width)
    }
}
