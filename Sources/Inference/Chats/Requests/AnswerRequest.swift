public import JSON
public import Primitives
public import Transformers

/// A generation request, independent of the API it arrived through.
public struct AnswerRequest: Hashable, Sendable {
    /// The model's input: a chat, raw text or token IDs.
    public enum Prompt: Hashable, Sendable {
        case chat(Chat)
        /// A raw text prompt, which the model continues without a chat template.
        case text(String)
        case tokens([Int])
    }

    /// The model name that the client sent. Empty selects the default model.
    public var model: String
    /// The request's prompts. Only text completions can have more than one.
    public var prompts: [Prompt]
    /// The number of responses per prompt. They use consecutive seeds from `sampling.seed`.
    public var answerCount = 1
    /// The request's sampling settings as they apply to a model that recommends no defaults of its
    /// own.
    public var sampling: SamplingSettings
    /// The sampling settings that the client set explicitly. The rest come from the model's
    /// recommendations or the server's defaults.
    public var wishes: SamplingOverrides
    /// The number format in which activations travel between nodes (f32, bf16 or q8), or nil for
    /// the server's default.
    public var activations: ActivationFormat?
    /// The token limit per response, or nil to generate until the context is full.
    public var maximumTokenCount: Int?
    public var stopStrings: [String] = []
    /// The number of top alternatives to report with each generated token's logprob, or nil to
    /// report no logprobs.
    public var likelihoodCount: Int?
    /// Whether to report logprobs for the prompt too.
    public var wantsPromptLikelihoods = false
    public var form = ResponseFormat.text
    /// Whether an overlong chat drops its oldest messages instead of being rejected.
    public var cutsLongChats = false
    /// Identifies the client for fair scheduling. Empty if unknown.
    public var client = ""
    /// The size of the request's HTTP body in bytes, or 0 if it did not arrive over HTTP.
    public var byteCount = 0

    public init(model: String, prompts: [Prompt], sampling: SamplingSettings) {
        self.model = model
        self.prompts = prompts
        self.sampling = sampling
        wishes = SamplingOverrides(sampling)
    }

    /// The sampling defaults. They match `bored prompt`, so that both give the same response to the
    /// same prompt.
    public static let standardTemperature: Float = 0.7
    public static let standardTopP: Float = 0.9
}

/// A conversation and its tools: the input to a chat template.
public struct Chat: Hashable, Sendable {
    /// A chat's messages in the form that chat templates expect: `role` (`system`, `user`,
    /// `assistant`, `tool`), `content` (a string, a list of text and image parts, or null with
    /// `tool_calls`), and `tool_calls` in OpenAI's format.
    public var messages: [JSONValue]
    /// The images to which the parts of a chat's messages refer by index.
    public var images: [ChatImage]
    public var tools: [Tool] = []
    public var toolChoice = ToolChoice.automatic
    /// Whether the last message is a partial assistant response for the model to continue.
    public var continuesAnswer = false
    /// Whether one response may contain several tool calls.
    public var allowsSeveralCalls = true
    /// Extra variables to pass to the chat template, such as `enable_thinking`.
    public var variables = JSONObject()

    public init(messages: [JSONValue], images: [ChatImage] = []) {
        self.messages = messages
        self.images = images
    }
}

/// A function that the model may call.
public struct Tool: Hashable, Sendable {
    public var name: String
    public var description: String?
    /// The JSON Schema that a tool call's arguments object must match.
    public var parameters: JSONValue
    /// The namespace that the client declared a tool in, with the tool's name there. Nil for a
    /// top-level tool.
    var origin: ToolNamespace.Member?

    public init(name: String, description: String?, parameters: JSONValue) {
        self.name = name
        self.description = description
        self.parameters = parameters
    }
}

/// Controls whether the model may or must call a tool.
public enum ToolChoice: Hashable, Sendable {
    /// The model decides whether to call a tool or respond with text.
    case automatic
    case never
    /// The model must call at least one tool.
    case required
    case named(String)
}

/// The format that a response is constrained to (structured outputs).
public enum ResponseFormat: Hashable, Sendable {
    case text
    /// The response is constrained to be a JSON object, with any contents.
    case json
    /// The response is constrained to JSON that matches the given JSON Schema.
    case schema(JSONValue)
}

/// The model metadata that the gateway needs to list a model and prepare requests for it.
public struct ModelTraits: Hashable, Sendable {
    public var name: String
    /// The hash of the model's manifest, in hexadecimal. It identifies the model whatever it is
    /// named.
    public var digest: String
    /// The model's context length: the maximum number of tokens in the prompt and response
    /// together.
    public var contextLength: Int
    /// Whether the model only produces embeddings.
    public var isEncoder: Bool
    /// Whether the model only scores the relevance of documents to a query.
    public var isReranker = false
    /// Whether the model has a vision encoder, so that its prompts may contain images.
    public var acceptsImages = false
    public var byteCount: Int
    /// The chat template's source. Nil if the model has none or it has not been loaded.
    public let chatTemplate: String?
    /// The capabilities and restrictions of the model's chat template, cached because detecting
    /// them is slow.
    let template: ChatTemplateTraits
    /// The sampling settings that the model's publisher recommends, used unless the client
    /// overrides them.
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

    public var generatesText: Bool { !isEncoder && !isReranker }

    /// What a model is for, as model lists show it: `text`, `embedding` or `reranker`.
    public var kind: String { isReranker ? "reranker" : isEncoder ? "embedding" : "text" }

    /// Whether the chat template supports reasoning.
    public var thinks: Bool { template.thoughts != nil }

    /// Finds the model that a client's name refers to.
    static func named(
        _ name: String, in models: [ModelTraits]
    ) throws(GatewayError) -> ModelTraits {
        if let model = ModelName.find(name, among: models, by: \.name).first { return model }
        throw .modelNotFound(name: name, available: models.map(\.name))
    }
}

extension [ModelTraits] {
    /// These models, renamed so that their names are unique. A model whose name is already taken is
    /// listed under its digest, which clients can also request.
    var withNamesOfTheirOwn: [ModelTraits] {
        var names: Set<String> = []
        return map { model in
            var model = model
            if !names.insert(model.name).inserted { model.name = model.digest }
            return model
        }
    }
}
