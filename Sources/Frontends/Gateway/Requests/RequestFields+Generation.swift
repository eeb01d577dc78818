import Chats
import JSON
import Primitives
import Transformers

/// The fields that every API for generating text has, under the same names.
extension RequestFields {
    /// Builds a generation request.
    ///
    /// - Parameter form: The response format in the API's own terms.
    func request(
        model: String, _ prompts: [AnswerRequest.Prompt], tokenLimit: Int?, form: ResponseFormat,
        drawnSeed: UInt64
    ) throws(GatewayError) -> AnswerRequest {
        let (overrides, biases) = (try samplingOverrides(), try logitBiases())
        let seed = try seed() ?? Self.readableSeed(drawnSeed)
        var request: AnswerRequest
        do throws(GenerationError) {
            let settings = try overrides.settings(
                advised: SamplingOverrides(), biases: biases, seed: seed)
            request = AnswerRequest(model: model, prompts: prompts, sampling: settings)
        } catch {
            throw GatewayError(.invalidRequest, "\(error)")
        }
        (request.overrides, request.maximumTokenCount) = (overrides, tokenLimit)
        request.form = try responseFormat(beside: form)
        request.activations = try format("activations", "\"f32\", \"bf16\" or \"q8\"") {
            ActivationFormat(name: $0)
        }
        request.kvCache = try format("kv_cache", "\"f16\" or \"q8\"") { CacheFormat(name: $0) }
        request.reasoningTokenCount = try reasoningBudget(for: prompts)
        request.wantsRecord = try bool("record") ?? false
        request.addsSpecialTokens = try bool("add_special_tokens")
        request.showsSpecialTokens = try bool("skip_special_tokens") == false
        try readEnding(into: &request)
        return request
    }

    /// Parses the limit on generated tokens. Of several fields, the API's own counts.
    func tokenLimit(_ own: String, least: Int) throws(GatewayError) -> Int? {
        try first(of: [own, "max_completion_tokens", "max_tokens", "n_predict"]) {
            name throws(GatewayError) in try ceiling(name, least: least)
        }
    }

    private func readEnding(into request: inout AnswerRequest) throws(GatewayError) {
        if isOn("ignore_eos") { request.ignoresEnd = try bool("ignore_eos") == true }
        // The model's own stop tokens need places too: in an order, and among the biases.
        let room = Limits.requestedStopTokenCount
        if isOn("stop_token_ids") {
            request.stopIDs = try tokenIDs("stop_token_ids", limit: room) ?? []
        }
        guard !request.ignoresEnd || request.sampling.biases.count <= Limits.logitBiasCount - room
        else {
            throw wrong(
                "logit_bias",
                "With 'ignore_eos', 'logit_bias' can have \(Limits.logitBiasCount - room) tokens.")
        }
        let least = request.overrides.extras.minimumTokenCount
        if let most = request.maximumTokenCount, least > most {
            throw wrong(
                "min_tokens", "'min_tokens' is \(least), but the response may have only \(most).")
        }
    }

    /// Parses the limit on reasoning tokens, under its names in the APIs of Anthropic, OpenRouter,
    /// vLLM, llama.cpp and Qwen.
    private func reasoningBudget(for prompts: [AnswerRequest.Prompt]) throws(GatewayError) -> Int? {
        var places: [(fields: RequestFields?, name: String)] = [
            (try? object("thinking"), "budget_tokens"), (try? object("reasoning"), "max_tokens"),
        ]
        places += [
            "thinking_token_budget", "thinking_budget_tokens", "thinking_budget",
            "reasoning_budget_tokens",
        ].map { (self, $0) }
        for case (let fields?, let name) in places {
            guard let count = try fields.ceiling(name, least: 0) else { continue }
            if case .chat = prompts.first { return count }
            guard count > 0 else { continue }
            throw .unsupported(fields.fullName(name), "only a chat has reasoning")
        }
        return nil
    }

    private func format<Format>(_ name: String, _ names: String, _ named: (String) -> Format?)
        throws(GatewayError) -> Format?
    {
        guard let value = self[name] else { return nil }
        if let format = value.string.flatMap(named) { return format }
        throw GatewayError(.invalidRequest, "'\(name)' must be \(names).", parameter: name)
    }

    /// Parses a request's 64-bit sampling seed. A string is accepted too, because JSON parsers
    /// can't represent integers from 2^63 up. -1 means no seed, as in llama.cpp and Ollama.
    private func seed() throws(GatewayError) -> UInt64? {
        guard let value = self["seed"], value.integer != -1 else { return nil }
        if let text = value.string, let seed = UInt64(text) { return seed }
        if let number = value.integer { return UInt64(bitPattern: Int64(number)) }
        throw wrong(
            "seed", "'seed' must be an integer. Send values of 2^63 and above as strings.")
    }

    /// Truncates a seed to 53 bits, so that clients whose numbers are all Float64 can send it back
    /// unchanged.
    private static func readableSeed(_ seed: UInt64) -> UInt64 { seed >> 11 }

    /// Reads what a chat in any API says about its template's variables and its reasoning.
    func readTemplateSettings(into chat: inout Chat) throws(GatewayError) {
        chat.variables = try object("chat_template_kwargs")?.object ?? JSONObject()
        let reasoning = try? object("reasoning")
        let flags = [try bool("include_reasoning"), try reasoning?.bool("exclude").map(!)]
        chat.showsThoughts = !flags.contains(false)
        let context = try reasoning?.string("context")
        chat.keepsThoughts = context.flatMap { ["all_turns": true, "current_turn": false][$0] }
    }
}
