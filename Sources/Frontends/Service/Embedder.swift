public import Gateway
public import Platform
import Primitives
public import Store
import Synchronization
public import Tensors
import TextGeneration
import Tokenizers
import Transformers
import Wire

/// Computes embeddings with models from the local store. Embedding models are small, so they run in
/// this process, one input at a time on a dedicated thread.
public final class Embedder: Sendable {
    public typealias Outcome = Result<Embeddings, GatewayError>

    /// A loaded embedding model with its tokenizer and thread pool.
    private struct Loaded {
        var digest: Digest
        var name: String
        var encoder: Encoder
        var tokenizer: Tokenizer
        var pool: ThreadPool
    }

    private let store: ModelStore
    private let kernels: Kernels
    private let threadCount: Int
    private let thread: WorkerThread
    /// The most recently used embedding model, which stays loaded for the next request.
    private let loaded = Mutex<Loaded?>(nil)

    public init(
        _ store: ModelStore, threadCount: Int, kernels: Kernels
    ) throws(SystemError) {
        self.store = store
        self.kernels = kernels
        self.threadCount = threadCount
        thread = try WorkerThread(name: "bored-embed")
    }

    public func finish() { thread.finish() }

    /// Queues an embedding request. The callback gets the result once: on the embedding thread, or
    /// immediately if the queue is full. A meter charges the request to a customer's quota.
    func embed(
        _ request: EmbeddingRequest, meter: UsageMeter?, tell: @escaping @Sendable (Outcome) -> Void
    ) {
        let isTaken = thread.submit {
            tell(Result { () throws(GatewayError) in try self.vectors(for: request, meter) })
        }
        guard !isTaken else { return }
        tell(
            .failure(GatewayError(.busy(retryAfter: 5), "Too many embedding requests are queued.")))
    }

    /// Computes embeddings on the calling thread. Calls must not overlap.
    public func vectors(for request: EmbeddingRequest) throws(GatewayError) -> Embeddings {
        try vectors(for: request, nil)
    }

    private func tokenize(
        _ request: EmbeddingRequest, for model: Loaded
    ) throws(GatewayError) -> [[Int]] {
        var inputs: [[Int]] = []
        let limit = model.encoder.tokenCountMaximum
        for (number, text) in request.texts.enumerated() {
            var ids = model.tokenizer.encode(text, addSpecial: true, parseSpecial: true)
            guard !ids.isEmpty else {
                throw GatewayError(
                    .invalidRequest, "Input \(number) has no tokens. Remove it.",
                    parameter: "input")
            }
            if ids.count > limit {
                guard request.cutsLongTexts else {
                    throw GatewayError.contextLengthExceeded(tokenCount: ids.count, limit: limit)
                }
                ids = model.tokenizer.shortened(ids, to: limit)
            }
            inputs.append(ids)
        }
        return inputs
    }

    private func vectors(
        for request: EmbeddingRequest, _ meter: UsageMeter?
    ) throws(GatewayError) -> Embeddings {
        let model = try load(request.model, for: meter?.customer)
        let inputs = try tokenize(request, for: model)
        try meter?.reserve(prompts: inputs.map(\.count), responseCount: 0)
        defer { meter?.settle() }
        var vectors: [[Float]] = []
        var tokenCount = 0
        for (number, ids) in inputs.enumerated() {
            meter?.begin(prompt: number)
            tokenCount += ids.count
            let vector = model.encoder.embed(ids, pool: model.pool)
            guard vector.allSatisfy(\.isFinite) else {
                // The next request reads the weights again, in case they were damaged in memory.
                loaded.withLock { $0 = nil }
                throw GatewayError(.failed, "\(NotFiniteError(model: model.name))")
            }
            if let count = request.dimensionCount, count > vector.count {
                throw GatewayError(
                    .invalidRequest,
                    "'dimensions' is \(count), but the embeddings of \(model.name) have only "
                        + "\(vector.count). Ask for at most that many, or choose another model.",
                    parameter: "dimensions")
            }
            vectors.append(request.dimensionCount.map { shortened(vector, to: $0) } ?? vector)
        }
        return Embeddings(model: model.name, vectors: vectors, tokenCount: tokenCount)
    }

    private func load(_ name: String, for customer: Customer?) throws(GatewayError) -> Loaded {
        guard let stored = store.models(meantBy: name).first, stored.hasAllPieces else {
            throw notFound(name)
        }
        try customer?.check(model: stored.manifest.name, digest: stored.manifest.digest.description)
        guard stored.givesVectors else {
            let others = encoderNames(for: customer).joined(separator: ", ")
            throw GatewayError(
                .invalidRequest,
                "\(stored.manifest.name) is a text generation model and can't produce embeddings. "
                    + (others.isEmpty
                        ? "Add an embedding model with bored model import."
                        : "Embedding models: \(others)."),
                parameter: "model")
        }
        if let loaded = loaded.withLock({ $0 }), loaded.digest == stored.manifest.digest {
            return loaded
        }
        do {
            let pieces = try stored.manifest.pieces.map { try store.readPiece($0) }
            let model = try TextModel.tokenizerModel(of: stored.manifest, store: store)
            let new = Loaded(
                digest: stored.manifest.digest, name: stored.manifest.name,
                encoder: try Encoder(
                    shape: try ModelShape(decoding: stored.manifest.shape), pieces: pieces,
                    kernels: kernels),
                tokenizer: try Tokenizer(model), pool: try ThreadPool(threadCount: threadCount))
            loaded.withLock { $0 = new }
            return new
        } catch {
            throw GatewayError(.failed, "\(stored.manifest.name) can't be loaded: \(error)")
        }
    }

    /// The error for an unknown embedding model. It speaks only of embedding models, because the
    /// server may well have others.
    private func notFound(_ name: String) -> GatewayError {
        let names = encoderNames(for: nil)
        guard names.isEmpty else { return .modelNotFound(name: name, available: names) }
        return GatewayError(
            .notFound,
            "The model '\(name)' does not exist. This computer has no embedding model. Add one "
                + "with bored model get.", parameter: "model", code: "model_not_found")
    }

    private func encoderNames(for customer: Customer?) -> [String] {
        store.models().filter { $0.hasAllPieces && $0.givesVectors }.map(\.manifest)
            .filter { customer?.mayUse(model: $0.name, digest: $0.digest.description) ?? true }
            .map(\.name)
    }

    /// Truncates an embedding vector to its first `count` dimensions and rescales it to unit
    /// length.
    private func shortened(_ vector: [Float], to count: Int) -> [Float] {
        let part = vector.prefix(count)
        let length = part.reduce(Float(0)) { $0 + $1 * $1 }.squareRoot()
        return length > 0 ? part.map { $0 / length } : Array(part)
    }
}
