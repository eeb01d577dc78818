/// The output of a vision encoder for one image, which takes the place of token embeddings.
public struct ImageEmbedding: Hashable, Sendable {
    /// The number of image tokens in each line of an image. Multi-axis RoPE derives the tokens'
    /// coordinates from it.
    public let columnCount: Int
    /// The number of values for each image token: the model's hidden size, plus as much again for
    /// each layer that adds features of its own (DeepStack).
    public let width: Int
    /// The embeddings of an image's tokens, (tokenCount, width).
    public let values: [Float]

    public init(columnCount: Int, width: Int, values: [Float]) {
        precondition(columnCount > 0 && width > 0 && values.count % width == 0)
        self.columnCount = columnCount
        self.width = width
        self.values = values
    }

    public var tokenCount: Int { values.count / width }
}

/// An encoded image and its place in a tokenized prompt.
public struct PromptImage: Hashable, Sendable {
    /// The position of each of an image's tokens in the prompt, in ascending order. Some models put
    /// separator tokens between them.
    public let positions: [Int]
    public let embedding: ImageEmbedding

    public init(positions: [Int], embedding: ImageEmbedding) {
        precondition(positions.count == embedding.tokenCount && !positions.isEmpty)
        self.positions = positions
        self.embedding = embedding
    }
}
