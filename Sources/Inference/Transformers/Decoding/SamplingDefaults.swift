public import Checkpoints

/// The sampling parameters that a model's authors recommend, used when a request does not set its
/// own. A parameter without a recommendation is nil.
///
/// The defaults are not part of the model's identity: they affect neither its digest nor its output
/// for given settings.
public struct SamplingDefaults: Hashable, Sendable {
    /// The values for a model that recommends none. The commands, the HTTP APIs and the libraries
    /// share them, so that all give the same response to the same prompt.
    public static let standardTemperature: Float = 0.7
    public static let standardTopP: Float = 0.9

    public let temperature: Float?
    public let topK: Int?
    public let topP: Float?
    public let minP: Float?
    public let repetitionPenalty: Float?

    /// Creates a model's recommended sampling parameters. Drops out-of-range values, so that a
    /// mistake in the model's files does not make every request fail.
    public init(
        temperature: Float? = nil, topK: Int? = nil, topP: Float? = nil, minP: Float? = nil,
        repetitionPenalty: Float? = nil
    ) {
        func usable<Value>(
            _ value: Value?, _ settings: (Value) throws(GenerationError) -> SamplingSettings
        ) -> Value? {
            value.flatMap { (try? settings($0)) == nil ? nil : $0 }
        }
        self.temperature = usable(temperature) { value throws(GenerationError) in
            try SamplingSettings(temperature: value)
        }
        self.topK = usable(topK) { value throws(GenerationError) in
            try SamplingSettings(temperature: 0, topK: value)
        }
        self.topP = usable(topP) { value throws(GenerationError) in
            try SamplingSettings(temperature: 0, topP: value)
        }
        self.minP = usable(minP) { value throws(GenerationError) in
            try SamplingSettings(temperature: 0, minP: value)
        }
        self.repetitionPenalty = usable(repetitionPenalty) { value throws(GenerationError) in
            try SamplingSettings(temperature: 0, repetitionPenalty: value)
        }
    }

    /// Reads a model's recommended sampling parameters from its `general.sampling.…` metadata,
    /// ignoring values that are not numbers.
    public init(_ checkpoint: Checkpoint) {
        func number(_ key: String) -> Float? {
            let value = try? checkpoint.metadata.double("general.sampling." + key)
            return value.map { Float($0) }
        }
        self.init(
            temperature: number("temp"),
            topK: (try? checkpoint.metadata.integer("general.sampling.top_k")) ?? nil,
            topP: number("top_p"), minP: number("min_p"),
            repetitionPenalty: number("penalty_repeat"))
    }

    public var isEmpty: Bool { values.isEmpty }

    /// A model's recommended sampling parameters, under the names that requests and
    /// `generation_config.json` use.
    public var values: [(name: String, value: Double)] {
        // Convert through the decimal representation, so that 0.95 stays 0.95.
        func digits(_ value: Float?) -> Double? { value.flatMap { Double($0.description) } }
        let all: [(String, Double?)] = [
            ("temperature", digits(temperature)), ("top_k", topK.map { Double($0) }),
            ("top_p", digits(topP)), ("min_p", digits(minP)),
            ("repetition_penalty", digits(repetitionPenalty)),
        ]
        return all.compactMap { name, value in value.map { (name, $0) } }
    }
}
