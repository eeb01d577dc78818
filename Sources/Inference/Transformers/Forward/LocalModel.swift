public import Primitives
public import Tensors

/// A complete model loaded in one process, used to generate without a mesh and as a reference for
/// distributed output.
public struct LocalModel: Sendable {
    public let shape: ModelShape
    public let ends: EmbeddingAndHead
    public let layers: [LayerWeights]
    /// The bytes of weights read per decoded token: all layers plus the output head.
    public let readByteCount: Int

    /// Loads a whole model from its first piece and one piece per layer. Throws if a piece does not
    /// match the model's shape.
    public init(shape: ModelShape, pieces: [WeightBytes]) throws(ModelError) {
        guard pieces.count == shape.layerCount + 1 else {
            throw .invalidShape("\(shape.layerCount) layers in \(pieces.count) pieces")
        }
        try self.init(
            try EmbeddingAndHead(pieces[0], shape: shape), layerPieces: Array(pieces.dropFirst()))
    }

    /// Loads a model's layers from their pieces, reusing an already loaded embedding and output
    /// head.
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

    /// Whether the model is quantized, meaning that most matmuls use weights of 8 bits or fewer.
    public var isQuantized: Bool { layers.first.map { $0.output.format.isQuantized } ?? false }

    /// Loads a model straight from a checkpoint, by building the same pieces in memory that
    /// importing it would store.
    public init(_ builder: PieceBuilder) throws(ModelError) {
        var pieces: [WeightBytes] = []
        for index in 0...builder.shape.layerCount {
            pieces.append(WeightBytes(copying: try builder.build(index)))
        }
        try self.init(shape: builder.shape, pieces: pieces)
    }
}

/// One request running on a `LocalModel`, with its KV cache and scratch buffers.
public struct LocalRun: ~Copyable {
    public let model: LocalModel
    public let forward: Forward
    private let cache: RequestKVCache
    private var rowCountMaximum: Int
    private var hidden: FloatBuffer
    private var scratch: ForwardScratch
    private var endsScratch: HeadScratch
    /// The tokens so far, if the model has n-gram embeddings.
    private var earlierIDs: [Int] = []

    /// Sets up a request on a local model, with a KV cache for `positionCount` positions and
    /// buffers for `rowCountMaximum` tokens per step.
    public init(
        _ model: LocalModel, kernels: Kernels, positionCount: Int, rowCountMaximum: Int,
        precision: Precision = .full
    ) {
        self.model = model
        self.rowCountMaximum = rowCountMaximum
        let shape = model.shape
        forward = Forward(
            shape: shape, kernels: kernels, positionCountMaximum: positionCount)
        cache = RequestKVCache(
            shape: shape, layers: shape.layers, capacity: forward.positionCountMaximum,
            precision: precision)
        hidden = FloatBuffer(count: rowCountMaximum * shape.rowSize)
        scratch = ForwardScratch(shape: shape, rowCountMaximum: rowCountMaximum)
        endsScratch = HeadScratch(
            shape: shape, rowCountMaximum: min(rowCountMaximum, Limits.shortStepRowCount))
    }

    public var positionCount: Int { cache.positionCount }
    public var cacheAccess: CacheAccess { { [cache] in $0(cache) } }

    /// Embeds `ids` and runs them through all layers, continuing the sequence.
    ///
    /// - Parameters:
    ///   - images: the prompt's images. If their tokens attend to each other, `ids` must not end
    ///     within one.
    ///   - outputRowCount: the number of trailing tokens whose outputs are kept, or nil for all.
    public mutating func append(
        _ ids: ArraySlice<Int>, images: ImageTokens? = nil, outputRowCount: Int? = nil,
        pool: some ParallelFor = SerialFor()
    ) {
        if ids.count > rowCountMaximum {
            rowCountMaximum = ids.count
            hidden = FloatBuffer(count: ids.count * model.shape.rowSize)
            scratch = ForwardScratch(shape: model.shape, rowCountMaximum: ids.count)
        }
        let start = cache.positionCount
        model.ends.embed(
            ids, after: earlierIDs.prefix(start), images: images, start: start, into: &hidden,
            kernels: forward.kernels)
        if model.shape.ngrams != nil { earlierIDs.replaceSubrange(start..., with: ids) }
        var segment = Segment(cache: cache, rowCount: ids.count, outputRowCount: outputRowCount)
        segment.imageValues = images?.values(at: start..<start + ids.count)
        forward.run(model.layers, hidden: &hidden, batch: [segment], scratch: &scratch, pool: pool)
    }

    /// Returns the last layer's hidden states from the most recent forward pass, (rowCount,
    /// rowSize).
    public func hiddenRows(_ rowCount: Int) -> [Float] {
        hidden.array(0..<rowCount * model.shape.rowSize)
    }

    /// Returns the logits for the output token at index `row` of the most recent forward pass.
    public mutating func logits(row: Int, pool: some ParallelFor = SerialFor()) -> [Float] {
        let numbers = span(ofRow: row)
        hidden.withSpan { rows in
            model.ends.computeLogits(
                of: rows.extracting(numbers), scratch: &endsScratch,
                kernels: forward.kernels, pool: pool)
        }
        return endsScratch.logits.array(0..<model.shape.vocabularySize)
    }

    /// Drops the KV cache's positions from `newCount` on, or all positions if the recurrent state
    /// cannot roll back that far. Returns the number of positions left.
    @discardableResult public mutating func truncate(to newCount: Int) -> Int {
        if newCount < cache.positionCount {
            cache.truncate(to: cache.canTruncate(to: newCount) ? newCount : 0)
        }
        return cache.positionCount
    }

    /// Runs `generation` until it finishes or `tell`, which receives each sampled token, returns
    /// false. A sequence that outgrows the KV cache is recomputed in a larger one.
    ///
    /// - Parameter drafting: the drafter for speculative decoding, or nil to disable it.
    public mutating func run(
        _ generation: inout Generation, drafting: Drafting? = nil,
        pool: some ParallelFor = SerialFor(), tell: (Int) -> Bool = { _ in true }
    ) {
        while true {
            if generation.cachePositionCount > forward.positionCountMaximum {
                self = LocalRun(
                    model, kernels: forward.kernels, positionCount: generation.cachePositionCount,
                    rowCountMaximum: rowCountMaximum, precision: cache.precision)
                generation.rewind()
            }
            if let drafting {
                drafting.drafter.readCache(with: cacheAccess)
                generation.draft(with: drafting)
            }
            guard let rows = generation.nextRows(at: drafting?.now() ?? .origin) else { break }
            truncate(to: rows.start)
            append(
                generation.ids(of: rows)[...], images: generation.images,
                outputRowCount: rows.yieldingRowCount, pool: pool)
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
            let now = drafting?.now() ?? .origin
            endsScratch.logits.withSpan { logits in
                generation.accept(
                    rows, logits: logits.extracting(0..<count), at: now, tell: tell)
            }
        }
    }

    private func span(ofRow row: Int) -> Range<Int> {
        row * model.shape.rowSize..<(row + 1) * model.shape.rowSize
    }
}
