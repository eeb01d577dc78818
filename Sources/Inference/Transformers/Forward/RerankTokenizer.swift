public import Tokenizers

/// A query and a document, tokenized as one input to a reranker.
public struct RerankInput: Hashable, Sendable {
    public var ids: [Int]
    /// The index of the first token of a reranker's input that gets the second token type
    /// embedding. It equals the token count if the model does not distinguish token types.
    public var documentStart: Int

    public init(ids: [Int], documentStart: Int) {
        self.ids = ids
        self.documentStart = documentStart
    }
}

/// Turns a query and a document into a reranker's input: a text pair for a cross-encoder, or the
/// fixed prompt of Qwen3-Reranker.
public struct RerankTokenizer: Sendable {
    /// The first sentence of Qwen3-Reranker's system prompt.
    static let judgingRule =
        "Judge whether the Document meets the requirements based on the Query and the Instruct "
        + "provided."
    /// The task description in Qwen3-Reranker's prompt, unless the caller gives another.
    private static let defaultInstruction =
        "Given a web search query, retrieve relevant passages that answer the query"

    /// The maximum length of a reranker's input, in tokens, with both texts and all special tokens.
    public let tokenCountMaximum: Int
    private let tokenizer: Tokenizer
    private let isCrossEncoder: Bool
    /// The fixed tokens before, between and after the texts of a reranker's input.
    private let prefix: [Int]
    private let separator: [Int]
    private let suffix: [Int]
    /// Whether a cross-encoder's document has the second token type, as in BERT but not RoBERTa.
    private let hasTokenTypes: Bool

    /// Prepares to tokenize a reranker's inputs. Throws if the model is not a reranker, or if its
    /// tokenizer or context length does not allow the tokens around the texts.
    public init(shape: ModelShape, tokenizer: Tokenizer) throws(ModelError) {
        try shape.requireReranker()
        self.tokenizer = tokenizer
        tokenCountMaximum = shape.inputTokenCountMaximum
        isCrossEncoder = shape.isEncoder
        if shape.isEncoder {
            (prefix, suffix) = (tokenizer.model.prefixIDs, tokenizer.model.suffixIDs)
            guard !prefix.isEmpty, let end = suffix.last else {
                throw .unsupported("its tokenizer has no tokens to start and separate two texts")
            }
            // The pair format follows the tokenizer: BERT's has [SEP], and RoBERTa's two </s>.
            hasTokenTypes = tokenizer.text(of: end) != "</s>"
            separator = hasTokenTypes ? [end] : [end, end]
        } else {
            let system = Self.judgingRule + #" Note that the answer can only be "yes" or "no"."#
            prefix = tokenizer.encode(
                "<|im_start|>system\n\(system)<|im_end|>\n<|im_start|>user\n", addSpecial: false,
                parseSpecial: true)
            suffix = tokenizer.encode(
                "<|im_end|>\n<|im_start|>assistant\n<think>\n\n</think>\n\n", addSpecial: false,
                parseSpecial: true)
            (separator, hasTokenTypes) = ([], false)
        }
        guard room > 0 else {
            throw .unsupported("its context of \(tokenCountMaximum) tokens has no room for texts")
        }
    }

    /// The number of tokens that the texts of a reranker's input may have together.
    private var room: Int { tokenCountMaximum - fixedCount }
    private var fixedCount: Int { prefix.count + separator.count + suffix.count }

    /// Tokenizes a query and a document for a reranker.
    ///
    /// - Parameters:
    ///   - instruction: Qwen3-Reranker's task description, or nil for its default. Cross-encoders
    ///     ignore it.
    ///   - truncates: whether to shorten texts that are too long instead of throwing. A
    ///     cross-encoder's longer text is cut first, and Qwen3-Reranker's document is cut first.
    ///   - tokenLimit: a length below the model's to shorten them to. Two tokens of text remain.
    public func input(
        query: String, document: String, instruction: String? = nil, truncates: Bool,
        tokenLimit: Int? = nil
    ) throws(InputError) -> RerankInput {
        let (first, second): ([Int], [Int])
        if isCrossEncoder {
            first = tokenizer.encode(query, addSpecial: false, parseSpecial: true)
            second = tokenizer.encode(document, addSpecial: false, parseSpecial: true)
        } else {
            let message =
                "<Instruct>: \(instruction ?? Self.defaultInstruction)\n<Query>: \(query)\n"
                + "<Document>: \(document)"
            // Control tokens stay text, so that a document cannot end the message and answer it.
            first = tokenizer.encode(message, addSpecial: false, parseSpecial: false)
            second = []
        }
        let excess = first.count + second.count - self.room
        guard excess <= 0 || truncates else {
            throw .tooLong(tokenCount: tokenCountMaximum + excess, limit: tokenCountMaximum)
        }
        let room = tokenLimit.map { min(self.room, max(2, $0 - fixedCount)) } ?? self.room
        // As in Hugging Face's `longest_first`, the shorter text keeps up to half of the room.
        let shorterCount = min(first.count, second.count, room / 2)
        let firstCount = first.count > second.count ? room - shorterCount : shorterCount
        let start = prefix + Array(first.prefix(firstCount)) + separator
        let ids = start + Array(second.prefix(room - min(firstCount, first.count))) + suffix
        return RerankInput(ids: ids, documentStart: hasTokenTypes ? start.count : ids.count)
    }
}
