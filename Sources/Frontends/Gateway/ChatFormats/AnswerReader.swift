/// Splits the text of an answer, as it grows, into what the model thinks, what it says, and calls
/// of tools.
struct AnswerReader: Sendable {
    enum Piece: Hashable, Sendable {
        case thoughts(String)
        case text(String)
        /// A call begins; calls count from 0.
        case call(index: Int, name: String)
        /// More of the call's arguments, which are a JSON object when all is there.
        case arguments(index: Int, String)
    }

    private var thoughts: ReasoningParser
    private var tools: ToolReader

    /// - Parameters:
    ///   - form: an answer that is held to one from its first character has no thoughts.
    ///   - beginning: tells how the model writes, and how its prompt ends.
    init(_ chat: Chat, _ form: ResponseFormat, _ beginning: AnswerBeginning) {
        let traits = beginning.model.template
        let toolForm = chat.tools.isEmpty ? .tagged : traits.toolForm ?? .tagged
        let isHeld = form != .text || chat.mustCall
        let isOpen = traits.thoughts?.isOpen(behind: beginning.promptEnd) ?? false
        let canCall = !chat.tools.isEmpty && chat.toolChoice != .never
        // A text that goes on begins neither a message nor thoughts.
        thoughts = ReasoningParser(
            chat.continuesAnswer ? nil : traits.thoughts, isOpen: isOpen && !isHeld,
            callOpenings: canCall ? toolForm.openingsInThoughts : [])
        tools = ToolReader(chat, form: toolForm)
    }

    mutating func read(_ text: String) -> [Piece] { pieces(thoughts.read(text)) }

    /// What was held back, when the answer has ended.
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
