/// What the source of a chat template tells about the chats that it takes.
struct ChatTemplateTraits: Hashable, Sendable {
    /// Nil where it knows no tools, or writes calls in a way that is not known here.
    var toolForm: ToolCallFormat?
    /// Whether it refuses a message of the system.
    var refusesSystem = false
    /// Whether only the first message may be the system's: others cause an error, or vanish.
    var hasSystemOnlyFirst = false
    /// Whether it refuses two messages of one role in a row.
    var wantsAlternation = false
    /// Whether ids of calls must have nine letters or digits.
    var wantsShortIDs = false
    /// Whether it refuses messages with several calls, or takes the first one only.
    var wantsSingleCalls = false
    /// Whether it refuses a text beside thoughts in a message with calls.
    var wantsThoughtsAlone = false
    /// Whether it leaves out the calls of earlier answers, which Python's notation puts into texts.
    var leavesOutCalls = false
    /// Whether it writes with each result which call it belongs to. Otherwise their order tells.
    var writesCallIDs = false
    /// Whether it knows three words for how long a model thinks: `no_think`, `low` and `high`.
    var hasThreeEfforts = false
    /// Whether control tokens part an answer, which a grammar would forbid.
    var hasChannels = false
    /// Nil where all that the model writes is its answer.
    var thoughts: ReasoningFormat?

    /// Without a template the usual one of the model's family is used, which takes everything but
    /// tools.
    init(_ source: String?) {
        guard let source else { return }
        let text = Array(source.utf8)
        func has(_ part: String) -> Bool { text.firstRange(of: Array(part.utf8)) != nil }
        toolForm = Self.toolForm(has)
        wantsAlternation = has("must alternate")
        refusesSystem =
            has("System role not supported") || wantsAlternation && !has("system")
        hasSystemOnlyFirst =
            !Self.takesEveryRole(has) || wantsAlternation || has("must be at the beginning")
        wantsShortIDs = has("length 9")
        wantsSingleCalls =
            has("only supports single tool-calls") || has("= message.tool_calls[0]")
        wantsThoughtsAlone = has("Cannot pass both content and thinking")
        if case .python = toolForm { leavesOutCalls = !has("tool_calls") }
        writesCallIDs =
            wantsShortIDs || has("{{ tool_call_id") || Self.writes("tool_call_id", has)
        hasThreeEfforts = has("no_think/low/high")
        hasChannels = has("<|channel") || has("to=self<|message|>")
        thoughts = ReasoningFormat(has)
    }

    /// Whether it writes each message under its role, and leaves none out.
    private static func takesEveryRole(_ has: (String) -> Bool) -> Bool {
        let asksForRole = has("'user'") || has("\"user\"")
        return writes("role", has) && (!asksForRole || has("not loop.first)"))
    }

    /// Whether a member of messages is part of the text.
    private static func writes(_ member: String, _ has: (String) -> Bool) -> Bool {
        let names = [
            "message.\(member)", "message['\(member)']", "message[\"\(member)\"]", "m.\(member)",
            "m['\(member)']",
        ]
        return names.contains { name in ["+ ", "~ ", "{{ ", "{{"].contains { has($0 + name) } }
    }

    private static func toolForm(_ has: (String) -> Bool) -> ToolCallFormat? {
        guard has("tools") else { return nil }
        if let marks = callMarks(has) { return .marked(marks) }
        if has("[TOOL_CALLS]") { return .listed }
        let liquid = ["<|tool_call_start|>", "<|tool_list_start|>", "List of tools: ["]
        if liquid.contains(where: has) { return .python(ToolCallDelimiters.liquid) }
        if has("<function_calls>"), has(" ~ '=' ~ ") { return .python(ToolCallDelimiters.olmo) }
        if has("\"parameters\": dictionary of argument name") { return .bare }
        guard has("<tool_call>"), !has("<tool_calls>") else { return nil }
        // As in an example for the model, whose quotation marks may be escaped.
        let examples = ["\"arguments\": ", "\\\"arguments\\\": ", "'arguments': "]
        return examples.contains(where: has) ? .tagged : nil
    }

    private static func callMarks(_ has: (String) -> Bool) -> ToolCallDelimiters? {
        if has("<function="), has("<parameter=") { return .functions }
        if has("<arg_key{}>"), has("':opensource'") { return .endingKeys(":opensource") }
        if has("<arg_key>") { return .keys(lineFeed: has("</arg_key><arg_value>") ? "" : "\n") }
        if has("<minimax:tool_call>") { return .invocations("", section: "minimax:tool_call") }
        if has("<atem:invoke") { return .invocations("atem:", section: "atem:function_calls") }
        if has("｜DSML｜") {
            let section = has("function_calls>") ? "function_calls" : "tool_calls"
            return .invocations("｜DSML｜", section: "｜DSML｜" + section, isTyped: true)
        }
        if has("<|tool_call_argument_begin|>") { return .kimi }
        if has("<｜tool▁sep｜>") { return has("```json") ? .olderDeepSeek : .deepSeek }
        if has("<|channel|>commentary") { return .messages }
        return has("<|tool_call>call:") ? .gemma : nil
    }
}
