public import MeshNode
public import Pipelines
public import Primitives
import Tokenizers
public import Transformers
public import Wire

/// An answer, and how it was computed.
public struct Answer: Sendable {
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
    /// It ended by its length before its time: no node has memory for more positions.
    public var isCutShort = false
    public var seed: UInt64
    /// How its tokens were chosen: what the request left open is as the model's makers advise.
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

/// Times and counts of an answer.
public struct AnswerStats: Hashable, Sendable {
    /// From the request to the first token, opening the chain included.
    public var firstTokenMicroseconds: UInt64 = 0
    /// From the first token to the last.
    public var decodeMicroseconds: UInt64 = 0
    /// Tokens that `decodeMicroseconds` covers: all but the first.
    public var decodedTokenCount = 0
    /// The chain's round trips for decoded tokens, summed up.
    public var chainMicroseconds: UInt64 = 0
    /// The time that stages report to have computed in it.
    public var computeMicroseconds: UInt64 = 0
    /// When each token arrived, since the request; over a mesh only.
    public var tokenMicroseconds: [UInt64] = []
    /// How often lost stages were replaced.
    public var repairCount = 0
    /// Drafted tokens, and those of them that were accepted.
    public var draftedCount = 0
    public var acceptedDraftCount = 0
    /// Stages whose signed receipt arrived.
    public var receiptCount = 0
    /// The hops that were measured, in the order of the chain. Older stages report none.
    public var hops: [HopReport] = []
    /// About how long the chain's slowest uplink took for the prompt.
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
    /// Takes over the results of a generation.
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

/// Turns token ids into text that can be shown: whole characters, up to the first stop string.
struct AnswerText {
    private final class Box {
        var stops: any TextStops

        init(_ stops: any TextStops) { self.stops = stops }
    }

    private var decoder: StreamingDecoder
    /// In a box: the compiler can't keep a member of unknown size apart from its neighbours, which
    /// change while tokens are chosen.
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
        // The prompt's first text says enough: prompts are long.
        var reader = StreamingDecoder(model.tokenizer, startsText: true, skipSpecial: true)
        let hasText =
            promptIDs.contains { !reader.append($0).isEmpty } || !reader.finish().isEmpty
        decoder = StreamingDecoder(model.tokenizer, startsText: !hasText)
        box = Box(StopStrings(stopStrings))
        self.tell = tell
    }

    /// Shows the text that an id adds; false if a stop string was found.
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
