import JSON
import Testing

/// How one model family writes a call of the tool `f`, independently of the gateway's own tables.
struct CallSpelling: Sendable, CustomTestStringConvertible {
    var testDescription: String
    var template: String
    /// The delimiters of a model family's tool calls and reasoning, for use inside values.
    var delimiters: [String]
    /// Writes a tool call in a model family's format, or returns nil if it can't express the
    /// arguments.
    var write: @Sendable (SpelledValue) -> String?
    /// Writes a forced tool call, for a model family whose forced calls have another format.
    var writeForced: (@Sendable (SpelledValue) -> String)?

    static let granite = "{{ tools }}<|tool_call|>{{ '<|start_of_role|>' + m.role + m.content }}"
    static let phi = "{{ '<|' + message['role'] + '|>' + message['tools'] + '<|/tool|>' }}"

    static let all = objects + marked + tagged + notations

    private static let named = #"{"name": "f", "arguments": "#

    private static let objects = [
        json("Hermes", TestTemplate.hermes, "<tool_call>\n" + named, "}\n</tool_call>"),
        json(
            "Hermes, name last", TestTemplate.plain, "<tool_call>\n{\"arguments\": ",
            ", \"name\": \"f\"}\n</tool_call>"),
        json("Llama 3", TestTemplate.llama, #"{"name": "f", "parameters": "#, "}"),
        json("Mistral", TestTemplate.mistral, "[TOOL_CALLS][" + named, "}]"),
        json("Magistral", TestTemplate.mistral + "[THINK]", "[TOOL_CALLS]f[ARGS]", ""),
        json("Granite 3", granite, #"<|tool_call|>[{"arguments": "#, #", "name": "f"}]"#),
        json("Phi-4 mini", phi, "<|tool_call|>[" + named, "}]<|/tool_call|>"),
    ]

    private static let marked = [
        json(
            "Kimi", TestTemplate.kimi,
            "<|tool_calls_section_begin|><|tool_call_begin|>functions.f:0"
                + "<|tool_call_argument_begin|>", "<|tool_call_end|><|tool_calls_section_end|>"),
        json(
            "DeepSeek 3.1", TestTemplate.deepSeek31,
            "<｜tool▁calls▁begin｜><｜tool▁call▁begin｜>f<｜tool▁sep｜>",
            "<｜tool▁call▁end｜><｜tool▁calls▁end｜>"),
        json(
            "DeepSeek R1", TestTemplate.deepSeekR1,
            "<｜tool▁calls▁begin｜><｜tool▁call▁begin｜>function<｜tool▁sep｜>f\n```json\n",
            "\n```<｜tool▁call▁end｜><｜tool▁calls▁end｜>"),
        json(
            "gpt-oss", TestTemplate.gptOSS,
            "<|channel|>commentary to=functions.f <|constrain|>json<|message|>", ""),
    ]

    static let qwen = tags(
        "Qwen 3.5", TestTemplate.qwen35, "<tool_call>\n<function=f>\n", "</function>\n</tool_call>",
        closing: "</parameter>"
    ) { name, value, _ in "<parameter=\(name)>\n\(value)\n</parameter>\n" }
    static let glm = keys("GLM 4.7", TestTemplate.newerGLM, "<tool_call>f", "</tool_call>", "")
    static let miniMax = invocation("MiniMax", TestTemplate.miniMax, "", "minimax:tool_call")

    private static let tagged = [
        qwen, glm, miniMax,
        keys("GLM 4.5", TestTemplate.glm, "<tool_call>f\n", "</tool_call>", "\n"),
        keys(
            "Hy3", TestTemplate.hunyuan,
            "<tool_calls:opensource>\n<tool_call:opensource>f<tool_sep:opensource>\n",
            "</tool_call:opensource>\n</tool_calls:opensource>", "\n", suffix: ":opensource"),
        invocation("DeepSeek 3.2", TestTemplate.deepSeek32, "｜DSML｜", "｜DSML｜function_calls"),
        invocation(
            "Muse", TestTemplate.muse, "atem:", "atem:function_calls", header: " to=f<|message|>"),
    ]

    private static let notations = [
        CallSpelling(
            testDescription: "Gemma 4", template: TestTemplate.gemma,
            delimiters: ["<|tool_call>", "<tool_call|>", "<|channel>thought", "<channel|>", "<|"],
            write: { arguments in
                guard !arguments.json.contains(#"<|\"|>"#) else { return nil }
                let text = arguments.text(
                    comma: ",", string: { "<|\"|>\($0)<|\"|>" }, key: { $0 + ":" })
                return "<|tool_call>call:f\(text)<tool_call|>"
            }, writeForced: { "<|tool_call>call:f\($0.json)<tool_call|>" }),
        python("LFM2", TestTemplate.liquid, "<|tool_call_start|>[", "]<|tool_call_end|>") {
            "[\(named)\($0.json)}]"
        },
        python("OLMo 3", TestTemplate.olmo, "<function_calls>", "</function_calls>") {
            "<function_calls>\(named)\($0.json)}</function_calls>"
        },
    ]

    /// The tags in some sample text of a tool call format, and the delimiters of reasoning.
    private static func delimiters(in text: String) -> [String] {
        text.matches(of: /<[^<>]+>|\[[A-Z_]+\]/).map { String($0.output) } + [
            "</think>", "[THINK]", "<|end|>", "<|eom|>", "</think:opensource>",
        ]
    }

    private static func json(
        _ name: String, _ template: String, _ start: String, _ end: String
    ) -> CallSpelling {
        CallSpelling(
            testDescription: name, template: template,
            delimiters: delimiters(in: start + end) + [start, "\"}" + end],
            write: { start + $0.json + end },
            // A forced call ends with its list.
            writeForced: { start + $0.json + end.replacing("<|/tool_call|>", with: "") })
    }

    private static func tags(
        _ name: String, _ template: String, _ start: String, _ end: String, closing: String,
        argument: @escaping @Sendable (_ name: String, _ value: String, _ isText: Bool) -> String
    ) -> CallSpelling {
        let closings = [closing, closing, "\n" + closing + "\n"]
        return CallSpelling(
            testDescription: name, template: template,
            delimiters: delimiters(in: start + argument("a", "", true) + end) + closings,
            write: { arguments in
                var text = start
                for (name, value) in arguments.members {
                    var (written, isText) = (value.json, false)
                    if case .string(let string) = value { (written, isText) = (string, true) }
                    // A closing tag directly before another tag may be the end of the value.
                    let flat = Array((written + "<").utf8.filter { $0 != 0x0A })
                    guard !flat.contains((closing + "<").utf8) else { return nil }
                    text += argument(name, written, isText)
                }
                return text + end
            })
    }

    private static func keys(
        _ name: String, _ template: String, _ start: String, _ end: String, _ lineFeed: String,
        suffix: String = ""
    ) -> CallSpelling {
        tags(name, template, start, end, closing: "</arg_value\(suffix)>") { name, value, _ in
            "<arg_key\(suffix)>\(name)</arg_key\(suffix)>\(lineFeed)"
                + "<arg_value\(suffix)>\(value)</arg_value\(suffix)>\(lineFeed)"
        }
    }

    private static func invocation(
        _ name: String, _ template: String, _ prefix: String, _ section: String, header: String = ""
    ) -> CallSpelling {
        tags(
            name, template, "\(header)<\(section)>\n<\(prefix)invoke name=\"f\">\n",
            "</\(prefix)invoke>\n</\(section)>", closing: "</\(prefix)parameter>"
        ) { name, value, isText in
            let type = prefix == "｜DSML｜" ? " string=\"\(isText)\"" : ""
            return "<\(prefix)parameter name=\"\(name)\"\(type)>\(value)</\(prefix)parameter>\n"
        }
    }

    private static func python(
        _ name: String, _ template: String, _ start: String, _ end: String,
        forced: @escaping @Sendable (SpelledValue) -> String
    ) -> CallSpelling {
        CallSpelling(
            testDescription: name, template: template,
            delimiters: delimiters(in: start + end) + [")" + end],
            write: { arguments in
                let words = ["null": "None", "true": "True", "false": "False"]
                let parts = arguments.members.map { name, value in
                    name + "=" + value.text(word: { words[$0] ?? $0 })
                }
                return start + "f(" + parts.joined(separator: ", ") + ")" + end
            }, writeForced: forced)
    }
}
