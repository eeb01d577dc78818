import Chats
import JSON

/// Parses `tools`, `tool_choice` and `parallel_tool_calls` for the Responses API, and serializes
/// the tools that a response echoes.
enum ResponsesTools {
    /// Tool types that coding agents send whether or not the server supports them. They are hidden
    /// from the model and omitted from the response's `tools`.
    private static let passedOver: Set<String> = ["image_generation", "tool_search", "web_search"]

    /// Checks a chat's tools, and reads how they may be called.
    static func read(_ fields: RequestFields, into chat: inout Chat) throws(GatewayError) {
        try ToolFields.check(chat.tools, fields, "tools")
        chat.allowsSeveralCalls = try fields.bool("parallel_tool_calls") ?? true
        try readChoice(fields, into: &chat)
    }

    static func listed(in fields: RequestFields) throws(GatewayError) -> [Tool] {
        var tools: [Tool] = []
        for tool in try fields.objects("tools") ?? [] {
            let type = try tool.required("type", tool.string("type"))
            switch type {
            case "function", "custom": tools.append(try function(tool))
            case "namespace": tools += try functions(in: tool)
            case _ where passedOver.contains(type): continue
            default:
                throw tool.wrong(
                    "type",
                    "'\(tool.fullName("type"))' is '\(type)', which is not supported. Define a "
                        + "function tool instead.")
            }
        }
        return tools
    }

    /// The tools that an item of the conversation adds.
    static func added(by item: RequestFields) throws(GatewayError) -> [Tool] {
        guard ["additional_tools", "tool_search_output"].contains(item["type"]?.string) else {
            return []
        }
        var tools: [Tool] = []
        for tool in try item.objects("tools") ?? [] {
            switch try tool.string("type") {
            case "function", "custom": tools.append(try function(tool))
            case "namespace": tools += try functions(in: tool)
            default: continue
            }
        }
        return tools
    }

    /// Reads a function tool, or a custom tool, whose input is plain text.
    private static func function(_ tool: RequestFields) throws(GatewayError) -> Tool {
        let name = try tool.required("name", tool.string("name"))
        let description = try tool.string("description")
        guard try tool.string("type") == "custom" else {
            return Tool(
                name: name, description: description,
                parameters: try tool.object("parameters").map { .object($0.object) }
                    ?? Tool.noParameters)
        }
        let grammar = try tool.object("format")?.string("definition").map {
            "The input follows this grammar:\n" + $0
        }
        let texts = [description, grammar].compactMap { $0 }
        return Tool(
            freeform: name, description: texts.isEmpty ? nil : texts.joined(separator: "\n\n"))
    }

    /// Flattens a `namespace` tool into its functions, because chat templates have no namespaces.
    /// Members of other types are hidden from the model.
    private static func functions(in group: RequestFields) throws(GatewayError) -> [Tool] {
        let namespace = ToolNamespace(
            name: try group.required("name", group.string("name")),
            description: try group.string("description") ?? "")
        var tools: [Tool] = []
        for member in try group.objects("tools") ?? []
        where ["function", "custom"].contains(try member.string("type") ?? "function") {
            var tool = try function(member)
            tool.origin = .init(
                namespace: namespace, name: tool.name, description: tool.description)
            tool.name = ToolNamespace.qualified(tool.name, in: namespace.name)
            // An MCP server's description can be long, so the model reads it only once.
            if tools.isEmpty, !namespace.description.isEmpty {
                let about = "About all \(namespace.name) tools: \(namespace.description)"
                tool.description = tool.description.map { $0 + "\n\n" + about } ?? about
            }
            tools.append(tool)
        }
        return tools
    }

    private static func readChoice(
        _ fields: RequestFields, into chat: inout Chat
    ) throws(GatewayError) {
        if let word = fields["tool_choice"]?.string {
            chat.toolChoice = try mode(word, fields)
        } else if let choice = try fields.object("tool_choice") {
            switch try choice.string("type") {
            case "function", "custom":
                let name = try choice.required("name", choice.string("name"))
                let meant = try names(meantBy: choice, among: chat.tools)
                guard meant.count <= 1 else {
                    throw choice.wrong(
                        "name",
                        "Several namespaces have a function '\(name)'. Add "
                            + "'tool_choice.namespace'.")
                }
                let qualified = ToolNamespace.qualified(name, in: try choice.string("namespace"))
                chat.toolChoice = .named(meant.first ?? qualified)
            case "allowed_tools":
                var allowed: Set<String> = []
                for tool in try choice.objects("tools") ?? [] {
                    allowed.formUnion(try names(meantBy: tool, among: chat.tools))
                }
                chat.tools.removeAll { !allowed.contains($0.name) }
                chat.toolChoice = try mode(try choice.string("mode") ?? "auto", fields)
            default:
                throw choice.wrong(
                    "type", "'tool_choice.type' must be 'function', 'custom' or 'allowed_tools'.")
            }
        }
        try ToolFields.checkChoice(chat, fields)
    }

    /// The flattened names of the tools that an entry of `tool_choice` refers to: a whole
    /// namespace, or a function. A function's namespace may be omitted if no top-level function has
    /// its name.
    private static func names(
        meantBy entry: RequestFields, among tools: [Tool]
    ) throws(GatewayError) -> [String] {
        guard let name = entry["name"]?.string else { return [] }
        if try entry.string("type") == "namespace" {
            return tools.filter { $0.origin?.namespace.name == name }.map(\.name)
        }
        let namespace = try entry.string("namespace")
        let qualified = ToolNamespace.qualified(name, in: namespace)
        if tools.contains(where: { $0.name == qualified }) { return [qualified] }
        return namespace == nil ? tools.filter { $0.origin?.name == name }.map(\.name) : []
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

    /// The `tools` of a Responses API response, with functions back in the namespaces that the
    /// client put them in.
    static func json(_ tools: [Tool]) -> JSONValue {
        var entries: [JSONValue] = []
        var rest = tools[...]
        while let first = rest.first {
            let group = rest.prefix { $0.origin?.namespace == first.origin?.namespace }
            rest = rest.dropFirst(group.count)
            guard let namespace = first.origin?.namespace else {
                entries += group.map(json(function:))
                continue
            }
            entries.append(
                .members([
                    "type": .string("namespace"), "name": .string(namespace.name),
                    "description": .string(namespace.description),
                    "tools": .array(group.map(json(function:))),
                ]))
        }
        return .array(entries)
    }

    private static func json(function tool: Tool) -> JSONValue {
        let description =
            if let origin = tool.origin { origin.description } else { tool.description }
        let named = JSONValue.members([
            "type": .string(tool.isFreeform ? "custom" : "function"),
            "name": .string(tool.origin?.name ?? tool.name),
            "description": description.map(JSONValue.string) ?? .null,
        ])
        return tool.isFreeform
            ? named : named.with("parameters", tool.parameters).with("strict", .null)
    }
}
