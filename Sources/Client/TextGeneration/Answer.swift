public import Chats
public import MeshNode
public import Pipelines
public import Primitives
import Tokenizers
public import Transformers
public import Wire

/// A generated response, with details of how it was computed.
public struct Answer: Sendable {
    /// The reason that generation ended.
    public enum Finish: String, Sendable {
        case stop
        case length
        /// The user interrupted the response before it was complete.
        case cancelled
    }

    public var text = ""
    public var ids: [Int] = []
    /// The logprobs of each generated token, if the request asked for them.
    public var likelihoods: [LogProbabilities] = []
    public var promptIDs: [Int]
    public var finish = Finish.length
    /// Whether the response hit a length limit early, because no node had memory for more tokens.
    public var isCutShort = false
    public var seed: UInt64
    /// The effective sampling settings: the request's, with the model's recommendations as
    /// defaults.
    public var sampling = SamplingSettings.greedy
    public var precision = Precision.full
    public var model: ModelManifest
    /// The stages that computed a response, in order. Empty if everything was computed in this
    /// process.
    public var chain: [StageAssignment] = []
    /// Every other node that has computed a part of it, on any chain.
    public var authorship = Authorship()
    /// The signed receipts of those stages, if they were waited for.
    public var receipts: [StageReceipt] = []
    /// The places in `ids` of the tokens that were chosen in the model's place.
    public var forcedPlaces: [Int] = []
    /// The names of the user's computers, if the request was traced.
    public var names = NodeNames()
    public var stats = AnswerStats()

    init(promptIDs: [Int], seed: UInt64, model: ModelManifest) {
        self.promptIDs = promptIDs
        self.seed = seed
        self.model = model
    }
}

/// Timing and token statistics for a response.
public struct AnswerStats: Hashable, Sendable {
    /// The time to first token, including opening the chain.
    public var firstTokenMicroseconds: UInt64 = 0
    /// The part of that time until a chain was open, which includes copying and loading layers.
    public var loadMicroseconds: UInt64 = 0
    /// The time from a response's first token to its last.
    public var decodeMicroseconds: UInt64 = 0
    /// The number of a response's tokens that count toward its decoding speed: all but the first.
    public var decodedTokenCount = 0
    /// The total time that a response's decoding steps spent on round trips through the chain.
    public var chainMicroseconds: UInt64 = 0
    /// The part of a response's round-trip time through the chain that the stages report as compute
    /// time.
    public var computeMicroseconds: UInt64 = 0
    /// The time at which each token of a response was generated, measured from the start of the
    /// request.
    /// Recorded only on a mesh.
    public var tokenMicroseconds: [UInt64] = []
    /// The number of the prompt's tokens that no stage had to compute, thanks to its prefix cache.
    public var cachedTokenCount = 0
    /// The number of failovers during a response: how often lost stages were replaced.
    public var repairCount = 0
    /// The number of tokens that speculative decoding drafted for a response, and how many of them
    /// were accepted.
    public var draftedCount = 0
    public var acceptedDraftCount = 0
    /// The number of tokens that stages computed only because of speculative decoding.
    public var wastedTokenCount = 0
    /// What the drafts came from, or nil if speculative decoding was off.
    public var drafter: String?
    /// The estimated time of a decoding step without drafts.
    public var plainStepTime = Interval.zero
    /// The number of a response's stages whose signed receipt arrived.
    public var receiptCount = 0
    /// The measured rate, loss and round-trip time of the links along a response's chain, in chain
    /// order. Stages that run older versions report none.
    public var hops: [HopReport] = []
    /// The helpers of the stages that considered any.
    public var groups: [NodeID: GroupStatus] = [:]
    /// The estimated time that the chain's slowest uplink took to send the prompt.
    public var uploadTime = Interval.zero
    public var check = CheckOutcome.trusted
    /// Whether a stranger computed some step that no second chain confirmed.
    public var isUnverified = false

    public var tokensPerSecond: Double {
        guard decodeMicroseconds > 0 else { return 0 }
        return Double(decodedTokenCount) * 1e6 / Double(decodeMicroseconds)
    }

    /// Counts the drafts of a stage that generates by itself.
    mutating func addDrafts(_ count: Int, acceptedCount: Int) {
        draftedCount += count
        acceptedDraftCount += min(count, acceptedCount)
        wastedTokenCount += count - min(count, acceptedCount)
    }

    /// Nil if no draft was verified.
    public var drafts: DraftReport? {
        guard draftedCount > 0 else { return nil }
        return DraftReport(
            draftedCount: draftedCount, acceptedCount: acceptedDraftCount,
            wastedCount: wastedTokenCount, speedup: tokensPerSecond * plainStepTime.seconds)
    }

    /// The share of a response's round-trip time through the chain in which no stage computed:
    /// network, queues and copies.
    public var networkShare: Double {
        guard chainMicroseconds > 0 else { return 0 }
        let waited = chainMicroseconds - min(chainMicroseconds, computeMicroseconds)
        return Double(waited) / Double(chainMicroseconds)
    }
}

extension Answer {
    /// Fills in a response from a finished generation: its tokens, text, logprobs, settings and
    /// finish reason.
    mutating func take(_ generation: Generation, _ writer: AnswerText) {
        ids = Array(generation.answerIDs)
        (text, forcedPlaces) = (writer.text, writer.forcedPlaces)
        likelihoods = generation.likelihoods
        sampling = generation.settings.sampling
        precision = generation.settings.precision
        stats.draftedCount += generation.draftedCount
        stats.acceptedDraftCount += generation.heldDraftCount
        stats.wastedTokenCount += generation.wastedCount
        if stats.plainStepTime == .zero { stats.plainStepTime = generation.plainStepTime }
        finish = generation.finishReason == .stop || writer.isStopped ? .stop : .length
    }
}

/// Decodes token IDs into streamable text: whole characters, up to the first stop string.
struct AnswerText {
    /// A heap box for the conditions, such as stop strings, that end a response's text.
    private final class Box {
        var stops: any TextStops
        var forcing: (any TokenForcing)?
        var forcedID: Int?

        init(_ stops: any TextStops) { self.stops = stops }
    }

    private var decoder: StreamingDecoder
    /// A response's stop conditions, boxed because the compiler cannot prove exclusive access to a
    /// property of unknown size while its neighbors are mutated during sampling.
    private let box: Box
    private let onText: (String) -> Void
    private(set) var text = ""
    private(set) var forcedPlaces: [Int] = []
    private var tokenCount = 0
    private let minimumTokenCount: Int
    var stops: any TextStops {
        get { box.stops }
        nonmutating set { box.stops = newValue }
    }
    var forcing: (any TokenForcing)? {
        get { box.forcing }
        nonmutating set { box.forcing = newValue }
    }
    /// Returns the token that the response has to continue with, if any.
    var nextForcedToken: () -> Int? {
        { [box] in
            box.forcedID = box.forcing?.nextToken()
            return box.forcedID
        }
    }
    /// Whether a response's text contains a stop string, perhaps only in the part that was flushed
    /// after the last token.
    var isStopped: Bool { stops.found != nil }
    /// The stop string that was found in a response's text, if any.
    var stopString: String? { stops.found }

    init(
        _ model: TextModel, promptIDs: [Int], settings: GenerationSettings,
        onText: @escaping (String) -> Void
    ) {
        // Decode only up to the prompt's first text, because prompts can be long.
        var reader = StreamingDecoder(model.tokenizer, startsText: true, skipSpecial: true)
        let hasText =
            promptIDs.contains { !reader.append($0).isEmpty } || !reader.finish().isEmpty
        decoder = StreamingDecoder(
            model.tokenizer, startsText: !hasText, skipSpecial: !settings.showsSpecialTokens)
        box = Box(StopStrings(settings.stopStrings))
        minimumTokenCount = settings.sampling.extras.minimumTokenCount
        self.onText = onText
    }

    /// Decodes a generated token and streams the text that it adds. Returns false if a stop string
    /// was found.
    mutating func append(_ id: Int) -> Bool {
        if box.forcedID.take() == id { forcedPlaces.append(tokenCount) }
        tokenCount += 1
        box.stops.isSuspended = tokenCount <= minimumTokenCount
        let more = decoder.append(id)
        box.forcing?.read(more)
        show(box.stops.append(more))
        return !isStopped
    }

    mutating func finish() {
        show(box.stops.append(decoder.finish()))
        show(box.stops.finish())
    }

    private mutating func show(_ more: String) {
        guard !more.isEmpty else { return }
        text += more
        onText(more)
    }
}
