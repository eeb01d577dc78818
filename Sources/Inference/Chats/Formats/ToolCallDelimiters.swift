import Grammars

/// The tags or control tokens that a model family writes around tool calls.
///
/// The delimiters include the newlines that models usually write. The parser tolerates missing or
/// extra ones.
struct ToolCallDelimiters: Hashable, Sendable {
    /// An opening and a closing delimiter in a model's output, such as `<think>` and `</think>`.
    struct Pair: Hashable, Sendable {
        var start: String
        var end: String

        init(_ start: String, _ end: String) { (self.start, self.end) = (start, end) }
    }

    /// The notation of a tool call's arguments.
    enum Arguments: Hashable, Sendable {
        case json
        /// Gemma's notation for tool arguments: like JSON, but with unquoted keys and a special
        /// quote token around strings.
        case gemma
        /// A notation for tool arguments that wraps each argument's name and value in XML-like
        /// tags.
        case parameters(ParameterMarks)
    }

    /// The delimiters that enclose all tool calls of a response together. Empty if the model has
    /// none.
    var section = Pair("", "")
    /// The delimiters around one tool call: before the function's name and after its arguments.
    var call: Pair
    /// The delimiter between a tool call's function name and its arguments.
    var nameEnd: String
    /// The text that a model writes between two tool calls.
    var separator = ""
    var arguments = Arguments.json

    var parameters: ParameterMarks? {
        if case .parameters(let marks) = arguments { marks } else { nil }
    }

    /// The tags around each argument of a tool call, in the form that the grammar and the parser
    /// share. Nil if the arguments are not written between tags.
    var tags: TagNotation? {
        guard let marks = parameters else { return nil }
        let lineFeed = marks.hasOwnLines ? "\n" : ""
        func start(isText: Bool) -> String {
            (marks.isTyped ? " string=\"\(isText)\"" : "") + marks.value.start + lineFeed
        }
        var tags = TagNotation()
        (tags.nameStart, tags.nameEnd) = (marks.name.start, marks.name.end)
        (tags.textStart, tags.jsonStart) = (start(isText: true), start(isText: false))
        (tags.closingTag, tags.valueEnd) = (marks.value.end.trimmed, lineFeed + marks.value.end)
        (tags.callEnds, tags.areTokens) = (closings, marks.areTokens)
        return tags
    }

    // MARK: parsing

    /// The delimiters that can start a tool call, in order. The last one precedes the function's
    /// name.
    var openings: [String] { Self.lines([section.start, call.start]) }
    /// The delimiters that can follow a tool call's arguments, in order.
    var closings: [String] { Self.lines([call.end, section.end]) }

    /// The delimiter before a tool call's arguments, or nil if they directly follow the function's
    /// name.
    var argumentsMark: String? {
        guard let last = Self.lines([nameEnd]).last else { return nil }
        return last.lastIndex(of: "<").map { String(last[$0...]) } ?? last
    }

    private static func lines(_ texts: [String]) -> [String] {
        texts.flatMap { $0.split(separator: "\n").map(String.init) }
    }
}

/// The delimiters around the name and the value of one tool argument.
struct ParameterMarks: Hashable, Sendable {
    var name: ToolCallDelimiters.Pair
    var value: ToolCallDelimiters.Pair
    /// Whether newlines separate a tool argument's value from the tags around it.
    var hasOwnLines = false
    /// Whether a tool argument's tag has a `string="true"` or `string="false"` attribute that says
    /// if the value is a string.
    var isTyped = false
    /// Whether each tag around a tool argument is a single token in the model's vocabulary.
    var areTokens = false

    static let functions = ParameterMarks(
        name: ToolCallDelimiters.Pair("<parameter=", ">"),
        value: ToolCallDelimiters.Pair("", "</parameter>\n"),
        hasOwnLines: true)
}

// MARK: model families

extension ToolCallDelimiters {
    /// The `<function=…>` tool call format of Qwen3-Coder, Qwen 3.5 and 3.6, Nemotron 3 and Step.
    static let functions = ToolCallDelimiters(
        call: Pair("<tool_call>\n<function=", "</function>\n</tool_call>"), nameEnd: ">\n",
        separator: "\n",
        arguments: .parameters(.functions))

    /// The `<arg_key>` tool call format of GLM 4.5 and later, and of Laguna. Before GLM 4.7, a
    /// newline follows each delimiter.
    static func keys(lineFeed: String) -> ToolCallDelimiters {
        ToolCallDelimiters(
            call: Pair("<tool_call>", "</tool_call>"), nameEnd: lineFeed, separator: lineFeed,
            arguments: .parameters(
                ParameterMarks(
                    name: Pair("<arg_key>", "</arg_key>" + lineFeed),
                    value: Pair("<arg_value>", "</arg_value>" + lineFeed), areTokens: true)))
    }

    /// The tool call format of Hy3 models, whose tags have a suffix such as `:opensource`.
    static func endingKeys(_ ending: String) -> ToolCallDelimiters {
        func pair(_ name: String, _ lineFeed: String = "\n") -> Pair {
            Pair("<\(name)\(ending)>", "</\(name)\(ending)>" + lineFeed)
        }
        let section = pair("tool_calls", "")
        return ToolCallDelimiters(
            section: Pair(section.start + "\n", "\n" + section.end), call: pair("tool_call", ""),
            nameEnd: "<tool_sep\(ending)>\n", separator: "\n",
            arguments: .parameters(
                ParameterMarks(name: pair("arg_key"), value: pair("arg_value"), areTokens: true)))
    }

    /// The `<invoke name="…">` tool call format of MiniMax, DeepSeek 3.2 and later, and Muse, which
    /// differ in the prefix of their tags.
    static func invocations(
        _ prefix: String, section: String, isTyped: Bool = false
    ) -> ToolCallDelimiters {
        ToolCallDelimiters(
            section: Pair("<\(section)>\n", "\n</\(section)>"),
            call: Pair("<\(prefix)invoke name=\"", "</\(prefix)invoke>"), nameEnd: "\">\n",
            separator: "\n",
            arguments: .parameters(
                ParameterMarks(
                    name: Pair("<\(prefix)parameter name=\"", "\""),
                    value: Pair(">", "</\(prefix)parameter>\n"), isTyped: isTyped)))
    }

    /// The control tokens that Kimi K2 writes around tool calls.
    static let kimi = ToolCallDelimiters(
        section: Pair("<|tool_calls_section_begin|>", "<|tool_calls_section_end|>"),
        call: Pair("<|tool_call_begin|>functions.", "<|tool_call_end|>"),
        nameEnd: ":0<|tool_call_argument_begin|>")

    /// The control tokens that DeepSeek 3.1 writes around tool calls.
    static let deepSeek = ToolCallDelimiters(
        section: Pair("<｜tool▁calls▁begin｜>", "<｜tool▁calls▁end｜>"),
        call: Pair("<｜tool▁call▁begin｜>", "<｜tool▁call▁end｜>"), nameEnd: "<｜tool▁sep｜>")

    /// The tool call delimiters of DeepSeek V3 and R1, which put the arguments in a JSON code
    /// fence.
    static let olderDeepSeek = ToolCallDelimiters(
        section: deepSeek.section,
        call: Pair("<｜tool▁call▁begin｜>function<｜tool▁sep｜>", "\n```<｜tool▁call▁end｜>"),
        nameEnd: "\n```json\n", separator: "\n")

    /// The tool call delimiters of gpt-oss, whose calls are messages addressed to a function.
    static let messages = ToolCallDelimiters(
        call: Pair("<|channel|>commentary to=functions.", ""),
        nameEnd: " <|constrain|>json<|message|>")

    /// The control token before a call of Inkling, which is a JSON object with a name and `args`.
    static let inkling = ToolCallDelimiters(
        call: Pair("<|content_invoke_tool_json|>", ""), nameEnd: "")

    /// The delimiters around Python-style tool calls in LFM2 (`liquid`) and OLMo 3. LFM2's are
    /// control tokens, which may be missing from the decoded text.
    static let liquid = Pair("<|tool_call_start|>", "<|tool_call_end|>")
    static let olmo = Pair("<function_calls>", "</function_calls>")

    /// The control tokens around a JSON list of tool calls: Mistral's, and those of Granite 3 and
    /// Phi-4 mini. Granite writes only the first.
    static let mistral = Pair("[TOOL_CALLS]", "")
    static let granite = Pair("<|tool_call|>", "<|/tool_call|>")

    static let gemma = ToolCallDelimiters(
        call: Pair("<|tool_call>call:", "<tool_call|>"), nameEnd: "", arguments: .gemma)
}
