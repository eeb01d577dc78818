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
    /// The tokens that the model must never generate, in ascending order.
    public var suppressedIDs: [Int] = []

    /// The most suppressed tokens that a model may have. They must fit its record.
    public static let suppressedIDLimit = 48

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
        let ids = (try? checkpoint.metadata.integers(Checkpoint.suppressedTokensKey)) ?? nil
        suppressedIDs = Set(ids ?? []).map { Int($0) }.filter(Self.isID).sorted()
    }

    /// Whether a number could be a token's ID.
    public static func isID(_ number: Int) -> Bool { (0..<1_000_000).contains(number) }

    /// Drops the suppressed tokens that a model's vocabulary lacks, and adds those of Gemma 4 12B.
    /// It would write the marks that end images and audio, and some of its files don't list them.
    public func completed(for shape: ModelShape) -> SamplingDefaults {
        var result = self
        let marks =
            shape.architecture == .gemma4 && shape.layerCount == 48 ? [258_882, 258_883] : []
        result.suppressedIDs = Set(suppressedIDs + marks).filter { $0 < shape.vocabularySize }
            .sorted()
        return result
    }

    public var isEmpty: Bool { values.isEmpty && suppressedIDs.isEmpty }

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
