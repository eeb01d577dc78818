public import Grammars
import JSON

extension Chat {
    /// Whether a chat request explicitly asks the model to reason, with a switch or a level of
    /// effort.
    var asksForThoughts: Bool {
        if let isOn = (variables["enable_thinking"] ?? variables["thinking"])?.bool { return isOn }
        guard let effort = variables["reasoning_effort"]?.string else { return false }
        return effort != "none" && effort != "minimal"
    }
}

extension AnswerRequest {
    /// Extends the grammar of a structured output or a forced tool call so that the model can
    /// reason freely first, if the request asks for reasoning.
    ///
    /// - Parameter promptEnd: the end of the rendered prompt, which may already open the reasoning.
    public func allowingThoughts(
        before grammar: Grammar, _ model: ModelTraits, promptEnd: String
    ) -> Grammar {
        guard case .chat(let chat) = prompts.first, chat.asksForThoughts,
            form != .text || chat.mustCall, let format = model.template.thoughts,
            case .between(let marks) = format
        else { return grammar }
        let space = Grammar.repetition(of: .choice(["\n", " "]), maximum: 2)
        let rest = Grammar.sequence([.text(upTo: marks.end), space])
        guard !format.isOpen(behind: promptEnd) else { return .sequence([rest, grammar]) }
        let thoughts = Grammar.sequence([space, .literal(marks.start), rest])
        return .sequence([.repetition(of: thoughts, maximum: 1), grammar])
    }
}
