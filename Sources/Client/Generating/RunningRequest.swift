import Chats
import Images
import MeshNode
import MeshSession
import Pipelines
import Platform
import Primitives
import TextGeneration
import Transformers

/// An active request to the mesh client, and its responses. After it is submitted, only the thread
/// of the client's event loop accesses it.
final class RunningRequest: @unchecked Sendable {
    /// The kind of work that a caller asked the mesh client for, and the callback that receives its
    /// results.
    enum Task {
        /// A task for the mesh client: tokenize an API request and generate its responses.
        case answer(AnswerRequest, AnswerService.UpdateHandler)
        /// A task for the mesh client: tokenize an API request and report the number of its tokens.
        case count(AnswerRequest, @Sendable (Result<Int, RequestError>) -> Void)
        /// A task for the mesh client: open the named model, optionally with its vision encoder,
        /// and hand it to the caller.
        case open(model: String, withVision: Bool, AnswerService.Watch)
        /// A task for the mesh client: generate the response to a prompt that the caller has
        /// tokenized.
        case generate(model: String, TokenPrompt, AnswerService.Watch)
    }

    let id: ClientRequestID
    let task: Task
    /// The account of the customer that a request is for; nil for the owner's requests.
    let account: (any RequestAccount)?
    var model: OpenedModel?
    var answers: [RunningAnswer] = []
    /// The ID of the node that ran on this computer when the request was queued.
    var localNode: NodeID?
    var copyForecast = CopyForecast()
    var readingForecast: ReadingForecast?
    /// A request's prompts while their images are being encoded, and the positions of each image's
    /// tokens, which are the same in all of them.
    var unencoded: (prompts: [TokenPrompt], positions: [[Int]], residence: Residence?)?
    /// The optional images of a request that could not be decoded, by their digests.
    var damagedImages: [Digest: ImageError] = [:]
    /// The memory that a request holds in image files and, once its prompt is known, embeddings.
    var imageByteCount = 0

    init(_ id: ClientRequestID, _ task: Task, account: (any RequestAccount)? = nil) {
        self.account = account
        self.id = id
        self.task = task
        guard case .chat(let chat) = asked?.prompts.first else { return }
        imageByteCount = chat.images.reduce(0) { $0 + $1.file.bytes.count }
    }

    var customer: CustomerID { account?.customerID ?? .owner }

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

    private func emit(_ event: AnswerUpdate<RequestError>) {
        if case .answer(_, let onUpdate) = task { onUpdate(event) }
    }

    private func report(_ event: GenerationEvent) {
        switch task {
        case .open(_, _, let watch), .generate(_, _, let watch): watch(event)
        case .answer, .count: break
        }
    }

    func fail(_ error: RequestError) {
        switch task {
        case .answer(_, let onUpdate): onUpdate(.failed(error))
        case .count(_, let completion): completion(.failure(error))
        case .open(_, _, let watch), .generate(_, _, let watch): watch(.failed(error))
        }
    }

    func reportNotice(_ text: String) {
        emit(.notice(text))
        report(.notice(text))
    }

    func reportProgress(_ progress: ImageProgress) {
        emit(.encoding(progress))
        report(.encoding(progress))
    }

    /// Reports the progress of the first response's prompt, if that is due.
    func reportReading(with shape: ModelShape) {
        guard let generation = answers.first?.generation, !generation.hasFirstToken else { return }
        readingForecast = readingForecast ?? ReadingForecast(shape.layerWork)
        guard
            let progress = readingForecast?.progress(
                generation.readTokenCount, of: generation.answer.promptIDs.count,
                at: SystemClock.now())
        else { return }
        emit(.reading(progress))
        report(.reading(progress))
    }

    func reportWaiting(for missing: [LayerRange], because reason: String) {
        emit(.notice(reason))
        report(.waiting(missing: missing, reason: reason))
    }

    func reportNames(_ names: NodeNames) { report(.nodesNamed(names)) }

    func reportRepair(of index: Int, _ chain: [StageAssignment]) {
        emit(.repaired(answer: index))
        if !answers[index].generation.isLocal { report(.chainRepaired(chain)) }
    }

    func reportBeginning(of index: Int, _ chain: [StageAssignment], _ model: OpenedModel) {
        if !answers[index].generation.isLocal { report(.chainOpened(chain)) }
        guard !answers[index].hasBegun else { return }
        answers[index].hasBegun = true
        account?.begin(prompt: index / (asked?.answerCount ?? 1))
        let answer = answers[index].generation.answer
        emit(
            .began(
                answer: index,
                AnswerBeginning(
                    model: model.traits, promptTokenCount: answer.promptIDs.count,
                    seed: answer.seed, promptEnd: model.text.end(ofPrompt: answer.promptIDs))))
    }

    /// Emits the logprobs of a prompt's tokens, which are known before the first output.
    private func reportPrompt(of index: Int) {
        guard asked?.wantsPromptLikelihoods == true, !answers[index].hasReportedPrompt else {
            return
        }
        answers[index].hasReportedPrompt = true
        emit(.prompt(answer: index, answers[index].promptReports))
    }

    private var wantsText: Bool { asked?.maximumTokenCount != 0 }

    /// Sets aside a customer's quota for a request, given the prompt of each of its responses.
    func reserveQuota(for prompts: [TokenPrompt]) throws {
        guard let account, let step = asked?.answerCount else { return }
        let counts = stride(from: 0, to: prompts.count, by: step).map { prompts[$0].ids.count }
        try account.reserve(
            prompts: counts, responseCount: prompts.count, model: model?.traits.name ?? "")
    }

    /// Charges a response's new tokens to its customer, and ends the response if the customer may
    /// have no more.
    func chargeTokens(of index: Int, on node: borrowing Node) {
        guard let account, wantsText else { return }
        let answer = answers[index]
        let count = answer.generation.generatedTokenCount - answer.chargedCount
        guard count > 0 else { return }
        var cachedCount = 0
        if answer.chargedCount == 0, index % (asked?.answerCount ?? 1) == 0,
            let id = answer.generation.request
        {
            cachedCount = min(
                node.cachedTokenCount(of: id), answer.generation.answer.promptIDs.count - 1)
        }
        answer.chargedCount += count
        if !account.take(responseTokenCount: count, cachedCount: cachedCount) {
            answer.generation.cut()
        }
    }

    /// Holds a response that has reached the token at which its caller wanted it held.
    func holdIfDue(_ index: Int) {
        let answer = answers[index]
        guard answer.generation.generatedTokenCount >= answer.heldTokenCount ?? .max else { return }
        (answer.heldTokenCount, answer.generation.isHeld) = (nil, true)
        report(.held)
    }

    func reportText(of index: Int) {
        guard wantsText else { return }
        let parts = answers[index].collector.take()
        guard case .answer = task else { return parts.forEach { report(.text($0)) } }
        guard !parts.isEmpty else { return }
        reportPrompt(of: index)
        emit(.text(answer: index, parts.joined(), answers[index].takeReports()))
    }

    /// Emits the rest of a finished response's text and, for an API request, a final event with its
    /// finish reason and token count.
    func reportEnd(of index: Int, _ answer: Answer) {
        answers[index].hasEnded = true
        guard case .answer = task else { return reportText(of: index) }
        reportPrompt(of: index)
        let text = answers[index].collector.take().joined()
        let reports = answers[index].takeReports()
        if wantsText, !text.isEmpty || !reports.isEmpty {
            emit(.text(answer: index, text, reports))
        }
        for notice in answer.notices { emit(.notice(notice)) }
        let stopString = answers[index].generation.stopString
        let reason: AnswerEnd.Reason =
            answer.finish == .stop ? stopString.map { .stopString($0) } ?? .stop : .length
        emit(
            .ended(
                answer: index,
                AnswerEnd(
                    reason: reason, tokenCount: wantsText ? answer.ids.count : 0,
                    firstTokenMicroseconds: answer.stats.firstTokenMicroseconds,
                    decodeMicroseconds: answer.stats.decodeMicroseconds,
                    computers: answers[index].computers,
                    cachedTokenCount: answer.stats.cachedTokenCount, drafts: answer.stats.drafts,
                    isUnverified: answer.stats.isUnverified,
                    loadMicroseconds: answer.stats.loadMicroseconds)))
    }
}
