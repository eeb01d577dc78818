/// Splits a model's streaming output into reasoning, text and tool calls.
struct AnswerReader: Sendable {
    /// A fragment of a model's output, classified as reasoning, text or part of a tool call.
    enum Piece: Hashable, Sendable {
        case thoughts(String)
        case text(String)
        /// The start of a tool call. `index` numbers the calls of a response from zero.
        case call(index: Int, name: String)
        /// A fragment of a tool call's arguments. The fragments concatenate to a JSON object.
        case arguments(index: Int, String)
    }

    private var thoughts: ReasoningParser
    private var tools: ToolReader

    /// Creates a parser that splits one chat response into reasoning, text and tool calls.
    ///
    /// - Parameters:
    ///   - form: the requested response format. Constrained output has no reasoning.
    ///   - beginning: provides the model's output format and the end of the prompt.
    init(_ chat: Chat, _ form: ResponseFormat, _ beginning: AnswerBeginning) {
        let traits = beginning.model.template
        let toolForm = chat.tools.isEmpty ? .tagged : traits.toolForm ?? .tagged
        let isHeld = form != .text || chat.mustCall
        let isOpen = traits.thoughts?.isOpen(behind: beginning.promptEnd) ?? false
        let canCall = !chat.tools.isEmpty && chat.toolChoice != .never
        // A continued message starts with neither a header nor reasoning.
        thoughts = ReasoningParser(
            chat.continuesAnswer ? nil : traits.thoughts, isOpen: isOpen && !isHeld,
            callOpenings: canCall ? toolForm.openingsInThoughts : [])
        tools = ToolReader(chat, form: toolForm)
    }

    mutating func read(_ text: String) -> [Piece] { pieces(thoughts.read(text)) }

    /// Returns the model output that the parser was still holding back when the response ended.
    mutating func finish() -> [Piece] { pieces(thoughts.finish()) + tools.finish() }

    private mutating func pieces(_ parts: [ReasoningParser.Part]) -> [Piece] {
        var pieces: [Piece] = []
        for part in parts {
            switch part {
            case .thoughts(let text): pieces.append(.thoughts(text))
            case .text(let text): pieces += tools.read(text)
            }
        }
        return pieces
    }
}
