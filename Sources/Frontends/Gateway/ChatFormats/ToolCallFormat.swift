/// The syntax in which a model writes tool calls.
enum ToolCallFormat: Hashable, Sendable {
    /// `<tool_call>{"name": …, "arguments": …}</tool_call>`: Hermes, Qwen 2.5 and 3, and models
    /// without a format of their own.
    case tagged
    /// `{"name": …, "parameters": …}` as the whole response: Llama 3.
    case bare
    /// `[TOOL_CALLS][{"name": …, "arguments": …}]`, and later `[TOOL_CALLS]name[ARGS]{…}`: Mistral.
    /// The delimiters are control tokens, which may be missing from the decoded text.
    case listed
    /// Python calls such as `[name(argument="value")]` between delimiters: LFM2, OLMo 3.
    case python(ToolCallDelimiters.Pair)
    /// Family-specific delimiters: most families since 2025.
    case marked(ToolCallDelimiters)

    /// The delimiters that start a call in the middle of a response.
    var openings: [String] {
        switch self {
        case .tagged: ["<tool_call>"]
        case .bare: ["<|python_tag|>"]
        case .listed: ["[TOOL_CALLS]"]
        case .python(let marks): [marks.start]
        case .marked(let marks): marks.openings
        }
    }

    /// The delimiters that start a call even inside an unclosed reasoning block.
    var openingsInThoughts: [String] {
        switch self {
        case .tagged: ["<tool_call>\n{"]
        case .bare: []
        case .listed: ["[TOOL_CALLS]"]
        case .python(let marks): [marks.start]
        case .marked(let marks): [marks.section.start, marks.call.start].filter { !$0.isEmpty }
        }
    }

    /// Whether a call at the start of a response needs no opening delimiter.
    var needsNoOpening: Bool {
        self == .bare || self == .listed || self == .python(ToolCallDelimiters.liquid)
    }

    /// The JSON key that holds the arguments.
    var argumentsName: String { self == .bare ? "parameters" : "arguments" }

    /// The format's delimiters. The fallback is `<function=…>`, which some models write regardless
    /// of their template.
    var marks: ToolCallDelimiters {
        if case .marked(let marks) = self { marks } else { .functions }
    }
}
