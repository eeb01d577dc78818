public import Primitives

/// What becomes of a request, the same for every dialect that tells it. `answer` counts from 0:
/// first all answers to the first prompt.
public enum AnswerEvent: Hashable, Sendable {
    /// Its chain stands, and the prompt is being read.
    case began(answer: Int, AnswerBeginning)
    /// The prompt's tokens, where `wantsPromptLikelihoods`; the first one has no probability.
    case prompt(answer: Int, [TokenReport])
    /// Whole characters; with reports of the tokens where `likelihoodCount` asks for them.
    case text(answer: Int, String, [TokenReport])
    /// Lost stages were replaced; the text goes on unchanged.
    case repaired(answer: Int)
    /// A status line for the person who waits; no part of the response.
    case notice(String)
    case ended(answer: Int, AnswerEnd)
    /// The whole request ends with it.
    case failed(GatewayError)
}

public struct AnswerBeginning: Hashable, Sendable {
    /// The model's own name, whatever the client called it.
    public var model: ModelTraits
    public var promptTokenCount: Int
    public var seed: UInt64
    /// The last tokens of the prompt as text, control tokens by name: some chat templates begin
    /// what the model thinks.
    public var promptEnd: String

    public init(
        model: ModelTraits, promptTokenCount: Int, seed: UInt64, promptEnd: String = ""
    ) {
        self.promptEnd = promptEnd
        self.model = model
        self.promptTokenCount = promptTokenCount
        self.seed = seed
    }
}

public struct AnswerEnd: Hashable, Sendable {
    public enum Reason: Hashable, Sendable {
        /// The model ended it.
        case stop
        /// This stop string came.
        case stopString(String)
        /// As many tokens as were asked for, or as there is room for.
        case length
    }

    public var reason: Reason
    public var tokenCount: Int
    /// From the request to the first token, and from there to the last.
    public var firstTokenMicroseconds: UInt64
    public var decodeMicroseconds: UInt64
    /// Those who computed it.
    public var nodes: [NodeID]

    public init(
        reason: Reason, tokenCount: Int, firstTokenMicroseconds: UInt64, decodeMicroseconds: UInt64,
        nodes: [NodeID] = []
    ) {
        self.nodes = nodes
        self.reason = reason
        self.tokenCount = tokenCount
        self.firstTokenMicroseconds = firstTokenMicroseconds
        self.decodeMicroseconds = decodeMicroseconds
    }
}

/// A token and how likely it was.
public struct TokenReport: Hashable, Sendable {
    public struct Candidate: Hashable, Sendable {
        /// What the token adds to the text; part of a character may be missing.
        public var bytes: [UInt8]
        /// Natural logarithm; nil for a text's first token, which nothing foretells.
        public var logProbability: Double?

        public init(bytes: [UInt8], logProbability: Double?) {
            self.bytes = bytes
            self.logProbability = logProbability
        }
    }

    public var chosen: Candidate
    /// The most likely ones, the likeliest first.
    public var best: [Candidate]

    public init(chosen: Candidate, best: [Candidate]) {
        self.chosen = chosen
        self.best = best
    }
}
