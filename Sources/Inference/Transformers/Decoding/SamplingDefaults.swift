public import Checkpoints

/// How a model's makers advise to choose its tokens, for requests that don't say it themselves.
/// What they say nothing of is nil.
///
/// It is no part of the model, which is the same one with other advice: neither its digest nor its
/// answers to given settings depend on it.
public struct SamplingDefaults: Hashable, Sendable {
    public let temperature: Float?
    public let topK: Int?
    public let topP: Float?
    public let minP: Float?
    public let repetitionPenalty: Float?

    /// Values that no request may have are left out: a mistake in a model's files is no reason to
    /// refuse every request.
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

    /// What a model's files say (`general.sampling.…`); nothing where they say something else than
    /// numbers.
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

    /// What is advised, by the names that requests and `generation_config.json` have for it.
    public var values: [(name: String, value: Double)] {
        // By its digits: 0.95 stays 0.95.
        func digits(_ value: Float?) -> Double? { value.flatMap { Double($0.description) } }
        let all: [(String, Double?)] = [
            ("temperature", digits(temperature)), ("top_k", topK.map { Double($0) }),
            ("top_p", digits(topP)), ("min_p", digits(minP)),
            ("repetition_penalty", digits(repetitionPenalty)),
        ]
        return all.compactMap { name, value in value.map { (name, $0) } }
    }
}
