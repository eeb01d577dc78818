import Chats
import Identity
import Images
import MeshNode
import MeshSession
import Pipelines
import Platform
import Primitives
import ResponseRecords
import Synchronization
import TextGeneration
import Transformers

/// An active request to the mesh client, and its responses. After it is submitted, only the thread
/// of the client's event loop accesses it.
final class RunningRequest: @unchecked Sendable {
    /// The kind of work that a caller asked the mesh client for, and the callback that receives its
    /// results.
    enum Task {
        /// A task for the mesh client: tokenize a request and generate its responses.
        case answer(AnswerRequest, AnswerService.UpdateHandler)
        /// A task for the mesh client: tokenize a request and report its tokens.
        case tokenize(
            AnswerRequest, wantsText: Bool, @Sendable (Result<Tokenization, RequestError>) -> Void)
        /// A task for the mesh client: open a request's model and describe it.
        case open(
            AnswerRequest, onNotice: @Sendable (String) -> Void,
            @Sendable (Result<ModelTraits, RequestError>) -> Void)
    }

    let id: ClientRequestID
    let task: Task
    /// Whether the request belongs to a batch.
    private(set) var isBackground = false
    /// The account of the customer that a request is for; nil for the owner's requests.
    let account: (any RequestAccount)?
    let trace: AnswerTrace?
    /// Whether the request has been in a job of generation tasks.
    var isDelegated = false
    /// What the request follows, if it only reads ahead.
    var readAhead: ReadAhead?
    var onDelegation: (@Sendable () -> Void)?
    /// The names of the user's computers when a chain was last opened.
    var names = NodeNames()
    /// The name by which its model is sought, which is the default's if it has named none.
    var modelName = ""
    var model: OpenedModel?
    /// The tokens that the memory has room for, once the prompt has exceeded them.
    var usableContextLength: Int?
    var wakeWait: WakeWait?
    var answers: [RunningAnswer] = []
    /// The ID of the node that ran on this computer when the request was queued.
    var localNode: NodeID?
    var readingForecast: ReadingForecast?
    /// A request's prompts while their images are being encoded, and the positions of each image's
    /// tokens, which are the same in all of them.
    var unencoded: (prompts: [TokenPrompt], positions: [[Int]], residence: Residence?)?
    /// The optional images of a request that could not be decoded, by their digests.
    var damagedImages: [Digest: ImageError] = [:]
    /// The memory that a request holds in image files and, once its prompt is known, embeddings.
    var imageByteCount = 0

    init(
        _ id: ClientRequestID, _ task: Task, account: (any RequestAccount)? = nil,
        trace: AnswerTrace? = nil
    ) {
        self.trace = trace
        self.account = account
        self.id = id
        self.task = task
        isBackground = asked.isBackground
        guard case .chat(let chat) = asked.prompts.first else { return }
        imageByteCount = chat.images.reduce(0) { $0 + $1.file.bytes.count }
    }

    var customer: CustomerID { account?.customerID ?? .owner }

    var asked: AnswerRequest {
        switch task {
        case .answer(let asked, _), .tokenize(let asked, _, _), .open(let asked, _, _): asked
        }
    }

    /// Whether a request has images for its model's vision encoder, if there is one.
    var hasImages: Bool { !asked.images.isEmpty }

    /// Identifies who sent a request, for fair scheduling between API clients. An anonymous request
    /// counts as a client of its own.
    var client: String { asked.client.isEmpty ? "\(id)" : asked.client }

    /// Whether an API request is so large that tokenizing it on the shared worker thread would
    /// delay other requests.
    var isLong: Bool { asked.byteCount > Limits.briefBodyByteCount }

    private func emit(_ event: AnswerUpdate<RequestError>) {
        if case .answer(_, let onUpdate) = task { onUpdate(event) }
    }

    func fail(_ error: RequestError) {
        switch task {
        case .answer(_, let onUpdate): onUpdate(.failed(error))
        case .tokenize(_, _, let completion): completion(.failure(error))
        case .open(_, _, let completion): completion(.failure(error))
        }
    }

    func reportNotice(_ text: String) {
        if case .open(_, let onNotice, _) = task { onNotice(text) } else { emit(.notice(text)) }
    }

    func reportDelegation() { onDelegation.take()?() }

    func reportProgress(_ progress: ImageProgress) { emit(.encoding(progress)) }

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
    }

    func reportWaiting(for missing: [LayerRange], because reason: String) {
        emit(trace == nil ? .notice(reason) : .chain(.waiting(missing: missing, reason: reason)))
    }

    private func report(_ status: @autoclosure () -> ChainStatus, of index: Int) {
        if trace != nil, !answers[index].generation.isLocal { emit(.chain(status())) }
    }

    func reportRepair(of index: Int, _ chain: [StageAssignment]) {
        emit(.repaired(answer: index))
        report(.repaired(names.stages(of: chain)), of: index)
    }

    func reportBeginning(of index: Int, _ chain: [StageAssignment], _ model: OpenedModel) {
        defer { report(.opened(names.stages(of: chain)), of: index) }
        guard !answers[index].hasBegun else { return }
        answers[index].hasBegun = true
        account?.begin(prompt: index / asked.answerCount)
        let answer = answers[index].generation.answer
        var beginning = AnswerBeginning(
            model: model.traits, promptTokenCount: answer.promptIDs.count, seed: answer.seed,
            promptEnd: model.text.end(ofPrompt: answer.promptIDs),
            isShortened: answers[index].isShortened)
        beginning.variant = model.variant(for: asked, answers[index].generation.settings.precision)
        beginning.promptIDs = answer.promptIDs
        emit(.began(answer: index, beginning))
    }

    /// Emits the logprobs of a prompt's tokens, which are known before the first output.
    private func reportPrompt(of index: Int) {
        guard asked.wantsPromptLikelihoods, !answers[index].hasReportedPrompt else {
            return
        }
        answers[index].hasReportedPrompt = true
        emit(.prompt(answer: index, answers[index].promptReports))
    }

    private var wantsText: Bool { asked.maximumTokenCount != 0 }

    /// Sets aside a customer's quota for a request, given the prompt of each of its responses.
    func reserveQuota(for prompts: [TokenPrompt]) throws {
        guard let account else { return }
        let step = asked.answerCount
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
        if answer.chargedCount == 0, index % asked.answerCount == 0,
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
        emit(.chain(.held))
    }

    func reportText(of index: Int) {
        guard wantsText else { return }
        let parts = answers[index].collector.take()
        guard !parts.isEmpty else { return }
        reportPrompt(of: index)
        for part in trace == nil ? [parts.joined()] : parts {
            emit(.text(answer: index, part, answers[index].takeReports()))
        }
    }

    /// Emits the rest of a finished response's text and logprobs.
    func reportRest(of index: Int) {
        answers[index].hasEnded = true
        reportPrompt(of: index)
        reportText(of: index)
        let reports = answers[index].takeReports()
        if wantsText, !reports.isEmpty { emit(.text(answer: index, "", reports)) }
    }

    /// Emits a response's last event, with its finish reason and token counts.
    func reportEnd(of index: Int, _ answer: Answer, issuer: NodeKeys?) {
        if let trace {
            var named = answer
            named.names = names
            trace.result.withLock { $0 = named }
        } else {
            for notice in answer.notices { emit(.notice(notice)) }
        }
        let stopString = answers[index].generation.stopString
        let reason: AnswerEnd.Reason =
            answer.finish == .stop ? stopString.map { .stopString($0) } ?? .stop : .length
        var end = AnswerEnd(
            reason: reason, tokenCount: wantsText ? answer.ids.count : 0,
            firstTokenMicroseconds: answer.stats.firstTokenMicroseconds,
            decodeMicroseconds: answer.stats.decodeMicroseconds,
            computers: answers[index].computers,
            cachedTokenCount: answer.stats.cachedTokenCount, drafts: answer.stats.drafts,
            isUnverified: answer.stats.isUnverified,
            loadMicroseconds: answer.stats.loadMicroseconds,
            reasoningTokenCount: wantsText ? answers[index].reasoningTokenCount : 0)
        (end.isCutShort, end.authorship) = (answer.isCutShort, answer.authorship)
        end.authorship.add(answers[index].workerAuthorship)
        if asked.wantsRecord, wantsText, let issuer {
            end.record = answers[index].record(of: answer).json(signedBy: issuer)
        }
        emit(.ended(answer: index, end))
    }
}
