/// The marks between which a model writes calls of tools: tags, or control tokens.
///
/// Line feeds stand where models write them; when calls are read, they may be missing, or others
/// may be there.
struct ToolCallDelimiters: Hashable, Sendable {
    /// What stands before and behind something.
    struct Pair: Hashable, Sendable {
        var start: String
        var end: String

        init(_ start: String, _ end: String) { (self.start, self.end) = (start, end) }
    }

    enum Arguments: Hashable, Sendable {
        case json
        /// As JSON, but names stand without quotation marks, and texts between marks of their own.
        case gemma
        /// Each argument has a name and a value between marks.
        case parameters(ParameterMarks)
    }

    /// Around all calls of an answer.
    var section = Pair("", "")
    /// Before the name of a function, and behind its arguments.
    var call: Pair
    /// Between the name and the arguments.
    var nameEnd: String
    /// Between two calls.
    var separator = ""
    var arguments = Arguments.json

    var parameters: ParameterMarks? {
        if case .parameters(let marks) = arguments { marks } else { nil }
    }

    // MARK: as they are read

    /// Each of them may come first; the last one stands before the name.
    var openings: [String] { Self.lines([section.start, call.start]) }
    /// What may follow the arguments.
    var closings: [String] { Self.lines([call.end, section.end]) }

    /// What the arguments follow; nil where that is the name itself.
    var argumentsMark: String? {
        guard let last = Self.lines([nameEnd]).last else { return nil }
        return last.lastIndex(of: "<").map { String(last[$0...]) } ?? last
    }

    private static func lines(_ texts: [String]) -> [String] {
        texts.flatMap { $0.split(separator: "\n").map(String.init) }
    }
}

/// The marks around the name of an argument, and around its value.
struct ParameterMarks: Hashable, Sendable {
    var name: ToolCallDelimiters.Pair
    var value: ToolCallDelimiters.Pair
    /// Whether the value stands on lines of its own.
    var hasOwnLines = false
    /// Whether an attribute says that the value is a text.
    var isTyped = false

    static let functions = ParameterMarks(
        name: ToolCallDelimiters.Pair("<parameter=", ">"),
        value: ToolCallDelimiters.Pair("", "</parameter>\n"),
        hasOwnLines: true)
}

// MARK: the forms

extension ToolCallDelimiters {
    /// Qwen3-Coder, Qwen 3.5 and 3.6, Nemotron 3, Step.
    static let functions = ToolCallDelimiters(
        call: Pair("<tool_call>\n<function=", "</function>\n</tool_call>"), nameEnd: ">\n",
        separator: "\n",
        arguments: .parameters(.functions))

    /// GLM from 4.5, Laguna. Before 4.7 a line feed follows each mark.
    static func keys(lineFeed: String) -> ToolCallDelimiters {
        ToolCallDelimiters(
            call: Pair("<tool_call>", "</tool_call>"), nameEnd: lineFeed, separator: lineFeed,
            arguments: .parameters(
                ParameterMarks(
                    name: Pair("<arg_key>", "</arg_key>" + lineFeed),
                    value: Pair("<arg_value>", "</arg_value>" + lineFeed))))
    }

    /// Hy3, whose tags have an ending such as `:opensource`.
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

    /// MiniMax, DeepSeek from 3.2 and Muse, which differ in what begins the names of their tags.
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

    /// gpt-oss, whose calls are messages to a function.
    static let messages = ToolCallDelimiters(
        call: Pair("<|channel|>commentary to=functions.", ""),
        nameEnd: " <|constrain|>json<|message|>")

    /// Around calls in Python's notation. LFM2's are control tokens, which an answer's text may
    /// lack.
    static let liquid = Pair("<|tool_call_start|>", "<|tool_call_end|>")
    static let olmo = Pair("<function_calls>", "</function_calls>")

    static let gemma = ToolCallDelimiters(
        call: Pair("<|tool_call>call:", "<tool_call|>"), nameEnd: "", arguments: .gemma)
}
