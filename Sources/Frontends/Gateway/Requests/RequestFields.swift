import Chats
import JSON
import Primitives
import Transformers

/// Typed access to the fields of a JSON request. Null counts as absent. A wrong type or an
/// out-of-range value throws an error that names the field.
struct RequestFields {
    let object: JSONObject
    /// The path of this JSON object within the request, such as `messages[0].`, which prefixes
    /// field names in error messages.
    private let prefix: String

    init(_ body: [UInt8]) throws(GatewayError) {
        let json: JSONValue
        do throws(JSONError) {
            json = try JSONValue(parsingRequest: body)
        } catch {
            throw GatewayError(.invalidRequest, "The request body is not valid JSON: \(error)")
        }
        try self.init(json, named: "")
    }

    init(_ value: JSONValue, named name: String) throws(GatewayError) {
        guard let object = value.object else {
            let subject = name.isEmpty ? "The request" : "'\(name)'"
            throw GatewayError(
                .invalidRequest, "\(subject) must be an object, not \(value.kind).",
                parameter: name.isEmpty ? nil : name)
        }
        self.object = object
        prefix = name.isEmpty ? "" : name + "."
    }

    subscript(_ name: String) -> JSONValue? {
        guard let value = object[name], value != .null else { return nil }
        return value
    }

    func string(_ name: String) throws(GatewayError) -> String? {
        try read(name, "a string") { $0.string }
    }

    func bool(_ name: String) throws(GatewayError) -> Bool? {
        try read(name, "true or false") { $0.bool }
    }

    func array(_ name: String) throws(GatewayError) -> [JSONValue]? {
        try read(name, "an array") { $0.array }
    }

    func object(_ name: String) throws(GatewayError) -> RequestFields? {
        guard let value = self[name] else { return nil }
        return try RequestFields(value, named: prefix + name)
    }

    /// Reads a request field that is an array of objects. Errors name the element, such as
    /// `messages[2].role`.
    func objects(_ name: String) throws(GatewayError) -> [RequestFields]? {
        guard let values = try array(name) else { return nil }
        var objects: [RequestFields] = []
        for (index, value) in values.enumerated() {
            objects.append(try RequestFields(value, named: "\(prefix)\(name)[\(index)]"))
        }
        return objects
    }

    /// Reads a request field that lists chat messages or conversation items, enforcing the limit on
    /// their number.
    func messages(_ name: String) throws(GatewayError) -> [RequestFields]? {
        guard try array(name)?.count ?? 0 <= Limits.messageCount else {
            throw wrong(name, "'\(name)' can have at most \(Limits.messageCount) messages.")
        }
        return try objects(name)
    }

    /// The index of a chat's latest message, before which its history lies. System messages and a
    /// partial response at the end don't count.
    static func latestIndex(in messages: [RequestFields]) -> Int {
        let roles = messages.map { $0["role"]?.string ?? "" }
        let spoken = roles.indices.filter { !["system", "developer"].contains(roles[$0]) }
        let isPrefilled = spoken.count > 1 && spoken.last.map { roles[$0] } == "assistant"
        return spoken.dropLast(isPrefilled ? 1 : 0).last ?? 0
    }

    func integer(_ name: String, in range: ClosedRange<Int>) throws(GatewayError) -> Int? {
        let wanted =
            switch (range.lowerBound, range.upperBound) {
            case (.min, .max): ""
            case (let least, .max): ", \(least) or more"
            case (let least, let most): " from \(least) to \(most)"
            }
        return try read(name, "an integer" + wanted) { value in
            value.integer.flatMap { range.contains($0) ? $0 : nil }
        }
    }

    func number(_ name: String, in range: ClosedRange<Float>) throws(GatewayError) -> Float? {
        try read(name, "a number from \(range.lowerBound) to \(range.upperBound)") { value in
            value.number.flatMap { range.contains(Float($0)) ? Float($0) : nil }
        }
    }

    /// Unwraps the value of a required request field, or throws an error that says the field is
    /// missing.
    func required<Value>(_ name: String, _ value: Value?) throws(GatewayError) -> Value {
        guard let value else { throw wrong(name, "'\(fullName(name))' is missing.") }
        return value
    }

    /// A field's full path within the JSON request, such as `messages[2].role`, for error messages.
    func fullName(_ name: String) -> String { prefix + name }

    /// An invalid-request error about the field `name`.
    func wrong(_ name: String, _ sentence: String) -> GatewayError {
        GatewayError(.invalidRequest, sentence, parameter: prefix + name)
    }

    private func read<Value>(
        _ name: String, _ wanted: String, _ convert: (JSONValue) -> Value?
    ) throws(GatewayError) -> Value? {
        guard let value = self[name] else { return nil }
        guard let converted = convert(value) else {
            throw wrong(name, "'\(prefix)\(name)' must be \(wanted), not \(value.kind).")
        }
        return converted
    }
}

/// Parsing of the request fields that have the same name in several APIs, such as sampling
/// settings.
extension RequestFields {
    /// Builds a generation request from the client's sampling settings, seed and activation format.
    func request(
        model: String, _ prompts: [AnswerRequest.Prompt], drawnSeed: UInt64
    ) throws(GatewayError) -> AnswerRequest {
        try OtherServersFields.refuse(in: self)
        let (overrides, format, cache) = (try samplingOverrides(), try activations(), try kvCache())
        let (seed, biases) = (try seed() ?? Self.readableSeed(drawnSeed), try logitBiases())
        let (budget, wantsRecord) = (try reasoningBudget(for: prompts), try bool("record"))
        do throws(GenerationError) {
            let settings = try overrides.settings(
                advised: SamplingOverrides(), biases: biases, seed: seed)
            var request = AnswerRequest(model: model, prompts: prompts, sampling: settings)
            request.overrides = overrides
            (request.activations, request.kvCache) = (format, cache)
            (request.reasoningTokenCount, request.wantsRecord) = (budget, wantsRecord ?? false)
            return request
        } catch {
            throw GatewayError(.invalidRequest, "\(error)")
        }
    }

    /// Parses the limit on reasoning tokens, under its names in the APIs of Anthropic, OpenRouter,
    /// vLLM, llama.cpp and Qwen.
    private func reasoningBudget(for prompts: [AnswerRequest.Prompt]) throws(GatewayError) -> Int? {
        var places: [(fields: RequestFields?, name: String)] = [
            (try? object("thinking"), "budget_tokens"), (try? object("reasoning"), "max_tokens"),
        ]
        places += ["thinking_token_budget", "thinking_budget_tokens", "thinking_budget"].map {
            (self, $0)
        }
        for case (let fields?, let name) in places {
            guard let count = try fields.ceiling(name, least: 0) else { continue }
            if case .chat = prompts.first { return count }
            guard count > 0 else { continue }
            throw .unsupported(fields.fullName(name), "only a chat has reasoning")
        }
        return nil
    }

    private func samplingOverrides() throws(GatewayError) -> SamplingOverrides {
        let limit = SamplingSettings.penaltyMaximum
        var overrides = SamplingOverrides()
        overrides.temperature = try number(
            "temperature", in: 0...SamplingSettings.temperatureMaximum)
        // 0 keeps only the top token, and so does any sufficiently small positive value.
        overrides.topP = try number("top_p", in: 0...1).map { max($0, .leastNormalMagnitude) }
        // Some servers take -1 for "all".
        overrides.topK = try integer("top_k", in: -1 ... .max).map { max(0, $0) }
        overrides.minP = try number("min_p", in: 0...1)
        let repeatPenalty = try number("repeat_penalty", in: 0.01...limit)
        overrides.repetitionPenalty =
            try number("repetition_penalty", in: 0.01...limit) ?? repeatPenalty
        overrides.frequencyPenalty = try number("frequency_penalty", in: -limit...limit)
        overrides.presencePenalty = try number("presence_penalty", in: -limit...limit)
        return overrides
    }

    private func kvCache() throws(GatewayError) -> CacheFormat? {
        guard let value = self["kv_cache"] else { return nil }
        if let format = value.string.flatMap(CacheFormat.init(name:)) { return format }
        throw GatewayError(
            .invalidRequest, "'kv_cache' must be \"f16\" or \"q8\".", parameter: "kv_cache")
    }

    /// Parses a request's `activations` field: the number format (f32, bf16 or q8) in which
    /// activations travel between nodes.
    private func activations() throws(GatewayError) -> ActivationFormat? {
        guard let value = self["activations"] else { return nil }
        if let format = value.string.flatMap(ActivationFormat.init(name:)) { return format }
        throw GatewayError(
            .invalidRequest, "'activations' must be \"f32\", \"bf16\" or \"q8\".",
            parameter: "activations")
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

    /// Parses `logit_bias`, whose keys are token IDs as strings.
    private func logitBiases() throws(GatewayError) -> [SamplingSettings.Bias] {
        guard let fields = try object("logit_bias") else { return [] }
        var biases: [SamplingSettings.Bias] = []
        for name in fields.object.keys {
            guard let id = Int(name), id >= 0 else {
                throw wrong(
                    "logit_bias", "'logit_bias' has the key '\(name)', which is not a token ID.")
            }
            guard let value = try fields.number(name, in: -100...100) else { continue }
            biases.append(SamplingSettings.Bias(id: id, value: value))
        }
        return biases
    }

    /// Parses a request's stop strings, given as one string or an array. Empty strings are dropped.
    func stopStrings(_ name: String) throws(GatewayError) -> [String] {
        guard let value = self[name] else { return [] }
        let texts = (value.array ?? [value]).map(\.string)
        let stops = texts.compactMap { $0 }.filter { !$0.isEmpty }
        guard !texts.contains(nil), stops.count <= Limits.stopStringCount,
            stops.allSatisfy({ $0.utf8.count <= Limits.stopStringByteCount })
        else {
            throw wrong(
                name,
                "'\(fullName(name))' must be a string or an array of up to "
                    + "\(Limits.stopStringCount) strings, each at most "
                    + "\(Limits.stopStringByteCount) bytes long.")
        }
        return stops
    }

    /// Parses a limit on generated tokens, such as `max_tokens`. Returns nil for -1, which some
    /// clients send for "no limit".
    func ceiling(_ name: String, least: Int = 1) throws(GatewayError) -> Int? {
        if self[name]?.integer == -1 { return nil }
        return try integer(name, in: least ... .max)
    }
}

extension RequestFields {
    /// The variables that a request in any API passes to the chat template.
    func templateVariables() throws(GatewayError) -> JSONObject {
        try object("chat_template_kwargs")?.object ?? JSONObject()
    }
}
