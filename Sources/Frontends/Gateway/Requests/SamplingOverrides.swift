public import Transformers

/// How tokens are to be chosen, as far as somebody says: a client, or those who made the model.
public struct SamplingOverrides: Hashable, Sendable {
    public var temperature: Float?
    public var topK: Int?
    public var topP: Float?
    public var minP: Float?
    public var repetitionPenalty: Float?
    public var frequencyPenalty: Float?
    public var presencePenalty: Float?

    public init() {}

    /// What a model's makers advise.
    public init(_ advised: SamplingDefaults) {
        temperature = advised.temperature
        topK = advised.topK
        topP = advised.topP
        minP = advised.minP
        repetitionPenalty = advised.repetitionPenalty
    }

    /// As Ollama writes them: a name and its value in each line.
    var lines: String {
        let values: [(String, (any CustomStringConvertible)?)] = [
            ("temperature", temperature), ("top_k", topK), ("top_p", topP), ("min_p", minP),
            ("repeat_penalty", repetitionPenalty),
        ]
        return values.compactMap { name, value in value.map { "\(name) \($0.description)" } }
            .joined(separator: "\n")
    }

    /// All that these settings have.
    init(_ settings: SamplingSettings) {
        temperature = settings.temperature
        topK = settings.topK
        topP = settings.topP
        minP = settings.minP
        repetitionPenalty = settings.repetitionPenalty
        frequencyPenalty = settings.frequencyPenalty
        presencePenalty = settings.presencePenalty
    }

    /// The one place where a wish that nobody has gets its value: first what the model's makers
    /// advise, then that of `bored prompt`. Throws where a value is outside of its range.
    func settings(
        advised: SamplingOverrides, biases: [SamplingSettings.Bias], seed: UInt64
    ) throws(GenerationError) -> SamplingSettings {
        try SamplingSettings(
            temperature: temperature ?? advised.temperature ?? AnswerRequest.standardTemperature,
            topK: topK ?? advised.topK ?? 0,
            topP: topP ?? advised.topP ?? AnswerRequest.standardTopP,
            minP: minP ?? advised.minP ?? 0,
            repetitionPenalty: repetitionPenalty ?? advised.repetitionPenalty ?? 1,
            frequencyPenalty: frequencyPenalty ?? advised.frequencyPenalty ?? 0,
            presencePenalty: presencePenalty ?? advised.presencePenalty ?? 0, biases: biases,
            seed: seed)
    }
}

extension AnswerRequest {
    /// How this model's tokens are chosen.
    public func sampling(for model: ModelTraits) -> SamplingSettings {
        // What the makers advise may be outside of the ranges here, and counts for nothing then.
        let advised = try? wishes.settings(
            advised: model.advisedSampling, biases: sampling.biases, seed: sampling.seed)
        return advised ?? sampling
    }
}
