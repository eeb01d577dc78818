public import JSON
public import Primitives
public import Transformers

/// A generation request, from a command, a library or any API.
public struct AnswerRequest: Hashable, Sendable {
    /// The model's input: a chat, raw text, token IDs or a gap to fill.
    public enum Prompt: Hashable, Sendable {
        case chat(Chat)
        /// A raw text prompt, which the model continues without a chat template.
        case text(String)
        /// A raw prompt in which the spelling of a control token is ordinary text.
        case plainText(String)
        case tokens([Int])
        case infill(Infill)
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
    public var overrides: SamplingOverrides
    /// The number format in which activations travel between nodes (f32, bf16 or q8), or nil for
    /// the server's default.
    public var activations: ActivationFormat?
    /// The format of the request's KV cache, or nil for the server's.
    public var kvCache: CacheFormat?
    /// The token limit per response, or nil to generate until the context is full.
    public var maximumTokenCount: Int?
    /// The most tokens that the model may spend on reasoning in a chat, or nil for any number.
    public var reasoningTokenCount: Int?
    public var stopStrings: [String] = []
    /// The tokens that end a response beside the model's own.
    public var stopIDs: [Int] = []
    /// Whether the model's own stop tokens are ruled out.
    public var ignoresEnd = false
    /// Whether the prompt gets the tokenizer's special tokens, such as BOS. Nil gives them to text,
    /// but not to a chat, whose template has them.
    public var addsSpecialTokens: Bool?
    /// Whether the text of a response spells out its control tokens.
    public var showsSpecialTokens = false
    /// Whether to report each token, even without logprobs.
    public var wantsTokenIDs = false
    /// The number of top alternatives to report with each generated token's logprob, or nil to
    /// report no logprobs.
    public var likelihoodCount: Int?
    /// Whether to report logprobs for the prompt too.
    public var wantsPromptLikelihoods = false
    /// Whether each response comes with a record, by which anyone can check it.
    public var wantsRecord = false
    public var form = ResponseFormat.text
    /// Whether an overlong chat drops its oldest messages instead of being rejected, and an
    /// overlong infill the text farthest from its gap.
    public var cutsLongChats = false
    /// The tokens that the memory has room for, once a prompt has exceeded them.
    public var usableContextLength: Int?
    /// How long the model stays loaded afterward, or nil for the default.
    public var keepSeconds: Int?
    /// Identifies the client for fair scheduling. Empty if unknown.
    public var client = ""
    /// Whether nobody waits for the response, so that it gives way to all others.
    public var isBackground = false
    /// The size of the request's HTTP body in bytes, or 0 if it did not arrive over HTTP.
    public var byteCount = 0

    public init(model: String, prompts: [Prompt], sampling: SamplingSettings) {
        self.model = model
        self.prompts = prompts
        self.sampling = sampling
        overrides = SamplingOverrides(sampling)
    }

    /// The length to which an overlong prompt is shortened. It leaves a quarter of the context for
    /// the response, or its token limit if that is less.
    public func promptTokenLimit(for model: ModelTraits) -> Int {
        let length = min(model.contextLength, usableContextLength ?? .max)
        return length - min(max(1, maximumTokenCount ?? .max), length / 4)
    }
}

/// The format that a response is constrained to (structured outputs).
public enum ResponseFormat: Hashable, Sendable {
    case text
    /// The response is constrained to be a JSON object, with any contents.
    case json
    /// The response is constrained to JSON that matches the given JSON Schema.
    case schema(JSONValue)
    /// The whole response matches a regular expression.
    case pattern(String)
    /// The response is one of these texts.
    case choice([String])
}
