/// Splits a model's streaming output into reasoning, text and tool calls.
struct AnswerReader: Sendable {
    /// A classified fragment of the output.
    enum Piece: Hashable, Sendable {
        case thoughts(String)
        case text(String)
        /// The start of a tool call. Indices are zero-based.
        case call(index: Int, name: String)
        /// A fragment of a call's arguments. The fragments concatenate to a JSON object.
        case arguments(index: Int, String)
    }

    private var thoughts: ReasoningParser
    private var tools: ToolReader

    /// - Parameters:
    ///   - form: the response format. Constrained output has no reasoning.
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

    /// Flushes buffered output at the end of the response.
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
