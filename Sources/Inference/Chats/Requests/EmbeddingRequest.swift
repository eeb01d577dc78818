/// A request for embeddings, independent of the API it arrived through.
public struct EmbeddingRequest: Hashable, Sendable {
    public var model: String
    public var texts: [String]
    /// The number of dimensions to truncate the embeddings to.
    public var dimensionCount: Int?
    /// Whether an input that exceeds the model's context is truncated instead of rejected.
    public var cutsLongTexts: Bool
    /// The most tokens of an input, if that is to be fewer than the model's context.
    public var tokenLimit: Int?

    public init(
        model: String, texts: [String], dimensionCount: Int? = nil, cutsLongTexts: Bool = false
    ) {
        self.model = model
        self.texts = texts
        self.dimensionCount = dimensionCount
        self.cutsLongTexts = cutsLongTexts
    }
}

/// The embedding vectors computed for a request, with the model's name and the input token count.
public struct Embeddings: Hashable, Sendable {
    public var model: String
    /// One unit-length embedding vector per input text.
    public var vectors: [[Float]]
    public var tokenCount: Int

    public init(model: String, vectors: [[Float]], tokenCount: Int) {
        self.model = model
        self.vectors = vectors
        self.tokenCount = tokenCount
    }
}
