import Chats
import JSON
import Primitives

/// Parsing shared by OpenAI's chat and text completion requests.
extension OpenAI {
    /// Builds a generation request from the fields that the completions of OpenAI and llama.cpp
    /// share.
    static func request(
        _ fields: RequestFields, _ prompts: [AnswerRequest.Prompt], tokenLimit: Int?,
        _ call: GatewayCall
    ) throws(GatewayError) -> AnswerRequest {
        var request = try fields.request(
            model: try fields.string("model") ?? "", prompts, tokenLimit: tokenLimit,
            form: try form(fields), drawnSeed: call.drawnSeed)
        let limit = Limits.answersPerRequest
        let count = try fields.integer("n", in: 1...limit)
        request.answerCount = try fields.integer("n_cmpl", in: 1...limit) ?? count ?? 1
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
    static func chat(_ fields: RequestFields, _ call: GatewayCall) throws(GatewayError)
        -> GatewayAction
    {
        var (request, chat) = try chatRequest(fields, call)
        let details = try TokenDetails(fields, logprobCount: try likelihoodCount(fields), &request)
        let (isStream, includesUsage) = try stream(fields)
        let writer = OpenAIChatWriter(
            call, request, chat, details, isStream: isStream, includesUsage: includesUsage)
        return .answer(request, writer)
    }

    static func chatRequest(_ fields: RequestFields, _ call: GatewayCall) throws(GatewayError)
        -> (AnswerRequest, Chat)
    {
        var chat = try ChatMessages.read(fields)
        try ToolFields.read(fields, into: &chat)
        try fields.readTemplateSettings(into: &chat)
        try readReasoning(fields, into: &chat.variables)
        chat.continuesAnswer = try continuesAnswer(chat, fields)
        if !chat.continuesAnswer, try fields.bool("add_generation_prompt") == false {
            chat.variables.set(.bool(false), for: "add_generation_prompt")
        }
        let limit = try fields.tokenLimit("max_completion_tokens", least: 1)
        return (try request(fields, [.chat(chat)], tokenLimit: limit, call), chat)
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

    /// Converts an OpenAI request's settings for reasoning to chat template variables. Effort and
    /// verbosity are only hints to the model.
    static func readReasoning(_ fields: RequestFields, into variables: inout JSONObject)
        throws(GatewayError)
    {
        // Different services spell the reasoning switch differently.
        let type = try fields.object("thinking")?.string("type")
        let isOn = try fields.object("reasoning")?.bool("enabled") ?? type.map { $0 != "disabled" }
        if let isOn = try fields.bool("enable_thinking") ?? isOn {
            variables.add(.bool(isOn), for: "enable_thinking")
        }
        let flat = try fields.string("reasoning_effort")
        if let effort = try fields.object("reasoning")?.string("effort") ?? flat {
            variables.add(.string(effort), for: "reasoning_effort")
            // Some templates, such as Gemma 4's, have only a switch, which is off by default.
            if effort != "minimal" {
                variables.add(.bool(effort != "none"), for: "enable_thinking")
            }
        }
        if let verbosity = try fields.string("verbosity") {
            variables.add(.string(verbosity), for: "verbosity")
        }
    }
}

/// The text completions endpoint, which continues prompts without a chat template.
extension OpenAI {
    /// The default `max_tokens` for text completions in OpenAI's specification.
    private static let usualTokenCount = 16

    static func completions(_ fields: RequestFields, _ call: GatewayCall) throws(GatewayError)
        -> GatewayAction
    {
        let prompts = try withSuffix(prompts(fields), fields)
        // Zero tokens requests only the echo.
        let count = try fields.tokenLimit("max_tokens", least: 0) ?? usualTokenCount
        var request = try request(fields, prompts, tokenLimit: count, call)
        if let count = try fields.integer("best_of", in: 1 ... .max), count != request.answerCount {
            throw .unsupported("best_of", "request 'n' completions and choose one")
        }
        let echoes = try fields.bool("echo") ?? false
        let likelihoodCount = try fields.integer("logprobs", in: 0...Limits.likelihoodCount)
        let details = try TokenDetails(fields, logprobCount: likelihoodCount, &request)
        // Echoing token IDs needs their reports, which carry the text.
        let hasTokens = prompts.contains { if case .tokens = $0 { true } else { false } }
        if echoes, hasTokens || likelihoodCount != nil {
            request.wantsPromptLikelihoods = true
            request.likelihoodCount = request.likelihoodCount ?? 0
        }
        let (isStream, includesUsage) = try stream(fields)
        let writer = CompletionWriter(
            call, request, details, isStream: isStream, includesUsage: includesUsage,
            echoes: echoes)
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
    static func prompts(
        _ fields: RequestFields
    ) throws(GatewayError) -> [AnswerRequest.Prompt] {
        let value = try fields.required("prompt", fields["prompt"])
        if let text = value.string { return [.text(text)] }
        let wrong = fields.wrong(
            "prompt", "'prompt' must be a string, an array of token IDs, or an array of either.")
        guard let elements = value.array, !elements.isEmpty else { throw wrong }
        if let tokens = value.tokenIDs { return [.tokens(tokens)] }
        var prompts: [AnswerRequest.Prompt] = []
        for element in elements {
            if let text = element.string {
                prompts.append(.text(text))
            } else if let tokens = element.tokenIDs {
                prompts.append(.tokens(tokens))
            } else {
                throw wrong
            }
        }
        return prompts
    }
}
