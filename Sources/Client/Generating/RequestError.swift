public import Chats
public import MeshNode
public import Platform
import Primitives
import Store
public import TextGeneration
import Transformers

/// The reason why a client failed to open a model or generate a response. Its description is worded
/// for command-line users; the API server has its own words.
public enum RequestError: Error, CustomStringConvertible {
    /// Which of a client's own limits a request has run into.
    public enum Overload: Hashable, Sendable {
        case requests
        /// Too many prompts wait to be tokenized.
        case prompts
        case models(inUse: Int)
    }

    /// The requested model is not in the local store and, unless the client runs without a mesh, no
    /// peer has it either.
    case unknownModel(String, available: [String], isAlone: Bool)
    /// The requested model is not on this computer, and no peer responds.
    case noPeers
    /// The model can't run now, or the pieces of it that the client needs can't be had.
    case unavailable(String)
    /// The requested model only produces embeddings, so it can't generate text.
    case encoder(model: String)
    /// The requested model only reranks documents, so it can't generate text.
    case reranker(model: String)
    /// The requested model is damaged, or can't be used with the client's settings, such as its
    /// draft model.
    case unusable(String)
    /// The model opened, but generating the response failed. `hasPeers` is false if no peer was
    /// connected at that time.
    case generation(AnswerError, model: String, hasPeers: Bool, names: NodeNames = NodeNames())
    case invalid(InvalidRequest)
    /// The client has too much work, so the request may succeed later.
    case overloaded(Overload)
    /// The request's `RequestAccount` has refused it with this error.
    case refused(any Error)
    case connectionFailed(SystemError)
    case shuttingDown

    private static let privateCacheAdvice =
        "The prompt does not fit in the memory for the private layers' KV caches. Shorten it, use "
        + "fewer --private-layers, or raise --cache."

    public var description: String {
        switch self {
        case .unknownModel(let name, let available, let isAlone):
            let names = Set(available).sorted()
            let shown = names.prefix(10).joined(separator: ", ")
            let rest = names.count > 10 ? " and \(names.count - 10) more" : ""
            return "Model '\(name)' was not found locally\(isAlone ? "" : " or on the mesh"). "
                + (names.isEmpty
                    ? "Download one with bored pull."
                    : "Available: \(shown)\(rest). Download others with bored pull.")
        case .noPeers:
            return "No node in the mesh is responding. Start one with \(Installation.startCommand)."
        case .unavailable(let sentence), .unusable(let sentence): return sentence
        case .encoder(let model):
            return "\(model) is an embedding model and cannot generate text. Use bored embed "
                + "\(model)."
        case .reranker(let model):
            return "\(model) is a reranker and cannot generate text. Use bored rerank \(model)."
        case .generation(.generation(let error), _, _, _): return "\(error)"
        case .generation(.promptTooLongForNodes(let tokenCount, let limit), _, _, _):
            return "The prompt has \(tokenCount) tokens, but nodes accept only \(limit), including "
                + "the response. Shorten it"
                + (limit < Limits.positionCount ? ", or run it locally with --alone." : ".")
        case .generation(
            .promptExceedsCaches(let tokenCount, let limit, let missing), let model, _, _):
            return
                "The prompt has \(tokenCount) tokens, but the KV caches of \(model) have room for "
                + "only \(limit). Shorten it. " + Self.advice(forMissing: missing)
        case .generation(.privateCacheFull, _, _, _): return Self.privateCacheAdvice
        case .generation(.cancelled, _, _, _): return "Interrupted before the first token."
        case .generation(.request(let end), let model, _, let names):
            return FailureText.sentence(for: end, model: model, names: names)
        case .invalid(let problem): return problem.description
        case .overloaded(.requests): return "Too many requests are queued. Try again shortly."
        case .overloaded(.prompts): return "Too many prompts are queued."
        case .overloaded(.models(let count)):
            return "\(count) other models are in use. Try again later."
        case .refused(let error): return "\(error)"
        case .connectionFailed(let error): return "The connection to the mesh failed: \(error)"
        case .shuttingDown: return "The client is shutting down."
        }
    }

    /// Says how much memory a prompt's KV cache lacks, and how to get it.
    public static func advice(forMissing byteCount: UInt64) -> String {
        "\(FailureText.size(byteCount)) of memory is missing for it: use --kv-cache q8, close "
            + "other programs or models, add a computer, or raise any --cache that you have set."
    }

    /// Whether a prompt leaves no room for a response, in the model's context or on its nodes.
    public var isPromptTooLong: Bool {
        switch self {
        case .invalid(.contextLengthExceeded), .generation(.generation(.promptTooLong), _, _, _),
            .generation(.promptTooLongForNodes, _, _, _),
            .generation(.promptExceedsCaches, _, _, _):
            true
        default: false
        }
    }

    /// Whether a generation request failed because no peer responded.
    public var isForLackOfPeers: Bool {
        switch self {
        case .noPeers, .generation(.request(.layersMissing), _, hasPeers: false, _): true
        default: false
        }
    }
}
