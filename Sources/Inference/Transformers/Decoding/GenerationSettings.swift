public import Grammars
public import Primitives
package import Tokenizers

/// A request's generation parameters: everything except the prompt.
public struct GenerationSettings: Hashable, Sendable {
    public var sampling: SamplingSettings
    /// The number format that activations are rounded to after each layer. Like the seed, it
    /// affects the output.
    public var precision = Precision.full
    /// The maximum number of tokens to generate, at least 1.
    public var maximumTokenCount: Int
    /// The tokens that end the response. They are not included in it.
    public var stopIDs: [Int]
    /// Whether the stop token is included after all, for another computer that has to see it.
    var keepsStopToken = false
    /// The stop strings that end a response. The response is cut off just before the match.
    public var stopStrings: [String]
    /// Whether the response's text, in which stop strings are sought, spells out control tokens.
    public var showsSpecialTokens = false
    /// The prefill chunk size in tokens, at least 1. Affects speed but never the output.
    public var prefillRowCount: Int
    /// The size that prefill chunks shrink to near the end of the prompt, because in a chain
    /// nothing overlaps with the last stage's work on the last chunk. Affects speed but never the
    /// output.
    public var lastStepRowCount = Int.max
    /// The maximum number of draft tokens per step. Affects speed but never the output.
    public var draftCountMaximum = Limits.shortStepRowCount - 1
    /// The number of top logprobs to record along with each token's own, or nil to record no
    /// logprobs.
    public var likelihoodCount: Int?
    /// Whether to record the prompt logprobs too, which forces prefill into small chunks.
    public var keepsPromptLikelihoods = false
    /// The grammar that constrains the response from its first token, or nil for unconstrained
    /// text.
    public var grammar: GrammarMatcher?
    /// The prompt's images in order, whose embeddings replace those of their tokens.
    public var images: [PromptImage] = []
    /// The model's tokenizer, if the sampling has a DRY penalty, whose breakers are text.
    package var tokenizer: Tokenizer?

    public init(
        sampling: SamplingSettings = .greedy, maximumTokenCount: Int = 256, stopIDs: [Int] = [],
        stopStrings: [String] = [], prefillRowCount: Int = 64, likelihoodCount: Int? = nil
    ) {
        self.sampling = sampling
        self.maximumTokenCount = maximumTokenCount
        self.stopIDs = stopIDs
        self.stopStrings = stopStrings
        self.prefillRowCount = prefillRowCount
        self.likelihoodCount = likelihoodCount
    }

    /// The settings of a response that this computer generates for another. Throws if the encoded
    /// sampling settings are invalid.
    package init(
        orderedWith sampling: [UInt8], _ constraints: Constraints?, stopIDs: [Int], tokenCount: Int
    ) throws {
        self.init(
            sampling: try SamplingSettings(decoding: sampling), maximumTokenCount: tokenCount,
            stopIDs: stopIDs)
        (grammar, keepsStopToken) = (constraints?.matcher, true)
    }

    /// The size of the next prefill chunk: a tenth of the `left` remaining prompt tokens plus ten,
    /// rounded down to a multiple of the matmul kernels' batch size. The last chunk is small,
    /// because only the chain's last stage is busy while it finishes. Each chunk is only slightly
    /// smaller than the one before, so that later stages keep up.
    ///
    /// - Parameter limit: an additional cap, for example for a slow link.
    public func rowCount(left: Int, limit: Int = .max) -> Int {
        let most = min(prefillRowCount, limit)
        guard left > lastStepRowCount else { return min(left, most) }
        // The number of steps in flight is limited, so tiny chunks would leave a slow link idle.
        let least = limit == .max ? 0 : most * 3 / 4
        let wanted = max(least, left / Limits.promptStepDivisor + Limits.promptStepAddedRowCount)
        let pass = Limits.promptPassRowCount
        return min(most, left, max(1, wanted / pass) * pass)
    }

    /// Places a request's images in its prompt, or returns nil if it has none. Throws if they don't
    /// suit the model or the other settings.
    func imageTokens(promptCount: Int, shape: ModelShape?) throws(GenerationError) -> ImageTokens? {
        guard !images.isEmpty else { return nil }
        guard let shape else { throw .invalidImage("this command takes only text") }
        guard !keepsPromptLikelihoods || shape.images.attention == .causal else {
            throw .invalidImage(
                "this model gives no prompt logprobs with images. Ask for those of the response")
        }
        return try ImageTokens(images, promptCount: promptCount, shape: shape)
    }

    func validate() throws(GenerationError) {
        try sampling.extras.validate()
        precondition(sampling.extras.dry == nil || tokenizer != nil)
        guard maximumTokenCount >= 1 else { throw .invalidSetting("maximum token count") }
        guard prefillRowCount >= 1 else { throw .invalidSetting("prefill chunk size") }
        guard (0...Limits.likelihoodCount).contains(likelihoodCount ?? 0) else {
            throw .invalidSetting("number of log-probabilities")
        }
        guard stopStrings.count <= Limits.stopStringCount else {
            throw .invalidSetting("number of stop strings")
        }
        for text in stopStrings where text.isEmpty || text.utf8.count > Limits.stopStringByteCount {
            throw .invalidSetting("stop string")
        }
    }
}

/// The reason a response ended.
public enum FinishReason: String, Hashable, Sendable {
    /// The model emitted a stop token, or a stop string matched.
    case stop
    /// The response reached the token limit or filled the context.
    case length
}

/// The parameters for sampling the next token from its logits. Every parameter except the
/// temperature has a default that disables it.
public struct SamplingSettings: Hashable, Sendable {
    /// A logit bias: a number added to one token's logit before sampling.
    public struct Bias: Hashable, Sendable {
        public var id: Int
        public var value: Float

        public init(id: Int, value: Float) {
            self.id = id
            self.value = value
        }
    }

    /// The divisor applied to the logits, or 0 for greedy decoding.
    public let temperature: Float
    /// Restricts sampling to this many of the most likely tokens. 0 disables it.
    public let topK: Int
    /// Restricts sampling to the most likely tokens whose cumulative probability reaches this
    /// value. 1 disables it.
    public let topP: Float
    /// Drops tokens whose probability is below this fraction of the top token's. 0 disables it.
    public let minP: Float
    /// The repetition penalty, which discourages tokens that occur in the prompt or the response if
    /// it is above 1. Positive logits are divided by it and the others are multiplied by it (Keskar
    /// et al. 2019, CTRL).
    public let repetitionPenalty: Float
    /// The frequency penalty, subtracted from a token's logit once for each time the token occurs
    /// in the response.
    public let frequencyPenalty: Float
    /// The presence penalty, subtracted once from the logit of every token that occurs in the
    /// response.
    public let presencePenalty: Float
    /// The logit biases, sorted by token ID, without duplicates.
    public let biases: [Bias]
    public var seed: UInt64
    public var extras = SamplingExtras()

    public static let temperatureMaximum: Float = 100
    public static let penaltyMaximum: Float = 100
    public static let biasMaximum: Float = 1_000

    /// Greedy decoding, which always picks the most likely token.
    public static let greedy = SamplingSettings(greedyWithSeed: 0)

    private init(greedyWithSeed seed: UInt64) {
        (temperature, topK, topP, minP) = (0, 0, 1, 0)
        (repetitionPenalty, frequencyPenalty, presencePenalty, biases) = (1, 0, 0, [])
        self.seed = seed
    }

    /// Creates sampling settings. Throws if a value is NaN or out of range. Logit biases may be in
    /// any order, but each token may appear only once.
    public init(
        temperature: Float, topK: Int = 0, topP: Float = 1, minP: Float = 0,
        repetitionPenalty: Float = 1, frequencyPenalty: Float = 0, presencePenalty: Float = 0,
        biases: [Bias] = [], seed: UInt64 = 0
    ) throws(GenerationError) {
        func require(_ holds: Bool, _ name: String) throws(GenerationError) {
            guard holds else { throw .invalidSetting(name) }
        }
        let limit = SamplingSettings.penaltyMaximum
        try require((0...SamplingSettings.temperatureMaximum).contains(temperature), "temperature")
        try require(topK >= 0, "top-k")
        try require(topP > 0 && topP <= 1, "top-p")
        try require((0...1).contains(minP), "min-p")
        try require(repetitionPenalty > 0 && repetitionPenalty <= limit, "repetition penalty")
        try require((-limit...limit).contains(frequencyPenalty), "frequency penalty")
        try require((-limit...limit).contains(presencePenalty), "presence penalty")
        try require(biases.count <= Limits.logitBiasCount, "number of logit biases")
        let sorted = biases.sorted { $0.id < $1.id }
        for bias in sorted {
            try require(bias.id >= 0 && bias.value.magnitude <= Self.biasMaximum, "logit bias")
        }
        for (left, right) in zip(sorted, sorted.dropFirst()) {
            try require(left.id < right.id, "logit bias")
        }
        self.temperature = temperature
        self.topK = topK
        self.topP = topP
        self.minP = minP
        self.repetitionPenalty = repetitionPenalty
        self.frequencyPenalty = frequencyPenalty
        self.presencePenalty = presencePenalty
        self.biases = sorted
        self.seed = seed
    }

    /// Whether the repetition, frequency or presence penalty is on.
    package var hasPenalty: Bool {
        repetitionPenalty != 1 || frequencyPenalty != 0 || presencePenalty != 0
    }

    /// Whether any penalty or bias modifies the logits before they are ranked.
    var changesLogits: Bool { hasPenalty || !biases.isEmpty || extras.dry != nil }
}

/// An error that prevents generation from starting or continuing.
public enum GenerationError: Error, Hashable, Sendable, CustomStringConvertible {
    /// A sampling or length setting is out of range.
    case invalidSetting(String)
    /// The prompt has no tokens.
    case emptyPrompt
    /// The prompt leaves no room in the context.
    case promptTooLong(tokenCount: Int, contextLength: Int)
    /// The prompt contains a token ID that is not in the vocabulary.
    case unknownToken(Int)
    /// An encoded image does not suit the prompt or the model, for the given reason.
    case invalidImage(String)
    /// An image has more tokens than the model can attend to in one step.
    case imageTooLarge(tokenCount: Int, limit: Int)
    /// A forward pass produced NaN or infinity. `nodes` names the peers that may have caused it,
    /// and is empty if this computer did.
    case notFinite(nodes: [String])

    public var description: String {
        switch self {
        case .invalidSetting(let name): "The \(name) is out of range."
        case .emptyPrompt: "The prompt has no tokens, so there is nothing to complete."
        case .promptTooLong(let tokenCount, let contextLength):
            "The prompt has \(tokenCount) tokens, which leaves no room for a response in the "
                + "model's context of \(contextLength); shorten it."
        case .unknownToken(let id): "The prompt's token ID \(id) is not in the vocabulary."
        case .invalidImage(let reason): "Cannot use an image: \(reason)."
        case .imageTooLarge(let tokenCount, let limit):
            "An image has \(tokenCount) tokens, but this model can take at most \(limit) for each "
                + "image. Use a smaller image or another model."
        case .notFinite([]):
            "Generation failed: the model produced NaN or infinity on this computer. Its weights "
                + "may be damaged, or it overflows on this prompt. Try again, or get another copy "
                + "of the model."
        case .notFinite(let nodes):
            "Generation failed: node \(nodes.joined(separator: " or ")) produced NaN or infinity. "
                + "Restart and upgrade that node, or run the model on this computer with --alone."
        }
    }
}
