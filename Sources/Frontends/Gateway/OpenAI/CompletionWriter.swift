import Chats
import JSON

/// Serializes responses for OpenAI's text completions endpoint. The whole body and the stream's
/// chunks are both `text_completion` objects.
struct CompletionWriter: AnswerWriter {
    private var body: OpenAIBody
    private let echoes: Bool
    /// False if the client only wants its prompt echoed, with no generated text.
    private let hasAnswer: Bool
    private var details: TokenDetails
    private let prompts: [AnswerRequest.Prompt]
    private let answersPerPrompt: Int
    /// Whether echoing the prompt (OpenAI's `echo` option) must wait until the logprobs of the
    /// prompt's tokens have been computed.
    private let waitsForPrompt: Bool
    private var answers: [Answer]

    /// The text and logprobs of one completion that have not been sent to the client yet.
    private struct Answer: Sendable {
        var text = ""
        var likelihoods = CompletionLogprobs()
        var end: AnswerEnd?
    }

    /// Creates a writer for the response to an OpenAI text completion request.
    init(
        _ call: GatewayCall, _ request: AnswerRequest, _ details: TokenDetails, isStream: Bool,
        includesUsage: Bool, echoes: Bool
    ) {
        body = OpenAIBody(
            call, idPrefix: "cmpl-", object: "text_completion", isStream: isStream,
            includesUsage: includesUsage)
        body.requestedName = request.model
        self.echoes = echoes
        (hasAnswer, self.details) = (request.maximumTokenCount != 0, details)
        prompts = request.prompts
        answersPerPrompt = request.answerCount
        answers = Array(repeating: Answer(), count: prompts.count * answersPerPrompt)
        waitsForPrompt = request.wantsPromptLikelihoods
    }

    private var hasLikelihoods: Bool { details.logprobCount != nil }
    var isStream: Bool { body.isStream }
    var contentType: String { body.contentType }

    mutating func write(_ event: AnswerEvent) -> String {
        details.note(event)
        switch event {
        case .began(let answer, let beginning):
            (body.model, body.variant) = (beginning.model, beginning.variant)
            if answer % answersPerPrompt == 0 {
                body.promptTokenCount += beginning.promptTokenCount
            }
            guard echoes, !waitsForPrompt else { return "" }
            return add(promptText(of: answer), [], to: answer)
        case .prompt(let answer, let reports):
            guard echoes else { return "" }
            let bytes = reports.flatMap(\.chosen.bytes)
            let text = promptText(of: answer) ?? String(decoding: bytes, as: UTF8.self)
            return add(text, reports, to: answer)
        case .text(let answer, let text, let reports):
            return hasAnswer ? add(text, reports, to: answer) : ""
        case .repaired, .chain, .notice, .encoding, .reading: return ""
        case .ended(let answer, let end):
            answers[answer].end = end
            if hasAnswer { body.answerTokenCount += end.tokenCount }
            if answer % answersPerPrompt == 0 { body.cachedTokenCount += end.cachedTokenCount }
            return isStream ? chunk(answer, reason: reason(of: answer)) : ""
        case .failed(let error): return body.failure(error)
        }
    }

    mutating func keepalive() -> String {
        answers.firstIndex { $0.end == nil }.map { chunk($0) } ?? ""
    }

    mutating func finish() -> String {
        guard !isStream else { return body.end }
        let choices = answers.indices.map { choice($0, reason: reason(of: $0)) }
        var line = body.whole(choices)
        line.addVerification(of: answers.map(\.end))
        return line.text
    }

    /// The prompt's text, or nil if the prompt was sent as token IDs.
    private func promptText(of answer: Int) -> String? {
        if case .text(let text) = prompts[answer / answersPerPrompt] { text } else { nil }
    }

    private mutating func add(
        _ text: String?, _ reports: [TokenReport], to answer: Int
    ) -> String {
        answers[answer].text += text ?? ""
        answers[answer].likelihoods.add(details.logprobs(reports), byID: details.namesByID)
        let isEmpty = answers[answer].text.isEmpty
        guard isStream, !isEmpty || hasLikelihoods && !reports.isEmpty else { return "" }
        return chunk(answer)
    }

    private mutating func chunk(_ answer: Int, reason: String? = nil) -> String {
        defer {
            answers[answer].text = ""
            answers[answer].likelihoods.removeAll()
        }
        let choice = choice(answer, reason: reason)
        return body.chunk(choice, usage: details.usage(of: answer)) {
            $0.addVerification(of: [answers[answer].end])
        }
    }

    private mutating func choice(_ answer: Int, reason: String?) -> JSONLine {
        var choice = JSONLine()
        choice.add("text", answers[answer].text)
        choice.add("index", answer)
        let likelihoods = answers[answer].likelihoods
        choice.add("logprobs", raw: hasLikelihoods ? likelihoods.line.text : "null")
        choice.add("finish_reason", raw: reason.map(JSONText.quoted) ?? "null")
        details.addIDs(of: answer, to: &choice)
        details.addPrompt(of: answer, to: &choice)
        return choice
    }

    private func reason(of answer: Int) -> String {
        switch answers[answer].end?.reason {
        case .length, nil: "length"
        case .stop, .stopString: hasAnswer ? "stop" : "length"
        }
    }
}

/// A completion's `logprobs` object: four parallel lists with one element per token.
struct CompletionLogprobs: Sendable {
    private var tokens: [String] = []
    private var own: [String] = []
    private var best: [String] = []
    private var offsets: [Int] = []
    /// The character offset of the next token in a completion's text, reported in `text_offset`.
    private var offset = 0

    mutating func add(_ reports: [TokenReport], byID: Bool) {
        for report in reports {
            tokens.append(OpenAI.name(of: report.chosen, byID: byID))
            own.append(OpenAI.number(report.chosen.logProbability))
            best.append(Self.best(report, byID: byID))
            offsets.append(offset)
            offset += report.chosen.bytes.filter { $0 & 0xC0 != 0x80 }.count
        }
    }

    /// Discards the logprobs that have been sent in a stream chunk, but keeps the running text
    /// offset.
    mutating func removeAll() {
        (tokens, own, best, offsets) = ([], [], [], [])
    }

    /// Serializes one position's most likely tokens for `top_logprobs`. The sampled token is always
    /// included, because clients compare it with the others.
    private static func best(_ report: TokenReport, byID: Bool) -> String {
        guard report.chosen.logProbability != nil else { return "null" }
        var line = JSONLine()
        var names: Set<String> = []
        for candidate in report.best + [report.chosen] {
            let name = OpenAI.name(of: candidate, byID: byID)
            guard names.insert(name).inserted else { continue }
            line.add(name, raw: OpenAI.number(candidate.logProbability))
        }
        return line.text
    }

    var line: JSONLine {
        var line = JSONLine()
        line.add("tokens", tokens)
        line.add("token_logprobs", raw: "[" + own.joined(separator: ",") + "]")
        line.add("top_logprobs", raw: "[" + best.joined(separator: ",") + "]")
        line.add("text_offset", offsets)
        return line
    }
}
