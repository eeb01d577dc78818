import JSON
package import TextGeneration
import Tokenizers

/// The input to a language model: a conversation, or text to continue.
public enum Prompt: Hashable, Sendable {
    /// A conversation, which is rendered with the model's own chat template.
    case chat([Message])
    /// Text that the model continues verbatim, without a chat template.
    case text(String)

    /// One turn of a conversation with a model.
    public struct Message: Hashable, Sendable {
        /// Who speaks in a chat message: `system`, `user` or `assistant`.
        public var role: String
        public var content: String

        public init(role: String, content: String) {
            self.role = role
            self.content = content
        }
    }

    /// A conversation that consists of one message from the user.
    public static func user(_ text: String) -> Prompt {
        .chat([Message(role: "user", content: text)])
    }

    package func tokenIDs(for model: TextModel) throws(BoredError) -> [Int] {
        try BoredError.catching {
            switch self {
            case .text(let text): try model.promptIDs(for: text, isRaw: true)
            case .chat(let messages):
                try model.promptIDs(
                    forChat: messages.map { ChatMessage(role: $0.role, content: $0.content).json })
            }
        }
    }
}
