public import Primitives
public import Store
public import Tasks
public import Tensors
public import Transformers
public import Wire

/// One tokenized input of an embedding model or a reranker.
public struct TokenSequence: Hashable, Sendable {
    public var ids: [Int]
    /// The index of the document's first token in a reranker's input. Zero for a text to embed.
    public var documentStart: Int

    public init(ids: [Int], documentStart: Int = 0) {
        self.ids = ids
        self.documentStart = documentStart
    }
}

/// A loaded model that maps a whole token sequence to a few numbers: an embedding model or a
/// reranker. Any number of threads can use it at once.
public enum SequenceModel: Sendable {
    /// Whether a model or a request is for embeddings or for reranking.
    public enum Purpose: Hashable, Sendable {
        case embedding, reranking

        public var taskKind: TaskKind {
            self == .embedding ? EmbeddingWorkload.kind : RerankingWorkload.kind
        }
    }

    case encoder(Encoder)
    case reranker(Reranker)

    /// Loads an embedding model or a reranker from the store, verifying each piece.
    ///
    /// - Parameter pool: ends the loading with an error once it is abandoned.
    public init(
        _ manifest: ModelManifest, store: ModelStore, kernels: Kernels,
        pool: any ParallelFor = SerialFor()
    ) throws {
        let shape = try ModelShape(decoding: manifest.shape)
        let pieces = try manifest.pieces[...manifest.layerCount].map { entry in
            guard !pool.isAbandoned else { throw InputError.abandoned }
            return try store.readPiece(entry)
        }
        self =
            shape.isReranker
            ? .reranker(try Reranker(shape: shape, pieces: pieces, kernels: kernels))
            : .encoder(try Encoder(shape: shape, pieces: pieces, kernels: kernels))
    }

    public var shape: ModelShape {
        switch self {
        case .encoder(let encoder): encoder.shape
        case .reranker(let reranker): reranker.shape
        }
    }

    /// The maximum length of one input of an embedding model or a reranker, in tokens.
    public var tokenCountMaximum: Int {
        switch self {
        case .encoder(let encoder): encoder.tokenCountMaximum
        case .reranker(let reranker): reranker.tokenCountMaximum
        }
    }

    /// How many numbers a model computes per input: an embedding's dimensions, or one logit.
    public var outputCount: Int { shape.isReranker ? 1 : shape.hiddenSize }

    /// Computes the embedding or the relevance logit of each token sequence, which may be invalid.
    ///
    /// - Parameter mayStart: is given the indices of each batch before it runs, and returns false
    ///   to cancel the work.
    public func outputs(
        for inputs: [TokenSequence], pool: any ParallelFor, mayStart: (Range<Int>) -> Bool
    ) throws(InputError) -> [[Float]] {
        switch self {
        case .encoder(let encoder):
            return try encoder.embeddings(of: inputs.map(\.ids), pool: pool, mayStart: mayStart)
        case .reranker(let reranker):
            let pairs = inputs.map { RerankInput(ids: $0.ids, documentStart: $0.documentStart) }
            return try reranker.scores(of: pairs, pool: pool, mayStart: mayStart).map { [$0] }
        }
    }

    /// Runs an embedding or reranking task that is meant for this model, on the calling thread.
    public func run(_ task: TaskDescription, control: TaskControl) -> TaskOutcome {
        let invalid = TaskResult(status: SequenceTask.Status.invalid.rawValue, work: 0)
        guard let inputs = try? SequenceTask.inputs(of: task, for: self) else {
            return .finished(invalid)
        }
        let numbers: [Float]
        do throws(InputError) {
            numbers = try outputs(for: inputs, pool: control) { _ in control.waitWhilePaused() }
                .flatMap { $0 }
        } catch {
            return error == .abandoned ? .stopped : .finished(invalid)
        }
        guard numbers.allSatisfy(\.isFinite) else {
            return .finished(TaskResult(status: SequenceTask.Status.notFinite.rawValue, work: 0))
        }
        return .finished(
            TaskResult(work: work(of: inputs), output: SequenceTask.bytes(of: numbers)))
    }
}

extension StoredModel {
    /// Whether a stored model computes embeddings or reranks. Nil if it does neither.
    public var sequencePurpose: SequenceModel.Purpose? {
        guard let shape = try? ModelShape(decoding: manifest.shape) else { return nil }
        return shape.isReranker ? .reranking : shape.givesEmbeddings ? .embedding : nil
    }
}
