public import JSON
import Transformers

extension ModelTraits {
    /// The chat template's `messages` and `tools` for a chat to train on: the same as if it had
    /// arrived as a request. Assistant messages keep their `weight`; those that the adaptation
    /// inserts have none.
    ///
    /// - Parameter tools: Function definitions in OpenAI's format.
    public func templateInput(
        messages: [JSONValue], tools: [JSONValue]
    ) -> (messages: [JSONValue], tools: JSONValue) {
        var chat = Chat(messages: messages)
        chat.tools = tools.compactMap { $0["function"] }.map { function in
            Tool(
                name: function["name"]?.string ?? "", description: function["description"]?.string,
                parameters: function["parameters"] ?? Tool.noParameters)
        }
        let request = AnswerRequest(model: name, prompts: [.chat(chat)], sampling: .greedy)
        guard let prepared = try? request.prepared(for: self, grammar: { _ in nil }),
            case .chat(let adapted)? = prepared.prompts.first
        else { return (messages, tools.isEmpty ? .null : .array(tools)) }
        guard template.toolForm == nil else { return (adapted.messages, prepared.tools) }
        // For a template without tools, each message with calls was replaced by one with text.
        var weights = messages.filter { $0["tool_calls"] != nil }.map { $0["weight"] }[...]
        let weighted = adapted.messages.map { message in
            guard message["role"]?.string == "assistant", message["weight"] == nil,
                message["content"]?.string?.hasSuffix("</tool_call>") == true,
                let weight = weights.popFirst()
            else { return message }
            return message.with("weight", weight ?? .null)
        }
        return (weighted, prepared.tools)
    }
}
