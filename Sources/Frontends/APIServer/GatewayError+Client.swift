import Chats
public import Gateway
public import Generating
import MeshNode
import Store
public import TaskRunning
import TextGeneration
import Transformers

/// Words the client layer's errors for API clients.
extension GatewayError {
    static let tooManyRequests = GatewayError(RequestError.overloaded(.requests))
    static let shuttingDown = GatewayError(
        .unavailable, "The server is shutting down. Try again shortly.")
    private static let canceled = GatewayError(.failed, "The request was canceled.")

    public init(_ error: RequestError) {
        switch error {
        case .unknownModel(let name, let available, _):
            self.init(InvalidRequest.unknownModel(name: name, available: Set(available).sorted()))
        case .noPeers:
            self.init(
                .unavailable,
                "No node in the mesh is responding. Start one with \(Installation.startCommand), "
                    + "or run this server "
                    + "with --peer ADDR:PORT or --alone.")
        case .unavailable: self.init(.unavailable, error.description)
        case .encoder(let model): self.init(InvalidRequest.embeddingModel(model))
        case .reranker(let model): self.init(InvalidRequest.reranker(model))
        case .unusable, .connectionFailed, .generation(.privateCacheFull, _, _, _),
            .generation(.generation(.notFinite), _, _, _):
            self.init(.failed, error.description)
        case .generation(.generation(.promptTooLong(let count, let limit)), _, _, _),
            .generation(.promptTooLongForNodes(let count, let limit), _, _, _):
            self.init(InvalidRequest.contextLengthExceeded(tokenCount: count, limit: limit))
        case .generation(.promptExceedsCaches(let count, let limit, let missing), _, _, _):
            self.init(InvalidRequest.contextLengthExceeded(tokenCount: count, limit: limit))
            message += " " + RequestError.advice(forMissing: missing)
        case .generation(.generation, _, _, _): self.init(.invalidRequest, error.description)
        case .generation(.cancelled, _, _, _): self = .canceled
        case .generation(.request(.tooMany), _, _, _):
            self.init(.busy(retryAfter: 5), "Too many requests are running. Try again shortly.")
        case .generation(.request(let end), let model, _, let names):
            self.init(
                .unavailable,
                FailureText.sentence(for: end, model: model, advice: .later, names: names))
            isDisputed = end == .disputed
        case .invalid(let problem): self.init(problem)
        case .overloaded(.models): self.init(.busy(retryAfter: 30), error.description)
        case .overloaded: self.init(.busy(retryAfter: 5), error.description)
        case .refused(let refusal):
            self = refusal as? GatewayError ?? GatewayError(.forbidden, error.description)
        case .shuttingDown: self = .shuttingDown
        }
    }

    /// - Parameter customer: The customer whose API key came with the request, if any.
    public init(_ error: SequenceError, for customer: Customer? = nil) {
        self.init(.invalidRequest, error.description)
        switch error {
        case .invalid(let problem): self = GatewayError(problem)
        case .noModel: (kind, parameter, code) = (.notFound, "model", "model_not_found")
        case .notAllowed: self = customer?.refusal ?? GatewayError(.forbidden, message)
        case .wrongPurpose: parameter = "model"
        case .tooManyDimensions: parameter = "dimensions"
        case .emptyInput: parameter = "input"
        case .queryTooLong: parameter = "query"
        case .inputTooLong: (parameter, code) = ("input", "context_length_exceeded")
        case .documentTooLong: (parameter, code) = ("documents", "context_length_exceeded")
        case .unusableDocument: parameter = "documents"
        case .unloadable, .tokenizerMismatch, .notFinite, .noThreads, .canceled: kind = .failed
        case .tasks: kind = .unavailable
        }
    }
}
