import Chats
import Gateway
import JSON
import TestFigures
import Testing

/// Chat template excerpts that identify each model family's tool call format.
enum TestTemplate {
    static let hermes =
        "{{ '<|im_start|>' + message.role }}{% for tool in tools %}{% endfor %}<tool_call>\n"
        + "{\"name\": <function-name>, \"arguments\": <args-json-object>}\n</tool_call>"
    static let llama =
        "{{ message['role'] + message.role }}{% for t in tools %}{% endfor %}Respond in the format "
        + "{\"name\": function name, \"parameters\": dictionary of argument name and its value}."
        + "{{- raise_exception(\"This model only supports single tool-calls at once!\") }}"
    static let mistral =
        "{{ raise_exception(\"conversation roles must alternate user/assistant\") }}{{ 'system' }}"
        + "{{ tools }}[TOOL_CALLS]{{ raise_exception(\"IDs should be strings with length 9!\") }}"
    static let coder =
        "{{ '\n' + message.role }}{{ tools }}<tool_call>\n<function=example_function_name>\n"
        + "<parameter=example_parameter_1>\nvalue_1\n</parameter>\n</function>\n</tool_call>"
    static let plain = "{{ '<|' + message.role + '|>' + message.content }}"
}

/// Tests parsing tool calls in each model family's format.
@Suite struct ToolReaderTests {
    /// A model family's output, and the text and calls that a client should receive.
    struct Sample: Sendable {
        var template: String
        var answer: String
        var text: String?
        var calls: [[String]]
    }

    static let tools = #"""
        [{"type":"function","function":{"name":"find","description":"Finds","parameters":
        {"type":"object","properties":{"text":{"type":"string"},"count":{"type":"integer"},
        "exact":{"type":["boolean","null"]}},"required":["text"]}}},
        {"type":"function","function":{"name":"find_all"}}]
        """#

    static let samples = tagged + untagged
    static let tagged: [Sample] =
        hermes + llama + mistral + coder + python + families + texts

    /// Responses that are only calls, but lack their template's tags; and some that resemble them.
    private static var untagged: [Sample] {
        let (arguments, other) = (
            #"{"text": "a}`", "count": 12345678901234567890}"#, ["find_all", "{}"]
        )
        let call = #"{"name": "find", "arguments": \#(arguments)}"#
        let second = #"{"parameters": {}, "name": "find_all"}"#
        let single = [
            call, "```json\n\(call)\n```", "\n<tools>\n\(call)\n</tools>\n", "`\(call)`",
            "```xml\n<function_call>\(call)</function_call>\n```", "\(call)\n</tool_call>",
            #"{"type": "function", "function": \#(call)}"#,
        ]
        let double = ["[\(call), \(second)]", "```\n\(call)\n```\n```\n\(second)\n```"]
        let plain = [
            "Call it so: \(call)", "```json\n\(call)\n```\nThat is an example.",
            #"{"name": "find"}"#,
            #"{"name": "Ada", "arguments": {}}"#, "```python\nfind()\n```", "<b>{}</b>", "[1, 2]",
            #"{"name": "find", "description": "Finds", "parameters": {}}"#, String(call.dropLast()),
        ]
        let hermes = TestTemplate.hermes
        return single.map { Sample(template: hermes, answer: $0, calls: [["find", arguments]]) }
            + double.map {
                Sample(template: hermes, answer: $0, calls: [["find", arguments], other])
            }
            + [TestTemplate.coder, TestTemplate.llama, TestTemplate.plain].map {
                Sample(template: $0, answer: single[1], calls: [["find", arguments]])
            } + plain.map { Sample(template: hermes, answer: $0, text: $0, calls: []) }
    }

    private static let hermes = [
        Sample(
            template: TestTemplate.hermes,
            answer: """
                Let me see.
                <tool_call>
                {"name": "find", "arguments": {"text": "}é"}}
                </tool_call>
                <tool_call>
                {"name": "find_all", "arguments": {}}
                </tool_call>
                """,
            text: "Let me see.", calls: [["find", #"{"text": "}é"}"#], ["find_all", "{}"]]),
        Sample(
            template: TestTemplate.hermes,
            answer: #"<tool_call>{"arguments": "{\"text\": \"a\"}", "name": "find"}</tool_call>"#,
            calls: [["find", #"{"text": "a"}"#]]),
        Sample(
            template: TestTemplate.plain,
            answer: "<tool_call>\n{\"name\": \"find_all\"}\n</tool_call>\n",
            calls: [["find_all", "{}"]]),
    ]

    private static let llama = [
        Sample(
            template: TestTemplate.llama,
            answer: #"{"name": "find", "parameters": {"text": "a \"quoted\" {"}}"#,
            calls: [["find", #"{"text": "a \"quoted\" {"}"#]]),
        Sample(
            template: TestTemplate.llama,
            answer: #"<|python_tag|>{"type": "function", "name": "find_all", "parameters": {}}"#,
            calls: [["find_all", "{}"]]),
    ]

    /// The delimiters are control tokens, which may be missing from the decoded text.
    private static let mistral = [
        Sample(
            template: TestTemplate.mistral,
            answer: """
                [TOOL_CALLS][{"name": "find", "arguments": {"text": "a"}, "id": "123456789"}, \
                {"name": "find_all", "arguments": {}}]
                """,
            calls: [["find", #"{"text": "a"}"#], ["find_all", "{}"]]),
        Sample(
            template: TestTemplate.mistral,
            answer: #"[{"name": "find", "arguments": {"text": "a"}}]"#,
            calls: [["find", #"{"text": "a"}"#]]),
        Sample(
            template: TestTemplate.mistral, answer: #"find_all{"text": "a"}"#,
            calls: [["find_all", #"{"text": "a"}"#]]),
        Sample(
            template: TestTemplate.mistral,
            answer: #"[TOOL_CALLS]find[ARGS]{"text": "a"}[TOOL_CALLS]find_all[CALL_ID]123[ARGS]{}"#,
            calls: [["find", #"{"text": "a"}"#], ["find_all", "{}"]]),
    ]

    private static let coder = [
        Sample(
            template: TestTemplate.coder,
            answer: """
                I look.

                <tool_call>
                <function=find>
                <parameter=text>
                a <b>
                "c"
                </parameter>
                <parameter=count>
                3
                </parameter>
                <parameter=exact>
                True
                </parameter>
                </function>
                </tool_call>
                """,
            text: "I look.",
            calls: [["find", #"{"text": "a <b>\n\"c\"", "count": 3, "exact": true}"#]]),
        Sample(
            template: TestTemplate.coder,
            answer: "<function=find_all>\n</function>\n</tool_call>", calls: [["find_all", "{}"]]),
    ]

    /// LFM2's delimiters are control tokens, which may be missing from the decoded text.
    private static let python = [
        Sample(
            template: TestTemplate.liquid,
            answer: #"<|tool_call_start|>[find(text="a, b)\n\"c\"", count=3)]<|tool_call_end|>"#,
            calls: [["find", #"{"text": "a, b)\n\"c\"", "count": 3}"#]]),
        Sample(
            template: TestTemplate.liquid,
            answer: "I look. <|tool_call_start|>[find(text='it's', exact=None), find_all()]"
                + "<|tool_call_end|>",
            text: "I look.",
            calls: [["find", #"{"text": "it's", "exact": null}"#], ["find_all", "{}"]]),
        Sample(
            template: TestTemplate.liquid,
            answer: #"[find("é", 2, True), find_all(a={'b': [1, (2, 'x'),], "c": {}}, d="")]"#,
            calls: [
                ["find", #"{"text": "é", "count": 2, "exact": true}"#],
                ["find_all", #"{"a": {"b": [1, [2, "x"]], "c": {}}, "d": ""}"#],
            ]),
        Sample(
            template: TestTemplate.liquid,
            answer: #"<|tool_call_start|>{"name": "find_all", "arguments": {}}<|tool_call_end|>"#,
            calls: [["find_all", "{}"]]),
        Sample(
            template: TestTemplate.olmo,
            answer: "<function_calls>find(text=\"a\", exact=true)\nfind_all()</function_calls>",
            calls: [["find", #"{"text": "a", "exact": true}"#], ["find_all", "{}"]]),
    ]

    /// Output that only resembles a tool call.
    private static let texts = [
        (TestTemplate.hermes, " a < b <tool and <tool_call> stay. "),
        (TestTemplate.hermes, #"<tool_call>\n{"name": "unknown", "arguments": {}}\n</tool_call>"#),
        (TestTemplate.llama, #"{"city": "Rome"} is JSON."#), (TestTemplate.mistral, "finding"),
        (TestTemplate.liquid, "[1] find it."), (TestTemplate.olmo, "find(text) finds."),
    ].map { Sample(template: $0, answer: $1, text: $1, calls: []) }

    private func call(_ others: String = "") -> TestCall {
        TestCall(
            "/v1/chat/completions",
            #"{"messages":[{"role":"user","content":"a"}],"tools":\#(Self.tools)\#(others)}"#)
    }

    private func events(_ sample: Sample, _ texts: [String]) -> [AnswerEvent] {
        [.began(template: sample.template)] + texts.map { .text(answer: 0, $0, []) } + [.ended()]
    }

    @Test(arguments: samples.indices) func callsAreReadInEveryFamilysForm(_ index: Int) throws {
        let sample = Self.samples[index]
        let body = try call().json(events(sample, [sample.answer]))
        let calls = body.at("choices.0.message.tool_calls")?.array ?? []
        let found = calls.map { call in
            [call.at("function.name")?.string, call.at("function.arguments")?.string]
                .compactMap { $0 }
        }
        #expect(found == sample.calls)
        #expect(body.at("choices.0.message.content")?.string == sample.text)
        #expect(
            body.at("choices.0.finish_reason")?.string == (calls.isEmpty ? "stop" : "tool_calls"))
        #expect(Set(calls.map { $0.at("id")?.string }).count == calls.count)
    }

    @Test func `JSON that is no call is streamed at once, and a structured output is never one`()
        throws
    {
        let sample = Sample(template: TestTemplate.hermes, answer: "", calls: [])
        let chunks = try call(#","stream":true"#).chunks(events(sample, [#"{"city": 1"#, "}"]))
        #expect(chunks[1].at("choices.0.delta.content")?.string == #"{"city": 1"#)
        let text = #"{"name": "find_all", "arguments": {}}"#
        let body = try call(#","response_format":{"type":"json_object"}"#).json(
            events(sample, [text]))
        #expect(body.at("choices.0.message.content")?.string == text)
    }

    /// Splits the output at every position, and into single characters.
    @Test(.slow, arguments: samples.indices) func aStreamHasTheSameCallsHoweverTheTextIsCut(
        _ index: Int
    ) throws {
        let sample = Self.samples[index]
        let characters = sample.answer.map(String.init)
        var ways = [characters]
        for cut in characters.indices {
            ways.append([characters[..<cut].joined(), characters[cut...].joined()])
        }
        for texts in ways {
            let chunks = try call(#","stream":true"#).chunks(events(sample, texts))
            var text = ""
            var calls: [[String]] = []
            for delta in chunks.compactMap({ $0.at("choices.0.delta") }) {
                text += delta.at("content")?.string ?? ""
                guard let part = delta.at("tool_calls.0") else { continue }
                if let name = part.at("function.name")?.string {
                    #expect(part.at("index")?.integer == calls.count)
                    #expect(part.at("id")?.string != nil)
                    calls.append([name, ""])
                }
                calls[calls.count - 1][1] += part.at("function.arguments")?.string ?? ""
            }
            #expect(text == sample.text ?? "")
            #expect(calls == sample.calls)
        }
    }

    @Test func textStaysTextWhereNothingMayBeCalled() throws {
        let sample = Self.samples[0]
        let body = try call(#","tool_choice":"none""#).json(events(sample, [sample.answer]))
        #expect(body.at("choices.0.message.content")?.string == sample.answer)
    }

    @Test func oneCallIsEnoughWhereSeveralAreNotAllowed() throws {
        let sample = Self.samples[0]
        let body = try call(#","parallel_tool_calls":false"#).json(events(sample, [sample.answer]))
        #expect(body.at("choices.0.message.tool_calls")?.array?.count == 1)
    }
}
