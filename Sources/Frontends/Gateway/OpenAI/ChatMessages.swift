import Chats
import JSON

/// Parses chat messages in OpenAI's format.
enum ChatMessages {
    static func read(_ fields: RequestFields) throws(GatewayError) -> Chat {
        let all = try fields.required("messages", fields.messages("messages"))
        guard !all.isEmpty else {
            throw fields.wrong("messages", "'messages' must not be empty.")
        }
        var messages: [JSONValue] = []
        var followsResult = false
        var reader = ContentReader()
        let latest = RequestFields.latestIndex(in: all)
        for (index, message) in all.enumerated() {
            reader.isInHistory = index < latest
            // A tool message can't hold images, so agents send them in a user message after it.
            let role = message["role"]?.string.flatMap { roles[$0] }
            followsResult = role == "tool" || role != "assistant" && followsResult
            messages.append(
                .object(
                    try read(
                        message: message, isFromTool: followsResult && role != "system", &reader)))
        }
        return Chat(messages: messages, images: reader.images)
    }

    private static func read(
        message: RequestFields, isFromTool: Bool, _ reader: inout ContentReader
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
        let content = try reader.content(
            message, "content", by: .init(role: role, isFromTool: isFromTool))
        let calls = role == "assistant" ? try calls(message) : []
        // Only user and system messages require content: a tool may return nothing.
        guard content != nil || role != "user" && role != "system" || reader.isInHistory else {
            throw message.wrong("content", "'\(message.fullName("content"))' is missing.")
        }
        result.add(content?.json ?? (calls.isEmpty ? .string("") : .null), for: "content")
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

    /// Parses the `tool_calls`, or the older `function_call`, of an assistant message in a
    /// request's chat history.
    private static func calls(_ message: RequestFields) throws(GatewayError) -> [JSONValue] {
        var calls: [JSONValue] = []
        let legacy = try message.object("function_call")
        for call in try message.objects("tool_calls") ?? (legacy == nil ? [] : [message]) {
            let custom = try call.object("custom")
            let function = try call.required(
                "function", call.object("function") ?? custom ?? legacy)
            var named = JSONObject()
            named.add(.string(try function.string("name") ?? ""), for: "name")
            let input = custom?["input"].map(Tool.arguments(freeform:))
            named.add(function["arguments"] ?? input ?? .string("{}"), for: "arguments")
            var result = JSONObject()
            if let id = try call.string("id") { result.add(.string(id), for: "id") }
            result.add(.string("function"), for: "type")
            result.add(.object(named), for: "function")
            calls.append(.object(result))
        }
        return calls
    }
}
