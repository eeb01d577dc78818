import JSON

/// The levels of reasoning effort that the OpenAI and Anthropic APIs define, in ascending order.
enum ReasoningEffort: String, CaseIterable, Sendable {
    case off = "none"
    case minimal, low, medium, high, xhigh, max

    fileprivate var rank: Int { Self.allCases.firstIndex(of: self) ?? 0 }
}

extension ChatTemplateTraits {
    /// A chat's template variables, with a reasoning effort that the chat template accepts.
    func withAcceptedEffort(_ variables: JSONObject) -> JSONObject {
        guard let word = variables["reasoning_effort"]?.string else { return variables }
        var result = JSONObject()
        for (name, value) in zip(variables.keys, variables.values) {
            let value = name == "reasoning_effort" ? effort(for: word).map(JSONValue.string) : value
            if let value { result.add(value, for: name) }
        }
        return result
    }

    /// The accepted level nearest to the requested one, or nil to leave it to the template.
    private func effort(for word: String) -> String? {
        if hasThreeEfforts {
            let lower = ["none": "no_think", "minimal": "no_think", "no_think": "no_think"]
            return lower[word] ?? (word == "low" ? word : "high")
        }
        // Any other word may be the template's own, and it names those that it knows.
        guard let efforts, let wanted = ReasoningEffort(rawValue: word) else { return word }
        // Of two levels that are equally near, the higher one wins.
        return efforts.reversed().min { abs($0.rank - wanted.rank) < abs($1.rank - wanted.rank) }?
            .rawValue
    }
}
