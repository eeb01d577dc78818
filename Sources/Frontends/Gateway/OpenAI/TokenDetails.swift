import Chats
import JSON
import Primitives

/// What the client of a chat or text completion wants to know about single tokens: OpenAI's
/// logprobs, and vLLM's prompt logprobs, token IDs and running counts.
struct TokenDetails: Sendable {
    /// What is known about one choice. The IDs are kept only until they have been sent.
    private struct Choice: Sendable {
        var promptIDs: [Int]?
        var promptReports: [TokenReport] = []
        var ids: [Int] = []
        var (promptCount, count) = (0, 0)
    }

    /// The number of alternatives to each generated token, or nil for no logprobs.
    let logprobCount: Int?
    private let promptLogprobCount: Int?
    private let returnsIDs: Bool
    /// Whether logprobs name a token by its ID instead of its text.
    let namesByID: Bool
    private let countsInEachChunk: Bool
    private var choices: [Choice]

    /// Reads those fields, and has `request` compute what they need.
    init(_ fields: RequestFields, logprobCount: Int?, _ request: inout AnswerRequest)
        throws(GatewayError)
    {
        self.logprobCount = logprobCount
        promptLogprobCount = try fields.integer("prompt_logprobs", in: 0...Limits.likelihoodCount)
        if promptLogprobCount != nil, try fields.bool("stream") == true {
            throw fields.wrong("prompt_logprobs", "'prompt_logprobs' can't be streamed.")
        }
        returnsIDs = try fields.bool("return_token_ids") ?? false
        namesByID = try fields.bool("return_tokens_as_token_ids") ?? false
        countsInEachChunk =
            try fields.object("stream_options")?.bool("continuous_usage_stats") ?? false
        choices = Array(repeating: Choice(), count: request.prompts.count * request.answerCount)
        request.likelihoodCount = [logprobCount, promptLogprobCount].compactMap(\.self).max()
        request.wantsPromptLikelihoods = promptLogprobCount != nil
        request.wantsTokenIDs = returnsIDs || countsInEachChunk
    }

    mutating func note(_ event: AnswerEvent) {
        switch event {
        case .began(let index, let beginning):
            choices[index].promptCount = beginning.promptTokenCount
            if returnsIDs { choices[index].promptIDs = beginning.promptIDs }
        case .prompt(let index, let reports) where promptLogprobCount != nil:
            choices[index].promptReports = reports
        case .text(let index, _, let reports):
            choices[index].count += reports.count
            if returnsIDs { choices[index].ids += reports.map(\.chosen.id) }
        default: break
        }
    }

    /// The reports as `logprobs` shows them: with as many alternatives as it has asked for.
    func logprobs(_ reports: [TokenReport]) -> [TokenReport] {
        guard let logprobCount else { return [] }
        return reports.map {
            TokenReport(chosen: $0.chosen, best: Array($0.best.prefix(logprobCount)))
        }
    }

    /// Adds the IDs of a choice's tokens that have not been sent yet.
    mutating func addIDs(of index: Int, to choice: inout JSONLine) {
        if returnsIDs { choice.add("token_ids", exchange(&choices[index].ids, with: [])) }
    }

    /// Adds the IDs and logprobs of a choice's prompt, unless they have been sent.
    mutating func addPrompt(of index: Int, to line: inout JSONLine) {
        if let ids = choices[index].promptIDs.take() { line.add("prompt_token_ids", ids) }
        guard let count = promptLogprobCount else { return }
        let positions = choices[index].promptReports.map { report in
            guard report.chosen.logProbability != nil else { return "null" }
            let others = zip(1..., report.best.prefix(count)).filter { $1.id != report.chosen.id }
            var position = JSONLine()
            for (rank, candidate) in [(report.rank, report.chosen)] + others {
                var entry = JSONLine()
                entry.add("logprob", raw: OpenAI.number(candidate.logProbability))
                entry.add("rank", rank)
                entry.add("decoded_token", OpenAI.tokenText(candidate.bytes))
                position.add(String(candidate.id), entry)
            }
            return position.text
        }
        line.add("prompt_logprobs", raw: "[" + positions.joined(separator: ",") + "]")
    }

    /// A choice's usage so far, if each chunk is to have it.
    func usage(of index: Int) -> JSONLine? {
        guard countsInEachChunk else { return nil }
        var usage = JSONLine()
        usage.add("prompt_tokens", choices[index].promptCount)
        usage.add("completion_tokens", choices[index].count)
        usage.add("total_tokens", choices[index].promptCount + choices[index].count)
        return usage
    }
}
