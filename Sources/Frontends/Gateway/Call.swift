public import Chats

/// One API request, independent of the connection that carried it.
public struct GatewayCall: Sendable {
    /// The HTTP method, in uppercase.
    public var method: String
    /// The request's URL path, percent-decoded and without the query string.
    public var path: String
    /// The first value of each HTTP request header, keyed by its lowercase name.
    public var headers: [String: String]
    public var body: [UInt8]
    /// A random sampling seed, used if the request specifies none.
    public var drawnSeed: UInt64
    /// A unique alphanumeric string, used in the response's IDs.
    public var identifier: String
    public var secondsSince1970: Int

    public init(
        method: String, path: String, headers: [String: String] = [:], body: [UInt8],
        drawnSeed: UInt64, identifier: String, secondsSince1970: Int
    ) {
        self.method = method
        self.path = path
        self.headers = headers
        self.body = body
        self.drawnSeed = drawnSeed
        self.identifier = identifier
        self.secondsSince1970 = secondsSince1970
    }
}

/// A parsed API request.
public struct ParsedCall: Sendable {
    public var action: GatewayAction
    /// The fields that have had no effect, although nobody has declared them harmless. Their names
    /// are safe to print.
    public var ignoredFields: [String] = []
}

/// The work that a parsed API request asks for.
public enum GatewayAction: Sendable {
    /// Generate a model response, and serialize it with the given writer, streamed or whole.
    case answer(AnswerRequest, any AnswerWriter)
    /// Tokenize a prompt, and render it as text too if that is wanted.
    case tokenize(
        AnswerRequest, wantsText: Bool = false,
        reply: @Sendable (Tokenization) throws(GatewayError) -> GatewayReply)
    case embed(EmbeddingRequest, reply: @Sendable (Embeddings) -> GatewayReply)
    case rerank(RerankRequest, reply: @Sendable (Ranking) -> GatewayReply)
    /// List the available models, loading the chat template of the one named by `describing`.
    case models(
        describing: String? = nil,
        reply: @Sendable ([ModelTraits]) throws(GatewayError) -> GatewayReply)
    /// Load a model by running a request of one token, or unload it if that keeps it for 0 seconds.
    case load(AnswerRequest, reply: @Sendable ([ModelTraits]) throws(GatewayError) -> GatewayReply)
    case reply(GatewayReply)
}

/// A complete HTTP response.
public struct GatewayReply: Hashable, Sendable {
    public var status: Int
    public var contentType: String
    public var headers: [String: String] = [:]
    public var body: [UInt8]

    public init(status: Int = 200, contentType: String, bytes: [UInt8]) {
        self.status = status
        self.contentType = contentType
        body = bytes
    }

    public init(status: Int = 200, contentType: String = "application/json", body: String) {
        self.init(status: status, contentType: contentType, bytes: Array(body.utf8))
    }

    /// The body of an HTTP response, decoded as UTF-8.
    public var text: String { String(decoding: body, as: UTF8.self) }
}

/// A progress event of a generation request, as the APIs serialize it.
public typealias AnswerEvent = AnswerUpdate<GatewayError>

/// Serializes a request's events into a response body in one API's format.
public protocol AnswerWriter: Sendable {
    /// Whether the HTTP response body is streamed. If not, `write` returns nothing and `finish`
    /// returns the whole body.
    var isStream: Bool { get }
    var contentType: String { get }
    /// Serializes a generation event and returns the text to append to the HTTP response body. A
    /// `failed` event only arrives after the body has started.
    mutating func write(_ event: AnswerEvent) -> String
    /// Whether an error goes into the body even if that has not started, instead of an HTTP status.
    func streams(_ error: GatewayError) -> Bool
    /// Returns an event without content for a stream that has been silent. Parsers discard
    /// comments, so only an event resets a client's idle timeout.
    mutating func keepalive() -> String
    /// Returns the rest of the HTTP response body, once all of the request's generations have
    /// ended.
    mutating func finish() -> String
}

extension AnswerWriter {
    public func streams(_ error: GatewayError) -> Bool { false }
}
