public import Primitives

/// A progress event of a generation request, independent of the API that serializes it. A request
/// can have several responses: `answer` numbers them from zero, with all responses to the first
/// prompt first.
public enum AnswerUpdate<Failure: Error>: Sendable {
    /// The vision encoder is working on a request's images, before any response begins.
    case encoding(ImageProgress)
    /// The chain of nodes for a response is ready, and prefill has started.
    case began(answer: Int, AnswerBeginning)
    /// A long prompt is being processed.
    case reading(PromptProgress)
    /// The logprobs of the prompt's tokens, if the request asked for them. The first token has no
    /// probability.
    case prompt(answer: Int, [TokenReport])
    /// Newly generated text in whole characters, with its tokens' logprobs if the request asked for
    /// them.
    case text(answer: Int, String, [TokenReport])
    /// A failover replaced lost stages of the chain that computes a response. The output is
    /// unaffected.
    case repaired(answer: Int)
    /// The state of a response's chain, for a caller that traces its request.
    case chain(ChainStatus)
    /// A status line for the waiting user. It is not part of the response.
    case notice(String)
    case ended(answer: Int, AnswerEnd)
    /// An error that ends the whole request.
    case failed(Failure)

    /// The same event, with its error, if any, in a frontend's own terms.
    public func mapFailure<Other>(_ convert: (Failure) -> Other) -> AnswerUpdate<Other> {
        switch self {
        case .encoding(let progress): .encoding(progress)
        case .reading(let progress): .reading(progress)
        case .began(let answer, let beginning): .began(answer: answer, beginning)
        case .prompt(let answer, let tokens): .prompt(answer: answer, tokens)
        case .text(let answer, let text, let tokens): .text(answer: answer, text, tokens)
        case .repaired(let answer): .repaired(answer: answer)
        case .chain(let status): .chain(status)
        case .notice(let text): .notice(text)
        case .ended(let answer, let end): .ended(answer: answer, end)
        case .failed(let error): .failed(convert(error))
        }
    }
}

/// The facts about a response that are known before its first token.
public struct AnswerBeginning: Hashable, Sendable {
    /// The model that generates the response, under its canonical name rather than the one that the
    /// client used.
    public var model: ModelTraits
    public var promptTokenCount: Int
    public var seed: UInt64
    /// The prompt's last tokens as text, including control tokens. Some chat templates open the
    /// reasoning block there.
    public var promptEnd: String
    /// Whether text around the gap of an infill was left out to fit the context.
    public var isShortened: Bool
    /// Tells apart whatever else than the request and the model's digest has shaped the response.
    /// Empty if there is nothing.
    public var variant = ""
    public var promptIDs: [Int] = []

    public init(
        model: ModelTraits, promptTokenCount: Int, seed: UInt64, promptEnd: String = "",
        isShortened: Bool = false
    ) {
        self.isShortened = isShortened
        self.promptEnd = promptEnd
        self.model = model
        self.promptTokenCount = promptTokenCount
        self.seed = seed
    }
}

/// The finish reason and statistics of a completed response.
public struct AnswerEnd: Hashable, Sendable {
    /// The reason why generation stopped.
    public enum Reason: Hashable, Sendable {
        /// Generation stopped because the model emitted an end-of-sequence token.
        case stop
        /// Generation stopped because the output reached this stop string.
        case stopString(String)
        /// Generation stopped because the output reached the token limit or filled the context.
        case length
    }

    public var reason: Reason
    public var tokenCount: Int
    /// How many of those tokens are reasoning or its delimiters.
    public var reasoningTokenCount: Int
    /// The number of the prompt's tokens that came from the prefix cache.
    public var cachedTokenCount: Int
    /// A response's latency in microseconds: from the request to the first token, and from the
    /// first token to the last.
    public var firstTokenMicroseconds: UInt64
    public var decodeMicroseconds: UInt64
    /// The part of the time to the first token in which the request waited for its layers.
    public var loadMicroseconds: UInt64
    /// The computers that ran the layers of a response: `this computer`, or a short node ID.
    public var computers: [String]
    public var drafts: DraftReport?
    /// Whether a stranger computed some step that no second chain confirmed.
    public var isUnverified: Bool
    /// Whether the response ended early because its nodes ran out of KV cache.
    public var isCutShort = false
    public var authorship = Authorship()
    /// The response's record as JSON, if the request asked for one.
    public var record: String?
    var isInCall = false

    /// Whether the response ran out of tokens, or `AnswerReader` found that a stop string cut off a
    /// tool call.
    public var isTruncated: Bool { reason == .length || isInCall }

    public init(
        reason: Reason, tokenCount: Int, firstTokenMicroseconds: UInt64, decodeMicroseconds: UInt64,
        computers: [String] = [], cachedTokenCount: Int = 0, drafts: DraftReport? = nil,
        isUnverified: Bool = false, loadMicroseconds: UInt64 = 0, reasoningTokenCount: Int = 0
    ) {
        self.reasoningTokenCount = reasoningTokenCount
        self.isUnverified = isUnverified
        self.drafts = drafts
        self.loadMicroseconds = loadMicroseconds
        self.cachedTokenCount = cachedTokenCount
        self.computers = computers
        self.reason = reason
        self.tokenCount = tokenCount
        self.firstTokenMicroseconds = firstTokenMicroseconds
        self.decodeMicroseconds = decodeMicroseconds
    }
}

/// The logprobs at one position of a sequence: the chosen token and the top alternatives.
public struct TokenReport: Hashable, Sendable {
    /// A token and its logprob.
    public struct Candidate: Hashable, Sendable {
        public var id: Int
        /// The token's bytes, which may be a partial UTF-8 character.
        public var bytes: [UInt8]
        /// The natural logarithm of a token's probability. Nil for the first token of a sequence,
        /// which has no prediction.
        public var logProbability: Double?

        public init(id: Int = 0, bytes: [UInt8], logProbability: Double?) {
            self.id = id
            self.bytes = bytes
            self.logProbability = logProbability
        }
    }

    public var chosen: Candidate
    /// The most likely tokens at one position, with their logprobs, most likely first.
    public var best: [Candidate]
    /// The chosen token's place among all by probability, from 1.
    public var rank = 1

    public init(chosen: Candidate, best: [Candidate]) {
        self.chosen = chosen
        self.best = best
    }
}
