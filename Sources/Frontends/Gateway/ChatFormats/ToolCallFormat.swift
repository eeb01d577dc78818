/// How a model writes calls of tools.
enum ToolCallFormat: Hashable, Sendable {
    /// `<tool_call>{"name": …, "arguments": …}</tool_call>`: Hermes, Qwen 2.5 and 3, and whatever
    /// has no form of its own.
    case tagged
    /// `{"name": …, "parameters": …}` as the whole answer: Llama 3.
    case bare
    /// `[TOOL_CALLS][{"name": …, "arguments": …}]`, and later `[TOOL_CALLS]name[ARGS]{…}`: Mistral.
    /// The marks are control tokens, which an answer's text may lack.
    case listed
    /// `[name(argument="value")]` between marks, as Python has calls: LFM2, OLMo 3.
    case python(ToolCallDelimiters.Pair)
    /// Between marks of its own: most families since 2025.
    case marked(ToolCallDelimiters)

    /// Where a call begins, unless it begins the answer.
    var openings: [String] {
        switch self {
        case .tagged: ["<tool_call>"]
        case .bare: ["<|python_tag|>"]
        case .listed: ["[TOOL_CALLS]"]
        case .python(let marks): [marks.start]
        case .marked(let marks): marks.openings
        }
    }

    /// What begins a call even where thoughts have no end yet.
    var openingsInThoughts: [String] {
        switch self {
        case .tagged: ["<tool_call>\n{"]
        case .bare: []
        case .listed: ["[TOOL_CALLS]"]
        case .python(let marks): [marks.start]
        case .marked(let marks): [marks.section.start, marks.call.start].filter { !$0.isEmpty }
        }
    }

    /// Whether an answer that begins with a call needs no opening.
    var needsNoOpening: Bool {
        self == .bare || self == .listed || self == .python(ToolCallDelimiters.liquid)
    }

    /// The member that has the arguments.
    var argumentsName: String { self == .bare ? "parameters" : "arguments" }

    /// Those that some models write whatever their template says.
    var marks: ToolCallDelimiters {
        if case .marked(let marks) = self { marks } else { .functions }
    }
}
