public import Gateway
public import MeshNode
import Primitives
public import TextGeneration
import Transformers

/// The reason why a client failed to open a model or generate a response. Its description is worded
/// for command-line users, and `GatewayError` words it for API clients.
public enum RequestError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The requested model is not in the local store and, unless the client runs without a mesh, no
    /// peer has it either.
    case unknownModel(String, available: [String], isAlone: Bool)
    /// The requested model is not on this computer, and no peer responds.
    case noPeers
    /// A download of model pieces from peers failed, or has not finished in time.
    case download(String)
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
    /// A generation request was rejected because it is invalid, or because the process is
    /// overloaded or shutting down.
    case rejected(GatewayError)

    fileprivate static let privateCacheAdvice =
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
                    ? "Download one with bored model get."
                    : "Available: \(shown)\(rest). Download others with bored model get.")
        case .noPeers: return "No node in the mesh is responding. Start one with bored node."
        case .download(let sentence), .unusable(let sentence): return sentence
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
        case .generation(.privateCacheFull, _, _, _): return Self.privateCacheAdvice
        case .generation(.cancelled, _, _, _): return "Interrupted before the first token."
        case .generation(.request(let end), let model, _, let names):
            return FailureText.sentence(for: end, model: model, names: names)
        case .rejected(let error): return error.message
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

extension GatewayError {
    static let tooManyRequests = GatewayError(
        .busy(retryAfter: 5), "Too many requests are queued. Try again shortly.")

    init(_ error: RequestError) {
        switch error {
        case .unknownModel(let name, let available, _):
            self = .modelNotFound(name: name, available: Set(available).sorted())
        case .noPeers:
            self.init(
                .unavailable,
                "No node in the mesh is responding. Start one with bored node, or run this server "
                    + "with --peer ADDR:PORT or --alone.")
        case .download(let sentence): self.init(.unavailable, sentence)
        case .encoder(let model): self = .makesNoText(model: model)
        case .reranker(let model): self = .makesNoText(reranker: model)
        case .unusable(let sentence): self.init(.failed, sentence)
        case .generation(let error, let model, _, let names):
            self.init(error, model: model, names: names)
        case .rejected(let error): self = error
        }
    }

    private init(_ error: AnswerError, model: String, names: NodeNames) {
        switch error {
        case .generation(.promptTooLong(let tokenCount, let limit)),
            .promptTooLongForNodes(let tokenCount, let limit):
            self = .contextLengthExceeded(tokenCount: tokenCount, limit: limit)
        case .generation(.notFinite(let nodes)):
            self.init(.failed, "\(GenerationError.notFinite(nodes: nodes))")
        case .generation(let error): self.init(.invalidRequest, "\(error)")
        case .privateCacheFull: self.init(.failed, RequestError.privateCacheAdvice)
        case .cancelled: self.init(.failed, "The request was canceled.")
        case .request(.tooMany):
            self.init(.busy(retryAfter: 5), "Too many requests are running. Try again shortly.")
        case .request(let end):
            self.init(
                .unavailable,
                FailureText.sentence(for: end, model: model, patience: .later, names: names))
            isDisputed = end == .disputed
        }
    }
}
