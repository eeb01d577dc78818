import JSON

/// Adapts a chat to the templates of Granite 3 and Phi-4 mini, whose models write tool calls as a
/// JSON list.
struct ListedCalls {
    let traits: ChatTemplateTraits

    /// A chat's messages with earlier tool calls and the definitions of `tools` where the chat
    /// template renders them. Messages for other templates are returned unchanged.
    func adapted(_ messages: [JSONValue], tools: [Tool]) -> [JSONValue] {
        var messages = traits.leavesOutListedCalls ? messages.map(withCallsAsText) : messages
        guard traits.takesToolsInSystem, !tools.isEmpty else { return messages }
        let advice = #"To call tools, answer with a JSON list: [{"name": …, "arguments": {…}}]"#
        messages = ChatAdaptation.adding(advice, to: messages)
        let functions = JSONValue.array(tools.compactMap { $0.json["function"] })
        messages[0] = messages[0].with("tools", .string(functions.text))
        return messages
    }

    private func withCallsAsText(_ message: JSONValue) -> JSONValue {
        guard let calls = message["tool_calls"]?.array, !calls.isEmpty else { return message }
        let objects = calls.map { call in
            var object = JSONObject()
            for key in ["name", "arguments"] {
                object.add(call["function"]?[key] ?? .null, for: key)
            }
            return JSONValue.object(object)
        }
        return message.adding(JSONValue.array(objects).text, after: "\n")
    }
}
