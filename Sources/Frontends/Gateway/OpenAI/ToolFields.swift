import Chats
import JSON
import Primitives

/// Parses `tools`, `tool_choice` and `parallel_tool_calls` in OpenAI's format.
enum ToolFields {
    static func read(_ fields: RequestFields, into chat: inout Chat) throws(GatewayError) {
        for tool in try fields.objects("tools") ?? [] {
            chat.tools.append(try read(tool: tool))
        }
        try check(chat.tools, fields, "tools")
        chat.allowsSeveralCalls = try fields.bool("parallel_tool_calls") ?? true
        try readChoice(fields, into: &chat)
    }

    /// Validates the number of tools in a request, and the length and uniqueness of their names.
    static func check(
        _ tools: [Tool], _ fields: RequestFields, _ name: String
    ) throws(GatewayError) {
        guard tools.count <= Limits.toolCount else {
            throw fields.wrong(name, "'\(name)' has more than \(Limits.toolCount) tools.")
        }
        var names: Set<String> = []
        for tool in tools {
            guard !tool.name.isEmpty, tool.name.utf8.count <= Limits.toolNameByteCount else {
                throw fields.wrong(
                    name,
                    "A tool name must be 1 to \(Limits.toolNameByteCount) bytes long: "
                        + "'\(tool.name.prefix(80))'.")
            }
            guard names.insert(tool.name).inserted else {
                throw fields.wrong(name, "'\(name)' has two tools named '\(tool.name)'.")
            }
        }
    }

    private static func read(tool: RequestFields) throws(GatewayError) -> Tool {
        let type = try tool.string("type") ?? "function"
        guard type == "function" else {
            throw tool.wrong(
                "type",
                "'\(tool.fullName("type"))' must be 'function': tools of type '\(type)' are not "
                    + "supported.")
        }
        let function = try tool.required("function", tool.object("function"))
        return Tool(
            name: try function.required("name", function.string("name")),
            description: try function.string("description"),
            parameters: try function.object("parameters").map { .object($0.object) }
                ?? Tool.noParameters)
    }

    private static func readChoice(
        _ fields: RequestFields, into chat: inout Chat
    ) throws(GatewayError) {
        guard let value = fields["tool_choice"] else { return }
        if let word = value.string {
            switch word {
            case "auto": chat.toolChoice = .automatic
            case "none": chat.toolChoice = .never
            case "required", "any": chat.toolChoice = .required
            default:
                throw fields.wrong(
                    "tool_choice",
                    "'tool_choice' must be 'auto', 'none', 'required' or name a function, not "
                        + "'\(word)'.")
            }
        } else if let choice = try fields.object("tool_choice") {
            if let allowed = try choice.object("allowed_tools") {
                try restrict(&chat, to: allowed)
            } else {
                chat.toolChoice = .named(try name(in: choice))
            }
        }
        try checkChoice(chat, fields)
    }

    private static func name(in choice: RequestFields) throws(GatewayError) -> String {
        let function = try choice.required("function", choice.object("function"))
        return try function.required("name", function.string("name"))
    }

    /// Applies OpenAI's `allowed_tools` choice, which limits the model to a subset of the request's
    /// tools, in `auto` or `required` mode.
    private static func restrict(
        _ chat: inout Chat, to allowed: RequestFields
    ) throws(GatewayError) {
        var names: Set<String> = []
        for tool in try allowed.objects("tools") ?? [] { names.insert(try name(in: tool)) }
        chat.tools.removeAll { !names.contains($0.name) }
        chat.toolChoice = try allowed.string("mode") == "required" ? .required : .automatic
    }

    /// Rejects a `tool_choice` that forces a call when no matching tool exists.
    static func checkChoice(_ chat: Chat, _ fields: RequestFields) throws(GatewayError) {
        switch chat.toolChoice {
        case .automatic, .never: return
        case .required:
            guard chat.tools.isEmpty else { return }
            throw fields.wrong(
                "tool_choice", "'tool_choice' requires at least one tool in 'tools'.")
        case .named(let name):
            guard !chat.tools.contains(where: { $0.name == name }) else { return }
            throw fields.wrong(
                "tool_choice", "'tool_choice' names '\(name)', which is not in 'tools'.")
        }
    }
}
