import JSON

/// A chat template's variable that decides whether earlier turns keep their reasoning. A template
/// that drops it rewrites an agent's whole task at the next user message, and so loses the cache.
struct HistorySwitch: Hashable, Sendable {
    let name: String
    /// The value with which the reasoning is kept.
    let keeping: Bool

    /// Those of Qwen, Hy3, LFM, GLM, Nemotron and DeepSeek. Any other template's rewritten history
    /// is read ahead.
    static let known = [
        ("preserve_thinking", true), ("preserved_thinking", true), ("keep_past_thinking", true),
        ("clear_thinking", false), ("truncate_history_thinking", false), ("drop_thinking", false),
    ].map(HistorySwitch.init)
}

extension [HistorySwitch] {
    /// A chat's template variables with these switches, unless it sets one itself.
    func variables(for chat: Chat) -> JSONObject {
        var variables = chat.variables
        guard let keeps = chat.keepsThoughts ?? (chat.tools.isEmpty ? nil : true),
            allSatisfy({ variables[$0.name] == nil })
        else { return variables }
        for each in self { variables.add(.bool(each.keeping == keeps), for: each.name) }
        return variables
    }
}
