import JSON

/// Parses `tools`, `tool_choice` and `parallel_tool_calls` for the Responses API, and serializes
/// the tools that a response echoes.
enum ResponsesTools {
    /// Tool types that coding agents send whether or not the server supports them. They are hidden
    /// from the model and omitted from the response's `tools`.
    private static let passedOver: Set<String> = [
        "image_generation", "namespace", "tool_search", "web_search",
    ]

    static func read(_ fields: RequestFields, into chat: inout Chat) throws(GatewayError) {
        for tool in try fields.objects("tools") ?? [] {
            let type = try tool.required("type", tool.string("type"))
            if passedOver.contains(type) { continue }
            guard type == "function" else {
                throw tool.wrong(
                    "type",
                    "'\(tool.fullName("type"))' is '\(type)', which is not supported. Define a "
                        + "function tool instead.")
            }
            chat.tools.append(
                Tool(
                    name: try tool.required("name", tool.string("name")),
                    description: try tool.string("description"),
                    parameters: try tool.object("parameters").map { .object($0.object) }
                        ?? Tool.noParameters))
        }
        try ToolFields.check(chat.tools, fields, "tools")
        chat.allowsSeveralCalls = try fields.bool("parallel_tool_calls") ?? true
        try readChoice(fields, into: &chat)
    }

    private static func readChoice(
        _ fields: RequestFields, into chat: inout Chat
    ) throws(GatewayError) {
        if let word = fields["tool_choice"]?.string {
            chat.toolChoice = try mode(word, fields)
        } else if let choice = try fields.object("tool_choice") {
            switch try choice.string("type") {
            case "function":
                chat.toolChoice = .named(try choice.required("name", choice.string("name")))
            case "allowed_tools":
                let names = (try choice.objects("tools") ?? []).map { $0["name"]?.string }
                chat.tools.removeAll { !names.contains($0.name) }
                chat.toolChoice = try mode(try choice.string("mode") ?? "auto", fields)
            default:
                throw choice.wrong(
                    "type", "'tool_choice.type' must be 'function' or 'allowed_tools'.")
            }
        }
        try ToolFields.checkChoice(chat, fields)
    }

    private static func mode(
        _ word: String, _ fields: RequestFields
    ) throws(GatewayError) -> ToolChoice {
        switch word {
        case "auto": return .automatic
        case "none": return .never
        case "required": return .required
        default:
            throw fields.wrong(
                "tool_choice",
                "'tool_choice' must be auto, none, required or an object, not '\(word)'.")
        }
    }

    static func json(_ tool: Tool) -> JSONValue {
        .members([
            "type": .string("function"), "name": .string(tool.name),
            "description": tool.description.map(JSONValue.string) ?? .null,
            "parameters": tool.parameters, "strict": .null,
        ])
    }
}
