import JSON

/// The response envelope shared by chat and text completions: one JSON object, or a stream of
/// server-sent events.
struct OpenAIBody: Sendable {
    let isStream: Bool
    /// Whether a stream ends with a usage chunk.
    let includesUsage: Bool
    /// The completion ID, such as `chatcmpl-…`. It is the same in every chunk.
    let id: String
    /// The object type, such as `chat.completion`.
    let object: String
    let secondsSince1970: Int
    /// The model, set when the response begins.
    var model: ModelTraits?
    var promptTokenCount = 0
    var answerTokenCount = 0
    private var hasFailed = false

    init(
        _ call: GatewayCall, idPrefix: String, object: String, isStream: Bool, includesUsage: Bool
    ) {
        self.isStream = isStream
        self.includesUsage = includesUsage
        id = idPrefix + call.identifier
        self.object = object
        secondsSince1970 = call.secondsSince1970
    }

    var contentType: String {
        isStream ? "text/event-stream; charset=utf-8" : "application/json"
    }

    /// Serializes one stream chunk. `change` can add nonstandard fields.
    func chunk(_ choice: JSONLine, change: (inout JSONLine) -> Void = { _ in }) -> String {
        var line = heading
        line.add("choices", [choice])
        if includesUsage { line.add("usage", raw: "null") }
        change(&line)
        return event(line)
    }

    /// The final event of a failed stream.
    mutating func failure(_ error: GatewayError) -> String {
        hasFailed = true
        return "data: \(OpenAI.body(of: error))\n\n"
    }

    /// The stream's terminator. A failed stream has none, because it is not done.
    var end: String {
        guard !hasFailed else { return "" }
        let last = "data: [DONE]\n\n"
        guard includesUsage else { return last }
        return event(whole([])) + last
    }

    /// The body of a non-streaming response.
    func whole(_ choices: [JSONLine]) -> JSONLine {
        var usage = JSONLine()
        usage.add("prompt_tokens", promptTokenCount)
        usage.add("completion_tokens", answerTokenCount)
        usage.add("total_tokens", promptTokenCount + answerTokenCount)
        var line = heading
        line.add("choices", choices)
        line.add("usage", usage)
        return line
    }

    private var heading: JSONLine {
        var line = JSONLine()
        line.add("id", id)
        line.add("object", object)
        line.add("created", secondsSince1970)
        line.add("model", model?.name ?? "")
        // The same digest and seed give the same output.
        line.add("system_fingerprint", "fp_" + (model?.digest.prefix(16) ?? ""))
        return line
    }

    private func event(_ line: JSONLine) -> String { "data: \(line.text)\n\n" }
}
