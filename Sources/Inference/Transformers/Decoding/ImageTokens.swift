import Tensors

/// The image tokens of one prompt, validated for a model. For any position of the sequence, they
/// give what the model's layers receive in addition to a token embedding, or in place of it.
public struct ImageTokens: Sendable {
    /// One token of an image: the image's index in the prompt, and the token's index in the image.
    private typealias Token = (image: Int, index: Int)

    private let shape: ModelShape
    private let images: [PromptImage]
    /// The image token at each position of the prompt, or nil for text.
    private var tokens: [Token?]
    /// For each position of the prompt and the one after it, by how much earlier images have set
    /// its multi-axis RoPE coordinates back: an image advances them only by its longer side.
    private var lags: [Int] = []

    /// Places images in a prompt of `promptCount` tokens. Throws if they are out of order or don't
    /// suit the model.
    public init(
        _ images: [PromptImage], promptCount: Int, shape: ModelShape
    ) throws(GenerationError) {
        (self.shape, self.images) = (shape, images)
        tokens = Array(repeating: nil, count: promptCount)
        var (end, lag) = (0, 0)
        for (number, image) in images.enumerated() {
            for (index, position) in image.positions.enumerated() {
                guard position >= end, position < promptCount else {
                    throw .invalidImage("its tokens are out of order or outside the prompt")
                }
                tokens[position] = (number, index)
                end = position + 1
            }
            try Self.validate(image, for: shape)
            lags += repeatElement(lag, count: end - lags.count)
            let (count, columnCount) = (image.embedding.tokenCount, image.embedding.columnCount)
            lag += count - max(columnCount, count / columnCount)
        }
        lags += repeatElement(lag, count: promptCount + 1 - lags.count)
    }

    private static func validate(_ image: PromptImage, for shape: ModelShape)
        throws(GenerationError)
    {
        let (embedding, count) = (image.embedding, image.positions.count)
        guard embedding.width == shape.imageEmbeddingWidth else {
            throw .invalidImage(
                "it has \(embedding.width) values per token, but the model takes "
                    + "\(shape.imageEmbeddingWidth). Import the model again with its own encoder")
        }
        guard embedding.values.allSatisfy(\.isFinite) else {
            throw .invalidImage(
                "the vision encoder produced NaN or infinity. Get another copy of the model")
        }
        let isConsecutive = image.positions[count - 1] - image.positions[0] == count - 1
        guard isConsecutive || shape.images.axes == nil && shape.images.attention == .causal else {
            throw .invalidImage("its tokens are not consecutive")
        }
        guard shape.images.axes == nil || count % embedding.columnCount == 0 else {
            throw .invalidImage("its tokens do not form a rectangle")
        }
        if let limit = shape.imageTokenLimit, count > limit {
            throw .imageTooLarge(tokenCount: count, limit: limit)
        }
    }

    private func token(at position: Int) -> Token? {
        position < tokens.count ? tokens[position] : nil
    }

    /// Whether the token at a position of the sequence belongs to an image.
    public func contains(_ position: Int) -> Bool { token(at: position) != nil }

    /// Adjusts the size of a prompt step so that an image whose tokens attend to each other has a
    /// step of its own.
    func stepCount(from start: Int, wanted count: Int) -> Int {
        guard shape.images.attention != .causal else { return count }
        if let token = token(at: start) { return images[token.image].positions.count - token.index }
        return (0..<count).first { contains(start + $0) } ?? count
    }

    /// Overwrites the embeddings of the image tokens among `positions`, whose activations are in
    /// `hidden`.
    func writeEmbeddings(at positions: Range<Int>, into hidden: inout FloatBuffer) {
        for (row, position) in positions.enumerated() {
            guard let token = token(at: position) else { continue }
            hidden.write(Array(values(of: token).prefix(shape.hiddenSize)), at: row * shape.rowSize)
        }
    }

    /// Returns what the model's layers must know about the tokens at `positions`, or nil if they
    /// treat image tokens like text.
    public func values(at positions: Range<Int>) -> ImageValues? {
        guard shape.imageValueCount > 0 else { return nil }
        var result = ImageValues(rowCount: positions.count, shape: shape)
        for (row, position) in positions.enumerated() {
            if shape.images.axes != nil { result.setLags(lags(at: position), ofRow: row) }
            guard let token = token(at: position) else { continue }
            result.setFeatures(values(of: token).dropFirst(shape.hiddenSize), ofRow: row)
            let isLast = token.index + 1 == images[token.image].positions.count
            if shape.images.attention != .causal, !isLast { result.joinToNext(row: row) }
        }
        return result
    }

    private func values(of token: Token) -> ArraySlice<Float> {
        let embedding = images[token.image].embedding
        return embedding.values[token.index * embedding.width..<(token.index + 1) * embedding.width]
    }

    /// Returns by how much a token's time, height and width coordinates are below its position. An
    /// image's tokens have the time of its first token, and add their line and column to that.
    private func lags(at position: Int) -> [Int] {
        let lag = lags[min(position, tokens.count)]
        guard let (image, index) = token(at: position) else { return [lag, lag, lag] }
        let (line, column) = index.quotientAndRemainder(
            dividingBy: images[image].embedding.columnCount)
        return [lag + index, lag + index - line, lag + index - column]
    }
}
