import Gateway
import Images
import MeshNode
import Pipelines
import Primitives
import TextGeneration
import Tokenizers
import Transformers

/// An active request to the mesh client, and its responses. After it is submitted, only the thread
/// of the client's event loop accesses it.
final class RunningRequest: @unchecked Sendable {
    /// The kind of work that a caller asked the mesh client for, and the callback that receives its
    /// results.
    enum Task {
        /// A task for the mesh client: tokenize an API request and generate its responses.
        case answer(AnswerRequest, AnswerService.Tell)
        /// A task for the mesh client: tokenize an API request and report the number of its tokens.
        case count(AnswerRequest, @Sendable (Result<Int, GatewayError>) -> Void)
        /// A task for the mesh client: open the named model, optionally with its vision encoder,
        /// and hand it to the caller.
        case open(model: String, withVision: Bool, AnswerService.Watch)
        /// A task for the mesh client: generate the response to a prompt that the caller has
        /// tokenized.
        case generate(model: String, TokenPrompt, AnswerService.Watch)
    }

    let id: ClientRequestID
    let task: Task
    /// The customer whose API key came with a request; nil for the owner's requests.
    let customer: Customer?
    let meter: UsageMeter?
    var model: OpenedModel?
    var answers: [RunningAnswer] = []
    /// The ID of the node that ran on this computer when the request was queued.
    var localNode: NodeID?
    /// A request's prompts while their images are being encoded, and the positions of each image's
    /// tokens, which are the same in all of them.
    var unencoded: (prompts: [TokenPrompt], positions: [[Int]], residence: Residence?)?
    /// The memory that a request holds in image files and, once its prompt is known, embeddings.
    var imageByteCount = 0

    init(_ id: ClientRequestID, _ task: Task, customer: Customer? = nil, meter: UsageMeter? = nil) {
        self.customer = customer
        self.meter = meter
        self.id = id
        self.task = task
        guard case .chat(let chat) = asked?.prompts.first else { return }
        imageByteCount = chat.images.reduce(0) { $0 + $1.file.bytes.count }
    }

    /// The API request to tokenize; nil if the caller tokenizes its prompt itself.
    var asked: AnswerRequest? {
        switch task {
        case .answer(let asked, _), .count(let asked, _): asked
        case .open, .generate: nil
        }
    }

    /// The name of the requested model. Empty selects the default model.
    var modelName: String {
        switch task {
        case .answer(let asked, _), .count(let asked, _): asked.model
        case .open(let model, _, _), .generate(let model, _, _): model
        }
    }

    /// Whether a request has images for its model's vision encoder, if there is one.
    var hasImages: Bool {
        switch task {
        case .answer(let asked, _), .count(let asked, _): !asked.images.isEmpty
        case .open(_, let withVision, _): withVision
        case .generate(_, let prompt, _): !prompt.images.isEmpty
        }
    }

    /// Identifies who sent a request, for fair scheduling between API clients. An anonymous request
    /// counts as a client of its own.
    var client: String { asked.flatMap { $0.client.isEmpty ? nil : $0.client } ?? "\(id)" }

    /// Whether an API request is so large that tokenizing it on the shared worker thread would
    /// delay other requests.
    var isLong: Bool { asked?.byteCount ?? 0 > Limits.briefBodyByteCount }

    private func tell(_ event: AnswerEvent) {
        if case .answer(_, let tell) = task { tell(event) }
    }

    private func report(_ event: GenerationEvent) {
        switch task {
        case .open(_, _, let watch), .generate(_, _, let watch): watch(event)
        case .answer, .count: break
        }
    }

    func fail(_ error: RequestError) {
        switch task {
        case .answer(_, let tell): tell(.failed(GatewayError(error)))
        case .count(_, let tell): tell(.failure(GatewayError(error)))
        case .open(_, _, let watch), .generate(_, _, let watch): watch(.failed(error))
        }
    }

    func tellNotice(_ text: String) {
        tell(.notice(text))
        report(.notice(text))
    }

    func tellProgress(_ progress: ImageProgress) {
        tell(.encoding(progress))
        report(.encoding(progress))
    }

    func tellWaiting(for missing: [LayerRange], because reason: String) {
        tell(.notice(reason))
        report(.waiting(missing: missing, reason: reason))
    }

    func tellNames(_ names: NodeNames) { report(.nodesNamed(names)) }

    func tellRepair(of index: Int, _ chain: [StageAssignment]) {
        tell(.repaired(answer: index))
        if !answers[index].generation.isLocal { report(.chainRepaired(chain)) }
    }

    func tellBeginning(of index: Int, _ chain: [StageAssignment], _ model: OpenedModel) {
        if !answers[index].generation.isLocal { report(.chainOpened(chain)) }
        guard !answers[index].hasBegun else { return }
        answers[index].hasBegun = true
        meter?.begin(prompt: index / (asked?.answerCount ?? 1))
        let answer = answers[index].generation.answer
        tell(
            .began(
                answer: index,
                AnswerBeginning(
                    model: model.traits, promptTokenCount: answer.promptIDs.count,
                    seed: answer.seed, promptEnd: model.text.end(ofPrompt: answer.promptIDs))))
    }

    /// Emits the logprobs of a prompt's tokens, which are known before the first output.
    private func tellPrompt(of index: Int) {
        guard asked?.wantsPromptLikelihoods == true, !answers[index].hasToldPrompt else { return }
        answers[index].hasToldPrompt = true
        tell(.prompt(answer: index, answers[index].promptReports))
    }

    private var wantsText: Bool { asked?.maximumTokenCount != 0 }

    /// Sets aside a customer's quota for a request, given the prompt of each of its responses.
    func reserveQuota(for prompts: [TokenPrompt]) throws(GatewayError) {
        guard let meter, let step = asked?.answerCount else { return }
        let counts = stride(from: 0, to: prompts.count, by: step).map { prompts[$0].ids.count }
        try meter.reserve(prompts: counts, responseCount: prompts.count)
    }

    /// Charges a response's new tokens to its customer, and ends the response if the customer may
    /// have no more.
    func chargeTokens(of index: Int) {
        guard let meter, wantsText else { return }
        let answer = answers[index]
        let count = answer.generation.generatedTokenCount - answer.chargedCount
        guard count > 0 else { return }
        answer.chargedCount += count
        if !meter.charge(responseTokenCount: count) { answer.generation.cut() }
    }

    func tellText(of index: Int) {
        guard wantsText else { return }
        let parts = answers[index].collector.take()
        guard case .answer = task else { return parts.forEach { report(.text($0)) } }
        guard !parts.isEmpty else { return }
        tellPrompt(of: index)
        tell(.text(answer: index, parts.joined(), answers[index].takeReports()))
    }

    /// Emits the rest of a finished response's text and, for an API request, a final event with its
    /// finish reason and token count.
    func tellEnd(of index: Int, _ answer: Answer) {
        answers[index].hasEnded = true
        guard case .answer = task else { return tellText(of: index) }
        tellPrompt(of: index)
        let text = answers[index].collector.take().joined()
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
                    computers: answers[index].computers)))
    }
}

/// The state of one response being generated. The event loop's thread owns it, except during
/// sampling, when one thread of the compute pool does.
final class RunningAnswer: @unchecked Sendable {
    /// Buffers generated text that has not been sent to the requester yet.
    final class Collector {
        private var parts: [String] = []

        func add(_ more: String) { parts.append(more) }

        func take() -> [String] { exchange(&parts, with: []) }
    }

    var generation: DistributedGeneration
    let collector: Collector
    private let model: TextModel
    /// The number of a response's tokens whose logprobs have been sent to the API client.
    private var reportedCount = 0
    /// The names of the computers that have run layers of the response, as the user sees them.
    var computers: [String] = []
    /// The number of a response's tokens that have been charged to its customer's quota.
    var chargedCount = 0
    var hasBegun = false
    var hasToldPrompt = false
    var hasEnded = false
    /// Whether a response has left the queue and is being generated: it has an open request on the
    /// node.
    var isUnderWay: Bool { generation.request != nil && !hasEnded }

    init(
        _ model: OpenedModel, _ prompt: TokenPrompt, draftedBy drafter: (any Drafter)?,
        patience: Interval
    ) throws(AnswerError) {
        let collector = Collector()
        self.collector = collector
        self.model = model.text
        generation = try DistributedGeneration(
            model.text, promptIDs: prompt.ids, settings: prompt.settings, draftedBy: drafter,
            localLayers: model.localLayers, patience: patience, pace: prompt.pace,
            tell: collector.add)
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
