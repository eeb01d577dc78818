public import Transformers

/// Counts a model's reasoning tokens, and ends its reasoning once they reach a budget, by forcing
/// the closing delimiter. The model then goes on to its response, as if it had finished by itself.
public struct ReasoningBudget: TokenForcing {
    /// The tokens of reasoning so far, with those that begin and end it.
    public private(set) var tokenCount = 0
    /// The tokens of an unfinished header or delimiter, which may turn out to begin reasoning.
    private var undecidedCount = 0
    private var parser: ReasoningParser
    private var leftCount: Int
    /// The tokens that end the reasoning, for the first time and for every later one.
    private var endings: [[Int]]
    private var queued: ArraySlice<Int> = []
    /// Whether the last token ended with a whole character.
    private var isAtCharacter = true

    /// Returns nil if the response has no reasoning to tell apart.
    ///
    /// - Parameter encode: tokenizes a text, parsing its control tokens.
    public init?(
        _ request: AnswerRequest, _ model: ModelTraits, promptEnd: String,
        encode: (String) -> [Int]
    ) {
        guard case .chat(let chat) = request.prompts.first,
            !chat.continuesAnswer, let format = model.template.thoughts
        else { return nil }
        parser = AnswerReader.reasoningParser(chat, request.form, model.template, promptEnd)
        leftCount = request.reasoningTokenCount ?? .max
        switch format {
        case .between(let marks):
            endings = [encode(marks.end == "</think>" ? "\n</think>" : marks.end)]
        case .messages(let marks):
            // The model may follow up with a tool call. If it reasons again, it has to respond.
            endings = [marks.end, marks.end + marks.next + marks.answer].map(encode)
        }
    }

    public mutating func nextToken() -> Int? {
        if queued.isEmpty, leftCount <= 0, parser.isInThoughts, isAtCharacter {
            queued = (endings.count > 1 ? endings.removeFirst() : endings[0])[...]
        }
        return queued.popFirst()
    }

    public mutating func read(_ text: String) {
        let wasInThoughts = parser.isInThoughts
        if wasInThoughts { leftCount -= 1 }
        isAtCharacter = !text.isEmpty
        _ = parser.read(text)
        if wasInThoughts || parser.isInThoughts {
            (tokenCount, undecidedCount) = (tokenCount + undecidedCount + 1, 0)
        } else {
            undecidedCount = parser.isAtBeginning ? undecidedCount + 1 : 0
        }
    }
}
