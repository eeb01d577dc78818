import Testing

/// Chat template excerpts that identify the tool call and reasoning formats of model families since
/// 2025.
extension TestTemplate {
    static let qwen35 =
        coder + "{{ '<think>' }}{{ content.split('</think>') }}"
    static let glm =
        "{{ tools }}<tool_call>{name}\n<arg_key>{key}</arg_key>\n<arg_value>{value}</arg_value>\n"
        + "</tool_call>{{ '<think></think>' }}"
    static let newerGLM = glm + "</arg_key><arg_value>"
    static let hunyuan =
        "{% set HY = ':opensource' %}{{ tools }}{{ '<arg_key{}>'.format(HY) }}"
        + "{{ '<think{}>'.format(HY) }}"
    static let miniMax =
        "{{ tools }}{{ '<minimax:tool_call>' }}<invoke name=\"a\">{{ '<think>' }}{{ '</think>' }}"
    static let deepSeek32 =
        "{% set mark = '｜DSML｜' %}{{ tools }}{{ '<' + mark + 'function_calls>' }}{{ '<think>' }}"
    static let muse =
        "{{ tools }}<atem:function_calls><atem:invoke name=\"a\">"
        + "{{ '<|start|>assistant to=self<|message|>' }}"
    static let kimi =
        "{{ tools }}<|tool_call_begin|>{{ id }}<|tool_call_argument_begin|><think></think>"
    static let deepSeek31 = "{{ tools }}<｜tool▁call▁begin｜>{{ n }}<｜tool▁sep｜><think></think>"
    static let deepSeekR1 = deepSeek31 + "```json"
    static let gptOSS =
        "{{ tools }}{{ '<|start|>assistant<|channel|>analysis<|message|>' }}"
        + "{{ '<|channel|>commentary ' }}"
    static let inkling =
        "{{ tools }}<|content_thinking|><|content_text|><|content_invoke_tool_json|>"
    static let liquid =
        "{{ 'List of tools: <|tool_list_start|>' + tools | tojson }}{{ '\n' + m.role + m.content }}"
    static let olmo =
        "{{ tools | tojson }}{{ '<function_calls>' }}"
        + "{% for k, v in args %}{{ k ~ '=' ~ (v | tojson) }}"
        + "{% endfor %}{{ message['tool_calls'] }}"
    static let gemma =
        "{{ tools }}{{ '<|tool_call>call:' + name }}{{ '<|channel>thought\n<channel|>' }}"
}

extension ToolReaderTests {
    /// The same two calls as each family writes them, and one without arguments.
    static let families: [Sample] = [
        family(
            TestTemplate.glm,
            """
            <tool_call>find
            <arg_key>text</arg_key>
            <arg_value>a "b"
            </arg_value>
            <arg_key>count</arg_key>
            <arg_value>3</arg_value>
            </tool_call>
            <tool_call>find_all
            </tool_call>
            """),
        family(
            TestTemplate.newerGLM,
            "<tool_call>find<arg_key>text</arg_key><arg_value>a \"b\"\n</arg_value><arg_key>count"
                + "</arg_key><arg_value>3</arg_value></tool_call><tool_call>find_all</tool_call>"),
        family(
            TestTemplate.hunyuan,
            """
            <tool_calls:opensource>
            <tool_call:opensource>find<tool_sep:opensource>
            <arg_key:opensource>text</arg_key:opensource>
            <arg_value:opensource>a "b"
            </arg_value:opensource>
            <arg_key:opensource>count</arg_key:opensource>
            <arg_value:opensource>3</arg_value:opensource>
            </tool_call:opensource>
            <tool_call:opensource>find_all<tool_sep:opensource>
            </tool_call:opensource>
            </tool_calls:opensource>
            """),
        family(TestTemplate.miniMax, invocations("", section: "minimax:tool_call")),
        family(TestTemplate.muse, invocations("atem:", section: "atem:function_calls")),
        family(
            TestTemplate.deepSeek32,
            invocations("｜DSML｜", section: "｜DSML｜function_calls", isTyped: true)),
        family(
            TestTemplate.kimi,
            "<|tool_calls_section_begin|><|tool_call_begin|>functions.find:0"
                + "<|tool_call_argument_begin|>\(arguments)<|tool_call_end|><|tool_call_begin|>"
                + "functions.find_all:1<|tool_call_argument_begin|>{}<|tool_call_end|>"
                + "<|tool_calls_section_end|>"),
        family(
            TestTemplate.deepSeek31,
            "<｜tool▁calls▁begin｜><｜tool▁call▁begin｜>find<｜tool▁sep｜>\(arguments)<｜tool▁call▁end｜>"
                + "<｜tool▁call▁begin｜>find_all<｜tool▁sep｜>{}<｜tool▁call▁end｜><｜tool▁calls▁end｜>"),
        family(
            TestTemplate.deepSeekR1,
            "<｜tool▁calls▁begin｜><｜tool▁call▁begin｜>function<｜tool▁sep｜>find\n```json\n"
                + "\(arguments)\n```<｜tool▁call▁end｜>\n<｜tool▁call▁begin｜>function<｜tool▁sep｜>"
                + "find_all\n```json\n{}\n```<｜tool▁call▁end｜><｜tool▁calls▁end｜>"),
        family(
            TestTemplate.gemma,
            "<|tool_call>call:find{text:<|\"|>a \"b\"\n<|\"|>,count:3}<tool_call|>"
                + "<|tool_call>call:find_all{}<tool_call|>",
            arguments: #"{"text":"a \"b\"\n","count":3}"#),
    ]

    private static let arguments = #"{"text": "a \"b\"\n", "count": 3}"#

    private static func family(
        _ template: String, _ calls: String, arguments: String = arguments
    ) -> Sample {
        Sample(
            template: template, answer: "I look. \n" + calls, text: "I look.",
            calls: [["find", arguments], ["find_all", "{}"]])
    }

    private static func invocations(
        _ prefix: String, section: String, isTyped: Bool = false
    ) -> String {
        func type(_ isText: Bool) -> String { isTyped ? " string=\"\(isText)\"" : "" }
        return """
            <\(section)>
            <\(prefix)invoke name="find">
            <\(prefix)parameter name="text"\(type(true))>a "b"
            </\(prefix)parameter>
            <\(prefix)parameter name="count"\(type(false))>3</\(prefix)parameter>
            </\(prefix)invoke>
            <\(prefix)invoke name="find_all">
            </\(prefix)invoke>
            </\(section)>
            """
    }
}
