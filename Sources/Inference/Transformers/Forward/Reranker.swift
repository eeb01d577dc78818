public import Primitives
public import Tensors

/// A complete reranker, which scores how relevant a document is to a query. It is either a
/// cross-encoder (Nogueira and Cho 2019) or Qwen3-Reranker, a decoder that answers yes or no.
/// Several threads may use it at once, each with its own thread pool.
public struct Reranker: Sendable {
    public let shape: ModelShape
    private let model: PoolingModel
    /// The dense layer that a cross-encoder applies to its first token, before a tanh.
    private let pooler: (weights: PanelMatrix, bias: FloatVector)?
    /// The weights that turn a reranker's pooled hidden state into its score.
    private let classifier: FloatVector
    private let classifierBias: Float

    /// Loads a reranker from its first piece and one piece per layer. Throws if the model is not a
    /// reranker or a piece does not match its shape.
    public init(shape: ModelShape, pieces: [WeightBytes], kernels: Kernels) throws(ModelError) {
        try shape.requireReranker()
        self.shape = shape
        model = try PoolingModel(shape: shape, pieces: pieces, kernels: kernels)
        let view = model.firstPiece
        pooler = shape.isEncoder ? (view.matrix(.firstDense), view.vector(.poolerBias)) : nil
        classifier = view.vector(.classifier)
        classifierBias = view.vector(.classifierBias)[0]
    }

    /// Loads a reranker straight from a checkpoint, by building the same pieces in memory that
    /// importing it would store.
    public init(_ builder: PieceBuilder, kernels: Kernels) throws(ModelError) {
        try builder.shape.requireReranker()
        try self.init(shape: builder.shape, pieces: try builder.buildAll(), kernels: kernels)
    }

    /// The maximum length of a reranker's input, in tokens, with both texts and all special tokens.
    public var tokenCountMaximum: Int { shape.inputTokenCountMaximum }

    /// Returns the relevance logit of an untrusted, tokenized query and document. Its sigmoid is a
    /// score from 0 to 1. Throws if the input is invalid or the work is canceled.
    public func score(
        _ input: RerankInput, pool: any ParallelFor = SerialFor()
    ) throws(InputError) -> Float {
        try scores(of: [input], pool: pool)[0]
    }

    /// Returns the relevance logits of several untrusted inputs, with the same bits as one at a
    /// time. Short ones are computed in batches. Throws if any is invalid or the work is canceled.
    ///
    /// - Parameter mayStart: is given the indices of each batch before it runs, and returns false
    ///   to cancel the work.
    public func scores(
        of inputs: [RerankInput], pool: any ParallelFor = SerialFor(),
        mayStart: (Range<Int>) -> Bool = { _ in true }
    ) throws(InputError) -> [Float] {
        let width = shape.hiddenSize
        return try model.results(for: inputs, pool: pool, mayStart: mayStart) { rows, count in
            if let pooler {
                model.apply(pooler.weights, to: &rows, rowCount: count, pool: pool)
                model.kernels.add(
                    bias: pooler.bias, to: &rows, layout: RowLayout(stride: width), rowCount: count)
                // A soft cap of 1 is tanh.
                model.kernels.softCap(&rows, cap: 1, count: count * width)
            }
            return (0..<count).map { logit(of: rows.array($0 * width..<($0 + 1) * width)) }
        }
    }

    private func logit(of row: [Float]) -> Float {
        row.indices.reduce(Float(0)) { $0.addingProduct(row[$1], classifier[$1]) } + classifierBias
    }
}

extension ModelShape {
    /// Throws unless the model is a reranker, saying what it is instead.
    func requireReranker() throws(ModelError) {
        guard !isReranker else { return }
        guard !isDraftHead else { throw .draftHeadAlone }
        throw .unsupported(
            "it \(isEncoder ? "produces embeddings" : "generates text"), but reranking needs a "
                + "reranker such as ms-marco-MiniLM")
    }
}
