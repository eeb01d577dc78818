/// One call of a client, without the connection that it came over.
public struct GatewayCall: Sendable {
    /// In capital letters.
    public var method: String
    /// Without the query, percent signs decoded.
    public var path: String
    public var body: [UInt8]
    /// The seed where the client names none.
    public var drawnSeed: UInt64
    /// Letters and digits that no other call has, for the ids that dialects give.
    public var identifier: String
    public var secondsSince1970: Int

    public init(
        method: String, path: String, body: [UInt8], drawnSeed: UInt64, identifier: String,
        secondsSince1970: Int
    ) {
        self.method = method
        self.path = path
        self.body = body
        self.drawnSeed = drawnSeed
        self.identifier = identifier
        self.secondsSince1970 = secondsSince1970
    }
}

/// What the gateway does for a call.
public enum GatewayAction: Sendable {
    /// An answer, written as it grows or as a whole.
    case answer(AnswerRequest, any AnswerWriter)
    /// The number of tokens of a prompt.
    case countTokens(AnswerRequest, reply: @Sendable (Int) -> GatewayReply)
    case embed(EmbeddingRequest, reply: @Sendable (Embeddings) -> GatewayReply)
    /// What can be asked now; with the chat template of the model that is to be described.
    case models(
        describing: String? = nil,
        reply: @Sendable ([ModelTraits]) throws(GatewayError) -> GatewayReply)
    case reply(GatewayReply)
}

/// A whole answer over HTTP.
public struct GatewayReply: Hashable, Sendable {
    public var status: Int
    public var contentType: String
    public var headers: [String: String] = [:]
    public var body: String

    public init(status: Int = 200, contentType: String = "application/json", body: String) {
        self.status = status
        self.contentType = contentType
        self.body = body
    }
}

/// How a dialect tells what becomes of a request: a value that turns events into the body.
public protocol AnswerWriter: Sendable {
    /// Whether the body is sent as it grows. If not, `write` returns nothing, and the whole body
    /// comes from `finish`.
    var isStream: Bool { get }
    var contentType: String { get }
    /// What the event adds to the body. `failed` comes here only when the body has begun.
    mutating func write(_ event: AnswerEvent) -> String
    /// The rest of the body, when every answer has ended.
    mutating func finish() -> String
}

public struct EmbeddingRequest: Hashable, Sendable {
    public var model: String
    public var texts: [String]
    /// Cuts the vectors to this length.
    public var dimensionCount: Int?
    /// Whether a text that is too long for the model is read in part; if not, it is an error.
    public var cutsLongTexts: Bool

    public init(
        model: String, texts: [String], dimensionCount: Int? = nil, cutsLongTexts: Bool = false
    ) {
        self.model = model
        self.texts = texts
        self.dimensionCount = dimensionCount
        self.cutsLongTexts = cutsLongTexts
    }
}

public struct Embeddings: Hashable, Sendable {
    public var model: String
    /// One for each text, of length 1.
    public var vectors: [[Float]]
    public var tokenCount: Int

    public init(model: String, vectors: [[Float]], tokenCount: Int) {
        self.model = model
        self.vectors = vectors
        self.tokenCount = tokenCount
    }
}
