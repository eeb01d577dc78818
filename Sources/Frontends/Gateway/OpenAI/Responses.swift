import Chats
import JSON
import Primitives

/// OpenAI's Responses API, used by coding agents and the examples in OpenAI's SDKs.
enum Responses {
    static func create(_ call: GatewayCall) throws(GatewayError) -> GatewayAction {
        let fields = try RequestFields(call.body)
        let (request, chat) = try request(fields, call)
        let isStream = try fields.bool("stream") ?? false
        let writer = ResponsesWriter(
            call, chat, request, settings: settings(fields, request, chat),
            isStream: isStream)
        return .answer(request, writer)
    }

    static func countTokens(_ call: GatewayCall) throws(GatewayError) -> GatewayAction {
        let (request, _) = try request(try RequestFields(call.body), call)
        return .countTokens(request) { count in
            var line = JSONLine()
            line.add("object", "response.input_tokens")
            line.add("input_tokens", count)
            return GatewayReply(body: line.text)
        }
    }

    private static func request(
        _ fields: RequestFields, _ call: GatewayCall
    ) throws(GatewayError) -> (AnswerRequest, Chat) {
        try refuseUnsupported(fields)
        var chat = try ResponsesInput.read(fields)
        try ResponsesTools.read(fields, into: &chat)
        chat.variables = try variables(fields)
        var request = try fields.request(
            model: try fields.string("model") ?? "", [.chat(chat)], drawnSeed: call.drawnSeed)
        request.maximumTokenCount = try fields.ceiling("max_output_tokens")
        request.stopStrings = try fields.stopStrings("stop")
        request.form = try form(fields)
        request.likelihoodCount = try likelihoodCount(fields)
        let truncation = try fields.string("truncation") ?? "disabled"
        guard truncation == "auto" || truncation == "disabled" else {
            throw fields.wrong(
                "truncation", "'truncation' must be 'auto' or 'disabled', not '\(truncation)'.")
        }
        request.cutsLongChats = truncation == "auto"
        return (request, chat)
    }

    private static func refuseUnsupported(_ fields: RequestFields) throws(GatewayError) {
        let stateless = "this server is stateless; send the whole conversation"
        let refused = [
            ("previous_response_id", stateless + " in 'input'"),
            ("conversation", stateless + " in 'input'"),
            ("prompt", "this server stores no prompts; send 'instructions' and 'input'"),
            ("moderation", "this server does no moderation"),
        ]
        for (name, advice) in refused where fields[name] != nil {
            throw .unsupported(name, advice)
        }
        guard try fields.bool("background") != true else {
            throw .unsupported("background", stateless + " and wait for the response")
        }
    }

    /// Parses a Responses API request's `text.format`: text, any JSON object, or JSON that matches
    /// a schema.
    private static func form(_ fields: RequestFields) throws(GatewayError) -> ResponseFormat {
        let other = try OtherServersForms.read(fields)
        guard let format = try fields.object("text")?.object("format") else { return other }
        let type = try format.required("type", format.string("type"))
        switch type {
        case "text": return other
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

    /// Converts a Responses API request's reasoning effort and verbosity hints to chat template
    /// variables.
    private static func variables(_ fields: RequestFields) throws(GatewayError) -> JSONObject {
        var variables = try fields.templateVariables()
        if let effort = try fields.object("reasoning")?.string("effort") {
            variables.add(.string(effort), for: "reasoning_effort")
            if effort == "none" { variables.add(.bool(false), for: "enable_thinking") }
        }
        if let verbosity = try fields.object("text")?.string("verbosity") {
            variables.add(.string(verbosity), for: "verbosity")
        }
        return variables
    }

    /// The request settings that a Responses API response repeats back to the client, as JSON.
    /// `tools` lists only those passed to the model.
    private static func settings(
        _ fields: RequestFields, _ request: AnswerRequest, _ chat: Chat
    ) -> [(name: String, json: String)] {
        let format = fields["text"] ?? .members(["format": .members(["type": .string("text")])])
        return [
            ("instructions", (fields["instructions"] ?? .null).text),
            ("max_output_tokens", request.maximumTokenCount.map(String.init) ?? "null"),
            ("metadata", (fields["metadata"] ?? .members([:])).text),
            ("parallel_tool_calls", JSONValue.bool(chat.allowsSeveralCalls).text),
            ("previous_response_id", "null"),
            ("store", "false"),
            ("text", format.text),
            ("tool_choice", (fields["tool_choice"] ?? .string("auto")).text),
            ("tools", ResponsesTools.json(chat.tools).text),
            ("truncation", JSONText.quoted(request.cutsLongChats ? "auto" : "disabled")),
        ]
    }
}
