import Chats
import JSON

/// Converts a Responses API request's `instructions` and `input` to chat messages. `input` is a
/// string or a list of conversation items.
enum ResponsesInput {
    static func read(_ fields: RequestFields) throws(GatewayError) -> Chat {
        var turns = Turns()
        if let instructions = try fields.string("instructions"), !instructions.isEmpty {
            turns.add(instructions, by: "system")
        }
        if let text = fields["input"]?.string {
            turns.add(text, by: "user")
        } else {
            for item in try fields.required("input", fields.messages("input")) {
                try read(item: item, into: &turns)
            }
        }
        guard !turns.isEmpty else {
            throw fields.wrong("input", "'input' must not be empty.")
        }
        return turns.chat
    }

    private static func read(
        item: RequestFields, into turns: inout Turns
    ) throws(GatewayError) {
        let type = try item.string("type") ?? "message"
        switch type {
        case "message":
            let role = try item.required("role", item.string("role"))
            guard let speaker = roles[role] else {
                throw item.wrong(
                    "role",
                    "'\(item.fullName("role"))' must be user, assistant, system or developer, not "
                        + "'\(role)'.")
            }
            let content = try turns.reader.content(item, "content", by: turns.author(of: speaker))
            turns.add(try item.required("content", content), by: speaker)
        case "function_call":
            let name = try item.required("name", item.string("name"))
            turns.add(
                callOf: ToolNamespace.qualified(name, in: try item.string("namespace")),
                id: try item.required("call_id", item.string("call_id")),
                arguments: item["arguments"] ?? .string("{}"))
        case "function_call_output":
            let id = try item.required("call_id", item.string("call_id"))
            let output = try turns.reader.content(item, "output", by: .tool)
            turns.add(resultOf: id, try item.required("output", output))
        case "reasoning":
            let parts = try item.objects("content") ?? []
            for part in parts { turns.add(thoughts: try part.string("text")) }
        case "item_reference":
            throw item.wrong(
                "type",
                "'\(item.fullName("type"))' refers to an earlier item, but this server is "
                    + "stateless. Send the item itself.")
        default:
            throw item.wrong(
                "type",
                "'\(item.fullName("type"))' is '\(type)', but only messages, function calls and "
                    + "their outputs are supported.")
        }
    }

    /// Maps the roles that clients send to the roles that chat templates use.
    private static let roles = [
        "system": "system", "developer": "system", "user": "user", "assistant": "assistant",
    ]
}
