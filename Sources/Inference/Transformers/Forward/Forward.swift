public import Primitives
public import Tensors

/// The forward pass through a range of layers. Its operations and their order define the bits of
/// the `exact-1` scheme.
///
/// A token's output bits depend only on its position and on the sequence up to it, or in some
/// models up to the end of its image. They do not depend on how tokens are batched into steps, how
/// layers are split across stages, or how a thread pool divides the work.
public struct Forward: Sendable {
    public let shape: ModelShape
    public var kernels: Kernels
    /// The maximum sequence length of a request.
    public let positionCountMaximum: Int
    var rotations: Rotations
    let rules: AttentionRules
    /// Constant weights for norms that have no learned ones.
    let constants: NormConstants
    let recents: [LayerRecents]
    private let transforms: Transforms

    /// Prepares a model's forward pass for sequences of up to `positionCountMaximum` tokens, capped
    /// at the model's context length.
    public init(shape: ModelShape, kernels: Kernels, positionCountMaximum: Int = .max) {
        self.shape = shape
        self.kernels = kernels
        self.positionCountMaximum = min(positionCountMaximum, shape.contextLength)
        rotations = Rotations(shape, positionCount: self.positionCountMaximum)
        rules = AttentionRules(shape)
        (constants, transforms) = (NormConstants(shape), Transforms(shape))
        recents = (0..<shape.layerCount).map { LayerRecents(shape, layer: $0) }
    }

    /// Runs one request's `rowCount` consecutive positions, starting at `startPosition`, through
    /// `layers` in place.
    ///
    /// - Parameters:
    ///   - layers: the weights of `cache.layers`, in order.
    ///   - hidden: (rowCount, rowSize): the residual stream plus any extra per-token data.
    ///   - outputRowCount: the number of trailing tokens whose outputs are needed, or nil for all.
    ///     These outputs are moved to the start of `hidden`.
    ///   - cache: holds exactly the positions before `startPosition`.
    public func run(
        _ layers: [LayerWeights], hidden: inout FloatBuffer, startPosition: Int, rowCount: Int,
        outputRowCount: Int? = nil, cache: RequestKVCache, scratch: inout ForwardScratch,
        pool: some ParallelFor
    ) {
        precondition(startPosition == cache.positionCount)
        let segment = Segment(cache: cache, rowCount: rowCount, outputRowCount: outputRowCount)
        run(layers, hidden: &hidden, batch: [segment], scratch: &scratch, pool: pool)
    }

    /// Runs a batch of requests through `layers` in place. Allocates only KV cache pages, plus
    /// scratch memory when a cache is larger than any seen before. Returns false if the work was
    /// canceled, in which case `hidden` is undefined and the KV caches are unchanged.
    ///
    /// - Parameters:
    ///   - layers: the weights of the layers that every cache covers, in order.
    ///   - hidden: (total tokens, rowSize), with the segments concatenated. On return, it starts
    ///     with the requested outputs, in the same order.
    ///   - batch: one segment per request, each continuing from the end of its cache.
    @discardableResult
    public func run(
        _ layers: [LayerWeights], hidden: inout FloatBuffer, batch: [Segment],
        scratch: inout ForwardScratch, pool: some ParallelFor
    ) -> Bool {
        var rowCount = 0
        for segment in batch {
            let cache = segment.cache
            precondition(layers.count == cache.layers.count && segment.rowCount >= 0)
            precondition(!layers.isEmpty || segment.skippedCount == 0)
            precondition(cache.positionCount + segment.rowCount <= positionCountMaximum)
            cache.reserve(rowCount: segment.rowCount)
            let attended = segment.target?.cache ?? cache
            scratch.reserve(for: attended.keyValues, shape: shape)
            rowCount += segment.rowCount
        }
        precondition(rowCount <= scratch.rowCountMaximum)
        for segment in batch { restore(segment.cache, layers, &scratch, pool) }
        if shape.rowSize > shape.residualSize { takeApart(&hidden, rowCount, &scratch) }
        runBlocks(of: layers, &hidden, batch, rowCount, &scratch, pool)
        guard !pool.isAbandoned else {
            for segment in batch { segment.cache.giveUp() }
            return false
        }
        for segment in batch { segment.cache.advance(by: segment.rowCount) }
        if shape.rowSize > shape.residualSize { putTogether(&hidden, batch, rowCount, &scratch) }
        return true
    }

    /// Moves the per-token data that accompanies some models' activations (per-layer embeddings,
    /// shared keys and values) to scratch memory, leaving only the residual stream in `hidden`.
    private func takeApart(
        _ hidden: inout FloatBuffer, _ rowCount: Int, _ scratch: inout ForwardScratch
    ) {
        scratch.rows.copy(hidden, count: rowCount * shape.rowSize)
        hidden.copyRows(
            of: scratch.rows, RowLayout(stride: shape.rowSize),
            to: RowLayout(stride: shape.residualSize), rowCount: rowCount,
            width: shape.residualSize)
    }

    /// Recombines a stage's output activations with the per-token data that later layers need:
    /// per-layer embeddings, and shared keys and values.
    private func putTogether(
        _ hidden: inout FloatBuffer, _ batch: [Segment], _ rowCount: Int,
        _ scratch: inout ForwardScratch
    ) {
        let whole = RowLayout(stride: shape.rowSize)
        scratch.rows.copyRows(
            of: hidden, RowLayout(stride: shape.residualSize), to: whole, rowCount: rowCount,
            width: shape.residualSize)
        for part in Batch(segments: batch, rowCount: rowCount, isNarrow: true).parts {
            hidden.copyRows(
                of: scratch.rows, whole.advanced(by: part.firstRow + part.skippedCount),
                to: whole.advanced(by: part.firstOutput), rowCount: part.outputCount,
                width: shape.rowSize)
        }
    }

    /// Runs the two blocks of each layer, the token mixer and the feed-forward network, adding each
    /// result to the residual stream. A device runs as many consecutive blocks as it can. In the
    /// last layer, tokens that need no output are dropped once they are in the KV cache.
    private func runBlocks(
        of layers: [LayerWeights], _ hidden: inout FloatBuffer, _ batch: [Segment],
        _ allCount: Int, _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        let lastMixing = 2 * layers.count - 2
        let isNarrow = shape.rowSize == shape.residualSize && batch.contains { $0.skippedCount > 0 }
        var (block, rowCount) = (0, allCount)
        while block < 2 * layers.count, rowCount > 0, !pool.isAbandoned {
            let end = runOnDevice(layers, from: block, &hidden, batch, rowCount, pool)
            if end > block {
                if isNarrow, (block..<end).contains(lastMixing) {
                    rowCount = keepOutputRows(of: batch, &hidden, &scratch)
                }
            } else if let depth = layers[block / 2].depth {
                let all = Batch(segments: batch, rowCount: rowCount, isNarrow: false)
                addLayer(layers[block / 2], depth, block / 2, to: &hidden, all, &scratch, pool)
                if isNarrow, block == lastMixing {
                    rowCount = keepOutputRows(of: batch, &hidden, &scratch)
                }
                block += 1
            } else if block % 2 == 0 {
                addMixed(
                    layers[block / 2], block / 2, isNarrow: isNarrow && block == lastMixing,
                    to: &hidden, batch, &rowCount, &scratch, pool)
            } else {
                addFed(layers[block / 2], block / 2, to: &hidden, batch, rowCount, &scratch, pool)
            }
            block = max(end, block + 1)
            guard block % 2 == 0 else { continue }
            let outputs = Batch(
                segments: batch, rowCount: rowCount, isNarrow: isNarrow && block > lastMixing)
            addFeatures(block / 2 - 1, to: &hidden, outputs)
            round(&hidden, batch, isNarrow: outputs.isNarrow, pool)
        }
    }

    /// Rounds each request's activations to its activation format at the end of a layer.
    private func round(
        _ hidden: inout FloatBuffer, _ batch: [Segment], isNarrow: Bool, _ pool: some ParallelFor
    ) {
        var first = 0
        for segment in batch {
            let end = first + (isNarrow ? segment.outputRowCount : segment.rowCount)
            kernels.round(
                &hidden, rows: first..<end, width: shape.residualSize,
                to: segment.cache.precision.activations, pool: pool)
            first = end
        }
    }

    private func addMixed(
        _ weights: LayerWeights, _ layer: Int, isNarrow: Bool, to hidden: inout FloatBuffer,
        _ batch: [Segment], _ rowCount: inout Int, _ scratch: inout ForwardScratch,
        _ pool: some ParallelFor
    ) {
        if let ngrams = weights.ngrams {
            let all = Batch(segments: batch, rowCount: rowCount, isNarrow: false)
            addNgrams(ngrams, to: &hidden, all, &scratch, pool)
        }
        scratch.streams.takeWeights(from: scratch.rows, rowCount)
        if let connection = weights.attentionConnection {
            scratch.streams.read(hidden, connection, rowCount, into: &scratch.normed, kernels, pool)
        } else if let attentionNorm = weights.attentionNorm, !shape.normsSums {
            norm(hidden, attentionNorm, rowCount, into: &scratch.normed, pool)
        } else {
            scratch.normed.copy(hidden, count: rowCount * shape.hiddenSize)
        }
        mix(weights, layer, batch, rowCount, isNarrow: isNarrow, &scratch, pool)
        if isNarrow { rowCount = keepOutputRows(of: batch, &hidden, &scratch) }
        if rowCount == 0 { return }
        projectOut(weights.output, bias: weights.outputBias, rowCount, &scratch, pool)
        add(&scratch, weights.postAttentionNorm, rowCount, to: &hidden, pool)
    }

    private func addFed(
        _ weights: LayerWeights, _ layer: Int, to hidden: inout FloatBuffer, _ batch: [Segment],
        _ rowCount: Int, _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        guard !weights.feedForwards.isEmpty else { return }
        let (normsSums, count) = (shape.normsSums, rowCount * shape.hiddenSize)
        if let connection = weights.feedForwardConnection {
            scratch.streams.read(hidden, connection, rowCount, into: &scratch.normed, kernels, pool)
        } else if normsSums, let attentionNorm = weights.attentionNorm {
            norm(hidden, attentionNorm, rowCount, into: &scratch.normed, pool)
            hidden.copy(scratch.normed, count: count)
        } else if let feedForwardNorm = weights.feedForwardNorm {
            norm(hidden, feedForwardNorm, rowCount, into: &scratch.normed, pool)
        } else if !shape.isParallel {
            scratch.normed.copy(hidden, count: count)
        }
        feedForward(weights, hidden, rowCount, &scratch, pool)
        add(&scratch, weights.postFeedForwardNorm, rowCount, to: &hidden, pool)
        if shape.hyperConnections?.balancing?.isDelayed == true {
            let isLast = (batch.first?.cache.layers.lower ?? 0) + layer == shape.layerCount - 1
            if isLast { scratch.streams.collapse(&hidden, rowCount, kernels, pool) }
            scratch.streams.passWeights(to: &scratch.rows, rowCount)
        }
        if normsSums, let last = weights.feedForwardNorm {
            norm(hidden, last, rowCount, into: &scratch.normed, pool)
            hidden.copy(scratch.normed, count: count)
        }
        if let layerInput = weights.layerInput, let lower = batch.first?.cache.layers.lower {
            addLayerInput(layerInput, lower + layer, rowCount, to: &hidden, &scratch, pool)
        }
        if weights.scale != 1 {
            kernels.scale(&hidden, by: weights.scale, count: count, pool: pool)
        }
    }

    /// Runs a layer's attention or its recurrent alternative, and writes the result to
    /// `scratch.inner`. If `isNarrow`, the result holds only the tokens that need an output, packed
    /// together.
    func mix(
        _ weights: LayerWeights, _ layer: Int, _ batch: [Segment], _ rowCount: Int,
        isNarrow: Bool, _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        let batch = Batch(segments: batch, rowCount: rowCount, isNarrow: isNarrow)
        switch weights.mixer {
        case .attention(let own): attend(own, weights.indexer, layer, batch, &scratch, pool)
        case .latentAttention(let own):
            attendLatently(own, weights.indexer, layer, batch, &scratch, pool)
        case .deltaNet(let own): readStates(own, layer, batch, &scratch, pool)
        case .compressedAttention(let own):
            attendCompressed(own, weights.indexer, layer, batch, &scratch, pool)
        case .relativeAttention(let own): attendRelatively(own, layer, batch, &scratch, pool)
        case .mamba(let own): scanStates(own, layer, batch, &scratch, pool)
        case .convolution(let own): convolve(own, layer, batch, &scratch, pool)
        }
    }

    /// Applies the output projection of an attention or feed-forward block, and its bias, from
    /// `scratch.inner` to `scratch.branch`.
    func projectOut(
        _ weights: PanelMatrix, bias: FloatVector? = nil, _ rowCount: Int,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) {
        transform(&scratch.inner, width: weights.inputCount, rowCount, pool)
        kernels.multiply(
            weights, by: scratch.inner, rowCount: rowCount, into: &scratch.branch,
            scratch: &scratch.product, pool: pool)
        if let bias {
            kernels.add(
                bias: bias, to: &scratch.branch, layout: RowLayout(stride: shape.hiddenSize),
                rowCount: rowCount, pool: pool)
        }
    }

    /// Prepares the input of matrices that have a Hadamard transform folded in, if the model's do.
    func transform(_ rows: inout FloatBuffer, width: Int, _ rowCount: Int, _ pool: some ParallelFor)
    {
        guard let transform = transforms[width: width] else { return }
        kernels.apply(transform, to: &rows, rowCount: rowCount, pool: pool)
    }

    /// Compacts a batch's hidden states to the tokens whose outputs are needed, and returns their
    /// count.
    private func keepOutputRows(
        of batch: [Segment], _ hidden: inout FloatBuffer, _ scratch: inout ForwardScratch
    ) -> Int {
        var (from, to) = (0, 0)
        for segment in batch {
            let first = from + segment.firstKeptRow
            let kept = first..<first + segment.outputRowCount
            hidden.moveRows(kept, to: to, width: shape.residualSize)
            scratch.streams.moveRows(kept, to: to)
            // In a parallel layer, the feed-forward block reuses the normalized input.
            scratch.normed.moveRows(kept, to: to, width: shape.hiddenSize)
            from += segment.rowCount
            to += segment.outputRowCount
        }
        return to
    }

    /// Adds a block's output to the residual stream, after applying the model's residual scale and
    /// post-norm to it.
    private func add(
        _ scratch: inout ForwardScratch, _ postNorm: NormWeights?, _ rowCount: Int,
        to hidden: inout FloatBuffer, _ pool: some ParallelFor
    ) {
        let count = rowCount * shape.hiddenSize
        if shape.residualScale != 1 {
            kernels.scale(&scratch.branch, by: shape.residualScale, count: count, pool: pool)
        }
        guard shape.hyperConnections == nil else {
            return scratch.streams.add(scratch.branch, rowCount, to: &hidden, kernels, pool)
        }
        guard let postNorm else {
            return kernels.add(scratch.branch, count: count, into: &hidden, pool: pool)
        }
        kernels.norm(
            scratch.branch, postNorm, epsilon: shape.norms.postEpsilon ?? shape.norms.epsilon,
            rowCount: rowCount, width: shape.hiddenSize, into: &scratch.normed, pool: pool)
        kernels.add(scratch.normed, count: count, into: &hidden, pool: pool)
    }

    /// Normalizes the residual stream with RMSNorm, or with LayerNorm if the weights have a bias.
    func norm(
        _ rows: borrowing FloatBuffer, _ weights: NormWeights, _ rowCount: Int,
        into normed: inout FloatBuffer, _ pool: some ParallelFor
    ) {
        kernels.norm(
            rows, weights, epsilon: shape.norms.epsilon, rowCount: rowCount,
            width: shape.hiddenSize, into: &normed, pool: pool)
    }
}

extension Kernels {
    /// Multiplies rows by each of several matrices, and concatenates each row's results.
    func multiply(
        _ matrices: [PanelMatrix], by x: borrowing FloatBuffer, rowCount: Int,
        into y: inout FloatBuffer, at layout: RowLayout, scratch: inout ProductScratch,
        pool: some ParallelFor
    ) {
        var offset = layout.offset
        for matrix in matrices {
            multiply(
                matrix, by: x, rowCount: rowCount, into: &y,
                outputLayout: RowLayout(offset: offset, stride: layout.stride), scratch: &scratch,
                pool: pool)
            offset += matrix.outputCount
        }
    }

    /// Applies RMSNorm, or LayerNorm if the weights have a bias.
    func norm(
        _ x: borrowing FloatBuffer, _ weights: NormWeights, epsilon: Float, rowCount: Int,
        width: Int, into y: inout FloatBuffer, pool: some ParallelFor
    ) {
        guard let bias = weights.bias else {
            return rootMeanSquareNorm(
                x, weight: weights.weight, epsilon: epsilon, rowCount: rowCount, width: width,
                into: &y, pool: pool)
        }
        layerNorm(
            x, weight: weights.weight, bias: bias, epsilon: epsilon, rowCount: rowCount,
            into: &y, pool: pool)
    }
}

// MARK: batches

/// One request's part of a batch: the positions that follow those in its KV cache.
public struct Segment {
    public var cache: RequestKVCache
    public var rowCount: Int
    /// The number of tokens at the end of a request's step whose output activations are needed.
    /// Earlier tokens only fill the KV cache.
    public var outputRowCount: Int
    /// Whether a request needs the outputs of its first tokens instead of its last. This is valid
    /// only for an encoder layer without a sliding window or position biases.
    var keepsFirstRows = false
    /// What layers must know about each token in a request with images, or nil for plain text.
    /// Tokens that attend to each other must not continue in a later batch.
    public var imageValues: ImageValues?
    /// What a draft head attends to in place of its own cache, which has no keys and values.
    var target: TargetCache?

    /// Describes one request's part of a batch. If `outputRowCount` is nil, output activations are
    /// computed for every token.
    public init(cache: RequestKVCache, rowCount: Int, outputRowCount: Int? = nil) {
        self.cache = cache
        self.rowCount = rowCount
        self.outputRowCount = outputRowCount ?? rowCount
        precondition((0...rowCount).contains(self.outputRowCount))
    }

    /// The number of leading tokens in a request's step that only fill the KV cache and need no
    /// output.
    var skippedCount: Int { rowCount - outputRowCount }
    /// The index, within a request's step, of the first token whose output is needed.
    var firstKeptRow: Int { keepsFirstRows ? 0 : skippedCount }
}

/// The tokens of several requests, batched as one layer processes them.
struct Batch {
    let segments: [Segment]
    let rowCount: Int
    /// Whether this layer skips the outputs of tokens that only fill the KV cache, as a stage's
    /// last layer can.
    let isNarrow: Bool

    /// One request's slice of a batch, with its token offsets into a layer's input and output.
    struct Part {
        let cache: RequestKVCache
        let rowCount: Int
        let firstRow: Int
        /// The number of a request's leading tokens for which this layer computes no output.
        let skippedCount: Int
        /// The index, within a request's step, of the first token that gets this layer's output.
        let firstKeptRow: Int
        let firstOutput: Int
        let imageValues: ImageValues?
        let target: TargetCache?

        var outputCount: Int { rowCount - skippedCount }
    }

    var parts: Parts { Parts(batch: self) }

    /// An iterator over each request's slice of a batch, which avoids allocating an array in every
    /// layer.
    struct Parts: Sequence, IteratorProtocol {
        let batch: Batch
        private var (index, firstRow, firstOutput) = (0, 0, 0)

        init(batch: Batch) { self.batch = batch }

        mutating func next() -> Part? {
            guard index < batch.segments.count else { return nil }
            let segment = batch.segments[index]
            let part = Part(
                cache: segment.cache, rowCount: segment.rowCount, firstRow: firstRow,
                skippedCount: batch.isNarrow ? segment.skippedCount : 0,
                firstKeptRow: batch.isNarrow ? segment.firstKeptRow : 0, firstOutput: firstOutput,
                imageValues: segment.imageValues, target: segment.target)
            index += 1
            firstRow += part.rowCount
            firstOutput += part.outputCount
            return part
        }
    }
}
