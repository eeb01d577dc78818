public import JSON
import Transformers

extension ModelTraits {
    /// The chat template's `messages` and `tools` for a chat to train on: the same as if it had
    /// arrived as a request. Assistant messages keep their `weight`; those that the adaptation
    /// inserts have none. Consecutive ones may be merged, so their weights must be equal.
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
        return (Self.restoringWeights(of: messages, in: adapted.messages), prepared.tools)
    }

    /// For a template without tools, a message with calls is replaced by a new one with text, which
    /// may be merged with the assistant messages next to it.
    private static func restoringWeights(
        of originals: [JSONValue], in adapted: [JSONValue]
    ) -> [JSONValue] {
        func isAssistant(_ message: JSONValue?) -> Bool { message?["role"]?.string == "assistant" }
        var weights = zip([nil] + originals.map(Optional.some), originals)
            .filter { !isAssistant($0) && $1["tool_calls"] != nil }.map { $1["weight"] }[...]
        var result: [JSONValue] = []
        for message in adapted {
            guard isAssistant(message), message["weight"] == nil,
                let text = message["content"]?.string,
                Array(text.utf8).firstRange(of: Array("<tool_call>".utf8)) != nil
            else {
                result.append(message)
                continue
            }
            let weight =
                isAssistant(result.last) ? result.last?["weight"] : weights.popFirst() ?? nil
            result.append(message.with("weight", weight ?? .null))
        }
        return result
    }
}
