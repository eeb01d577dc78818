package import Chats
import Platform
import Transformers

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

    package func request(for prompt: Prompt, model: String) throws(BoredError) -> AnswerRequest {
        guard maximumTokenCount > 0 else {
            throw BoredError(.invalidArgument, "The token limit must be at least 1.")
        }
        var overrides = SamplingOverrides()
        (overrides.temperature, overrides.topK, overrides.topP) = (temperature, topK, topP)
        let sampling = try BoredError.catching {
            try overrides.settings(advised: .init(), biases: [], seed: seed ?? SystemEntropy.seed())
        }
        var request = AnswerRequest(model: model, prompts: [prompt.input], sampling: sampling)
        request.overrides = overrides
        (request.maximumTokenCount, request.stopStrings) = (maximumTokenCount, stop)
        return request
    }
}
