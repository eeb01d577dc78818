import JSON

/// Parses chat messages in OpenAI's format.
enum ChatMessages {
    static func read(_ fields: RequestFields) throws(GatewayError) -> [JSONValue] {
        let all = try fields.required("messages", fields.messages("messages"))
        guard !all.isEmpty else {
            throw fields.wrong("messages", "'messages' must not be empty.")
        }
        var messages: [JSONValue] = []
        var followsResult = false
        for message in all {
            // A tool message can't hold images, so agents send them in a user message after it.
            let role = message["role"]?.string.flatMap { roles[$0] }
            followsResult = role == "tool" || role == "user" && followsResult
            messages.append(.object(try read(message: message, isFromTool: followsResult)))
        }
        return messages
    }

    private static func read(
        message: RequestFields, isFromTool: Bool
    ) throws(GatewayError) -> JSONObject {
        let written = try message.required("role", message.string("role"))
        guard let role = roles[written] else {
            throw message.wrong(
                "role",
                "'\(message.fullName("role"))' must be system, developer, user, assistant or tool, "
                    + "not '\(written)'.")
        }
        var result = JSONObject()
        result.add(.string(role), for: "role")
        let text = try text(message, "content", isFromTool: isFromTool)
        let calls = role == "assistant" ? try calls(message) : []
        // Only user and system messages require content: a tool may return nothing.
        guard text != nil || role != "user" && role != "system" else {
            throw message.wrong("content", "'\(message.fullName("content"))' is missing.")
        }
        result.add(
            text.map(JSONValue.string) ?? (calls.isEmpty ? .string("") : .null), for: "content")
        if !calls.isEmpty { result.add(.array(calls), for: "tool_calls") }
        for name in ["name", "tool_call_id"] {
            if let value = try message.string(name) { result.add(.string(value), for: name) }
        }
        // Servers use either field name for reasoning, and clients echo it back.
        let thoughts = try message.string("reasoning")
        if let thoughts = try message.string("reasoning_content") ?? thoughts {
            result.add(.string(thoughts), for: "reasoning_content")
        }
        return result
    }

    /// Maps the roles that clients send to the roles that chat templates use.
    private static let roles = [
        "system": "system", "developer": "system", "user": "user", "assistant": "assistant",
        "tool": "tool", "function": "tool",
    ]

    /// Reads a message's content field: a string, or a list of text parts, which are joined by
    /// newlines. Returns nil if the field is absent.
    ///
    /// - Parameter isFromTool: whether the content is a tool's output, in which images and other
    ///   parts without text become notes instead of errors.
    static func text(
        _ fields: RequestFields, _ name: String, isFromTool: Bool = false
    ) throws(GatewayError) -> String? {
        guard let value = fields[name] else { return nil }
        if let text = value.string { return text }
        guard value.array != nil, let parts = try fields.objects(name) else {
            throw fields.wrong(
                name,
                "'\(fields.fullName(name))' must be a string or an array of content parts, not "
                    + "\(value.kind).")
        }
        var texts: [String] = []
        for part in parts { texts.append(try text(part: part, isFromTool: isFromTool)) }
        return texts.joined(separator: "\n")
    }

    private static func text(part: RequestFields, isFromTool: Bool) throws(GatewayError) -> String {
        let type = try part.string("type") ?? "text"
        switch type {
        case "text", "input_text", "output_text":
            return try part.required("text", part.string("text"))
        case "refusal": return try part.required("refusal", part.string("refusal"))
        case _ where isFromTool: return try ToolOutput.text(of: part, type: type)
        case "image_url", "input_image", "image":
            throw part.wrong(
                "type", "'\(part.fullName("type"))' is an image, but only text input is supported.")
        default:
            throw part.wrong(
                "type", "'\(part.fullName("type"))' is '\(type)', but only text input is supported."
            )
        }
    }

    /// Parses the `tool_calls` of an assistant message in a request's chat history.
    private static func calls(_ message: RequestFields) throws(GatewayError) -> [JSONValue] {
        var calls: [JSONValue] = []
        for call in try message.objects("tool_calls") ?? [] {
            let function = try call.required("function", call.object("function"))
            var named = JSONObject()
            named.add(.string(try function.required("name", function.string("name"))), for: "name")
            named.add(function["arguments"] ?? .string("{}"), for: "arguments")
            var result = JSONObject()
            if let id = try call.string("id") { result.add(.string(id), for: "id") }
            result.add(.string("function"), for: "type")
            result.add(.object(named), for: "function")
            calls.append(.object(result))
        }
        return calls
    }
}
