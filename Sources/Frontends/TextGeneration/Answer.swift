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
        /// The user interrupted it.
        case cancelled
    }

    public var text = ""
    public var ids: [Int] = []
    /// Log probabilities of each token, if the settings asked for them.
    public var likelihoods: [LogProbabilities] = []
    public var promptIDs: [Int]
    public var finish = Finish.length
    /// Whether the response hit a length limit early, because no node had memory for more tokens.
    public var isCutShort = false
    public var seed: UInt64
    /// The effective sampling settings: the request's, with the model's recommendations as
    /// defaults.
    public var sampling = SamplingSettings.greedy
    public var activations = ActivationFormat.f32
    public var model: ModelManifest
    /// Empty if everything was computed in this process.
    public var chain: [StageAssignment] = []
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
    /// The time from the first token to the last.
    public var decodeMicroseconds: UInt64 = 0
    /// Tokens that `decodeMicroseconds` covers: all but the first.
    public var decodedTokenCount = 0
    /// The total round-trip time through the chain for decoded tokens.
    public var chainMicroseconds: UInt64 = 0
    /// The part of `chainMicroseconds` that the stages report as compute time.
    public var computeMicroseconds: UInt64 = 0
    /// Each token's arrival time since the request started.
    public var tokenMicroseconds: [UInt64] = []
    /// How often lost stages were replaced.
    public var repairCount = 0
    /// The number of draft tokens, and how many of them were accepted.
    public var draftedCount = 0
    public var acceptedDraftCount = 0
    /// Stages whose signed receipt arrived.
    public var receiptCount = 0
    /// The hops that were measured, in the order of the chain. Older stages report none.
    public var hops: [HopReport] = []
    /// The estimated time that the chain's slowest uplink took to send the prompt.
    public var uploadTime = Interval.zero
    public var check = CheckOutcome.trusted

    public var tokensPerSecond: Double {
        guard decodeMicroseconds > 0 else { return 0 }
        return Double(decodedTokenCount) * 1e6 / Double(decodeMicroseconds)
    }

    /// The share of the chain's time in which no stage computed: network, queues, copies.
    public var networkShare: Double {
        guard chainMicroseconds > 0 else { return 0 }
        let waited = chainMicroseconds - min(chainMicroseconds, computeMicroseconds)
        return Double(waited) / Double(chainMicroseconds)
    }
}

extension Answer {
    /// Copies in the results of a finished generation.
    mutating func take(_ generation: Generation, _ writer: AnswerText) {
        ids = Array(generation.answerIDs)
        text = writer.text
        likelihoods = generation.likelihoods
        sampling = generation.settings.sampling
        activations = generation.settings.activations
        stats.draftedCount = generation.draftedCount
        stats.acceptedDraftCount = generation.heldDraftCount
        finish = generation.finishReason == .stop || writer.isStopped ? .stop : .length
    }
}

/// Decodes token IDs into streamable text: whole characters, up to the first stop string.
struct AnswerText {
    /// A heap box for the stop conditions.
    private final class Box {
        var stops: any TextStops

        init(_ stops: any TextStops) { self.stops = stops }
    }

    private var decoder: StreamingDecoder
    /// Boxed because the compiler cannot prove exclusive access to a property of unknown size while
    /// its neighbors are mutated during sampling.
    private let box: Box
    private let tell: (String) -> Void
    private(set) var text = ""
    var stops: any TextStops {
        get { box.stops }
        nonmutating set { box.stops = newValue }
    }
    /// Whether a stop string was found, perhaps only in the text that `finish` released.
    var isStopped: Bool { stops.found != nil }
    /// The stop string that was found.
    var stopString: String? { stops.found }

    init(
        _ model: TextModel, promptIDs: [Int], stopStrings: [String],
        tell: @escaping (String) -> Void
    ) {
        // Decode only up to the prompt's first text, because prompts can be long.
        var reader = StreamingDecoder(model.tokenizer, startsText: true, skipSpecial: true)
        let hasText =
            promptIDs.contains { !reader.append($0).isEmpty } || !reader.finish().isEmpty
        decoder = StreamingDecoder(model.tokenizer, startsText: !hasText)
        box = Box(StopStrings(stopStrings))
        self.tell = tell
    }

    /// Emits the text that a token adds. Returns false if a stop string was found.
    mutating func append(_ id: Int) -> Bool {
        show(box.stops.append(decoder.append(id)))
        return !isStopped
    }

    mutating func finish() {
        show(box.stops.append(decoder.finish()))
        show(box.stops.finish())
    }

    private mutating func show(_ more: String) {
        guard !more.isEmpty else { return }
        text += more
        tell(more)
    }
}
