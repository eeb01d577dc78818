import Chats
import JSON
import Primitives

/// Serializes a response in Ollama's format: one JSON object, or a stream of newline-delimited
/// objects.
struct OllamaWriter: AnswerWriter {
    /// The Ollama endpoint that a response is for, which determines the JSON field that carries the
    /// generated text.
    enum Kind: Sendable {
        /// A response to Ollama's `/api/chat`, which carries the generated text in `message`.
        case chat
        /// A response to Ollama's `/api/generate`, which carries the generated text in `response`.
        case completion
    }

    let isStream: Bool
    private let kind: Kind
    private let chat: Chat?
    private let form: ResponseFormat
    private let identifier: String
    private let createdAt: String
    private var reader: AnswerReader?
    private var model: String
    private var promptTokenCount = 0
    private var thoughts = ""
    private var text = ""
    private var calls: [Call] = []
    /// The number of the response's tool calls that have been sent to the client.
    private var sentCallCount = 0
    /// The logprobs of generated tokens whose text has not been sent to the client yet.
    private var reports: [TokenReport] = []
    private var end: AnswerEnd?
    private var hasFailed = false

    /// A tool call that the model is generating: its name and the arguments so far.
    private struct Call: Sendable {
        var name: String
        var arguments = ""
    }

    /// Creates a writer for one response in Ollama's format. `chat` is nil for a raw prompt, whose
    /// output is not parsed for reasoning or tool calls.
    init(
        _ call: GatewayCall, _ chat: Chat?, _ request: AnswerRequest, _ kind: Kind, isStream: Bool
    ) {
        self.isStream = isStream
        form = request.form
        model = request.model
        self.kind = kind
        self.chat = chat
        identifier = call.identifier
        createdAt = UTCTime(unixSeconds: call.secondsSince1970).timestamp
    }

    var contentType: String { isStream ? "application/x-ndjson" : "application/json" }

    mutating func write(_ event: AnswerEvent) -> String {
        switch event {
        case .began(_, let beginning):
            reader = chat.map { AnswerReader($0, form, beginning) }
            model = beginning.model.name
            promptTokenCount = beginning.promptTokenCount
            return ""
        case .prompt, .repaired, .chain, .notice, .reading: return ""
        case .encoding(let progress):
            // This format has no comments.
            model = progress.model
            return isStream ? keepalive() : ""
        case .text(_, let new, let reports):
            self.reports += reports
            return add(reader?.read(new) ?? [.text(new)])
        case .ended(_, var end):
            let pieces = reader?.finish(&end) ?? []
            self.end = end
            return add(pieces)
        case .failed(let error):
            hasFailed = true
            return Ollama.body(of: error) + "\n"
        }
    }

    private mutating func add(_ pieces: [AnswerReader.Piece]) -> String {
        var (newThoughts, new) = ("", "")
        for piece in pieces {
            switch piece {
            case .thoughts(let text): newThoughts += text
            case .text(let text): new += text
            case .call(_, let name): calls.append(Call(name: name))
            case .arguments(let index, let text): calls[index].arguments += text
            }
        }
        thoughts += newThoughts
        text += new
        // The last tool call may be incomplete.
        let ready = takeCalls(before: calls.count - 1)
        guard isStream, !new.isEmpty || !newThoughts.isEmpty || !ready.isEmpty else { return "" }
        return line(newThoughts, text: new, calls: ready, isDone: false) + "\n"
    }

    mutating func keepalive() -> String { line(text: "", calls: [], isDone: false) + "\n" }

    mutating func finish() -> String {
        guard !hasFailed else { return "" }
        guard isStream else {
            sentCallCount = 0
            return line(
                thoughts, text: text, calls: takeCalls(before: calls.count), isDone: true)
        }
        let rest = takeCalls(before: calls.count)
        let last = rest.isEmpty ? "" : line(text: "", calls: rest, isDone: false) + "\n"
        return last + line(text: "", calls: [], isDone: true) + "\n"
    }

    /// Serializes the tool calls before index `end` that the client has not received yet, and marks
    /// them as sent. Calls with truncated arguments are omitted, and `done_reason` reports the
    /// truncation.
    private mutating func takeCalls(before end: Int) -> [JSONLine] {
        guard sentCallCount < end else { return [] }
        defer { sentCallCount = end }
        return (sentCallCount..<end).compactMap { index in
            guard JSONText.isObject(calls[index].arguments) else { return nil }
            var function = JSONLine()
            function.add("index", index)
            function.add("name", calls[index].name)
            function.add("arguments", raw: Self.onOneLine(calls[index].arguments))
            var line = JSONLine()
            line.add("id", "call_\(identifier)_\(index)")
            line.add("function", function)
            return line
        }
    }

    /// Removes the line breaks from valid JSON without changing its value, so that it fits on one
    /// line of a stream.
    private static func onOneLine(_ json: String) -> String {
        var line = ""
        for scalar in json.unicodeScalars {
            switch scalar {
            case "\n", "\r": break
            case "\u{85}": line += "\\u0085"
            case "\u{2028}": line += "\\u2028"
            case "\u{2029}": line += "\\u2029"
            default: line.unicodeScalars.append(scalar)
            }
        }
        return line
    }

    private mutating func line(
        _ thoughts: String = "", text: String, calls: [JSONLine], isDone: Bool
    ) -> String {
        var line = Self.line(
            kind, model: model, createdAt: createdAt, thoughts, text: text, calls: calls)
        if !reports.isEmpty {
            line.add("logprobs", reports.map(OpenAI.chatReport))
            reports = []
        }
        line.add("done", isDone)
        if isDone, let end { addEnd(end, to: &line) }
        return line.text
    }

    /// Builds the fields that every JSON line of an Ollama response starts with: the model, the
    /// timestamp and the generated output.
    static func line(
        _ kind: Kind, model: String, createdAt: String, _ thoughts: String = "", text: String,
        calls: [JSONLine] = []
    ) -> JSONLine {
        var line = JSONLine()
        line.add("model", model)
        line.add("created_at", createdAt)
        switch kind {
        case .completion:
            line.add("response", text)
            if !thoughts.isEmpty { line.add("thinking", thoughts) }
        case .chat:
            var message = JSONLine()
            message.add("role", "assistant")
            message.add("content", text)
            if !thoughts.isEmpty { message.add("thinking", thoughts) }
            if !calls.isEmpty { message.add("tool_calls", calls) }
            line.add("message", message)
        }
        return line
    }

    /// Adds the finish reason, token counts and durations to the last line of an Ollama response.
    /// Durations are in nanoseconds and at least 1, because clients divide by them.
    private func addEnd(_ end: AnswerEnd, to line: inout JSONLine) {
        let load = Int(end.loadMicroseconds) * 1_000
        let prompt = max(1, Int(end.firstTokenMicroseconds) * 1_000 - load)
        let answer = max(1, Int(end.decodeMicroseconds) * 1_000)
        line.add("done_reason", end.isTruncated ? "length" : "stop")
        line.addVerification(of: [end])
        line.add("total_duration", load + prompt + answer)
        line.add("load_duration", load)
        line.add("prompt_eval_count", promptTokenCount)
        line.add("prompt_eval_cached_count", end.cachedTokenCount)
        line.add("prompt_eval_duration", prompt)
        line.add("eval_count", end.tokenCount)
        line.add("eval_duration", answer)
    }
}
