import Chats
import JSON
import Primitives

/// OpenAI's Responses API, used by coding agents and the examples in OpenAI's SDKs.
enum Responses {
    static func create(_ fields: RequestFields, _ call: GatewayCall) throws(GatewayError)
        -> GatewayAction
    {
        let (request, chat) = try request(fields, call)
        let isStream = try fields.bool("stream") ?? false
        let writer = ResponsesWriter(
            call, chat, request, settings: settings(fields, request, chat),
            isStream: isStream)
        return .answer(request, writer)
    }

    static func countTokens(_ fields: RequestFields, _ call: GatewayCall) throws(GatewayError)
        -> GatewayAction
    {
        Tokenizing.count(try request(fields, call).0)
    }

    private static func request(
        _ fields: RequestFields, _ call: GatewayCall
    ) throws(GatewayError) -> (AnswerRequest, Chat) {
        var chat = try ResponsesInput.read(fields)
        try ResponsesTools.read(fields, into: &chat)
        try fields.readTemplateSettings(into: &chat)
        try OpenAI.readReasoning(fields, into: &chat.variables)
        if let verbosity = try fields.object("text")?.string("verbosity") {
            chat.variables.add(.string(verbosity), for: "verbosity")
        }
        var request = try fields.request(
            model: try fields.string("model") ?? "", [.chat(chat)],
            tokenLimit: try fields.tokenLimit("max_output_tokens", least: 1),
            form: try form(fields), drawnSeed: call.drawnSeed)
        request.stopStrings = try fields.stopStrings("stop")
        request.likelihoodCount = try likelihoodCount(fields)
        let truncation = try fields.string("truncation") ?? "disabled"
        guard truncation == "auto" || truncation == "disabled" else {
            throw fields.wrong(
                "truncation", "'truncation' must be 'auto' or 'disabled', not '\(truncation)'.")
        }
        request.cutsLongChats = truncation == "auto"
        return (request, chat)
    }

    /// Parses a Responses API request's `text.format`: text, any JSON object, or JSON that matches
    /// a schema.
    private static func form(_ fields: RequestFields) throws(GatewayError) -> ResponseFormat {
        guard let format = try fields.object("text")?.object("format") else {
            return try OpenAI.form(fields)
        }
        let type = try format.required("type", format.string("type"))
        switch type {
        case "text": return .text
        case "json_object": return .json
        case "json_schema":
            return .schema(.object(try format.required("schema", format.object("schema")).object))
        default:
            throw format.wrong(
                "type",
                "'text.format.type' must be 'text', 'json_object' or 'json_schema', not '\(type)'.")
        }
    }

    /// The number of alternative tokens that a Responses API request wants reported per position,
    /// or nil if neither `include` nor `top_logprobs` asks for logprobs.
    private static func likelihoodCount(_ fields: RequestFields) throws(GatewayError) -> Int? {
        let count = try fields.integer("top_logprobs", in: 0...Limits.likelihoodCount)
        let included = try fields.array("include") ?? []
        guard included.contains(.string("message.output_text.logprobs")) else {
            return count == 0 ? nil : count
        }
        return count ?? 0
    }

    /// The request settings that a Responses API response repeats back to the client, as JSON.
    /// `tools` lists only those passed to the model.
    private static func settings(
        _ fields: RequestFields, _ request: AnswerRequest, _ chat: Chat
    ) -> [(name: String, json: String)] {
        let format = fields["text"] ?? .members(["format": .members(["type": .string("text")])])
        let effort = fields["reasoning"]?["effort"] ?? .null
        return [
            ("background", "false"),
            ("instructions", (fields["instructions"] ?? .null).text),
            ("max_output_tokens", request.maximumTokenCount.map(String.init) ?? "null"),
            ("max_tool_calls", (fields["max_tool_calls"] ?? .null).text),
            ("metadata", (fields["metadata"] ?? .members([:])).text),
            ("parallel_tool_calls", JSONValue.bool(chat.allowsSeveralCalls).text),
            ("previous_response_id", "null"),
            ("prompt_cache_key", (fields["prompt_cache_key"] ?? .null).text),
            ("reasoning", JSONValue.members(["effort": effort, "summary": .null]).text),
            ("safety_identifier", (fields["safety_identifier"] ?? .null).text),
            ("service_tier", JSONText.quoted("default")),
            ("store", "false"),
            ("text", format.text),
            ("tool_choice", (fields["tool_choice"] ?? .string("auto")).text),
            ("tools", ResponsesTools.json(chat.tools).text),
            ("top_logprobs", String(request.likelihoodCount ?? 0)),
            ("truncation", JSONText.quoted(request.cutsLongChats ? "auto" : "disabled")),
        ]
    }
}
