public import Primitives

/// Limits on the contents of one API request.
extension Limits {
    /// The longest time for which the Batch API keeps a file or a batch that has ended.
    public static let storedFileSeconds = 30 * 86_400
    /// The size of a request that creates a batch, which has room for all metadata.
    static let newBatchByteCount = 128 * 1_024

    /// The maximum number of messages or input items in one chat request. More are rejected.
    public static let messageCount = 10_000
    /// The most tokens that an image takes if its request asks for `detail: low`, as at OpenAI.
    public static let lowDetailTokenCount = 85
    /// The maximum size of an API request's body apart from its images. Larger ones are rejected,
    /// as no model's context is that long.
    public static let textBodyByteCount = 16 * 1_024 * 1_024
    /// The maximum number of input texts in one embeddings request, and of documents in one
    /// reranking request. More are rejected.
    public static let textsPerEmbeddingRequest = 2_048
    /// The maximum number of names in `rank_fields`, the fields of each document that a reranking
    /// request scores.
    public static let rankFieldCount = 64
    /// The maximum number of `stop_token_ids` in a request. More are rejected.
    public static let requestedStopTokenCount = 64
    /// The maximum size of all the texts among which a response has to choose. More is rejected.
    public static let choicesByteCount = 64 * 1_024
    /// The maximum number of ignored fields that are named for one request. The rest are left out.
    public static let ignoredFieldCount = 32
    /// The maximum number of tool definitions in one API request. More are rejected.
    public static let toolCount = 512
    /// The maximum size of the body of a request to download, load or unload a model.
    public static let modelActionByteCount = 2_048
}
