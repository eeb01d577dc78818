import Chats
import JSON

/// Serializes chat responses as a `chat.completion` or a stream of `chat.completion.chunk` objects.
struct OpenAIChatWriter: AnswerWriter {
    private var body: OpenAIBody
    private let chat: Chat
    private let form: ResponseFormat
    private let identifier: String
    private var details: TokenDetails
    private var answers: [Answer]
    private var seed: UInt64?

    /// The output accumulated for one choice, that is, one of the `n` responses of a chat
    /// completion.
    private struct Answer: Sendable {
        var reader: AnswerReader?
        /// The model's reasoning so far. Like the response's text and tool arguments, it is
        /// collected only for a non-streaming response.
        var thoughts = ""
        var text = ""
        var calls: [(name: String, arguments: String)] = []
        /// The logprobs of generated tokens whose text has not been sent to the client yet.
        var reports: [TokenReport] = []
        var end: AnswerEnd?
        var wasRepaired = false
    }

    init(
        _ call: GatewayCall, _ request: AnswerRequest, _ chat: Chat, _ details: TokenDetails,
        isStream: Bool, includesUsage: Bool
    ) {
        body = OpenAIBody(
            call, idPrefix: "chatcmpl-",
            object: isStream ? "chat.completion.chunk" : "chat.completion", isStream: isStream,
            includesUsage: includesUsage)
        body.requestedName = request.model
        self.chat = chat
        form = request.form
        identifier = call.identifier
        self.details = details
        answers = Array(repeating: Answer(), count: request.answerCount)
    }

    var isStream: Bool { body.isStream }
    var contentType: String { body.contentType }

    mutating func write(_ event: AnswerEvent) -> String {
        details.note(event)
        switch event {
        case .began(let answer, let beginning): return begin(answer, beginning)
        case .prompt, .chain, .notice, .reading: return ""
        case .encoding(let progress): return isStream ? progress.comment : ""
        case .text(let answer, let text, let reports):
            answers[answer].reports += details.logprobs(reports)
            let pieces = answers[answer].reader?.read(text) ?? []
            return write(pieces, of: answer)
        case .repaired(let answer):
            answers[answer].wasRepaired = true
            return ""
        case .ended(let answer, var end):
            let pieces = answers[answer].reader?.finish(&end) ?? []
            answers[answer].end = end
            body.answerTokenCount += end.tokenCount
            body.reasoningTokenCount += end.reasoningTokenCount
            if answer == 0 { body.cachedTokenCount = end.cachedTokenCount }
            let rest = write(pieces, of: answer)
            return isStream ? rest + lastChunk(of: answer) : ""
        case .failed(let error): return body.failure(error)
        }
    }

    mutating func keepalive() -> String {
        guard let answer = answers.firstIndex(where: { $0.end == nil }) else { return "" }
        return chunk(answer, delta(.text(""), of: answer))
    }

    mutating func finish() -> String { isStream ? body.end : whole }

    private mutating func begin(_ answer: Int, _ beginning: AnswerBeginning) -> String {
        (body.model, body.variant) = (beginning.model, beginning.variant)
        body.promptTokenCount = beginning.promptTokenCount
        answers[answer].reader = AnswerReader(chat, form, beginning)
        if answer == 0 { seed = beginning.seed }
        guard isStream else { return "" }
        var delta = JSONLine()
        delta.add("role", "assistant")
        delta.add("content", "")
        var prompt = details
        return chunk(answer, delta) { line in
            line.add("seed", raw: "\(beginning.seed)")
            prompt.addPrompt(of: answer, to: &line)
        }
    }

    // MARK: the stream

    private mutating func write(_ pieces: [AnswerReader.Piece], of answer: Int) -> String {
        var result = ""
        for piece in pieces {
            switch piece {
            case .thoughts(let text) where !isStream: answers[answer].thoughts += text
            case .text(let text) where !isStream: answers[answer].text += text
            case .arguments(let index, let text) where !isStream:
                answers[answer].calls[index].arguments += text
            case .call(_, let name): answers[answer].calls.append((name, ""))
            case .thoughts, .text, .arguments: break
            }
            if isStream { result += chunk(answer, delta(piece, of: answer)) }
        }
        return result
    }

    private func delta(_ piece: AnswerReader.Piece, of answer: Int) -> JSONLine {
        var delta = JSONLine()
        var call = JSONLine()
        var function = JSONLine()
        switch piece {
        case .thoughts(let text):
            delta.add("reasoning_content", text)
            return delta
        case .text(let text):
            delta.add("content", text)
            return delta
        case .call(let index, let name):
            call.add("index", index)
            call.add("id", id(ofCall: index, of: answer))
            call.add("type", "function")
            function.add("name", name)
            function.add("arguments", "")
        case .arguments(let index, let text):
            call.add("index", index)
            function.add("arguments", text)
        }
        call.add("function", function)
        delta.add("tool_calls", [call])
        return delta
    }

    /// Serializes one `chat.completion.chunk` event of a streamed response. `change` can add
    /// nonstandard fields.
    private mutating func chunk(
        _ answer: Int, _ delta: JSONLine, reason: String? = nil,
        change: (inout JSONLine) -> Void = { _ in }
    ) -> String {
        var choice = JSONLine()
        choice.add("index", answer)
        choice.add("delta", delta)
        choice.add("logprobs", raw: takeReports(of: answer))
        choice.add("finish_reason", raw: reason.map(JSONText.quoted) ?? "null")
        details.addIDs(of: answer, to: &choice)
        return body.chunk(choice, usage: details.usage(of: answer), change: change)
    }

    private mutating func lastChunk(of answer: Int) -> String {
        let wasRepaired = answers[answer].wasRepaired
        let computers = answers[answer].end?.computers ?? []
        let drafts = answers[answer].end?.drafts
        let end = answers[answer].end
        return chunk(answer, JSONLine(), reason: reason(of: answers[answer])) { line in
            if wasRepaired { line.add("mended", true) }
            line.addVerification(of: [end])
            if !computers.isEmpty { line.add("computed_by", computers) }
            if let drafts { line.add("speculation", drafts.object) }
        }
    }

    // MARK: both forms

    private func id(ofCall index: Int, of answer: Int) -> String {
        "call_\(identifier)_\(answer)_\(index)"
    }

    private func reason(of answer: Answer) -> String {
        answer.end?.isTruncated ?? true ? "length" : answer.calls.isEmpty ? "stop" : "tool_calls"
    }

    /// Serializes and clears a chat response's unsent logprobs. Returns JSON `null` if there are
    /// none or the client requested none.
    private mutating func takeReports(of answer: Int) -> String {
        guard !answers[answer].reports.isEmpty else { return "null" }
        defer { answers[answer].reports = [] }
        var line = JSONLine()
        line.add(
            "content",
            answers[answer].reports.map { OpenAI.chatReport($0, byID: details.namesByID) })
        line.add("refusal", raw: "null")
        return line.text
    }

    // MARK: the whole body

    private var whole: String {
        var copy = self
        var choices: [JSONLine] = []
        for index in answers.indices {
            var choice = JSONLine()
            choice.add("index", index)
            choice.add("message", message(index))
            choice.add("logprobs", raw: copy.takeReports(of: index))
            choice.add("finish_reason", reason(of: answers[index]))
            copy.details.addIDs(of: index, to: &choice)
            choices.append(choice)
        }
        var line = body.whole(choices)
        if let seed { line.add("seed", raw: "\(seed)") }
        copy.details.addPrompt(of: 0, to: &line)
        if answers.contains(where: \.wasRepaired) { line.add("mended", true) }
        line.addVerification(of: answers.map(\.end))
        return line.text
    }

    private func message(_ index: Int) -> JSONLine {
        let answer = answers[index]
        var message = JSONLine()
        message.add("role", "assistant")
        let isCallAlone = answer.text.isEmpty && !answer.calls.isEmpty
        message.add("content", raw: isCallAlone ? "null" : JSONText.quoted(answer.text))
        message.add("refusal", raw: "null")
        if !answer.thoughts.isEmpty { message.add("reasoning_content", answer.thoughts) }
        guard !answer.calls.isEmpty else { return message }
        let calls = answer.calls.enumerated().map { position, call in
            var function = JSONLine()
            function.add("name", call.name)
            function.add("arguments", call.arguments)
            var line = JSONLine()
            line.add("id", id(ofCall: position, of: index))
            line.add("type", "function")
            line.add("function", function)
            return line
        }
        message.add("tool_calls", calls)
        return message
    }
}
