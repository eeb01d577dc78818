public import Primitives
public import Tensors

/// A complete embedding model, which maps a token sequence to a unit-length vector. It is either an
/// encoder with pooling (Reimers and Gurevych 2019) or a decoder with last-token pooling. Several
/// threads may use it at once, each with its own thread pool.
public struct Encoder: Sendable {
    public let shape: ModelShape
    private let model: PoolingModel
    /// The dense layers that an embedding model applies after pooling, in order.
    private let dense: [PanelMatrix]

    /// Loads an embedding model from its first piece and one piece per layer. Throws if the model
    /// does not produce embeddings or a piece does not match its shape.
    public init(shape: ModelShape, pieces: [WeightBytes], kernels: Kernels) throws(ModelError) {
        guard !shape.isReranker else {
            throw .unsupported("it is a reranker and cannot produce embeddings; use bored rerank")
        }
        guard !shape.isDraftHead else { throw .draftHeadAlone }
        guard shape.givesEmbeddings else {
            throw .unsupported(
                "it generates text (\(shape.architecture)), but embeddings need an encoder such as "
                    + "MiniLM")
        }
        self.shape = shape
        model = try PoolingModel(shape: shape, pieces: pieces, kernels: kernels)
        dense =
            shape.encoder.denseSize > 0
            ? [model.firstPiece.matrix(.firstDense), model.firstPiece.matrix(.secondDense)] : []
    }

    /// Loads an embedding model straight from a checkpoint, by building the same pieces in memory
    /// that importing it would store.
    public init(_ builder: PieceBuilder, kernels: Kernels) throws(ModelError) {
        try self.init(shape: builder.shape, pieces: try builder.buildAll(), kernels: kernels)
    }

    /// The maximum length of an embedding model's input, in tokens.
    public var tokenCountMaximum: Int { model.shape.inputTokenCountMaximum }

    /// Returns the embedding of `ids`, with hiddenSize elements. Traps if `ids` is empty, is longer
    /// than `tokenCountMaximum`, or has an ID outside the vocabulary. Canceled work gives zeros.
    public func embed(_ ids: [Int], pool: some ParallelFor = SerialFor()) -> [Float] {
        do {
            return try embedding(of: ids, pool: pool)
        } catch .abandoned {
            return Array(repeating: 0, count: shape.hiddenSize)
        } catch {
            preconditionFailure("\(error)")
        }
    }

    /// Returns the embedding of untrusted token IDs, with hiddenSize elements. Throws if they are
    /// invalid or the work is canceled.
    public func embedding(
        of ids: [Int], pool: any ParallelFor = SerialFor()
    ) throws(InputError) -> [Float] {
        try embeddings(of: [ids], pool: pool)[0]
    }

    /// Returns the embeddings of several untrusted token sequences, with the same bits as one at a
    /// time. Short ones are computed in batches. Throws if any is invalid or the work is canceled.
    ///
    /// - Parameter mayStart: is given the indices of each batch before it runs, and returns false
    ///   to cancel the work.
    public func embeddings(
        of sequences: [[Int]], pool: any ParallelFor = SerialFor(),
        mayStart: (Range<Int>) -> Bool = { _ in true }
    ) throws(InputError) -> [[Float]] {
        let inputs = sequences.map { RerankInput(ids: $0, documentStart: $0.count) }
        let width = dense.last?.outputCount ?? shape.hiddenSize
        return try model.results(for: inputs, pool: pool, mayStart: mayStart) { rows, count in
            for matrix in dense { model.apply(matrix, to: &rows, rowCount: count, pool: pool) }
            return (0..<count).map { Self.normalized(rows.array($0 * width..<($0 + 1) * width)) }
        }
    }

    private static func normalized(_ vector: [Float]) -> [Float] {
        let squares = vector.reduce(0.0) { $0 + Double($1) * Double($1) }
        let length = Float(squares.squareRoot())
        return length > 0 ? vector.map { $0 / length } : vector
    }
}
