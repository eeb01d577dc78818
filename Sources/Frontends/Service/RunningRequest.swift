import Gateway
import JSON
import MeshNode
import Primitives
import Templates
import TextGeneration
import Tokenizers
import Transformers

/// An active client request and its responses. After it is posted, only the service's thread
/// accesses it.
final class RunningRequest: @unchecked Sendable {
    /// The work requested: generating responses or counting tokens.
    enum Task {
        case answer(AnswerService.Tell)
        case count(@Sendable (Result<Int, GatewayError>) -> Void)
    }

    let id: ClientRequestID
    let asked: AnswerRequest
    let task: Task
    var model: OpenedModel?
    var answers: [RunningAnswer] = []

    init(_ id: ClientRequestID, _ asked: AnswerRequest, _ task: Task) {
        self.id = id
        self.asked = asked
        self.task = task
    }

    /// The key for fair scheduling. An anonymous request counts as its own client.
    var client: String { asked.client.isEmpty ? "\(id)" : asked.client }

    func tell(_ event: AnswerEvent) {
        if case .answer(let tell) = task { tell(event) }
    }

    func fail(_ error: GatewayError) {
        switch task {
        case .answer(let tell): tell(.failed(error))
        case .count(let tell): tell(.failure(error))
        }
    }

    func tellBeginning(of index: Int, _ model: ModelTraits) {
        guard !answers[index].hasBegun else { return }
        answers[index].hasBegun = true
        let answer = answers[index].generation.answer
        // Enough tokens to include the delimiter with which some chat templates open reasoning.
        let promptEnd = self.model?.text.tokenizer
            .decode(answer.promptIDs.suffix(16), skipSpecial: false)
        tell(
            .began(
                answer: index,
                AnswerBeginning(
                    model: model, promptTokenCount: answer.promptIDs.count, seed: answer.seed,
                    promptEnd: promptEnd ?? "")))
    }

    /// Emits the prompt's logprobs, which are known before the first output.
    private func tellPrompt(of index: Int) {
        guard asked.wantsPromptLikelihoods, !answers[index].hasToldPrompt else { return }
        answers[index].hasToldPrompt = true
        tell(.prompt(answer: index, answers[index].promptReports))
    }

    private var wantsText: Bool { asked.maximumTokenCount != 0 }

    func tellText(of index: Int) {
        guard wantsText else { return }
        let text = answers[index].collector.take()
        let reports = text.isEmpty ? [] : answers[index].takeReports()
        guard !text.isEmpty else { return }
        tellPrompt(of: index)
        tell(.text(answer: index, text, reports))
    }

    func tellEnd(of index: Int, _ answer: Answer) {
        answers[index].hasEnded = true
        tellPrompt(of: index)
        let text = answers[index].collector.take()
        let reports = answers[index].takeReports()
        if wantsText, !text.isEmpty || !reports.isEmpty {
            tell(.text(answer: index, text, reports))
        }
        if let advice = LinkText.uploadAdvice(for: answer) { tell(.notice(advice)) }
        let stopString = answers[index].generation.stopString
        let reason: AnswerEnd.Reason =
            answer.finish == .stop ? stopString.map { .stopString($0) } ?? .stop : .length
        tell(
            .ended(
                answer: index,
                AnswerEnd(
                    reason: reason, tokenCount: wantsText ? answer.ids.count : 0,
                    firstTokenMicroseconds: answer.stats.firstTokenMicroseconds,
                    decodeMicroseconds: answer.stats.decodeMicroseconds,
                    nodes: answers[index].generation.nodes)))
    }
}

/// One response being generated. The loop's thread owns it, except during sampling, when one thread
/// of the pool does.
final class RunningAnswer: @unchecked Sendable {
    /// Buffers text that has not been sent to the client yet.
    final class Collector {
        private var text = ""

        func add(_ more: String) { text += more }

        func take() -> String {
            defer { text = "" }
            return text
        }
    }

    var generation: DistributedGeneration
    let collector: Collector
    private let model: TextModel
    /// The number of tokens whose logprobs have been sent.
    private var reportedCount = 0
    var hasBegun = false
    var hasToldPrompt = false
    var hasEnded = false
    /// Whether the response has an active request on the node.
    var isUnderWay: Bool { generation.request != nil && !hasEnded }

    init(
        _ model: OpenedModel, _ prompt: TokenPrompt, draftedBy drafter: any Drafter,
        patience: Interval
    ) throws(AnswerError) {
        let collector = Collector()
        self.collector = collector
        self.model = model.text
        generation = try DistributedGeneration(
            model.text, promptIDs: prompt.ids, settings: prompt.settings, draftedBy: drafter,
            patience: patience, tell: collector.add)
    }

    var promptReports: [TokenReport] {
        let first = generation.answer.promptIDs.prefix(1).map { id in
            TokenReport(
                chosen: .init(
                    bytes: model.tokenizer.bytes(of: id, skipSpecial: false), logProbability: nil),
                best: [])
        }
        return first + generation.promptLikelihoods.map { TokenReport($0, model) }
    }

    func takeReports() -> [TokenReport] {
        let new = generation.likelihoods.dropFirst(reportedCount)
        reportedCount += new.count
        return new.map { TokenReport($0, model) }
    }
}

/// A tokenized prompt and its generation settings.
struct TokenPrompt: Sendable {
    var ids: [Int]
    var settings: GenerationSettings
}

extension OpenedModel {
    /// Tokenizes a request, producing one prompt per response.
    func prompts(of request: AnswerRequest) throws(GatewayError) -> [TokenPrompt] {
        let prepared = try grammars.prepare(request, for: traits)
        let matcher = prepared.grammar.map { grammars.matcher(for: $0) }
        var prompts: [TokenPrompt] = []
        for prompt in prepared.prompts {
            let ids = try ids(of: prompt, tools: prepared.tools)
            for number in 0..<request.answerCount {
                // Responses to the same prompt use consecutive seeds.
                var sampling = request.sampling(for: traits)
                sampling.seed &+= UInt64(number)
                var settings = GenerationSettings(
                    sampling: sampling,
                    // At least one token is generated. It is withheld if the client wanted none.
                    maximumTokenCount: max(1, request.maximumTokenCount ?? Limits.positionCount),
                    stopIDs: text.stopIDs, stopStrings: request.stopStrings,
                    likelihoodCount: request.likelihoodCount)
                settings.grammar = matcher
                settings.activations = request.activations ?? .f32
                settings.keepsPromptLikelihoods = request.wantsPromptLikelihoods
                prompts.append(TokenPrompt(ids: ids, settings: settings))
            }
        }
        return prompts
    }

    private func ids(
        of prompt: AnswerRequest.Prompt, tools: JSONValue
    ) throws(GatewayError) -> [Int] {
        switch prompt {
        case .tokens(let ids): return ids
        case .text(let words):
            // Parse control tokens, which editors use for fill-in-the-middle.
            return text.tokenizer.encode(words, addSpecial: true, parseSpecial: true)
        case .chat(let chat):
            do throws(TemplateError) {
                return try text.promptIDs(
                    forChat: chat.messages, tools: tools, others: chat.variables)
            } catch {
                throw GatewayError(
                    .invalidRequest, "The model's chat template rejected the messages: \(error)",
                    parameter: "messages")
            }
        }
    }
}

extension TokenReport {
    init(_ likelihood: LogProbabilities, _ model: TextModel) {
        func candidate(_ entry: LogProbabilities.Entry) -> Candidate {
            Candidate(
                bytes: model.tokenizer.bytes(of: entry.id, skipSpecial: false),
                logProbability: entry.value)
        }
        self.init(chosen: candidate(likelihood.chosen), best: likelihood.best.map(candidate))
    }
}

extension GatewayError {
    init(_ error: AnswerError, model: ModelTraits) {
        switch error {
        case .generation(.promptTooLong(let tokenCount, let limit)),
            .promptTooLongForNodes(let tokenCount, let limit):
            self = .contextLengthExceeded(tokenCount: tokenCount, limit: limit)
        case .generation(let error): self.init(.invalidRequest, "\(error)")
        case .system(let error): self.init(.failed, "\(error)")
        case .cancelled: self.init(.failed, "The request was canceled.")
        case .request(.tooMany):
            self.init(.busy(retryAfter: 5), "Too many requests are running. Try again shortly.")
        case .request(let end):
            self.init(
                .unavailable,
                FailureText.sentence(for: end, model: model.name, patience: .later))
        }
    }
}
