public import Primitives
public import Tensors
public import Tokenizers

/// A model's token embedding and output head, which turn tokens into activations and activations
/// into logits. The client runs both itself; other nodes run only layers.
public final class EmbeddingAndHead: Sendable {
    public let shape: ModelShape
    /// The model's tokenizer, serialized as a `TokenizerModel`.
    public let tokenizerBytes: [UInt8]
    /// The weights of the norm before the output head, with hiddenSize elements.
    let finalNorm: NormWeights
    /// The output head's bias, if any, with vocabularySize elements.
    private let headBias: FloatVector?
    /// The norm applied before the first layer, in models that have one.
    private let embeddingNorm: NormWeights?
    private let layerInputs: LayerInputTable?
    private let ngrams: NgramTable?
    private let expertTables: ExpertTables
    let headInput: HeadInput
    /// The token embedding matrix, (vocabularySize, hiddenSize).
    private let embedding: PanelMatrix
    /// The output head's matrix, (vocabularySize, hiddenSize). It is the token embedding matrix if
    /// the weights are tied.
    private let head: PanelMatrix
    /// The Hadamard transforms that are folded into those two matrices, if any.
    private let embeddingTransform: HadamardTransform?
    private let headTransform: HadamardTransform?

    /// Loads the token embedding and output head as views into a model's first piece. Throws unless
    /// the piece's size and header match `shape`.
    public convenience init(_ bytes: WeightBytes, shape: ModelShape) throws(ModelError) {
        guard !shape.isReranker else {
            throw .unsupported("it is a reranker and cannot generate text; use bored rerank")
        }
        guard !shape.isEncoder else {
            throw .unsupported("it is an encoder and cannot generate text; use bored embed")
        }
        guard !shape.isDraftHead else { throw .draftHeadAlone }
        self.init(try PieceView(bytes, index: 0, shape: shape), shape: shape)
    }

    /// Loads the token embedding and output head as views into a causal model's validated first
    /// piece.
    init(_ view: PieceView, shape: ModelShape) {
        self.shape = shape
        finalNorm = NormWeights(
            weight: view.vector(.finalNorm), bias: view.optionalVector(.finalNormBias))
        headBias = view.optionalVector(.headBias)
        embeddingNorm =
            shape.norms.normsEmbedding
            ? NormConstants.weights(1, count: shape.hiddenSize) : view.norm(.embeddingNorm)
        layerInputs = shape.layerInputSize > 0 ? LayerInputTable(view) : nil
        ngrams = NgramTable(view, shape: shape)
        expertTables = ExpertTables(view, shape: shape)
        headInput = HeadInput(view, norm: finalNorm, shape: shape)
        embedding = view.matrix(.embedding)
        head = shape.head.isTied ? embedding : view.matrix(.head)
        let transform = Transforms(shape)[width: shape.hiddenSize]
        embeddingTransform = shape.folding?.coversEmbedding == true ? transform : nil
        headTransform = shape.folding?.coversHead == true ? transform : nil
        let tokenizer = view.section(.tokenizer)
        tokenizerBytes = view.bytes.bytes(
            in: tokenizer.offset..<tokenizer.offset + tokenizer.byteCount)
    }

    package var headByteCount: Int {
        PanelMatrix.byteCount(
            outputCount: head.outputCount, inputCount: head.inputCount, format: head.format)
    }

    /// Embeds the tokens `ids` as the first layer's input. Every ID, except for those of image
    /// tokens, must be in the vocabulary.
    ///
    /// - Parameters:
    ///   - earlier: the tokens before these, of which n-gram embeddings need the last few.
    ///   - images: the prompt's images, whose embeddings replace those of their tokens.
    ///   - start: the position of the first token in the sequence.
    public func embed(
        _ ids: ArraySlice<Int>, after earlier: ArraySlice<Int> = [], images: ImageTokens? = nil,
        start: Int = 0, into hidden: inout FloatBuffer, kernels: Kernels
    ) {
        let (stride, positions) = (shape.rowSize, start..<start + ids.count)
        // Room for shared keys and values is hashed for the prefix cache, so it must not vary.
        if stride > shape.hiddenSize { hidden.clear(count: ids.count * stride) }
        ngrams?.write(ids, after: earlier, into: &hidden, shape.ngramRows, kernels: kernels)
        // Image tokens get the per-layer embeddings of Gemma's padding token, whose ID is 0.
        let ids =
            images.map { all in zip(ids, positions).map { all.contains($1) ? 0 : $0 }[...] } ?? ids
        for (row, id) in ids.enumerated() {
            copyEmbedding(of: id, into: &hidden, at: row * stride, kernels: kernels)
        }
        images?.writeEmbeddings(at: positions, into: &hidden)
        expertTables.write(ids, into: &hidden, shape: shape)
        layerInputs?.write(ids, into: &hidden, shape: shape, kernels: kernels)
        if let embeddingNorm {
            kernels.norm(
                heads: &hidden, layout: RowLayout(stride: stride), rowCount: ids.count,
                headCount: 1, weight: embeddingNorm.weight, bias: nil,
                epsilon: shape.norms.epsilon)
            images?.writeEmbeddings(at: positions, into: &hidden)
        }
        if shape.hyperConnections?.balancing?.isDelayed == true {
            // The first block reads the first stream.
            for row in 0..<ids.count {
                hidden[shape.carriedWeightRows.advanced(by: row).offset] = 1
            }
        }
        for stream in 1..<(shape.hyperConnections?.streamCount ?? 1) {
            hidden.copyRows(
                RowLayout(stride: stride),
                to: RowLayout(offset: stream * shape.hiddenSize, stride: stride),
                rowCount: ids.count, width: shape.hiddenSize)
        }
    }

    /// Writes a token's scaled embedding, without anything else that its activations carry.
    func copyEmbedding(of id: Int, into rows: inout FloatBuffer, at offset: Int, kernels: Kernels) {
        kernels.copyRow(id, of: embedding, into: &rows, at: offset)
        if let embeddingTransform {
            kernels.apply(
                embeddingTransform, isInverse: true, to: &rows, at: offset, rowCount: 1,
                pool: SerialFor())
        }
        guard shape.embeddingScale != 1 else { return }
        kernels.scale(row: &rows, at: offset, width: shape.hiddenSize, by: shape.embeddingScale)
    }

    /// Returns a token's embedding as stored, before `embed` applies the embedding scale, or nil if
    /// the model also normalizes or transforms its embeddings.
    public func storedEmbedding(of id: Int) -> StoredEmbedding? {
        embeddingNorm == nil && embeddingTransform == nil ? embedding.storedRow(id) : nil
    }

    /// Computes logits from the last layer's hidden states, (rows, rowSize), by applying the final
    /// norm and the output head.
    public func computeLogits(
        of rows: Span<Float>, scratch: inout HeadScratch, kernels: Kernels, pool: some ParallelFor
    ) {
        computeLogits(of: rows, behind: headInput, scratch: &scratch, kernels: kernels, pool: pool)
    }

    /// Computes logits with `input` in place of the model's final norm, as multi-token prediction
    /// does.
    func computeLogits(
        of rows: Span<Float>, behind input: HeadInput, scratch: inout HeadScratch,
        kernels: Kernels, pool: some ParallelFor
    ) {
        let (rowCount, width) = (rows.count / shape.rowSize, shape.residualSize)
        precondition(rows.count % shape.rowSize == 0 && rowCount <= scratch.rowCountMaximum)
        scratch.rows.withMutableSpan { copy in
            for row in 0..<rowCount {
                for index in 0..<width {
                    copy[row * width + index] = rows[row * shape.rowSize + index]
                }
            }
        }
        input.read(scratch.rows, rowCount, into: &scratch.normed, &scratch.streams, kernels, pool)
        if let headTransform {
            kernels.apply(headTransform, to: &scratch.normed, rowCount: rowCount, pool: pool)
        }
        kernels.multiply(
            head, by: scratch.normed, rowCount: rowCount, into: &scratch.logits,
            scratch: &scratch.product, pool: pool)
        if let headBias {
            kernels.add(
                bias: headBias, to: &scratch.logits, layout: RowLayout(stride: headBias.count),
                rowCount: rowCount)
        }
        if shape.head.scale != 1 {
            kernels.scale(
                &scratch.logits, by: shape.head.scale, count: rowCount * head.outputCount,
                pool: pool)
        }
        if let cap = shape.head.softCap {
            kernels.softCap(
                &scratch.logits, cap: cap, count: rowCount * head.outputCount, pool: pool)
        }
    }
}

/// What turns the residual stream into the output head's input: the final norm, or the
/// hyper-connection that takes its place.
struct HeadInput: Sendable {
    private let norm: NormWeights
    private let connection: ConnectionWeights?
    /// With attention over the depth, the head's query and the streams that it reads.
    private let depth: (query: FloatVector, streams: Range<Int>)?
    private let epsilon: Float

    init(_ view: PieceView, norm: NormWeights, shape: ModelShape) {
        (self.norm, epsilon) = (norm, shape.norms.epsilon)
        connection = ConnectionWeights(view, .head, shape: shape)
        depth = shape.depthAttention.map {
            (view.vector(.depthQuery), 0..<2 + $0.depth(ofLayer: shape.layerCount - 1) / $0.span)
        }
    }

    func read(
        _ rows: borrowing FloatBuffer, _ rowCount: Int, into normed: inout FloatBuffer,
        _ streams: inout ResidualStreams, _ kernels: Kernels, _ pool: some ParallelFor
    ) {
        if let connection {
            return streams.read(rows, connection, rowCount, into: &normed, kernels, pool)
        }
        if let depth {
            streams.depth.read(
                depth.streams, of: rows, query: depth.query, rowCount, into: &normed, kernels, pool)
            return kernels.norm(
                heads: &normed, layout: RowLayout(stride: norm.weight.count), rowCount: rowCount,
                headCount: 1, weight: norm.weight, bias: nil, epsilon: epsilon, pool: pool)
        }
        kernels.norm(
            rows, norm, epsilon: epsilon, rowCount: rowCount, width: norm.weight.count,
            into: &normed, pool: pool)
    }
}

/// Preallocated buffers for computing logits.
public struct HeadScratch: ~Copyable {
    public let rowCountMaximum: Int
    var rows: FloatBuffer
    var normed: FloatBuffer
    var product: ProductScratch
    var streams: ResidualStreams
    /// The logits that the output head last computed, (tokens, vocabularySize).
    public internal(set) var logits: FloatBuffer

    /// Allocates the buffers for computing the logits of up to `rowCountMaximum` positions at once.
    public init(shape: ModelShape, rowCountMaximum: Int = 1) {
        self.rowCountMaximum = rowCountMaximum
        rows = FloatBuffer(count: rowCountMaximum * shape.residualSize)
        streams = ResidualStreams(shape: shape, rowCountMaximum: rowCountMaximum)
        normed = FloatBuffer(count: rowCountMaximum * shape.hiddenSize)
        product = ProductScratch(
            rowCount: rowCountMaximum, inputCount: shape.hiddenSize,
            twoTermOutputCount: shape.termCount == 1 ? nil : shape.vocabularySize)
        logits = FloatBuffer(count: rowCountMaximum * shape.vocabularySize)
    }
}

// MARK: tokenizer

extension TokenizerModel {
    /// Reads the tokenizer from the first piece of a generative model or an encoder. Throws if the
    /// piece does not match the model's shape or the tokenizer is malformed.
    public init(endsPiece bytes: WeightBytes, shape: ModelShape) throws(ModelError) {
        let section = try PieceView(bytes, index: 0, shape: shape).section(.tokenizer)
        let range = section.offset..<section.offset + section.byteCount
        do throws(TokenizerError) {
            try self.init(decoding: bytes.bytes(in: range))
        } catch {
            throw .tokenizer(error)
        }
    }
}

extension EmbeddingAndHead {
    /// Builds the model's tokenizer. Throws if its encoding is malformed.
    public func makeTokenizer() throws(ModelError) -> Tokenizer {
        do throws(TokenizerError) {
            return try Tokenizer(try TokenizerModel(decoding: tokenizerBytes))
        } catch {
            throw .tokenizer(error)
        }
    }
}
