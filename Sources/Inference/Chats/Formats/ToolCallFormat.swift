/// The syntax in which a model writes tool calls.
enum ToolCallFormat: Hashable, Sendable {
    /// Tool calls written as `<tool_call>{"name": …, "arguments": …}</tool_call>`. Used by Hermes,
    /// Qwen 2.5 and 3, and models without a format of their own.
    case tagged
    /// Llama 3's tool call format: `{"name": …, "parameters": …}` as the whole response.
    case bare
    /// Tool calls written as a JSON list, `[{"name": …, "arguments": …}]`, behind a control token,
    /// which may be missing from the decoded text. Used by Granite 3, Phi-4 mini and Mistral, whose
    /// later models write `[TOOL_CALLS]name[ARGS]{…}`.
    case listed(ToolCallDelimiters.Pair)
    /// Tool calls in Python syntax, such as `[name(argument="value")]`, between two delimiters.
    /// Used by LFM2 and OLMo 3.
    case python(ToolCallDelimiters.Pair)
    /// Tool calls wrapped in a model family's own tags or control tokens, as in most families since
    /// 2025.
    indirect case marked(ToolCallDelimiters)

    /// The delimiters that start a tool call in the middle of a response.
    var openings: [String] {
        switch self {
        case .tagged: ["<tool_call>"]
        case .bare: ["<|python_tag|>"]
        // Granite 3.1 and later also write the Hermes tag before their list.
        case .listed(ToolCallDelimiters.granite): [ToolCallDelimiters.granite.start, "<tool_call>"]
        case .listed(let marks), .python(let marks): [marks.start]
        case .marked(let marks): marks.openings
        }
    }

    /// The delimiters that start a tool call even inside an unclosed reasoning block.
    var openingsInThoughts: [String] {
        switch self {
        case .tagged: ["<tool_call>\n{"]
        case .bare: []
        case .listed(let marks), .python(let marks): [marks.start]
        case .marked(let marks): [marks.section.start, marks.call.start].filter { !$0.isEmpty }
        }
    }

    /// Whether a tool call at the start of a response needs no opening delimiter.
    var needsNoOpening: Bool {
        switch self {
        case .bare, .listed, .python(ToolCallDelimiters.liquid): true
        case .tagged, .python, .marked: false
        }
    }

    /// The key that holds the arguments in a tool call written as a JSON object.
    var argumentsName: String { self == .bare ? "parameters" : "arguments" }

    /// The delimiters that the model writes around tool calls. The fallback is `<function=…>`,
    /// which some models write regardless of their chat template.
    var marks: ToolCallDelimiters {
        if case .marked(let marks) = self { marks } else { .functions }
    }
}
