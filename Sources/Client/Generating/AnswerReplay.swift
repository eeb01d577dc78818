public import Chats
import Images
import Platform
import Primitives
public import ResponseRecords
public import Store
import Synchronization
import TextGeneration
import Tokenizers
import Transformers
import Vision
import Wire

/// Answers a request as a server does, but with the tokens of records in place of the model's. An
/// audit compares the outcome with what it was given, so no field of a request needs a rule there.
public final class AnswerReplay {
    public struct Outcome {
        /// The records that a server would have made, without their nodes.
        public var records: [ResponseRecord] = []
        public var updates: [AnswerUpdate<RequestError>] = []
        /// Whether some response would have gone on.
        public var isCutShort = false
    }

    private final class Shared: Sendable {
        let seconds = Mutex(0)
        let updates = Mutex<[AnswerUpdate<RequestError>]>([])
    }

    /// How far back to look for the date in a prompt, if its response has no time.
    private static let dayCount = 400

    private let store: ModelStore
    private let shared = Shared()
    private var model: OpenedModel
    private var encoder: VisionEncoder?

    public init(_ stored: StoredModel, in store: ModelStore) throws {
        self.store = store
        model = try OpenedModel(
            stored, named: stored.manifest.name, store, templates: ChatTemplates()
        ) { [shared] in shared.seconds.withLock { $0 } }
    }

    /// Returns nil if the request asks for another number of responses.
    ///
    /// - Parameter seconds: The Unix time of the response, or any later one.
    public func replay(_ request: AnswerRequest, with records: [ResponseRecord], at seconds: Int)
        throws -> Outcome?
    {
        let asked = try completing(request, from: records[0])
        var prompts: [TokenPrompt] = []
        for day in 0..<(model.readsDate ? Self.dayCount : 1) {
            shared.seconds.withLock { $0 = seconds - day * 86_400 }
            prompts = try model.readyPrompts(of: asked)
            if prompts.first?.ids == records[0].promptIDs { break }
        }
        guard prompts.count == records.count else { return nil }
        let running = RunningRequest(
            ClientRequestID(number: 0),
            .answer(asked) { [shared] update in shared.updates.withLock { $0.append(update) } })
        running.answers = try prompts.map { try RunningAnswer(running, model, $0, timeout: .zero) }
        var outcome = Outcome()
        for (index, record) in records.enumerated() {
            let generation = running.answers[index].generation
            running.reportBeginning(of: index, [], model)
            let end = record.finish == .stop ? record.stopIDs.prefix(1) : []
            generation.take(generated: record.ids + end, cachedCount: 0, isUnverified: false)
            while generation.adoptToken() {}
            // Without a limit in the request, the server's context is the limit.
            let isAtLimit = record.finish == .length && asked.maximumTokenCount == nil
            if !generation.isFinished, !isAtLimit { outcome.isCutShort = true }
            let answer = generation.closeWithoutChain()
            running.reportRest(of: index)
            running.reportEnd(of: index, answer, issuer: nil)
            outcome.records.append(running.answers[index].record(of: answer))
            if let budget = asked.reasoningTokenCount, record.forcedPlaces.first ?? 0 >= budget {
                outcome.records[index].forcedPlaces = record.forcedPlaces
            }
        }
        outcome.updates = shared.updates.withLock { exchange(&$0, with: []) }.map { update in
            guard case .prompt(let index, _) = update else { return update }
            return .prompt(
                answer: index, prompts[index].ids.map { TokenReport(of: $0, model.text) })
        }
        return outcome
    }

    /// Takes from a record what a request leaves to its server.
    private func completing(_ request: AnswerRequest, from record: ResponseRecord) throws
        -> AnswerRequest
    {
        var (asked, own) = (request, request.overrides)
        let used = record.sampling
        (own.temperature, own.topK) = (own.temperature ?? used.temperature, own.topK ?? used.topK)
        (own.topP, own.minP) = (own.topP ?? used.topP, own.minP ?? used.minP)
        own.repetitionPenalty = own.repetitionPenalty ?? used.repetitionPenalty
        asked.overrides = own
        model.traits.advisedSampling.suppressedIDs = used.biases
            .filter {
                $0.value == -SamplingSettings.biasMaximum && !request.sampling.biases.contains($0)
            }
            .prefix(SamplingDefaults.suppressedIDLimit).map(\.id)
        asked.activations = asked.activations ?? record.precision.activations
        asked.kvCache = asked.kvCache ?? record.precision.cache
        asked.likelihoodCount = nil
        let manifest = model.text.manifest
        guard !asked.images.isEmpty, let index = manifest.visionIndex else { return asked }
        let encoder = try encoder ?? VisionEncoder(try store.readPiece(manifest.pieces[index]))
        self.encoder = encoder
        let limit = record.images.map { $0.tokenLimit ?? .max }.max()
        model.vision = OpenedEncoder(
            encoder: encoder, manifest: manifest, root: manifest.pieces[index].root,
            tokenLimit: limit == .max ? nil : limit,
            stageTokenLimit: model.text.shape.imageTokenLimit)
        return asked
    }
}
