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

/// The part that embedding models and rerankers share: it runs a token sequence through all layers
/// and pools the hidden states into one vector. Each call has its own buffers.
struct PoolingModel: Sendable {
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

    /// Runs untrusted token IDs through the model and returns their pooled hidden state. A
    /// cross-encoder gives the tokens from `documentStart` on its second token type embedding.
    func pooledRow(
        of ids: [Int], documentStart: Int, pool: some ParallelFor
    ) throws(InputError) -> [Float] {
        guard !ids.isEmpty else { throw .empty }
        guard ids.count <= shape.inputTokenCountMaximum else {
            throw .tooLong(tokenCount: ids.count, limit: shape.inputTokenCountMaximum)
        }
        if let id = ids.first(where: { !(0..<shape.vocabularySize).contains($0) }) {
            throw .unknownToken(id)
        }
        guard (0...ids.count).contains(documentStart) else {
            throw .invalidDocumentStart(documentStart)
        }
        let row =
            switch ends {
            case .encoder(let tables): try meanRow(ids, documentStart, tables, pool)
            case .decoder(let ends): try lastRow(ids, ends, pool)
            }
        guard !pool.isAbandoned else { throw .abandoned }
        return row
    }

    /// Applies a dense layer without a bias to a pooled hidden state.
    func multiply(
        _ matrix: PanelMatrix, by row: [Float], pool: some ParallelFor
    ) throws(InputError) -> FloatBuffer {
        var input = FloatBuffer(count: row.count)
        input.write(row)
        var output = FloatBuffer(count: matrix.outputCount)
        var scratch = ProductScratch(
            rowCount: 1, inputCount: row.count,
            twoTermOutputCount: shape.termCount == 1 ? nil : matrix.outputCount)
        kernels.multiply(
            matrix, by: input, rowCount: 1, into: &output, scratch: &scratch, pool: pool)
        guard !pool.isAbandoned else { throw .abandoned }
        return output
    }

    /// Runs an encoder on the tokens, then applies mean or CLS pooling.
    private func meanRow(
        _ ids: [Int], _ documentStart: Int, _ tables: EncoderTables, _ pool: some ParallelFor
    ) throws(InputError) -> [Float] {
        let (width, rowCount) = (shape.hiddenSize, shape.pooling == .firstRow ? 1 : ids.count)
        var hidden = tables.rows(
            of: ids, documentStart: documentStart, shape: shape, kernels: kernels)
        var scratch = ForwardScratch(shape: shape, rowCountMaximum: ids.count)
        try runEncoderLayers(&hidden, ids.count, outputRowCount: rowCount, &scratch, pool)
        if let norm = tables.finalNorm {
            forward.norm(hidden, norm, rowCount, into: &scratch.normed, pool)
            hidden.copy(scratch.normed, count: rowCount * width)
        }
        var sum = FloatBuffer(count: width)
        for row in 0..<rowCount { sum.add(row: row, of: hidden, times: 1, to: 0, width: width) }
        return sum.array().map { $0 / Float(rowCount) }
    }

    /// Runs an encoder's layers in place, for the outputs of the first `outputRowCount` tokens.
    /// Nothing reads a layer's keys and values after it, so layers that attend alike take turns
    /// with one small KV cache.
    private func runEncoderLayers(
        _ hidden: inout FloatBuffer, _ rowCount: Int, outputRowCount: Int,
        _ scratch: inout ForwardScratch, _ pool: some ParallelFor
    ) throws(InputError) {
        var caches: [Bool: RequestKVCache] = [:]
        for (index, weights) in layers.enumerated() {
            let hasWindow = shape.attention.hasWindow(layer: index)
            let cache =
                caches[hasWindow]
                ?? RequestKVCache(
                    shape: shape, layers: LayerRange(index, index + 1), capacity: rowCount)
            caches[hasWindow] = cache
            var segment = Segment(cache: cache, rowCount: rowCount)
            if index == layers.count - 1, !hasWindow, !shape.encoder.hasPositionBias {
                (segment.outputRowCount, segment.keepsFirstRows) = (outputRowCount, true)
            }
            guard
                forward.run(
                    [weights], hidden: &hidden, batch: [segment], scratch: &scratch, pool: pool)
            else { throw .abandoned }
            cache.truncate(to: 0)
        }
    }

    /// Runs a decoder on the tokens and returns the last token's normalized hidden state, which has
    /// attended to all the others (last-token pooling).
    private func lastRow(
        _ ids: [Int], _ ends: EmbeddingAndHead, _ pool: some ParallelFor
    ) throws(InputError) -> [Float] {
        let stepRowCount = min(ids.count, Limits.rowsPerStep)
        var hidden = FloatBuffer(count: stepRowCount * shape.rowSize)
        var scratch = ForwardScratch(shape: shape, rowCountMaximum: stepRowCount)
        let cache = RequestKVCache(shape: shape, layers: shape.layers, capacity: ids.count)
        for start in stride(from: 0, to: ids.count, by: stepRowCount) {
            let step = ids[start..<min(start + stepRowCount, ids.count)]
            ends.embed(step, into: &hidden, kernels: kernels)
            let segment = Segment(cache: cache, rowCount: step.count, outputRowCount: 1)
            guard
                forward.run(
                    layers, hidden: &hidden, batch: [segment], scratch: &scratch, pool: pool)
            else { throw .abandoned }
        }
        var normed = FloatBuffer(count: shape.hiddenSize)
        forward.norm(hidden, ends.finalNorm, 1, into: &normed, pool)
        return normed.array()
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

    /// Sums the token, segment and position embeddings and normalizes the result, skipping whatever
    /// the model lacks.
    func rows(
        of ids: [Int], documentStart: Int, shape: ModelShape, kernels: Kernels
    ) -> FloatBuffer {
        let width = shape.hiddenSize
        var sum = FloatBuffer(count: ids.count * width)
        for (row, id) in ids.enumerated() {
            kernels.copyRow(id, of: embedding, into: &sum, at: row * width)
        }
        if shape.embeddingScale != 1 {
            kernels.scale(&sum, by: shape.embeddingScale, count: ids.count * width)
        }
        let segments = [(segment, 0..<documentStart), (secondSegment, documentStart..<ids.count)]
        for case (let vector?, let rows) in segments where !rows.isEmpty {
            kernels.add(
                bias: vector, to: &sum,
                layout: RowLayout(stride: width).advanced(by: rows.lowerBound),
                rowCount: rows.count)
        }
        if let position {
            var positions = FloatBuffer(count: ids.count * width)
            for row in ids.indices {
                kernels.copyRow(row, of: position, into: &positions, at: row * width)
            }
            kernels.add(positions, count: ids.count * width, into: &sum)
        }
        guard let norm else { return sum }
        var normed = FloatBuffer(count: ids.count * width)
        kernels.norm(
            sum, norm, epsilon: shape.norms.epsilon, rowCount: ids.count, width: width,
            into: &normed, pool: SerialFor())
        return normed
    }
}
