import Chats
import JSON
import Primitives

/// Parsing shared by OpenAI's chat and text completion requests.
extension OpenAI {
    /// Builds a generation request from the fields that OpenAI's chat and text completions share:
    /// the model, sampling settings, `n` and `stop`.
    static func request(
        _ fields: RequestFields, _ prompts: [AnswerRequest.Prompt], _ call: GatewayCall
    ) throws(GatewayError) -> AnswerRequest {
        var request = try fields.request(
            model: try fields.string("model") ?? "", prompts, drawnSeed: call.drawnSeed)
        let limit = Limits.answersPerRequest
        request.answerCount = try fields.integer("n", in: 1...limit) ?? 1
        guard request.answerCount * prompts.count <= limit else {
            throw fields.wrong("n", "A request can generate at most \(limit) completions.")
        }
        request.stopStrings = try fields.stopStrings("stop")
        return request
    }

    /// Reads whether an OpenAI request asks for a streamed response, and whether the stream should
    /// end with token usage.
    static func stream(
        _ fields: RequestFields
    ) throws(GatewayError) -> (isStream: Bool, includesUsage: Bool) {
        let isStream = try fields.bool("stream") ?? false
        let options = try fields.object("stream_options")
        return (isStream, try options?.bool("include_usage") ?? false)
    }
}

/// The OpenAI-compatible chat completions endpoint, `/v1/chat/completions`.
extension OpenAI {
    static func chat(_ call: GatewayCall) throws(GatewayError) -> GatewayAction {
        let fields = try RequestFields(call.body)
        try refuseUnsupported(fields)
        var chat = try ChatMessages.read(fields)
        try ToolFields.read(fields, into: &chat)
        chat.variables = try variables(fields)
        chat.continuesAnswer = try continuesAnswer(chat, fields)
        var request = try request(fields, [.chat(chat)], call)
        for name in ["n_predict", "max_tokens", "max_completion_tokens"] {
            let ceiling = try fields.ceiling(name)
            request.maximumTokenCount = ceiling ?? request.maximumTokenCount
        }
        request.form = try form(fields)
        request.likelihoodCount = try likelihoodCount(fields)
        let (isStream, includesUsage) = try stream(fields)
        let writer = OpenAIChatWriter(
            call, request, chat, isStream: isStream, includesUsage: includesUsage)
        return .answer(request, writer)
    }

    /// Whether the model should continue a chat's final assistant message instead of starting a new
    /// one. The default is yes, as in llama.cpp's server and Ollama. Clients can override it with
    /// vLLM's `continue_final_message` and `add_generation_prompt`.
    private static func continuesAnswer(
        _ chat: Chat, _ fields: RequestFields
    ) throws(GatewayError) -> Bool {
        let isNew = try fields.bool("add_generation_prompt")
        let isContinued = try fields.bool("continue_final_message")
        guard isContinued != true || isNew != true && chat.hasBegunAnswer else {
            throw fields.wrong(
                "continue_final_message",
                "'continue_final_message' requires a final assistant message that has text, and "
                    + "can't be combined with 'add_generation_prompt'.")
        }
        return chat.hasBegunAnswer && isContinued ?? !(isNew ?? false)
    }

    private static func refuseUnsupported(_ fields: RequestFields) throws(GatewayError) {
        let refused = [
            ("audio", "only text output is available"),
            ("functions", "use 'tools' instead"),
            ("function_call", "use 'tool_choice' instead"),
            ("moderation", "this server does no moderation"),
            ("web_search_options", "this server can't search the web; provide a tool that does"),
        ]
        for (name, advice) in refused where fields[name] != nil {
            throw .unsupported(name, advice)
        }
        for modality in try fields.array("modalities") ?? [] where modality.string != "text" {
            throw .unsupported("modalities", "only text output is available")
        }
    }

    /// The number of alternative tokens that a chat request wants reported per position
    /// (`top_logprobs`), or nil if it does not enable `logprobs`.
    private static func likelihoodCount(_ fields: RequestFields) throws(GatewayError) -> Int? {
        let count = try fields.integer("top_logprobs", in: 0...Limits.likelihoodCount)
        guard try fields.bool("logprobs") ?? false else {
            guard count ?? 0 == 0 else {
                throw fields.wrong("top_logprobs", "'top_logprobs' requires 'logprobs': true.")
            }
            return nil
        }
        return count ?? 0
    }

    /// Collects optional chat template variables from an OpenAI chat request. Reasoning effort and
    /// verbosity are only hints to the model.
    private static func variables(_ fields: RequestFields) throws(GatewayError) -> JSONObject {
        var variables = try fields.templateVariables()
        // Different services spell the reasoning switch differently.
        let type = try fields.object("thinking")?.string("type")
        let isOn = try fields.object("reasoning")?.bool("enabled") ?? type.map { $0 != "disabled" }
        if let isOn = try fields.bool("enable_thinking") ?? isOn {
            variables.add(.bool(isOn), for: "enable_thinking")
        }
        if let effort = try fields.object("reasoning")?.string("effort") {
            variables.add(.string(effort), for: "reasoning_effort")
        }
        for name in ["reasoning_effort", "verbosity"] {
            guard let value = try fields.string(name) else { continue }
            variables.add(.string(value), for: name)
            if value == "none" { variables.add(.bool(false), for: "enable_thinking") }
        }
        return variables
    }
}

/// The text completions endpoint, which continues prompts without a chat template.
extension OpenAI {
    /// The default `max_tokens` for text completions in OpenAI's specification.
    private static let usualTokenCount = 16

    static func completions(_ call: GatewayCall) throws(GatewayError) -> GatewayAction {
        let fields = try RequestFields(call.body)
        let prompts = try withSuffix(prompts(fields), fields)
        var request = try request(fields, prompts, call)
        if let count = try fields.integer("best_of", in: 1 ... .max), count != request.answerCount {
            throw .unsupported("best_of", "request 'n' completions and choose one")
        }
        // Zero tokens requests only the echo.
        let count = try fields.ceiling("max_tokens", least: 0) ?? usualTokenCount
        request.maximumTokenCount = count
        request.form = try form(fields)
        let echoes = try fields.bool("echo") ?? false
        let likelihoodCount = try fields.integer("logprobs", in: 0...Limits.likelihoodCount)
        request.likelihoodCount = likelihoodCount
        // Echoing token IDs needs their reports, which carry the text.
        let hasTokens = prompts.contains { if case .tokens = $0 { true } else { false } }
        if echoes, hasTokens || likelihoodCount != nil {
            request.wantsPromptLikelihoods = true
            request.likelihoodCount = likelihoodCount ?? 0
        }
        let (isStream, includesUsage) = try stream(fields)
        let writer = CompletionWriter(
            call, request, isStream: isStream, includesUsage: includesUsage, echoes: echoes,
            hasAnswer: count > 0, hasLikelihoods: likelihoodCount != nil)
        return .answer(request, writer)
    }

    /// Turns a text completion's prompts into gaps to fill, if the request has a `suffix`.
    private static func withSuffix(
        _ prompts: [AnswerRequest.Prompt], _ fields: RequestFields
    ) throws(GatewayError) -> [AnswerRequest.Prompt] {
        guard let suffix = try fields.string("suffix"), !suffix.isEmpty else { return prompts }
        guard suffix.utf8.count * prompts.count <= Limits.textBodyByteCount else {
            throw fields.wrong("suffix", "'suffix' is too long for so many prompts. Send fewer.")
        }
        return try prompts.map { prompt throws(GatewayError) in
            guard case .text(let prefix) = prompt, try fields.bool("echo") != true else {
                throw fields.wrong("suffix", "'suffix' can't be combined with token IDs or 'echo'.")
            }
            return .infill(Infill(prefix: prefix, suffix: suffix))
        }
    }

    /// Parses a text completion request's `prompt`: a string, token IDs, or an array of either.
    private static func prompts(
        _ fields: RequestFields
    ) throws(GatewayError) -> [AnswerRequest.Prompt] {
        let value = try fields.required("prompt", fields["prompt"])
        if let text = value.string { return [.text(text)] }
        let wrong = fields.wrong(
            "prompt", "'prompt' must be a string, an array of token IDs, or an array of either.")
        guard let elements = value.array, !elements.isEmpty else { throw wrong }
        if let tokens = tokens(elements) { return [.tokens(tokens)] }
        var prompts: [AnswerRequest.Prompt] = []
        for element in elements {
            if let text = element.string {
                prompts.append(.text(text))
            } else if let tokens = element.array.flatMap(tokens) {
                prompts.append(.tokens(tokens))
            } else {
                throw wrong
            }
        }
        return prompts
    }

    private static func tokens(_ values: [JSONValue]) -> [Int]? {
        let ids = values.compactMap(\.integer).filter { $0 >= 0 }
        return ids.count == values.count ? ids : nil
    }
}
