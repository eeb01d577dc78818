import JSON

/// Converts an Anthropic request's `system` and `messages` to chat template messages. Their content
/// is a string or a list of blocks.
enum AnthropicMessages {
    static func read(_ fields: RequestFields) throws(GatewayError) -> [JSONValue] {
        var turns = Turns()
        if let system = try ChatMessages.text(fields, "system"), !system.isEmpty {
            turns.add(system, by: "system")
        }
        let messages = try fields.required("messages", fields.messages("messages"))
        guard !messages.isEmpty else {
            throw fields.wrong("messages", "'messages' must not be empty.")
        }
        for message in messages { try read(message: message, into: &turns) }
        return turns.messages
    }

    private static func read(
        message: RequestFields, into turns: inout Turns
    ) throws(GatewayError) {
        let role = try message.required("role", message.string("role"))
        guard ["user", "assistant", "system"].contains(role) else {
            throw message.wrong(
                "role",
                "'\(message.fullName("role"))' must be user, assistant or system, not '\(role)'.")
        }
        if let text = message["content"]?.string {
            turns.add(text, by: role)
            return
        }
        for block in try message.required("content", message.objects("content")) {
            try read(block: block, by: role, into: &turns)
        }
    }

    private static func read(
        block: RequestFields, by role: String, into turns: inout Turns
    ) throws(GatewayError) {
        let type = try block.required("type", block.string("type"))
        switch type {
        case "text": turns.add(try block.required("text", block.string("text")), by: role)
        case "thinking": turns.add(thoughts: try block.string("thinking"))
        // Encrypted reasoning is unreadable to this server.
        case "redacted_thinking": break
        case "tool_use":
            turns.add(
                callOf: try block.required("name", block.string("name")),
                id: try block.required("id", block.string("id")),
                arguments: block["input"] ?? .object(JSONObject()))
        case "tool_result":
            let text = try ChatMessages.text(block, "content", isFromTool: true) ?? ""
            let isError = try block.bool("is_error") ?? false
            turns.add(
                resultOf: try block.required("tool_use_id", block.string("tool_use_id")),
                isError ? "Error: " + text : text)
        case "document" where turns.extendsToolResult(by: role),
            "image" where turns.extendsToolResult(by: role):
            turns.add(try ToolOutput.text(of: block, type: type), by: role)
        case "document": turns.add(try text(document: block), by: role)
        case "image":
            throw block.wrong(
                "type", "'\(block.fullName("type"))' is an image, but only text input is supported."
            )
        default:
            throw block.wrong(
                "type", "'\(block.fullName("type"))' is '\(type)', which is not supported.")
        }
    }

    private static func text(document: RequestFields) throws(GatewayError) -> String {
        let source = try document.required("source", document.object("source"))
        guard try source.string("type") == "text", let text = try source.string("data") else {
            throw source.wrong(
                "type", "'\(source.fullName("type"))' must be 'text': only text input is supported."
            )
        }
        return [try document.string("title"), text].compactMap { $0 }.joined(separator: "\n")
    }
}
