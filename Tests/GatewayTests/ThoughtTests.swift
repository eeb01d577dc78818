import Chats
import Gateway
import JSON
import Testing

/// Tests how reasoning is separated from the response in each API.
@Suite struct ThoughtTests {
    /// A model family's output, with the end of its prompt.
    struct Sample: Sendable {
        var template: String
        var promptEnd = ""
        var answer: String
        var thoughts: String
        var text: String
        var calls: [String] = []
    }

    static let samples = [
        // The prompt opens the reasoning block.
        Sample(
            template: TestTemplate.qwen35, promptEnd: "<|im_start|>assistant\n<think>\n",
            answer: "I add: 1 < 2.\n</think>\n\n3 </think>", thoughts: "I add: 1 < 2.",
            text: "3 </think>"),
        Sample(
            template: TestTemplate.glm, answer: "\n<think>Why?</think>\nSo.", thoughts: "Why?",
            text: "So."),
        // The prompt has already closed the reasoning block.
        Sample(
            template: TestTemplate.qwen35, promptEnd: "<think>\n\n</think>\n\n",
            answer: "No <think> here.", thoughts: "", text: "No <think> here."),
        Sample(
            template: TestTemplate.kimi, promptEnd: "<think>",
            answer: "I look<|tool_call_begin|>functions.find_all:0<|tool_call_argument_begin|>{}"
                + "<|tool_call_end|>",
            thoughts: "I look", text: "", calls: ["find_all"]),
        Sample(
            template: TestTemplate.hunyuan, promptEnd: "<think:opensource>",
            answer: "a</think:opensource>b", thoughts: "a", text: "b"),
        Sample(
            template: TestTemplate.gemma,
            answer: "<|channel>thought\nOne.\n<channel|>Two.<|channel>thought\n<channel|>",
            thoughts: "One.", text: "Two."),
        Sample(
            template: TestTemplate.gptOSS,
            answer: "<|channel|>analysis<|message|>Hm.<|end|><|start|>assistant<|channel|>final"
                + "<|message|>Yes.",
            thoughts: "Hm.", text: "Yes."),
        Sample(
            template: TestTemplate.gptOSS,
            answer: "<|channel|>analysis<|message|>Hm.<|end|><|start|>assistant<|channel|>"
                + "commentary<|message|>I look.<|end|><|start|>assistant to=functions.find_all"
                + "<|channel|>commentary <|constrain|>json<|message|>{}",
            thoughts: "Hm.", text: "I look.", calls: ["find_all"]),
        Sample(
            template: TestTemplate.muse,
            answer: " to=self<|message|>Hm.<|eom|><|start|>assistant to=user<|message|>Yes.",
            thoughts: "Hm.", text: "Yes."),
        Sample(
            template: TestTemplate.inkling,
            answer: "<|message_model|><|content_thinking|>Hm.<|end_message|><|message_model|>"
                + "<|content_text|>I look.<|end_message|><|message_model|>find"
                + #"<|content_invoke_tool_json|>{"name":"find","args":{"text":"a"}}<|end_message|>"#
                + "<|message_model|>find_all<|content_invoke_tool_json|>"
                + #"{"name":"find_all","args":{}}<|end_message|>"#,
            thoughts: "Hm.", text: "I look.", calls: ["find", "find_all"]),
        // The template has no reasoning, so all output is text.
        Sample(
            template: TestTemplate.hermes, answer: "<think>a</think>b", thoughts: "",
            text: "<think>a</think>b"),
    ]

    private func call(_ path: String, _ others: String = "") -> TestCall {
        TestCall(
            path,
            #"{"model":"m","messages":[{"role":"user","content":"a"}],"max_tokens":9\#(others)}"#)
    }

    private func events(_ sample: Sample, _ texts: [String]) -> [AnswerEvent] {
        [.began(template: sample.template, promptEnd: sample.promptEnd)]
            + texts.map { .text(answer: 0, $0, []) } + [.ended()]
    }

    private static let tools = #","tools":\#(ToolReaderTests.tools)"#

    @Test(arguments: samples.indices)
    func thoughtsAreNoPartOfTheAnswerHoweverItIsCut(_ index: Int) throws {
        let sample = Self.samples[index]
        let characters = sample.answer.map(String.init)
        var ways = [characters, [sample.answer]]
        for cut in characters.indices {
            ways.append([characters[..<cut].joined(), characters[cut...].joined()])
        }
        for texts in ways {
            let body = try call("/v1/chat/completions", Self.tools).json(events(sample, texts))
            let message = try #require(body.at("choices.0.message"))
            #expect(message["reasoning_content"]?.string ?? "" == sample.thoughts)
            #expect(message["content"]?.string ?? "" == sample.text)
            let calls = message["tool_calls"]?.array ?? []
            #expect(calls.compactMap { $0.at("function.name")?.string } == sample.calls)
        }
    }

    @Test func aStreamTellsThoughtsFirst() throws {
        let chunks = try call("/v1/chat/completions", #","stream":true"#)
            .chunks(events(Self.samples[0], ["I add: ", "1 < 2.\n", "</think>\n", "\n3"]))
        let deltas = chunks.compactMap { $0.at("choices.0.delta") }
        let thoughts = deltas.compactMap { $0["reasoning_content"]?.string }
        #expect(thoughts == ["I add:", " 1 < 2."])
        #expect(deltas.compactMap { $0["content"]?.string } == ["", "3"])
    }

    /// Reasoning that `max_tokens` cuts off does not become response text.
    @Test func anAnswerThatIsCutWhileItThinksIsEmpty() throws {
        let body = try call("/v1/chat/completions").json([
            .began(template: TestTemplate.qwen35, promptEnd: "<think>\n"),
            .text(answer: 0, "I wonder", []), .ended(0, .length),
        ])
        #expect(body.at("choices.0.message.content")?.string == "")
        #expect(body.at("choices.0.message.reasoning_content")?.string == "I wonder")
    }

    @Test func whatIsHeldToAFormFromItsFirstCharacterHasNoThoughts() throws {
        let body = try call("/v1/chat/completions", #","response_format":{"type":"json_object"}"#)
            .json([
                .began(template: TestTemplate.miniMax, promptEnd: "<think>\n"),
                .text(answer: 0, "{}", []), .ended(),
            ])
        #expect(body.at("choices.0.message.content")?.string == "{}")
    }

    @Test func eachDialectHasAPlaceForThoughts() throws {
        let events = events(Self.samples[1], [Self.samples[1].answer])
        let asked = #","thinking":{"type":"enabled","budget_tokens":1024}"#
        let message = try call("/v1/messages", asked).json(events)
        #expect(message.at("content.0.thinking")?.string == "Why?")
        #expect(message.at("content.1.text")?.string == "So.")
        // Clients that did not request reasoning treat the first block as the response.
        #expect(try call("/v1/messages").json(events).at("content.0.text")?.string == "So.")

        let ollama = try call("/api/chat", #","stream":false"#).json(events)
        #expect(ollama.at("message.thinking")?.string == "Why?")
        #expect(ollama.at("message.content")?.string == "So.")

        let response = try TestCall("/v1/responses", #"{"input":"a"}"#).json(events)
        #expect(response.at("output.0.type")?.string == "reasoning")
        #expect(response.at("output.0.content.0.text")?.string == "Why?")
        #expect(response.at("output.1.content.0.text")?.string == "So.")
    }

    @Test func clientsSendThoughtsBack() throws {
        func thoughts(_ path: String, _ body: String) throws -> [String?] {
            guard case .chat(let chat) = try TestCall(path, body).request().prompts.first else {
                throw TestFailure(text: "no chat")
            }
            return chat.messages.map { $0["reasoning_content"]?.string }
        }
        let user = #"{"role":"user","content":"a"}"#
        for name in ["reasoning_content", "reasoning"] {
            let body = #"{"messages":[{"role":"assistant","content":"b","\#(name)":"c"},\#(user)]}"#
            #expect(try thoughts("/v1/chat/completions", body) == ["c", nil])
        }
        let blocks =
            #"[{"type":"thinking","thinking":"c","signature":""},{"type":"text","text":"b"}]"#
        let body =
            #"{"max_tokens":9,"messages":[{"role":"assistant","content":\#(blocks)},\#(user)]}"#
        #expect(try thoughts("/v1/messages", body) == ["c", nil])
        let input = #"""
            {"input":[{"type":"reasoning","summary":[],"content":[{"type":"reasoning_text",
            "text":"c"}]},{"role":"assistant","content":"b"},\#(user)]}
            """#
        #expect(try thoughts("/v1/responses", input) == ["c", nil])
        let ollama =
            #"{"model":"m","messages":[{"role":"assistant","content":"b","thinking":"c"},"#
            + "\(user)]}"
        #expect(try thoughts("/api/chat", ollama) == ["c", nil])
    }
}
