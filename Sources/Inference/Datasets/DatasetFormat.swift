/// A layout of training data. The raw values are the names that `--format` takes.
public enum DatasetFormat: String, CaseIterable, Sendable, CustomStringConvertible {
    /// `messages`, each with `role` and `content`.
    case chat
    /// `conversations`, each with `from` and `value`.
    case sharegpt
    /// `instruction`, `input` and `output`.
    case alpaca
    /// `prompt` and `completion`, as strings or lists of messages.
    case completion
    /// A document in each record's `text`.
    case text
    /// One document, which is the whole file.
    case plain

    public var description: String {
        switch self {
        case .chat: "OpenAI chat"
        case .sharegpt: "ShareGPT"
        case .alpaca: "Alpaca"
        case .completion: "prompt and completion"
        case .text: "text records"
        case .plain: "plain text"
        }
    }
}
