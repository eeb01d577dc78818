public import Chats
public import Platform
import Primitives
public import Tasks
import TextGeneration
public import Workloads

/// Why texts could not be embedded or reranked.
public enum SequenceError: Error, Equatable, CustomStringConvertible {
    case invalid(InvalidRequest)
    /// The store has neither the named model nor any other for the purpose.
    case noModel(name: String, SequenceModel.Purpose)
    /// The caller does not allow the request to use its model.
    case notAllowed
    /// The model has another purpose, which is nil if it generates text. `others` would do.
    case wrongPurpose(
        model: String, actual: SequenceModel.Purpose?, wanted: SequenceModel.Purpose,
        others: [String])
    case unloadable(model: String, reason: String)
    case tooManyDimensions(Int, model: String, limit: Int)
    case emptyInput(index: Int)
    case inputTooLong(index: Int, tokenCount: Int, model: String, limit: Int)
    case queryTooLong
    case documentTooLong(index: Int, tokenCount: Int, model: String, limit: Int)
    case unusableDocument(index: Int, reason: String)
    case tokenizerMismatch(model: String, reason: String)
    case notFinite(model: String)
    case noThreads(SystemError)
    /// A task failed on the mesh, and this computer is not to compute it.
    case tasks(TaskFailure, model: String)
    case canceled

    public var description: String {
        switch self {
        case .invalid(let problem): problem.description
        case .noModel(let name, let purpose):
            "The model '\(name)' does not exist. This computer has no \(purpose.noun). Add one "
                + "with bored pull."
        case .notAllowed: "That model is not allowed."
        case .wrongPurpose(let model, let actual, let wanted, let others):
            "\(model) is \(actual?.nounWithArticle ?? "a text generation model") and can't "
                + wanted.advice(offering: others)
        case .unloadable(let model, let reason): "\(model) can't be loaded: \(reason)"
        case .tooManyDimensions(let count, let model, let limit):
            "'dimensions' is \(count), but the embeddings of \(model) have only \(limit). Ask for "
                + "at most that many, or choose another model."
        case .emptyInput(let index): "Input \(index) has no tokens. Remove it."
        case .inputTooLong(let index, let count, let model, let limit):
            "Input \(index) has \(count) tokens, but \(model) accepts only \(limit). Shorten it, "
                + "or allow truncation."
        case .queryTooLong:
            "The query and instruction exceed \(Limits.rerankQueryByteCount / 1_024) KiB. "
                + "Shorten them."
        case .documentTooLong(let index, let count, let model, let limit):
            "Document \(index) and the query have \(count) tokens, but \(model) accepts only "
                + "\(limit). Shorten them, or allow truncation."
        case .unusableDocument(let index, let reason):
            "Document \(index) can't be reranked: \(reason)."
        case .tokenizerMismatch(let model, let reason):
            "The tokenizer of \(model) does not match it: \(reason)."
        case .notFinite(let model): NotFiniteError(model: model).description
        case .noThreads(let error): "Can't start the threads for the request: \(error)"
        case .tasks(.noWorker, let model):
            "No idle node has \(model). Add the model under the same name on other nodes."
        case .tasks(.noSecondWorker, let model):
            "No second node with \(model) was available to verify a result."
        case .tasks(.noAgreement, let model):
            "The nodes that have \(model) disagree about a result. Add the model to a third, or "
                + "let this computer take part."
        case .tasks(.gaveUp(let reason), let model):
            "The nodes that have \(model) gave up: \(reason)."
        case .canceled: "The request was canceled."
        }
    }
}

extension SequenceModel.Purpose {
    fileprivate var noun: String { self == .embedding ? "embedding model" : "reranker" }
    fileprivate var nounWithArticle: String { (self == .embedding ? "an " : "a ") + noun }

    /// Says what an unsuitable model can't do, and which models can.
    fileprivate func advice(offering models: [String]) -> String {
        let (action, heading) =
            self == .embedding
            ? ("produce embeddings", "Embedding models") : ("rerank documents", "Rerankers")
        return models.isEmpty
            ? "\(action). Add \(nounWithArticle) with bored model import."
            : "\(action). \(heading): \(models.joined(separator: ", "))."
    }
}
