import Chats

extension SamplingOverrides {
    /// The sampling settings as the text of Ollama's `parameters` field: one name and value per
    /// line.
    var lines: String {
        let values: [(String, (any CustomStringConvertible)?)] = [
            ("temperature", temperature), ("top_k", topK), ("top_p", topP), ("min_p", minP),
            ("repeat_penalty", repetitionPenalty),
        ]
        return values.compactMap { name, value in value.map { "\(name) \($0.description)" } }
            .joined(separator: "\n")
    }
}
