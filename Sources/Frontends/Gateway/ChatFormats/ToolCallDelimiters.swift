/// The tags or control tokens that a model family writes around tool calls.
///
/// The delimiters include the newlines that models usually write. The parser tolerates missing or
/// extra ones.
struct ToolCallDelimiters: Hashable, Sendable {
    /// An opening and a closing delimiter.
    struct Pair: Hashable, Sendable {
        var start: String
        var end: String

        init(_ start: String, _ end: String) { (self.start, self.end) = (start, end) }
    }

    /// The notation of a tool call's arguments.
    enum Arguments: Hashable, Sendable {
        case json
        /// Like JSON, but with unquoted keys and a special quote token around strings.
        case gemma
        /// Each argument's name and value are wrapped in delimiters.
        case parameters(ParameterMarks)
    }

    /// The delimiters around all the calls of a response.
    var section = Pair("", "")
    /// The delimiters before a function's name and after its arguments.
    var call: Pair
    /// The delimiter between the name and the arguments.
    var nameEnd: String
    /// The separator between two calls.
    var separator = ""
    var arguments = Arguments.json

    var parameters: ParameterMarks? {
        if case .parameters(let marks) = arguments { marks } else { nil }
    }

    // MARK: parsing

    /// The delimiters that can start a call. The last one precedes the name.
    var openings: [String] { Self.lines([section.start, call.start]) }
    /// The delimiters that can follow the arguments.
    var closings: [String] { Self.lines([call.end, section.end]) }

    /// The delimiter before the arguments, or nil if they directly follow the name.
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
    /// Whether the value is on its own lines.
    var hasOwnLines = false
    /// Whether an attribute marks string values.
    var isTyped = false

    static let functions = ParameterMarks(
        name: ToolCallDelimiters.Pair("<parameter=", ">"),
        value: ToolCallDelimiters.Pair("", "</parameter>\n"),
        hasOwnLines: true)
}

// MARK: model families

extension ToolCallDelimiters {
    /// Qwen3-Coder, Qwen 3.5 and 3.6, Nemotron 3, Step.
    static let functions = ToolCallDelimiters(
        call: Pair("<tool_call>\n<function=", "</function>\n</tool_call>"), nameEnd: ">\n",
        separator: "\n",
        arguments: .parameters(.functions))

    /// GLM 4.5 and later, and Laguna. Before GLM 4.7, a newline follows each delimiter.
    static func keys(lineFeed: String) -> ToolCallDelimiters {
        ToolCallDelimiters(
            call: Pair("<tool_call>", "</tool_call>"), nameEnd: lineFeed, separator: lineFeed,
            arguments: .parameters(
                ParameterMarks(
                    name: Pair("<arg_key>", "</arg_key>" + lineFeed),
                    value: Pair("<arg_value>", "</arg_value>" + lineFeed))))
    }

    /// Hy3, whose tags have a suffix such as `:opensource`.
    static func endingKeys(_ ending: String) -> ToolCallDelimiters {
        func pair(_ name: String, _ lineFeed: String = "\n") -> Pair {
            Pair("<\(name)\(ending)>", "</\(name)\(ending)>" + lineFeed)
        }
        let section = pair("tool_calls", "")
        return ToolCallDelimiters(
            section: Pair(section.start + "\n", "\n" + section.end), call: pair("tool_call", ""),
            nameEnd: "<tool_sep\(ending)>\n", separator: "\n",
            arguments: .parameters(
                ParameterMarks(name: pair("arg_key"), value: pair("arg_value"))))
    }

    /// MiniMax, DeepSeek 3.2 and later, and Muse, which differ in the prefix of their tags.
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

    /// Kimi K2.
    static let kimi = ToolCallDelimiters(
        section: Pair("<|tool_calls_section_begin|>", "<|tool_calls_section_end|>"),
        call: Pair("<|tool_call_begin|>functions.", "<|tool_call_end|>"),
        nameEnd: ":0<|tool_call_argument_begin|>")

    /// DeepSeek 3.1.
    static let deepSeek = ToolCallDelimiters(
        section: Pair("<｜tool▁calls▁begin｜>", "<｜tool▁calls▁end｜>"),
        call: Pair("<｜tool▁call▁begin｜>", "<｜tool▁call▁end｜>"), nameEnd: "<｜tool▁sep｜>")

    /// DeepSeek V3 and R1.
    static let olderDeepSeek = ToolCallDelimiters(
        section: deepSeek.section,
        call: Pair("<｜tool▁call▁begin｜>function<｜tool▁sep｜>", "\n```<｜tool▁call▁end｜>"),
        nameEnd: "\n```json\n", separator: "\n")

    /// gpt-oss, whose calls are messages addressed to a function.
    static let messages = ToolCallDelimiters(
        call: Pair("<|channel|>commentary to=functions.", ""),
        nameEnd: " <|constrain|>json<|message|>")

    /// The delimiters around calls in Python notation. LFM2's are control tokens, which may be
    /// missing from the decoded text.
    static let liquid = Pair("<|tool_call_start|>", "<|tool_call_end|>")
    static let olmo = Pair("<function_calls>", "</function_calls>")

    static let gemma = ToolCallDelimiters(
        call: Pair("<|tool_call>call:", "<tool_call|>"), nameEnd: "", arguments: .gemma)
}
