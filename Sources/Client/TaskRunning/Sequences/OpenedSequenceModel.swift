public import Chats
import Checkpoints
import Platform
import Primitives
import Store
import Synchronization
public import Tasks
import Tensors
import TextGeneration
import Tokenizers
import Transformers
import Wire
public import Workloads

/// An embedding model or reranker that is ready for requests: this process has its weights, its
/// tokenizer and threads to run it on.
public final class OpenedSequenceModel: Sendable {
    public let name: String
    public let program: TaskProgram
    public let weights: SequenceModel
    private let tokenizer: Tokenizer
    /// The tokenizer for pairs of query and document. Nil for an embedding model.
    private let pairs: RerankTokenizer?
    private let threads: ThreadPool
    private let hasOverflowed = Atomic(false)

    init(
        _ manifest: ModelManifest, _ purpose: SequenceModel.Purpose, store: ModelStore,
        kernels: Kernels, threadCount: Int
    ) throws {
        name = manifest.name
        program = TaskProgram(kind: purpose.taskKind, digest: manifest.digest)
        weights = try SequenceModel(manifest, store: store, kernels: kernels)
        tokenizer = try Tokenizer(try TextModel.tokenizerModel(of: manifest, store: store))
        pairs =
            purpose == .reranking
            ? try RerankTokenizer(shape: weights.shape, tokenizer: tokenizer) : nil
        threads = try ThreadPool(threadCount: threadCount)
    }

    /// Whether a loaded model has computed NaN or infinity, so that its weights should be read
    /// again in case they were damaged in memory.
    var isSuspect: Bool { hasOverflowed.load(ordering: .relaxed) }

    var threadCount: Int { threads.threadCount }

    /// Computes the embeddings or relevance logits of inputs in this process, on all threads.
    ///
    /// - Parameter willStart: is given the indices of each batch before it runs. It throws to
    ///   cancel the rest.
    func compute(
        _ inputs: [TokenSequence], willStart: (Range<Int>) throws(SequenceError) -> Void = { _ in }
    ) throws(SequenceError) -> [[Float]] {
        var cancellation: SequenceError?
        func mayStart(_ batch: Range<Int>) -> Bool {
            do throws(SequenceError) { try willStart(batch) } catch { cancellation = error }
            return cancellation == nil
        }
        let outputs: [[Float]]
        do throws(InputError) {
            outputs = try weights.outputs(for: inputs, pool: threads, mayStart: mayStart)
        } catch {
            throw cancellation ?? .tokenizerMismatch(model: name, reason: "\(error)")
        }
        guard outputs.joined().allSatisfy(\.isFinite) else {
            hasOverflowed.store(true, ordering: .relaxed)
            throw .notFinite(model: name)
        }
        return outputs
    }

    // MARK: Embedding

    /// Tokenizes a text to embed, without regard to the model's context length.
    public func ids(of text: String) -> [Int] {
        tokenizer.encode(text, addSpecial: true, parseSpecial: true)
    }

    /// Tokenizes as much of a text as fills the model's context, and somewhat more if it is longer.
    public func ids(ofStartOf text: String) -> [Int] {
        // Cutting a text changes only the tokens next to the cut.
        let count = weights.tokenCountMaximum + 256
        var byteCount = 16 * count
        while byteCount < text.utf8.count {
            let start = ids(of: String(decoding: text.utf8.prefix(byteCount), as: UTF8.self))
            if start.count > count { return start }
            byteCount *= 4
        }
        return ids(of: text)
    }

    /// Truncates a tokenized text to an embedding model's context length, if it is longer.
    public func input(truncating ids: [Int]) -> TokenSequence {
        TokenSequence(ids: tokenizer.shortened(ids, to: weights.tokenCountMaximum))
    }

    /// Tokenizes the texts of an embedding request. Throws if the model can't serve the request.
    public func inputs(for request: EmbeddingRequest) throws(SequenceError) -> [TokenSequence] {
        if let count = request.dimensionCount, count > weights.outputCount {
            throw .tooManyDimensions(count, model: name, limit: weights.outputCount)
        }
        var inputs: [TokenSequence] = []
        let limit = min(weights.tokenCountMaximum, request.tokenLimit ?? .max)
        for (number, text) in request.texts.enumerated() {
            let ids = request.cutsLongTexts ? ids(ofStartOf: text) : ids(of: text)
            guard !ids.isEmpty else { throw .emptyInput(index: number) }
            guard ids.count <= limit || request.cutsLongTexts else {
                throw .inputTooLong(index: number, tokenCount: ids.count, model: name, limit: limit)
            }
            inputs.append(TokenSequence(ids: tokenizer.shortened(ids, to: limit)))
        }
        return inputs
    }

    // MARK: Reranking

    /// Tokenizes each document of a reranking request together with its query.
    public func inputs(for request: RerankRequest) throws(SequenceError) -> [TokenSequence] {
        guard let pairs else { preconditionFailure("only a reranker gets reranking requests") }
        guard request.queryByteCount <= Limits.rerankQueryByteCount else { throw .queryTooLong }
        var inputs: [TokenSequence] = []
        for (number, document) in request.documents.enumerated() {
            let text = request.documentTokenLimit.map { start(of: document, tokenCount: $0) }
            do throws(InputError) {
                let pair = try pairs.input(
                    query: request.query, document: text ?? document,
                    instruction: request.instruction, truncates: request.cutsLongTexts,
                    tokenLimit: request.tokenLimit)
                inputs.append(TokenSequence(ids: pair.ids, documentStart: pair.documentStart))
            } catch .tooLong(let count, let limit) {
                throw .documentTooLong(index: number, tokenCount: count, model: name, limit: limit)
            } catch {
                throw .unusableDocument(index: number, reason: "\(error)")
            }
        }
        return inputs
    }

    /// Orders the documents of a reranking request by the logits that were computed for them.
    public func ranking(of inputs: [TokenSequence], _ outputs: [[Float]]) -> Ranking {
        let entries = outputs.enumerated().map { index, output in
            let power = ExactMath.exponential(-Double(output[0].magnitude))
            return Ranking.Entry(
                index: index, logit: output[0], score: (output[0] < 0 ? power : 1) / (1 + power))
        }
        return Ranking(model: name, entries: entries, tokenCount: inputs.tokenCount)
    }

    /// Truncates a text to at most the given number of tokens, by bisection.
    private func start(of text: String, tokenCount: Int) -> String {
        func fits(_ part: String) -> Bool {
            tokenizer.encode(part, addSpecial: false, parseSpecial: true).count <= tokenCount
        }
        guard !fits(text) else { return text }
        let scalars = Array(text.unicodeScalars.prefix(tokenCount * Limits.meanTokenByteCount))
        func part(_ count: Int) -> String { String(String.UnicodeScalarView(scalars[..<count])) }
        var (fitting, excessive) = (0, scalars.count + 1)
        while excessive - fitting > 1 {
            let middle = (fitting + excessive) / 2
            if fits(part(middle)) { fitting = middle } else { excessive = middle }
        }
        return part(fitting)
    }
}

extension RerankRequest {
    /// The size of the text that a reranking request pairs with every document.
    public var queryByteCount: Int { query.utf8.count + (instruction?.utf8.count ?? 0) }
}

extension [TokenSequence] {
    public var tokenCount: Int { reduce(0) { $0 + $1.ids.count } }
}
