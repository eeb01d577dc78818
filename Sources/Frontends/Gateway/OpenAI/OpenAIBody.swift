import JSON

/// The body of a chat's or a completion's answer: one object, or a stream of events.
struct OpenAIBody: Sendable {
    let isStream: Bool
    /// Whether a stream tells its usage at the end.
    let includesUsage: Bool
    /// The same throughout a stream, such as `chatcmpl-…`.
    let id: String
    /// Such as `chat.completion`.
    let object: String
    let secondsSince1970: Int
    /// Known when the answer begins.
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

    /// An event of a stream; `change` may add members of our own.
    func chunk(_ choice: JSONLine, change: (inout JSONLine) -> Void = { _ in }) -> String {
        var line = heading
        line.add("choices", [choice])
        if includesUsage { line.add("usage", raw: "null") }
        change(&line)
        return event(line)
    }

    /// The last event of a stream that breaks off.
    mutating func failure(_ error: GatewayError) -> String {
        hasFailed = true
        return "data: \(OpenAI.body(of: error))\n\n"
    }

    /// What ends a stream; nothing where it broke off, since that isn't done.
    var end: String {
        guard !hasFailed else { return "" }
        let last = "data: [DONE]\n\n"
        guard includesUsage else { return last }
        return event(whole([])) + last
    }

    /// The whole body.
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
        // The same digest gives the same answer to the same seed.
        line.add("system_fingerprint", "fp_" + (model?.digest.prefix(16) ?? ""))
        return line
    }

    private func event(_ line: JSONLine) -> String { "data: \(line.text)\n\n" }
}
