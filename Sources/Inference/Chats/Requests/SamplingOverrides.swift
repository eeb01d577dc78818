import Primitives
public import Transformers

/// A partial set of sampling settings, from a client's request or from a model's recommended
/// defaults.
public struct SamplingOverrides: Hashable, Sendable {
    public var temperature: Float?
    public var topK: Int?
    public var topP: Float?
    public var minP: Float?
    public var repetitionPenalty: Float?
    public var frequencyPenalty: Float?
    public var presencePenalty: Float?
    public var extras = SamplingExtras()
    /// The tokens that a model must never generate, unless a request biases them itself.
    public var suppressedIDs: [Int] = []

    public init() {}

    /// Creates partial sampling settings from the defaults that a model's publisher recommends.
    public init(_ advised: SamplingDefaults) {
        temperature = advised.temperature
        topK = advised.topK
        topP = advised.topP
        minP = advised.minP
        repetitionPenalty = advised.repetitionPenalty
        suppressedIDs = advised.suppressedIDs
    }

    /// Creates sampling overrides in which every value is set, copied from `settings`.
    init(_ settings: SamplingSettings) {
        temperature = settings.temperature
        topK = settings.topK
        topP = settings.topP
        minP = settings.minP
        repetitionPenalty = settings.repetitionPenalty
        frequencyPenalty = settings.frequencyPenalty
        presencePenalty = settings.presencePenalty
        extras = settings.extras
    }

    /// Resolves a request's final sampling settings. This is the only place where unset values are
    /// filled in: first from the model's recommendation, then from the standard values.
    /// Throws if a value is out of range.
    public func settings(
        advised: SamplingOverrides, biases: [SamplingSettings.Bias], seed: UInt64
    ) throws(GenerationError) -> SamplingSettings {
        let suppressed = advised.suppressedIDs.filter { id in !biases.contains { $0.id == id } }
            .prefix(max(0, Limits.logitBiasCount - biases.count))
            .map { SamplingSettings.Bias(id: $0, value: -SamplingSettings.biasMaximum) }
        var settings = try SamplingSettings(
            temperature: temperature ?? advised.temperature ?? SamplingDefaults.standardTemperature,
            topK: topK ?? advised.topK ?? 0,
            topP: topP ?? advised.topP ?? SamplingDefaults.standardTopP,
            minP: minP ?? advised.minP ?? 0,
            repetitionPenalty: repetitionPenalty ?? advised.repetitionPenalty ?? 1,
            frequencyPenalty: frequencyPenalty ?? advised.frequencyPenalty ?? 0,
            presencePenalty: presencePenalty ?? advised.presencePenalty ?? 0,
            biases: biases + suppressed, seed: seed)
        settings.extras = extras
        // Many clients send a window with every request, also without a penalty.
        if !settings.hasPenalty { settings.extras.penaltyWindow = nil }
        return settings
    }
}

extension AnswerRequest {
    /// The effective sampling settings for `model`.
    ///
    /// - Parameter banned: Tokens to rule out, whatever the request's own biases for them.
    public func sampling(for model: ModelTraits, banning banned: [Int] = []) -> SamplingSettings {
        let bans = Set(banned).sorted().map {
            SamplingSettings.Bias(id: $0, value: -SamplingSettings.biasMaximum)
        }
        let biases = sampling.biases.filter { !banned.contains($0.id) } + bans
        // A model's recommendation is ignored if it is out of range.
        let advised = try? overrides.settings(
            advised: model.advisedSampling, biases: biases, seed: sampling.seed)
        return advised ?? sampling
    }
}
