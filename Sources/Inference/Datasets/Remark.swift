/// Something that the user should know about a record that is used.
enum Remark: CaseIterable {
    case split
    case controlTokens
    case reasoningLeftOut
    case otherOpening
    case greeting
    case unanswered

    /// - Parameter place: Where it applies, such as `Line 3` or `Line 3 and 7 more`.
    func note(at place: String) -> String {
        let text =
            switch self {
            case .split:
                "the chat becomes several examples, so that each response follows the prompt that "
                    + "the model gets when it is served."
            case .controlTokens:
                "the text spells out control tokens, which are learned as ordinary text. If it is "
                    + "a formatted chat, write it as 'messages'."
            case .reasoningLeftOut:
                "the model's chat template leaves out the reasoning, so it is not learned."
            case .otherOpening:
                "the model's chat template starts a new response differently from a finished one, "
                    + "whose form is learned."
            case .greeting:
                "an assistant message before the user's first message is context, and is not "
                    + "learned."
            case .unanswered: "the messages after the last response are not used."
            }
        return "\(place): \(text)"
    }
}
