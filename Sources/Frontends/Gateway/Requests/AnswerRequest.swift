public import JSON
public import Primitives
public import Transformers

/// What a client asks for, the same whatever dialect it speaks.
public struct AnswerRequest: Hashable, Sendable {
    public enum Prompt: Hashable, Sendable {
        case chat(Chat)
        /// A text to continue as it stands.
        case text(String)
        case tokens([Int])
    }

    /// As the client names it; empty for the usual one.
    public var model: String
    /// One, but for completions, which may ask for several at once.
    public var prompts: [Prompt]
    /// Answers to each prompt, with the seeds `sampling.seed`, the next one, and so on.
    public var answerCount = 1
    /// How tokens are chosen by a model whose makers advise nothing.
    public var sampling: SamplingSettings
    /// The same, as far as the client says it: `sampling(for:)` fills in the rest.
    public var wishes: SamplingOverrides
    /// Nil for the service's default.
    public var activations: ActivationFormat?
    /// Tokens of each answer at most; nil for as many as the model's context has room for.
    public var maximumTokenCount: Int?
    public var stopStrings: [String] = []
    /// Tells each token's log-probability, and those of this many most likely ones.
    public var likelihoodCount: Int?
    /// Tells the prompt's log-probabilities, too.
    public var wantsPromptLikelihoods = false
    public var form = ResponseFormat.text
    /// Whether a chat that is too long loses its oldest parts; if not, it is refused.
    public var cutsLongChats = false
    /// Whose request it is, where many share one service; empty where nobody says.
    public var client = ""
    /// How long it was as it came; 0 where it came over no connection.
    public var byteCount = 0
    /// Nodes that must have no part in the answers.
    public var avoidedNodes: [NodeID] = []

    public init(model: String, prompts: [Prompt], sampling: SamplingSettings) {
        self.model = model
        self.prompts = prompts
        self.sampling = sampling
        wishes = SamplingOverrides(sampling)
    }

    /// What is used where a client says nothing: the values of `bored prompt`, so that the same
    /// question gets the same answer from both.
    public static let standardTemperature: Float = 0.7
    public static let standardTopP: Float = 0.9
}

/// A conversation up to where the answer begins.
public struct Chat: Hashable, Sendable {
    /// Objects as chat templates read them: `role` (`system`, `user`, `assistant`, `tool`),
    /// `content` (text, or null beside `tool_calls`), and `tool_calls` in OpenAI's form.
    public var messages: [JSONValue]
    public var tools: [Tool] = []
    public var toolChoice = ToolChoice.automatic
    /// Whether the last message is an answer that the client has begun, and the model goes on with.
    public var continuesAnswer = false
    /// Whether one answer may call several tools.
    public var allowsSeveralCalls = true
    /// Other variables of the template, such as `enable_thinking`.
    public var variables = JSONObject()

    public init(messages: [JSONValue]) { self.messages = messages }
}

/// A function that the model may call.
public struct Tool: Hashable, Sendable {
    public var name: String
    public var description: String?
    /// A JSON Schema of the arguments, an object.
    public var parameters: JSONValue

    public init(name: String, description: String?, parameters: JSONValue) {
        self.name = name
        self.description = description
        self.parameters = parameters
    }
}

public enum ToolChoice: Hashable, Sendable {
    /// The model decides.
    case automatic
    case never
    /// Any tool, but one at least.
    case required
    case named(String)
}

/// What an answer may look like.
public enum ResponseFormat: Hashable, Sendable {
    case text
    /// Any JSON object.
    case json
    /// JSON that this schema allows.
    case schema(JSONValue)
}

/// What the gateway has to know of a model.
public struct ModelTraits: Hashable, Sendable {
    public var name: String
    /// In hexadecimal digits.
    public var digest: String
    /// Positions that prompt and answer may have.
    public var contextLength: Int
    /// Encoders make embeddings and no text.
    public var isEncoder: Bool
    public var byteCount: Int
    /// The chat template's source; nil where there is none, or nobody has looked.
    public let chatTemplate: String?
    /// What the template's source tells. Looked for once, since it takes a while.
    let template: ChatTemplateTraits
    /// What the model's makers advise, for clients that wish nothing else.
    public var advisedSampling = SamplingOverrides()

    public init(
        name: String, digest: String, contextLength: Int, isEncoder: Bool, byteCount: Int,
        chatTemplate: String?
    ) {
        self.name = name
        self.digest = digest
        self.contextLength = contextLength
        self.isEncoder = isEncoder
        self.byteCount = byteCount
        self.chatTemplate = chatTemplate
        template = ChatTemplateTraits(chatTemplate)
    }

    /// Whether its chat template knows what the model thinks.
    public var thinks: Bool { template.thoughts != nil }

    /// The model that a client names.
    static func named(
        _ name: String, in models: [ModelTraits]
    ) throws(GatewayError) -> ModelTraits {
        if let model = ModelName.find(name, among: models, by: \.name).first { return model }
        throw .modelNotFound(name: name, available: models.map(\.name))
    }
}

extension [ModelTraits] {
    /// The same models, each with a name that only it has: of two with one name, the second is
    /// called by its digest, by which it can be asked, too.
    var withNamesOfTheirOwn: [ModelTraits] {
        var names: Set<String> = []
        return map { model in
            var model = model
            if !names.insert(model.name).inserted { model.name = model.digest }
            return model
        }
    }
}
