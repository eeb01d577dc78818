import Chats
import JSON

/// The input to a language model: a conversation, or text to continue.
public enum Prompt: Hashable, Sendable {
    /// A conversation, which is rendered with the model's own chat template.
    case chat([Message])
    /// Text that the model continues verbatim, without a chat template.
    case text(String)

    /// One turn of a conversation with a model.
    public struct Message: Hashable, Sendable {
        /// Who speaks in a chat message: `system`, `user`, `assistant` or `tool`.
        public var role: String
        public var content: String
        /// The calls that the model made in an `assistant` message.
        public var toolCalls: [ToolCall] = []
        /// The ID of the call whose result a `tool` message has.
        public var toolCallID: String?

        public init(role: String, content: String) {
            self.role = role
            self.content = content
        }
    }

    /// A call of a function earlier in a conversation.
    public struct ToolCall: Hashable, Sendable {
        public var id: String
        public var name: String
        /// The text of a JSON object.
        public var arguments: String

        public init(id: String, name: String, arguments: String) {
            (self.id, self.name, self.arguments) = (id, name, arguments)
        }
    }

    /// A conversation that consists of one message from the user.
    public static func user(_ text: String) -> Prompt {
        .chat([Message(role: "user", content: text)])
    }

    var input: AnswerRequest.Prompt {
        switch self {
        case .text(let text): .plainText(text)
        case .chat(let messages): .chat(Chat(messages: messages.map(\.json)))
        }
    }
}

extension Prompt.Message {
    fileprivate var json: JSONValue {
        var message = JSONValue.message(role, content)
        if let toolCallID { message = message.with("tool_call_id", .string(toolCallID)) }
        let calls = toolCalls.map { call in
            JSONValue.members([
                "id": .string(call.id), "type": .string("function"),
                "function": .members([
                    "name": .string(call.name), "arguments": .string(call.arguments),
                ]),
            ])
        }
        return calls.isEmpty ? message : message.with("tool_calls", .array(calls))
    }
}
