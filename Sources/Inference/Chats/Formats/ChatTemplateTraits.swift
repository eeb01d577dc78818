/// The capabilities and restrictions of a chat template. Its formats are detected by searching its
/// source, and `probe` finds the chats that it can't render.
struct ChatTemplateTraits: Hashable, Sendable {
    /// The syntax in which a chat template has the model write tool calls. Nil if the template has
    /// no tools or uses an unknown format.
    var toolForm: ToolCallFormat?
    /// Whether the chat template rejects system messages.
    var refusesSystem = false
    /// Whether the chat template allows only one system message at the start of a chat.
    var wantsOneSystem = false
    /// Whether the chat template rejects, drops or moves a system message in the middle of a chat.
    var misplacesLateSystem = false
    /// Whether the chat template fails on a chat that does not open with a user message.
    var wantsUserFirst = false
    /// Whether the chat template fails on a tool result that answers no call just before it.
    var wantsCallsForResults = false
    /// Whether the chat template drops the system message of a chat that ends with a tool result.
    var losesSystemAfterResults = false
    /// Whether the chat template fails on an assistant message without a reasoning field.
    var wantsThoughtsAlways = false
    /// Whether the chat template needs a tool call's arguments as a string of JSON.
    var wantsArgumentsAsText = false
    /// The standard levels of reasoning effort that the chat template accepts, or nil if it accepts
    /// any word.
    var efforts: [ReasoningEffort]?
    /// Whether the chat template rejects consecutive messages of one role.
    var wantsAlternation = false
    /// Whether the chat template requires tool call IDs to be nine letters or digits.
    var wantsShortIDs = false
    /// Whether the chat template rejects several tool calls in one message, or renders only the
    /// first.
    var wantsSingleCalls = false
    /// Whether the chat template rejects a tool call message that has both text and reasoning.
    var wantsThoughtsAlone = false
    /// Whether the chat template ignores the tool calls of earlier messages. They are then
    /// written into the message text in Python notation.
    var leavesOutCalls = false
    /// Whether the chat template ignores earlier tool calls that the model wrote as a JSON list.
    /// That list is then written into the message text.
    var leavesOutListedCalls = false
    /// Whether the chat template reads the tool definitions from the system message's `tools`
    /// field, as Phi-4 mini's does.
    var takesToolsInSystem = false
    /// Whether the chat template renders each tool result's call ID. Otherwise results are matched
    /// to calls by order.
    var writesCallIDs = false
    /// Whether the chat template names its reasoning effort levels `no_think`, `low` and `high`.
    var hasThreeEfforts = false
    /// Whether the model divides its output into channels with control tokens, as gpt-oss does. A
    /// grammar for free text with tool calls would forbid those tokens.
    var hasChannels = false
    /// The way the model delimits reasoning in its output, or nil if the model does not reason.
    var thoughts: ReasoningFormat?
    var historySwitches: [HistorySwitch] = []
    /// Whether the switch for reasoning is called `thinking`, as in DeepSeek's and Kimi's own.
    var callsSwitchThinking = false

    /// Detects a chat template's capabilities from its Jinja source. A nil `source` stands for the
    /// model family's default template, which accepts everything except tools.
    init(_ source: String?) {
        guard let source else { return }
        let text = Array(source.utf8)
        func has(_ part: String) -> Bool { text.firstRange(of: Array(part.utf8)) != nil }
        toolForm = Self.toolForm(has)
        wantsAlternation = has("must alternate")
        refusesSystem =
            has("System role not supported") || wantsAlternation && !has("system")
        wantsOneSystem =
            !Self.takesEveryRole(has) || wantsAlternation || has("must be at the beginning")
        misplacesLateSystem = wantsOneSystem
        wantsShortIDs = has("length 9")
        wantsSingleCalls =
            has("only supports single tool-calls") || has("= message.tool_calls[0]")
        wantsThoughtsAlone = has("Cannot pass both content and thinking")
        if case .python = toolForm { leavesOutCalls = !has("tool_calls") }
        if toolForm == .listed(ToolCallDelimiters.granite) {
            leavesOutListedCalls = !has("tool_calls")
            takesToolsInSystem = has("<|/tool|>")
        }
        writesCallIDs =
            wantsShortIDs || has("{{ tool_call_id") || Self.writes("tool_call_id", has)
        hasThreeEfforts = has("no_think/low/high")
        hasChannels = has("<|channel") || has("to=self<|message|>") || has("<|content_text|>")
        thoughts = ReasoningFormat(has)
        historySwitches = HistorySwitch.known.filter { has($0.name) }
    }

    /// Whether a chat template renders every message under its role and drops none. `has` searches
    /// the template's source.
    private static func takesEveryRole(_ has: (String) -> Bool) -> Bool {
        let asksForRole = has("'user'") || has("\"user\"")
        return writes("role", has) && (!asksForRole || has("not loop.first)"))
    }

    /// Whether a chat template outputs the message field `member`. `has` searches the template's
    /// source.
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
        if has("[TOOL_CALLS]") { return .listed(ToolCallDelimiters.mistral) }
        if has("<|tool_call|>") || has("<|/tool|>") { return .listed(ToolCallDelimiters.granite) }
        let liquid = ["<|tool_call_start|>", "<|tool_list_start|>", "List of tools: ["]
        if liquid.contains(where: has) { return .python(ToolCallDelimiters.liquid) }
        if has("<function_calls>"), has(" ~ '=' ~ ") { return .python(ToolCallDelimiters.olmo) }
        if has("\"parameters\": dictionary of argument name") { return .bare }
        guard has("<tool_call>"), !has("<tool_calls>") else { return nil }
        // Look for an example call in the template. Its quotes may be escaped.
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
        if has(ToolCallDelimiters.inkling.call.start) { return .inkling }
        return has("<|tool_call>call:") ? .gemma : nil
    }
}
