import Chats
import JSON
import Primitives

/// The Anthropic-compatible Messages API, used by Anthropic's SDKs and the coding agents built on
/// them.
enum Anthropic {
    static func messages(_ fields: RequestFields, _ call: GatewayCall) throws(GatewayError)
        -> GatewayAction
    {
        let (request, chat) = try request(fields, call)
        let isStream = try fields.bool("stream") ?? false
        let thinking = try fields.object("thinking")?.string("type") ?? "disabled"
        let writer = AnthropicWriter(
            call, chat, request, tellsThoughts: thinking != "disabled",
            usesCaching: hasCacheControl(fields), isStream: isStream)
        return .answer(request, writer)
    }

    /// Whether a request opts in to prompt caching, as a whole or with one of its blocks.
    private static func hasCacheControl(_ fields: RequestFields) -> Bool {
        let messages = fields["messages"]?.array ?? []
        let lists = [fields["system"], fields["tools"]] + messages.map { $0["content"] }
        return fields["cache_control"] != nil
            || lists.contains { $0?.array?.contains { $0["cache_control"]?.object != nil } == true }
    }

    static func countTokens(_ fields: RequestFields, _ call: GatewayCall) throws(GatewayError)
        -> GatewayAction
    {
        let (request, _) = try request(fields, call)
        return .tokenize(request) { tokens in
            var line = JSONLine()
            line.add("input_tokens", tokens.ids.count)
            return GatewayReply(body: line.text)
        }
    }

    static func body(of error: GatewayError) -> String {
        var detail = JSONLine()
        detail.add("type", name(of: error.kind))
        // Coding agents detect this phrase and shorten the conversation.
        let isTooLong = error.code == "context_length_exceeded"
        detail.add("message", (isTooLong ? "prompt is too long: " : "") + error.message)
        var line = JSONLine()
        line.add("type", "error")
        line.add("error", detail)
        return line.text
    }

    private static func name(of kind: GatewayError.Kind) -> String {
        switch kind {
        case .invalidRequest, .wrongMethod, .unsupportedEncoding: "invalid_request_error"
        case .unauthorized: "authentication_error"
        case .forbidden: "permission_error"
        case .notFound: "not_found_error"
        case .tooLarge: "request_too_large"
        case .busy: "rate_limit_error"
        case .unavailable: "overloaded_error"
        case .failed: "api_error"
        }
    }

    // MARK: the request

    private static func request(
        _ fields: RequestFields, _ call: GatewayCall
    ) throws(GatewayError) -> (AnswerRequest, Chat) {
        var chat = try AnthropicMessages.read(fields, tools: tools(fields))
        chat.continuesAnswer = chat.hasBegunAnswer
        try readToolChoice(fields, into: &chat)
        try readThinking(fields, into: &chat)
        try readContextEdits(fields, into: &chat)
        var request = try fields.request(
            model: try fields.string("model") ?? "", [.chat(chat)],
            tokenLimit: try fields.tokenLimit("max_tokens", least: 0), form: try form(fields),
            drawnSeed: call.drawnSeed)
        request.stopStrings = try fields.stopStrings("stop_sequences")
        return (request, chat)
    }

    /// Parses the structured output format of an Anthropic request: `output_config.format`, which
    /// older SDKs send as `output_format`.
    private static func form(_ fields: RequestFields) throws(GatewayError) -> ResponseFormat {
        let older = try fields.object("output_format")
        guard let format = try fields.object("output_config")?.object("format") ?? older else {
            return .text
        }
        guard try format.string("type") == "json_schema" else {
            throw format.wrong("type", "'\(format.fullName("type"))' must be 'json_schema'.")
        }
        return .schema(.object(try format.required("schema", format.object("schema")).object))
    }

    /// Sets the chat template's reasoning variables from an Anthropic request's `thinking` and
    /// effort fields. The model's default applies if the request has neither.
    private static func readThinking(
        _ fields: RequestFields, into chat: inout Chat
    ) throws(GatewayError) {
        try fields.readTemplateSettings(into: &chat)
        switch try fields.object("thinking")?.string("type") {
        case "enabled", "adaptive": chat.variables.add(.bool(true), for: "enable_thinking")
        case "disabled": chat.variables.add(.bool(false), for: "enable_thinking")
        default: break
        }
        if let effort = try fields.object("output_config")?.string("effort") {
            chat.variables.add(.string(effort), for: "reasoning_effort")
        }
    }

    /// Parses `context_management`, of whose edits only the one that clears reasoning is supported.
    private static func readContextEdits(
        _ fields: RequestFields, into chat: inout Chat
    ) throws(GatewayError) {
        for edit in try fields.object("context_management")?.objects("edits") ?? [] {
            guard try edit.string("type")?.hasPrefix("clear_thinking") == true else {
                throw .unsupported(edit.fullName("type"), "shorten the history in the client")
            }
            let keep = edit["keep"]
            chat.keepsThoughts = (keep?["type"] ?? keep)?.string == "all"
        }
    }

    private static func tools(_ fields: RequestFields) throws(GatewayError) -> [Tool] {
        let entries = try fields.objects("tools") ?? []
        // A deferred tool is found by calling another.
        let canDefer = entries.contains { $0["defer_loading"]?.bool != true }
        var tools: [Tool] = []
        for tool in entries {
            let type = try tool.string("type") ?? "custom"
            guard type == "custom" else {
                throw tool.wrong(
                    "type",
                    "'\(tool.fullName("type"))' is '\(type)', which is not supported. Define a "
                        + "custom tool with an 'input_schema'.")
            }
            tools.append(
                Tool(
                    name: try tool.required("name", tool.string("name")),
                    description: try tool.string("description"),
                    parameters: try tool.object("input_schema").map { .object($0.object) }
                        ?? Tool.noParameters))
            tools[tools.count - 1].isDeferred = canDefer && tool["defer_loading"]?.bool == true
        }
        try ToolFields.check(tools, fields, "tools")
        return tools
    }

    private static func readToolChoice(
        _ fields: RequestFields, into chat: inout Chat
    ) throws(GatewayError) {
        guard let choice = try fields.object("tool_choice") else { return }
        chat.allowsSeveralCalls = !(try choice.bool("disable_parallel_tool_use") ?? false)
        let type = try choice.required("type", choice.string("type"))
        switch type {
        case "auto": chat.toolChoice = .automatic
        case "none": chat.toolChoice = .never
        case "any": chat.toolChoice = .required
        case "tool": chat.toolChoice = .named(try choice.required("name", choice.string("name")))
        default:
            throw choice.wrong(
                "type", "'tool_choice.type' must be auto, any, tool or none, not '\(type)'.")
        }
        try ToolFields.checkChoice(chat, fields)
    }
}
