import Primitives
import Tensors

/// The reason why an embedding model or a reranker gives no result for an input.
public enum InputError: Error, Hashable, Sendable, CustomStringConvertible {
    case empty
    case tooLong(tokenCount: Int, limit: Int)
    /// An input has a token ID outside the model's vocabulary.
    case unknownToken(Int)
    /// The index at which a reranker's input says that its document starts is outside the input.
    case invalidDocumentStart(Int)
    /// The thread pool canceled the computation. The input itself may be valid.
    case abandoned

    public var description: String {
        switch self {
        case .empty: "The input has no tokens."
        case .tooLong(let tokenCount, let limit):
            "The input has \(tokenCount) tokens, but the model accepts at most \(limit)."
        case .unknownToken(let id): "The token ID \(id) is outside the model's vocabulary."
        case .invalidDocumentStart(let index): "The document start \(index) is outside the input."
        case .abandoned: "The computation was canceled."
        }
    }
}

extension ModelShape {
    /// The maximum length of one input to an embedding model or a reranker, in tokens.
    var inputTokenCountMaximum: Int { min(contextLength, Limits.encodedTokenCount) }
}

extension PieceBuilder {
    /// Builds all of a model's pieces from the checkpoint, in memory.
    func buildAll() throws(ModelError) -> [WeightBytes] {
        try (0..<pieceCount).map { index throws(ModelError) in
            WeightBytes(copying: try build(index))
        }
    }
}

/// The part that embedding models and rerankers share: it runs token sequences through all layers,
/// several at a time, and pools each one's hidden states into a vector. Each call has its own
/// buffers. A sequence's bits do not depend on the others.
final class PoolingModel: Sendable {
    let shape: ModelShape
    /// The piece with the model's weights outside its layers.
    let firstPiece: PieceView
    private let forward: Forward
    private let layers: [LayerWeights]
    private let ends: TextEnds

    /// A model's token embeddings and final norm, which differ between encoders and decoders.
    private enum TextEnds {
        case encoder(EncoderTables)
        case decoder(EmbeddingAndHead)
    }

    /// Loads an embedding model or a reranker from its first piece and one piece per layer. Throws
    /// if a piece does not match the model's shape.
    init(shape: ModelShape, pieces: [WeightBytes], kernels: Kernels) throws(ModelError) {
        // An MTP layer may follow.
        guard pieces.count > shape.layerCount else {
            throw .invalidShape("\(shape.layerCount) layers in \(pieces.count) pieces")
        }
        self.shape = shape
        firstPiece = try PieceView(pieces[0], index: 0, shape: shape)
        ends =
            shape.isEncoder
            ? .encoder(EncoderTables(firstPiece, shape: shape))
            : .decoder(EmbeddingAndHead(firstPiece, shape: shape))
        layers = try (0..<shape.layerCount).map { layer throws(ModelError) in
            try LayerWeights(pieces[1 + layer], layer: layer, shape: shape)
        }
        forward = Forward(
            shape: shape, kernels: kernels, positionCountMaximum: shape.inputTokenCountMaximum)
    }

    var kernels: Kernels { forward.kernels }

    /// Runs untrusted inputs through the model and returns one result for each. A cross-encoder
    /// gives the tokens from `documentStart` on its second token type embedding.
    ///
    /// - Parameters:
    ///   - mayStart: is given the indices of each batch before it runs, and can cancel the work.
    ///   - finish: turns a batch's pooled hidden states, (inputs, hiddenSize), into its results.
    func results<Result>(
        for inputs: [RerankInput], pool: some ParallelFor, mayStart: (Range<Int>) -> Bool,
        finish: (_ pooled: inout FloatBuffer, _ inputCount: Int) -> [Result]
    ) throws(InputError) -> [Result] {
        for input in inputs { try check(input) }
        guard !inputs.isEmpty else { return [] }
        let batches = PoolingBatches(inputs, threadCount: pool.threadCount)
        // A decoder can take a long input in several steps.
        let rowCount = min(batches.rowCountMaximum, shape.isEncoder ? .max : Limits.rowsPerStep)
        var buffers = PoolingBuffers(shape: shape, rowCountMaximum: rowCount)
        var results: [Result] = []
        for range in batches.ranges {
            guard mayStart(range) else { throw .abandoned }
            var pooled = FloatBuffer(count: range.count * shape.hiddenSize)
            switch ends {
            case .encoder(let tables): try encode(inputs[range], tables, &buffers, &pooled, pool)
            case .decoder(let ends): try decode(inputs[range], ends, &buffers, &pooled, pool)
            }
            results += finish(&pooled, range.count)
            guard !pool.isAbandoned else { throw .abandoned }
        }
        return results
    }

    private func check(_ input: RerankInput) throws(InputError) {
        let ids = input.ids
        guard !ids.isEmpty else { throw .empty }
        guard ids.count <= shape.inputTokenCountMaximum else {
            throw .tooLong(tokenCount: ids.count, limit: shape.inputTokenCountMaximum)
        }
        if let id = ids.first(where: { !(0..<shape.vocabularySize).contains($0) }) {
            throw .unknownToken(id)
        }
        guard (0...ids.count).contains(input.documentStart) else {
            throw .invalidDocumentStart(input.documentStart)
        }
    }

    /// Replaces a batch's pooled hidden states with the outputs of a dense layer without a bias.
    func apply(
        _ matrix: PanelMatrix, to rows: inout FloatBuffer, rowCount: Int, pool: some ParallelFor
    ) {
        var output = FloatBuffer(count: rowCount * matrix.outputCount)
        var scratch = ProductScratch(
            rowCount: rowCount, inputCount: matrix.inputCount,
            twoTermOutputCount: shape.termCount == 1 ? nil : matrix.outputCount)
        kernels.multiply(
            matrix, by: rows, rowCount: rowCount, into: &output, scratch: &scratch, pool: pool)
        rows = output
    }

    /// Runs an encoder on a batch, then applies mean or CLS pooling.
    private func encode(
        _ inputs: ArraySlice<RerankInput>, _ tables: EncoderTables, _ buffers: inout PoolingBuffers,
        _ pooled: inout FloatBuffer, _ pool: some ParallelFor
    ) throws(InputError) {
        let width = shape.hiddenSize
        tables.embed(inputs, into: &buffers, shape: shape, kernels: kernels)
        let rowCounts = try runEncoderLayers(inputs, &buffers, pool)
        if let norm = tables.finalNorm {
            let rowCount = rowCounts.reduce(0, +)
            forward.norm(buffers.hidden, norm, rowCount, into: &buffers.scratch.normed, pool)
            buffers.hidden.copy(buffers.scratch.normed, count: rowCount * width)
        }
        var first = 0
        for (index, rowCount) in rowCounts.enumerated() {
            let pooledCount = shape.pooling == .firstRow ? 1 : rowCount
            for row in first..<first + pooledCount {
                pooled.add(row: row, of: buffers.hidden, times: 1, to: index, width: width)
            }
            for place in index * width..<(index + 1) * width { pooled[place] /= Float(pooledCount) }
            first += rowCount
        }
    }

    /// Runs an encoder's layers in place, and returns how many rows of output each input has. With
    /// CLS pooling, the last layer may compute only the first. Nothing reads a layer's keys and
    /// values after it, so layers that attend alike take turns with the same small KV caches.
    private func runEncoderLayers(
        _ inputs: ArraySlice<RerankInput>, _ buffers: inout PoolingBuffers, _ pool: some ParallelFor
    ) throws(InputError) -> [Int] {
        var cachesByWindow: [Bool: [RequestKVCache]] = [:]
        var rowCounts = inputs.map(\.ids.count)
        for (index, weights) in layers.enumerated() {
            let hasWindow = shape.attention.hasWindow(layer: index)
            let own = cachesByWindow[hasWindow] ?? buffers.emptyCaches(for: inputs, layer: index)
            cachesByWindow[hasWindow] = own
            let isNarrow =
                index == layers.count - 1 && shape.pooling == .firstRow && !hasWindow
                && !shape.encoder.hasPositionBias
            let batch = zip(own, rowCounts).map { cache, rowCount in
                var segment = Segment(cache: cache, rowCount: rowCount)
                if isNarrow { (segment.outputRowCount, segment.keepsFirstRows) = (1, true) }
                return segment
            }
            guard
                forward.run(
                    [weights], hidden: &buffers.hidden, batch: batch, scratch: &buffers.scratch,
                    pool: pool)
            else { throw .abandoned }
            for cache in own { cache.truncate(to: 0) }
            rowCounts = batch.map(\.outputRowCount)
        }
        return rowCounts
    }

    /// Runs a decoder on a batch, and takes the normalized hidden state of each input's last token,
    /// which has attended to all the others (last-token pooling).
    private func decode(
        _ inputs: ArraySlice<RerankInput>, _ ends: EmbeddingAndHead,
        _ buffers: inout PoolingBuffers, _ pooled: inout FloatBuffer, _ pool: some ParallelFor
    ) throws(InputError) {
        let ids = inputs.flatMap(\.ids)
        let caches = inputs.map {
            RequestKVCache(shape: shape, layers: shape.layers, capacity: $0.ids.count)
        }
        // Only a batch of one input is longer than a step.
        for start in stride(from: 0, to: ids.count, by: Limits.rowsPerStep) {
            let step = ids[start...].prefix(Limits.rowsPerStep)
            ends.embed(step, into: &buffers.hidden, kernels: kernels)
            let batch = caches.map {
                Segment(cache: $0, rowCount: min($0.capacity, step.count), outputRowCount: 1)
            }
            guard
                forward.run(
                    layers, hidden: &buffers.hidden, batch: batch, scratch: &buffers.scratch,
                    pool: pool)
            else { throw .abandoned }
        }
        let width = shape.hiddenSize
        buffers.scratch.normed.copyRows(
            of: buffers.hidden, RowLayout(stride: shape.rowSize), to: RowLayout(stride: width),
            rowCount: inputs.count, width: width)
        forward.norm(buffers.scratch.normed, ends.finalNorm, inputs.count, into: &pooled, pool)
    }
}

/// An encoder's embedding tables and the norms outside its layers. Those that a model lacks are
/// nil.
private struct EncoderTables: Sendable {
    /// The norm applied to an encoder's input embeddings, with hiddenSize elements.
    private let norm: NormWeights?
    /// An encoder's token type embeddings. Only a cross-encoder has the second, for the document.
    private let segment: FloatVector?
    private let secondSegment: FloatVector?
    /// An encoder's token embeddings, (vocabularySize, hiddenSize), and its learned position
    /// embeddings, (contextLength, hiddenSize).
    private let embedding: PanelMatrix
    private let position: PanelMatrix?
    /// The norm applied to the output of an encoder's last layer, with hiddenSize elements.
    let finalNorm: NormWeights?

    init(_ view: PieceView, shape: ModelShape) {
        norm = view.norm(.embeddingNorm, .embeddingNormBias)
        finalNorm = view.norm(.finalNorm, .finalNormBias)
        segment = view.optionalVector(.segment)
        secondSegment = view.optionalVector(.secondSegment)
        embedding = view.matrix(.embedding)
        position = shape.isRotated ? nil : view.matrix(.position)
    }

    /// Sums a batch's token, segment and position embeddings in `buffers.hidden` and normalizes the
    /// result, skipping whatever the model lacks.
    func embed(
        _ inputs: ArraySlice<RerankInput>, into buffers: inout PoolingBuffers, shape: ModelShape,
        kernels: Kernels
    ) {
        let width = shape.hiddenSize
        let ids = inputs.flatMap(\.ids)
        for (row, id) in ids.enumerated() {
            kernels.copyRow(id, of: embedding, into: &buffers.hidden, at: row * width)
        }
        if shape.embeddingScale != 1 {
            kernels.scale(&buffers.hidden, by: shape.embeddingScale, count: ids.count * width)
        }
        var first = 0
        for input in inputs {
            let (count, start) = (input.ids.count, input.documentStart)
            for case (let vector?, let rows) in [
                (segment, 0..<start), (secondSegment, start..<count),
            ]
            where !rows.isEmpty {
                kernels.add(
                    bias: vector, to: &buffers.hidden,
                    layout: RowLayout(stride: width).advanced(by: first + rows.lowerBound),
                    rowCount: rows.count)
            }
            addPositions(to: first..<first + count, of: &buffers, kernels: kernels)
            first += count
        }
        guard let norm else { return }
        kernels.norm(
            heads: &buffers.hidden, layout: RowLayout(stride: width), rowCount: ids.count,
            headCount: 1, weight: norm.weight, bias: norm.bias, epsilon: shape.norms.epsilon)
    }

    /// Adds the learned position embeddings, if there are any, to the rows of one input.
    private func addPositions(
        to rows: Range<Int>, of buffers: inout PoolingBuffers, kernels: Kernels
    ) {
        guard let position else { return }
        let width = position.inputCount
        if buffers.positions.count < rows.count * width {
            buffers.positions = FloatBuffer(count: rows.count * width)
            for row in 0..<rows.count {
                kernels.copyRow(row, of: position, into: &buffers.positions, at: row * width)
            }
        }
        for (offset, row) in rows.enumerated() {
            buffers.hidden.add(row: offset, of: buffers.positions, times: 1, to: row, width: width)
        }
    }
}
