import Checkpoints
import Platform
package import TextGeneration
package import Transformers

/// The length limit and sampling settings of one response. A sampling setting that is nil takes the
/// model's recommended value, or else the default of `bored prompt`.
public struct GenerationOptions: Hashable, Sendable {
    public var maximumTokenCount: Int
    /// The sampling temperature. 0 always picks the most likely token.
    public var temperature: Float?
    /// Restricts sampling to the most likely tokens whose probabilities add up to this value.
    public var topP: Float?
    /// Restricts sampling to this many most likely tokens. 0 means no limit.
    public var topK: Int?
    /// The sampling seed, or nil for a random one. The same model, prompt, options and seed give
    /// the same response on every machine and every mesh.
    public var seed: UInt64?
    /// Strings that end a response. The response does not include them.
    public var stop: [String]

    public init(
        maximumTokenCount: Int = 256, temperature: Float? = nil, topP: Float? = nil,
        topK: Int? = nil, seed: UInt64? = nil, stop: [String] = []
    ) {
        self.maximumTokenCount = maximumTokenCount
        self.temperature = temperature
        self.topP = topP
        self.topK = topK
        self.seed = seed
        self.stop = stop
    }

    package func settings(for model: TextModel) throws(BoredError) -> GenerationSettings {
        let advised = model.advisedSampling
        let sampling = try BoredError.catching {
            try SamplingSettings(
                temperature: temperature ?? advised.temperature
                    ?? SamplingDefaults.standardTemperature,
                topK: topK ?? advised.topK ?? 0,
                topP: topP ?? advised.topP ?? SamplingDefaults.standardTopP,
                minP: advised.minP ?? 0, repetitionPenalty: advised.repetitionPenalty ?? 1,
                seed: seed ?? SystemEntropy.seed())
        }
        return GenerationSettings(
            sampling: sampling, maximumTokenCount: maximumTokenCount, stopIDs: model.stopIDs,
            stopStrings: stop)
    }
}
