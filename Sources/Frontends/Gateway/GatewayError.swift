/// Why a client gets no answer. Each dialect writes it in its own form.
public struct GatewayError: Error, Hashable, Sendable {
    public enum Kind: Hashable, Sendable {
        /// The client's own fault: asking again won't help.
        case invalidRequest
        /// The key is missing or wrong.
        case unauthorized
        /// The host or the page that asks is not allowed.
        case forbidden
        case notFound
        /// With the methods that the route has.
        case wrongMethod(allowed: String)
        case tooLarge
        /// Too many requests are waiting; with the seconds after which to try again.
        case busy(retryAfter: Int)
        /// The mesh lacks layers or nodes for it now.
        case unavailable
        /// Our own fault.
        case failed

        public var status: Int {
            switch self {
            case .invalidRequest: 400
            case .unauthorized: 401
            case .forbidden: 403
            case .notFound: 404
            case .wrongMethod: 405
            case .tooLarge: 413
            case .busy: 429
            case .failed: 500
            case .unavailable: 503
            }
        }
    }

    public var kind: Kind
    /// One sentence: what is wrong, and what to do.
    public var message: String
    /// The field that is wrong.
    public var parameter: String?
    /// For programs, such as `context_length_exceeded` and `model_not_found`.
    public var code: String?

    public init(
        _ kind: Kind, _ message: String, parameter: String? = nil, code: String? = nil
    ) {
        self.kind = kind
        self.message = message
        self.parameter = parameter
        self.code = code
    }

    /// An encoder was asked for text.
    public static func makesNoText(model name: String) -> GatewayError {
        GatewayError(
            .invalidRequest,
            "'\(name)' is an embedding model and can't generate text. Choose another model.",
            parameter: "model")
    }
}
