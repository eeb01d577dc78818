/// The reason why an API request failed. Each API serializes it in its own format.
public struct GatewayError: Error, Hashable, Sendable {
    /// The category of an error, which determines its HTTP status.
    public enum Kind: Hashable, Sendable {
        /// The request is invalid, so retrying won't help.
        case invalidRequest
        /// The API key is missing or wrong.
        case unauthorized
        /// The request's `Host` or `Origin` header is not one that the API server allows.
        case forbidden
        case notFound
        /// The request used the wrong HTTP method: its route only accepts `allowed`.
        case wrongMethod(allowed: String)
        case tooLarge
        /// The request body is compressed in a format that the API server can't decompress.
        /// `accepted` lists those that it can, as an `Accept-Encoding` header does.
        case unsupportedEncoding(accepted: String)
        /// Too many requests are queued. `retryAfter` is in seconds.
        case busy(retryAfter: Int)
        /// The mesh currently lacks the model layers or nodes needed to serve the request.
        case unavailable
        /// An internal server error.
        case failed

        public var status: Int {
            switch self {
            case .invalidRequest: 400
            case .unauthorized: 401
            case .forbidden: 403
            case .notFound: 404
            case .wrongMethod: 405
            case .tooLarge: 413
            case .unsupportedEncoding: 415
            case .busy: 429
            case .failed: 500
            case .unavailable: 503
            }
        }
    }

    public var kind: Kind
    /// A human-readable error message that tells the API client what is wrong and what to do.
    public var message: String
    /// The request field that caused the error.
    public var parameter: String?
    /// A machine-readable error code, such as `context_length_exceeded` or `model_not_found`.
    public var code: String?
    /// Whether two chains computed different results, and no third chain could break the tie.
    public var isDisputed = false

    public init(
        _ kind: Kind, _ message: String, parameter: String? = nil, code: String? = nil
    ) {
        self.kind = kind
        self.message = message
        self.parameter = parameter
        self.code = code
    }
}
