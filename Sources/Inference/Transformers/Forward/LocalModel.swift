public import Primitives
public import Tensors

/// A whole model in one process: for answers without a mesh, and to compare with those over one.
public struct LocalModel: Sendable {
    public let shape: ModelShape
    public let ends: EmbeddingAndHead
    public let layers: [LayerWeights]
    /// Bytes of weights that one token's step reads: all layers and the head.
    public let readByteCount: Int

    /// From pieces: the ends, then each layer. Throws where one of them is not of this shape.
    public init(shape: ModelShape, pieces: [WeightBytes]) throws(ModelError) {
        guard pieces.count == shape.layerCount + 1 else {
            throw .invalidShape("\(shape.layerCount) layers in \(pieces.count) pieces")
        }
        try self.init(
            try EmbeddingAndHead(pieces[0], shape: shape), layerPieces: Array(pieces.dropFirst()))
    }

    /// From ends that are there already, and the pieces of all layers.
    public init(_ ends: EmbeddingAndHead, layerPieces: [WeightBytes]) throws(ModelError) {
        shape = ends.shape
        self.ends = ends
        guard layerPieces.count == shape.layerCount else {
            throw .invalidShape("\(shape.layerCount) layers in \(layerPieces.count) pieces")
        }
        var layers: [LayerWeights] = []
        for (layer, piece) in layerPieces.enumerated() {
            layers.append(try LayerWeights(piece, layer: layer, shape: shape))
        }
        self.layers = layers
        readByteCount = layerPieces.reduce(0) { $0 + $1.byteCount } + ends.headByteCount
    }

    /// Whether most of its products take weights of bytes or less.
    public var isQuantized: Bool { layers.first.map { $0.output.format != .float16 } ?? false }

    /// From a checkpoint, through the same pieces as any other way.
    public init(_ builder: PieceBuilder) throws(ModelError) {
        var pieces: [WeightBytes] = []
        for index in 0...builder.shape.layerCount {
            pieces.append(WeightBytes(copying: try builder.build(index)))
        }
        try self.init(shape: builder.shape, pieces: pieces)
    }
}

/// One request on a local model: rows through all layers, in one process.
public struct LocalRun: ~Copyable {
    public let model: LocalModel
    public let forward: Forward
    private let cache: RequestKVCache
    private let rowCountMaximum: Int
    private var hidden: FloatBuffer
    private var scratch: ForwardScratch
    private var endsScratch: HeadScratch

    /// Room for `positionCount` positions, `rowCountMaximum` of them in one step.
    public init(
        _ model: LocalModel, kernels: Kernels, positionCount: Int, rowCountMaximum: Int,
        activations: ActivationFormat = .f32
    ) {
        self.model = model
        self.rowCountMaximum = rowCountMaximum
        let shape = model.shape
        forward = Forward(
            shape: shape, kernels: kernels, positionCountMaximum: positionCount)
        cache = RequestKVCache(
            shape: shape, layers: shape.layers, capacity: forward.positionCountMaximum)
        cache.activations = activations
        hidden = FloatBuffer(count: rowCountMaximum * shape.rowSize)
        scratch = ForwardScratch(shape: shape, rowCountMaximum: rowCountMaximum)
        endsScratch = HeadScratch(
            shape: shape, rowCountMaximum: min(rowCountMaximum, Limits.shortStepRowCount))
    }

    public var positionCount: Int { cache.positionCount }

    /// Embeds `ids` and sends their rows through all layers, behind the positions so far.
    ///
    /// - Parameter outputRowCount: of these rows the last ones, whose outputs `append` leaves; all
    ///   of them where it is nil.
    public mutating func append(
        _ ids: ArraySlice<Int>, outputRowCount: Int? = nil, pool: some ParallelFor = SerialFor()
    ) {
        model.ends.embed(ids, into: &hidden, kernels: forward.kernels)
        forward.run(
            model.layers, hidden: &hidden, startPosition: cache.positionCount,
            rowCount: ids.count, outputRowCount: outputRowCount, cache: cache, scratch: &scratch,
            pool: pool)
    }

    /// The rows that `append` left, (rowCount, rowSize).
    public func hiddenRows(_ rowCount: Int) -> [Float] {
        hidden.array(0..<rowCount * model.shape.rowSize)
    }

    /// The logits of row `row` of those that `append` left.
    public mutating func logits(row: Int, pool: some ParallelFor = SerialFor()) -> [Float] {
        let numbers = span(ofRow: row)
        hidden.withSpan { rows in
            model.ends.computeLogits(
                of: rows.extracting(numbers), scratch: &endsScratch,
                kernels: forward.kernels, pool: pool)
        }
        return endsScratch.logits.array(0..<model.shape.vocabularySize)
    }

    /// Forgets every position from `newCount` on, or all where the layers' states can't go back so
    /// far. Returns how many are left.
    @discardableResult public mutating func truncate(to newCount: Int) -> Int {
        if newCount < cache.positionCount {
            cache.truncate(to: cache.canTruncate(to: newCount) ? newCount : 0)
        }
        return cache.positionCount
    }

    /// Runs `generation` until it ends or `tell`, which gets each id as it is chosen, returns
    /// false. A text that outgrows the KV cache is computed again in a larger one.
    ///
    /// - Parameter drafting: for speculative decoding; nil without.
    public mutating func run(
        _ generation: inout Generation, drafting: Drafting? = nil,
        pool: some ParallelFor = SerialFor(), tell: (Int) -> Bool = { _ in true }
    ) {
        // The time of drafting counts too.
        var start = drafting?.microseconds() ?? 0
        while true {
            if generation.cachePositionCount > forward.positionCountMaximum {
                self = LocalRun(
                    model, kernels: forward.kernels, positionCount: generation.cachePositionCount,
                    rowCountMaximum: rowCountMaximum, activations: cache.activations)
                generation.rewind()
            }
            guard let rows = generation.nextRows(draftedBy: drafting?.drafter) else { break }
            defer { start = drafting?.microseconds() ?? 0 }
            truncate(to: rows.start)
            append(
                generation.ids(of: rows)[...], outputRowCount: rows.yieldingRowCount, pool: pool)
            guard rows.yieldingRowCount > 0 else {
                generation.accept(rows)
                continue
            }
            let outputs = 0..<rows.yieldingRowCount * model.shape.rowSize
            drafting?.drafter.read(hidden.array(outputs), start: rows.firstYieldingPosition)
            hidden.withSpan { all in
                model.ends.computeLogits(
                    of: all.extracting(outputs), scratch: &endsScratch,
                    kernels: forward.kernels, pool: pool)
            }
            let count = rows.yieldingRowCount * model.shape.vocabularySize
            let time = (drafting?.microseconds() ?? 0) - start
            endsScratch.logits.withSpan { logits in
                generation.accept(
                    rows, logits: logits.extracting(0..<count), microseconds: time, tell: tell)
            }
        }
    }

    private func span(ofRow row: Int) -> Range<Int> {
        row * model.shape.rowSize..<(row + 1) * model.shape.rowSize
    }
}
