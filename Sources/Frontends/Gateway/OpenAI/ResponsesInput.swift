import Chats
import JSON

/// Converts a Responses API request's `instructions` and `input` to a chat with its tools. `input`
/// is a string or a list of conversation items.
enum ResponsesInput {
    static func read(_ fields: RequestFields) throws(GatewayError) -> Chat {
        var turns = Turns()
        var tools = try ResponsesTools.listed(in: fields)
        if let instructions = try fields.string("instructions"), !instructions.isEmpty {
            turns.add(instructions, by: "system")
        }
        if let text = fields["input"]?.string {
            turns.add(text, by: "user")
        } else {
            let items = try fields.required("input", fields.messages("input"))
            let latest = RequestFields.latestIndex(in: items)
            var (names, hasResponse) = (Set(tools.map(\.name)), false)
            for (index, item) in items.enumerated() {
                turns.reader.isInHistory = index < latest
                try read(item: item, into: &turns)
                if item["role"]?.string == "assistant" || item["call_id"] != nil {
                    hasResponse = true
                }
                // Chat templates explain how to call tools only if some are listed.
                let defers = hasResponse && !tools.isEmpty
                for var tool in try ResponsesTools.added(by: item)
                where names.insert(tool.name).inserted {
                    tool.isDeferred = defers
                    tools.append(tool)
                    if defers { turns.add(tool.announcement, by: "system") }
                }
            }
        }
        guard !turns.isEmpty else {
            throw fields.wrong("input", "'input' must not be empty.")
        }
        var chat = turns.chat
        chat.tools = tools
        return chat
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
        case "agent_message":
            let author = try item.string("author") ?? "another agent"
            let content = try turns.reader.content(item, "content", by: .tool)
            let heading = MessageContent("Message from \(author):")
            turns.add([heading, content].compactMap { $0 }.lines, by: "user")
        case "function_call", "custom_tool_call":
            let name = try item.string("name") ?? ""
            let input = item["input"].map(Tool.arguments(freeform:))
            turns.add(
                callOf: ToolNamespace.qualified(name, in: try item.string("namespace")),
                id: try item.required("call_id", item.string("call_id")),
                arguments: item["arguments"] ?? input ?? .string("{}"))
        // Codex adds context as the output of a tool that the model has not called.
        case "function_call_output" where item["call_id"]?.string == nil && item["name"] != nil:
            let heading = MessageContent("Output of \(try item.string("name") ?? "a tool"):")
            let output = try turns.reader.content(item, "output", by: .tool)
            turns.add([heading, output].compactMap { $0 }.lines, by: "user")
        case "function_call_output", "custom_tool_call_output":
            let id = try item.required("call_id", item.string("call_id"))
            let output = try turns.reader.content(item, "output", by: .tool)
            turns.add(resultOf: id, output ?? MessageContent(""))
        case "local_shell_call", "shell_call", "apply_patch_call":
            turns.add(
                callOf: String(type.dropLast("_call".count)), id: callID(of: item),
                arguments: item["action"] ?? item["operation"] ?? .null)
        case "local_shell_call_output", "shell_call_output", "apply_patch_call_output":
            let output = item["output"].map { $0.string ?? $0.text } ?? ""
            turns.add(resultOf: callID(of: item), MessageContent(output))
        case "reasoning":
            let parts = try item.objects("content") ?? []
            for part in parts { turns.add(thoughts: try part.string("text")) }
        case "item_reference":
            throw item.wrong(
                "type",
                "'\(item.fullName("type"))' refers to an earlier item, but this server is "
                    + "stateless. Send the item itself, as clients do with 'store': false.")
        case _ where item["role"] != nil && item["content"] != nil:
            throw item.wrong(
                "type", "'\(item.fullName("type"))' must be 'message', not '\(type)'.")
        // The records of another server's own tools, and its encrypted summaries. An agent keeps
        // them in its history, so an error would end the thread.
        default: break
        }
    }

    private static func callID(of item: RequestFields) -> String {
        (item["call_id"] ?? item["id"])?.string ?? ""
    }

    /// Maps the roles that clients send to the roles that chat templates use.
    private static let roles = [
        "system": "system", "developer": "system", "user": "user", "assistant": "assistant",
    ]
}
