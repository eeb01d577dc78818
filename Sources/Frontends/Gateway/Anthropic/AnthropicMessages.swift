import Chats
import JSON

/// Converts an Anthropic request's `system` and `messages` to chat template messages. Their content
/// is a string or a list of blocks.
struct AnthropicMessages {
    private var turns = Turns()
    /// The deferred tools that no result has referred to yet, by name.
    private var undescribed: [String: Tool] = [:]

    static func read(_ fields: RequestFields, tools: [Tool]) throws(GatewayError) -> Chat {
        var messages = AnthropicMessages()
        for tool in tools where tool.isDeferred { messages.undescribed[tool.name] = tool }
        var chat = try messages.read(fields)
        chat.tools = tools
        return chat
    }

    private mutating func read(_ fields: RequestFields) throws(GatewayError) -> Chat {
        if let system = try turns.reader.content(fields, "system", by: .system), !system.isEmpty {
            turns.add(system, by: "system")
        }
        let messages = try fields.required("messages", fields.messages("messages"))
        guard !messages.isEmpty else {
            throw fields.wrong("messages", "'messages' must not be empty.")
        }
        let latest = RequestFields.latestIndex(in: messages)
        for (index, message) in messages.enumerated() {
            turns.reader.isInHistory = index < latest
            try read(message: message)
        }
        return turns.chat
    }

    private mutating func read(message: RequestFields) throws(GatewayError) {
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
            try read(block: block, by: role)
        }
    }

    private mutating func read(block: RequestFields, by role: String) throws(GatewayError) {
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
            let output = try turns.reader.content(block, "content", by: .tool)
            let isError = try block.bool("is_error") ?? false
            let result = MessageContent([.text(isError ? "Error: " : "")] + (output?.parts ?? []))
            let loaded = (block["content"]?.array ?? []).compactMap { $0["tool_name"]?.string }
                .compactMap { undescribed.removeValue(forKey: $0) }
            turns.add(
                resultOf: try block.required("tool_use_id", block.string("tool_use_id")),
                ([result] + loaded.map(\.announcement)).lines)
        // The summary that stands for a compacted history.
        case "compaction": turns.add(try block.string("content") ?? "", by: role)
        // Another server's own tool calls and their results. Its text tells what they found.
        case _ where role == "assistant" && type != "image": break
        default:
            turns.add(try turns.reader.content(part: block, by: turns.author(of: role)), by: role)
        }
    }
}
