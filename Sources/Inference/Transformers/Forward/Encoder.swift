import Primitives
public import Tensors

/// A complete embedding model, which maps a token sequence to a unit-length vector. It is either an
/// encoder with pooling (Reimers and Gurevych 2019) or a decoder with last-token pooling.
public struct Encoder: Sendable {
    public let shape: ModelShape
    private let forward: Forward
    private let layers: [LayerWeights]
    private let ends: TextEnds

    /// An embedding model's weights outside its layers, which differ between encoders and decoders.
    private enum TextEnds {
        case encoder(EncoderTables)
        case decoder(EmbeddingAndHead)
    }

    /// Loads an embedding model from its first piece and one piece per layer. Throws if the model
    /// does not produce embeddings or a piece does not match its shape.
    public init(shape: ModelShape, pieces: [WeightBytes], kernels: Kernels) throws(ModelError) {
        guard shape.pooling != nil else {
            throw .unsupported(
                "it generates text (\(shape.architecture)), but embeddings need an encoder such as "
                    + "MiniLM")
        }
        // An MTP layer may follow.
        guard pieces.count > shape.layerCount else {
            throw .invalidShape("\(shape.layerCount) layers in \(pieces.count) pieces")
        }
        ends =
            shape.isEncoder
            ? .encoder(try EncoderTables(pieces[0], shape: shape))
            : .decoder(try EmbeddingAndHead(pieces[0], shape: shape))
        var layers: [LayerWeights] = []
        for (layer, piece) in pieces[1...shape.layerCount].enumerated() {
            layers.append(try LayerWeights(piece, layer: layer, shape: shape))
        }
        self.layers = layers
        self.shape = shape
        forward = Forward(
            shape: shape, kernels: kernels, positionCountMaximum: Limits.encodedTokenCount)
    }

    /// Loads an embedding model straight from a checkpoint, by building the same pieces in memory
    /// that importing it would store.
    public init(_ builder: PieceBuilder, kernels: Kernels) throws(ModelError) {
        var pieces: [WeightBytes] = []
        for index in 0..<builder.pieceCount {
            pieces.append(WeightBytes(copying: try builder.build(index)))
        }
        try self.init(shape: builder.shape, pieces: pieces, kernels: kernels)
    }

    /// The maximum length of an embedding model's input, in tokens.
    public var tokenCountMaximum: Int { forward.positionCountMaximum }

    /// Returns the embedding of `ids`, with hiddenSize elements. Traps if `ids` is empty, is longer
    /// than `tokenCountMaximum`, or has an ID outside the vocabulary.
    public func embed(_ ids: [Int], pool: some ParallelFor = SerialFor()) -> [Float] {
        precondition(!ids.isEmpty && ids.count <= tokenCountMaximum)
        let vector =
            switch ends {
            case .encoder(let tables): pooledRow(ids, tables, pool)
            case .decoder(let ends): lastRow(ids, ends, pool)
            }
        let squares = vector.reduce(0.0) { $0 + Double($1) * Double($1) }
        let length = Float(squares.squareRoot())
        return length > 0 ? vector.map { $0 / length } : vector
    }

    /// Runs an encoder on the tokens, then applies mean or CLS pooling and any dense layers.
    private func pooledRow(
        _ ids: [Int], _ tables: EncoderTables, _ pool: some ParallelFor
    ) -> [Float] {
        let width = shape.hiddenSize
        var hidden = tables.rows(of: ids, shape: shape, kernels: forward.kernels)
        var scratch = ForwardScratch(shape: shape, rowCountMaximum: ids.count)
        let cache = RequestKVCache(shape: shape, layers: shape.layers, capacity: ids.count)
        forward.run(
            layers, hidden: &hidden, startPosition: 0, rowCount: ids.count, cache: cache,
            scratch: &scratch, pool: pool)
        if let norm = tables.finalNorm {
            forward.norm(hidden, norm, ids.count, into: &scratch.normed, pool)
            hidden.copy(scratch.normed, count: ids.count * width)
        }
        var mean = [Float](repeating: 0, count: width)
        let rowCount = shape.pooling == .firstRow ? 1 : ids.count
        for row in 0..<rowCount {
            for index in 0..<width { mean[index] = mean[index] + hidden[row * width + index] }
        }
        for index in 0..<width { mean[index] = mean[index] / Float(rowCount) }
        return tables.dense.reduce(mean) { multiply($1, by: $0, pool) }
    }

    private func multiply(
        _ matrix: PanelMatrix, by row: [Float], _ pool: some ParallelFor
    ) -> [Float] {
        var input = FloatBuffer(count: row.count)
        for index in row.indices { input[index] = row[index] }
        var output = FloatBuffer(count: matrix.outputCount)
        var scratch = ProductScratch(
            rowCount: 1, inputCount: row.count,
            twoTermOutputCount: shape.termCount == 1 ? nil : matrix.outputCount)
        forward.kernels.multiply(
            matrix, by: input, rowCount: 1, into: &output, scratch: &scratch, pool: pool)
        return output.array(0..<matrix.outputCount)
    }

    /// Runs a decoder on the tokens and returns the last token's normalized hidden state, which has
    /// attended to all the others (last-token pooling).
    private func lastRow(_ ids: [Int], _ ends: EmbeddingAndHead, _ pool: some ParallelFor)
        -> [Float]
    {
        let (kernels, stepRowCount) = (forward.kernels, min(ids.count, Limits.rowsPerStep))
        var hidden = FloatBuffer(count: stepRowCount * shape.rowSize)
        var scratch = ForwardScratch(shape: shape, rowCountMaximum: stepRowCount)
        let cache = RequestKVCache(shape: shape, layers: shape.layers, capacity: ids.count)
        for start in stride(from: 0, to: ids.count, by: stepRowCount) {
            let step = ids[start..<min(start + stepRowCount, ids.count)]
            ends.embed(step, into: &hidden, kernels: kernels)
            forward.run(
                layers, hidden: &hidden, startPosition: start, rowCount: step.count,
                outputRowCount: 1, cache: cache, scratch: &scratch, pool: pool)
        }
        var normed = FloatBuffer(count: shape.hiddenSize)
        kernels.norm(
            hidden, ends.finalNorm, epsilon: shape.norms.epsilon, rowCount: 1,
            width: shape.hiddenSize, into: &normed, pool: pool)
        return normed.array(0..<shape.hiddenSize)
    }
}

/// An encoder's weights outside its layers. Those that a model lacks are nil or empty.
private struct EncoderTables: Sendable {
    /// The norm applied to an encoder's input embeddings, with hiddenSize elements.
    private let norm: NormWeights?
    private let segment: FloatVector?
    /// An encoder's token embeddings, (vocabularySize, hiddenSize), and its learned position
    /// embeddings, (contextLength, hiddenSize).
    private let embedding: PanelMatrix
    private let position: PanelMatrix?
    /// The norm applied to the output of an encoder's last layer, with hiddenSize elements.
    let finalNorm: NormWeights?
    /// The dense layers that an embedding model applies after pooling, in order.
    let dense: [PanelMatrix]

    init(_ piece: WeightBytes, shape: ModelShape) throws(ModelError) {
        let view = try PieceView(piece, index: 0, shape: shape)
        norm = view.norm(.embeddingNorm, .embeddingNormBias)
        finalNorm = view.norm(.finalNorm, .finalNormBias)
        segment = view.optionalVector(.segment)
        embedding = view.matrix(.embedding)
        position = shape.isRotated ? nil : view.matrix(.position)
        dense =
            shape.encoder.denseSize > 0
            ? [view.matrix(.firstDense), view.matrix(.secondDense)] : []
    }

    /// Sums the token, segment and position embeddings and normalizes the result, skipping whatever
    /// the model lacks.
    func rows(of ids: [Int], shape: ModelShape, kernels: Kernels) -> FloatBuffer {
        let width = shape.hiddenSize
        var sum = FloatBuffer(count: ids.count * width)
        for (row, id) in ids.enumerated() {
            kernels.copyRow(id, of: embedding, into: &sum, at: row * width)
        }
        if shape.embeddingScale != 1 {
            kernels.scale(&sum, by: shape.embeddingScale, count: ids.count * width)
        }
        if let segment {
            kernels.add(
                bias: segment, to: &sum, layout: RowLayout(stride: width), rowCount: ids.count)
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
