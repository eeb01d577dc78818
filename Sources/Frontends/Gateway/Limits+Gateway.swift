public import Primitives

/// Limits on the contents of one API request.
extension Limits {
    /// The maximum number of available models that the API's error for an unknown model lists. The
    /// error mentions that there are more.
    public static let namedModelCount = 20
    /// The maximum number of messages or input items in one chat request. More are rejected.
    public static let messageCount = 10_000
    /// The maximum number of images in one chat request. More are rejected.
    public static let imageCount = 200
    /// The most tokens that an image takes if its request asks for `detail: low`, as at OpenAI.
    public static let lowDetailTokenCount = 85
    /// The maximum size of an API request's body apart from its images. Larger ones are rejected,
    /// as no model's context is that long.
    public static let textBodyByteCount = 16 * 1_024 * 1_024
    /// A chat request that could fit the model's context only at more than this many bytes per
    /// token is too long, and is not tokenized. Typical text has four, and runs of spaces somewhat
    /// more.
    public static let meanTokenByteCount = 32
    /// HTTP request bodies up to this size are parsed on the receiving thread, which takes under a
    /// millisecond. Larger ones wait for a worker thread that serves clients in turn.
    public static let briefBodyByteCount = 32 * 1_024
    /// The maximum number of completions in one API request, across all its prompts. More are
    /// rejected.
    public static let answersPerRequest = 1_024
    /// The maximum number of input texts in one embeddings request, and of documents in one
    /// reranking request. More are rejected.
    public static let textsPerEmbeddingRequest = 2_048
    /// The maximum size of a reranking request's query and instruction, which are tokenized once
    /// for each document.
    public static let rerankQueryByteCount = 32 * 1_024
    /// The maximum number of names in `rank_fields`, the fields of each document that a reranking
    /// request scores.
    public static let rankFieldCount = 64
    /// The maximum number of tool calls in a response that consists only of tool calls.
    public static let callsPerAnswer = 32
    /// The maximum number of compiled grammars that the API server caches for structured outputs.
    /// The least recently used is evicted.
    public static let cachedGrammarCount = 16
    /// The maximum number of daily usage totals of customers that the API server keeps in memory
    /// while it can't save them. The oldest is dropped.
    public static let unsavedUsageCount = 100_000
    /// The maximum number of tool definitions in one API request. More are rejected.
    public static let toolCount = 512
    /// The maximum length of a tool's name in an API request. Longer ones are rejected.
    public static let toolNameByteCount = 256
    /// The maximum size of the body of a request to download, load or unload a model.
    public static let modelActionByteCount = 2_048
}
