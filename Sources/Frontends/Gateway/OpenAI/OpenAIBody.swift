import Chats
import JSON

/// The response envelope shared by OpenAI's chat and text completions: one JSON object, or a stream
/// of server-sent events.
struct OpenAIBody: Sendable {
    let isStream: Bool
    /// Whether a streamed OpenAI response ends with a chunk that reports token usage.
    let includesUsage: Bool
    /// The completion ID, such as `chatcmpl-…`. It is the same in every chunk.
    let id: String
    /// The `object` field of an OpenAI response, such as `chat.completion`.
    let object: String
    let secondsSince1970: Int
    /// The model that generates the response. Nil until generation begins.
    var model: ModelTraits?
    /// See `AnswerBeginning.variant`.
    var variant = ""
    /// The name by which the client asked for the model.
    var requestedName = ""
    var promptTokenCount = 0
    var cachedTokenCount = 0
    var answerTokenCount = 0
    var reasoningTokenCount = 0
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

    /// Serializes one chunk of a streamed OpenAI response as a server-sent event. `change` can add
    /// nonstandard fields.
    func chunk(_ choice: JSONLine, usage: JSONLine?, change: (inout JSONLine) -> Void) -> String {
        var line = heading
        line.add("choices", [choice])
        if includesUsage { line.add("usage", raw: usage?.text ?? "null") }
        change(&line)
        return event(line)
    }

    /// Marks a streamed OpenAI response as failed, and returns the server-sent event that reports
    /// the error.
    mutating func failure(_ error: GatewayError) -> String {
        hasFailed = true
        return "data: \(OpenAI.body(of: error))\n\n"
    }

    /// The last events of a streamed OpenAI response: token usage if requested, then `[DONE]`.
    /// Empty if the stream failed.
    var end: String {
        guard !hasFailed else { return "" }
        let last = "data: [DONE]\n\n"
        guard includesUsage else { return last }
        return event(whole([])) + last
    }

    /// The JSON body of a non-streaming OpenAI response, with its choices and token usage.
    func whole(_ choices: [JSONLine]) -> JSONLine {
        var usage = JSONLine()
        usage.add("prompt_tokens", promptTokenCount)
        usage.add("completion_tokens", answerTokenCount)
        usage.add("total_tokens", promptTokenCount + answerTokenCount)
        usage.add("prompt_tokens_details", raw: #"{"cached_tokens":\#(cachedTokenCount)}"#)
        usage.add(
            "completion_tokens_details", raw: #"{"reasoning_tokens":\#(reasoningTokenCount)}"#)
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
        line.add("model", model?.name ?? requestedName)
        // The same fingerprint, request and seed give the same output.
        let suffix = variant.isEmpty ? "" : "_" + variant
        line.add("system_fingerprint", "fp_" + (model?.digest.prefix(16) ?? "") + suffix)
        return line
    }

    private func event(_ line: JSONLine) -> String { "data: \(line.text)\n\n" }
}
