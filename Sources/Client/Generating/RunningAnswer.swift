import Chats
import Identity
import Images
import Primitives
import ResponseRecords
import Tasks
import TextGeneration
import Tokenizers
import Transformers

/// The state of one response being generated. The event loop's thread owns it, except during
/// sampling, when one thread of the compute pool does.
final class RunningAnswer: @unchecked Sendable {
    /// Buffers generated text that has not been sent to the requester yet.
    final class Collector {
        private var parts: [String] = []

        func add(_ more: String) { parts.append(more) }

        func take() -> [String] { exchange(&parts, with: []) }
    }

    let generation: DistributedGeneration
    let collector: Collector
    let isShortened: Bool
    private let model: TextModel
    private let images: [PlannedImage]
    /// The workers that have generated the response from their backlogs.
    private(set) var workerAuthorship = Authorship()
    /// What they have signed, if the response needs a record.
    private var signed: (response: GenerationOutcome.Response, task: GenerationTask)?
    /// The number of a response's tokens whose logprobs have been sent to the API client.
    private var reportedCount = 0
    private let reportsIDs: Bool
    /// The names of the computers that have run layers of the response, as the user sees them.
    var computers: [String] = []
    /// The nodes of the response's current chain. This process stands for the local node too.
    var nodes: [NodeID] = []
    /// Whether the response has looked for a chain in vain, perhaps because of other responses.
    var lacksChain = false
    /// The number of a response's tokens that have been charged to its customer's quota.
    var chargedCount = 0
    /// The number of tokens after which the response is held, until that has happened.
    var heldTokenCount: Int?
    /// Whether the response's only stage runs on this computer.
    var sharesCores = false
    /// The number of the batch of logits that gave the response its latest token.
    var batchNumber: Int?
    var hasBegun = false
    var hasReportedPrompt = false
    var hasEnded = false
    /// Whether a response has left the queue and is being generated: it has an open request on the
    /// node.
    var isUnderWay: Bool { generation.request != nil && !hasEnded }

    init(
        _ request: RunningRequest, _ model: OpenedModel, _ prompt: TokenPrompt, timeout: Interval
    ) throws(AnswerError) {
        let collector = Collector()
        self.collector = collector
        self.model = model.text
        (isShortened, images) = (prompt.isShortened, prompt.images)
        (heldTokenCount, reportsIDs) = (request.trace?.heldTokenCount, request.asked.wantsTokenIDs)
        generation = try DistributedGeneration(
            model.text, promptIDs: prompt.ids, settings: prompt.settings,
            localLayers: model.localLayers, timeout: timeout, pace: request.trace?.pace ?? .zero,
            onText: collector.add)
        let stops = model.text.stops(for: request.asked, model.traits, promptIDs: prompt.ids)
        if let stops { generation.stops = stops }
        let end = model.text.end(ofPrompt: prompt.ids)
        generation.forcing = ReasoningBudget(request.asked, model.traits, promptEnd: end) {
            model.text.tokenizer.encode($0, addSpecial: false, parseSpecial: true)
        }
        // A budget takes effect by choosing tokens.
        guard generation.forcing == nil || request.asked.reasoningTokenCount == nil else { return }
        generation.orderPolicy = model.orderPolicy
        generation.orderPolicy?.heldTokenCount = heldTokenCount
        generation.orderPolicy?.hasTextStops = stops != nil || !prompt.settings.stopStrings.isEmpty
    }

    /// - Parameter task: Nil unless the response needs a record.
    func note(_ response: GenerationOutcome.Response, of task: GenerationTask?, arrivedAt: UInt64) {
        workerAuthorship = Authorship(
            response.signers.map(\.record.id), isChecked: response.isConfirmed, at: arrivedAt)
        signed = task.map { (response, $0) }
    }

    func record(of answer: Answer) -> ResponseRecord {
        var record = ResponseRecord(
            answer, of: model, settings: generation.settings, tokenLimit: generation.tokenLimit,
            stopString: generation.stopString)
        record.images = images.map { .init(file: $0.image.file.bytes, tokenLimit: $0.tokenLimit) }
        if let signed { record.add(signed.response, to: signed.task) }
        return record
    }

    var reasoningTokenCount: Int { (generation.forcing as? ReasoningBudget)?.tokenCount ?? 0 }

    func isCaching(upTo count: Int) -> Bool { !hasEnded && generation.isCaching(upTo: count) }

    var promptReports: [TokenReport] {
        let first = generation.answer.promptIDs.prefix(1).map { TokenReport(of: $0, model) }
        return first + generation.promptLikelihoods.map { TokenReport($0, model) }
    }

    func takeReports() -> [TokenReport] {
        let new =
            reportsIDs && generation.settings.likelihoodCount == nil
            ? generation.generatedIDs.dropFirst(reportedCount).map { TokenReport(of: $0, model) }
            : generation.likelihoods.dropFirst(reportedCount).map { TokenReport($0, model) }
        reportedCount += new.count
        return new
    }
}

extension TokenReport {
    /// A token whose logprob is not known.
    init(of id: Int, _ model: TextModel) {
        let bytes = model.tokenizer.bytes(of: id, skipSpecial: false)
        self.init(chosen: .init(id: id, bytes: bytes, logProbability: nil), best: [])
    }

    init(_ likelihood: LogProbabilities, _ model: TextModel) {
        func candidate(_ entry: LogProbabilities.Entry) -> Candidate {
            Candidate(
                id: entry.id, bytes: model.tokenizer.bytes(of: entry.id, skipSpecial: false),
                logProbability: entry.value)
        }
        self.init(chosen: candidate(likelihood.chosen), best: likelihood.best.map(candidate))
        rank = likelihood.rank
    }
}
