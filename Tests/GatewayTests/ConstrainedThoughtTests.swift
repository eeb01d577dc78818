import Chats
import Gateway
import Grammars
import JSON
import Testing

/// Tests reasoning before structured outputs and forced tool calls.
@Suite struct ConstrainedThoughtTests {
    private static let schema = #"{"properties":{"a":{"type":"integer"}},"required":["a"]}"#
    private static let messages = #""model":"m","messages":[{"role":"user","content":"a"}]"#
    private static let format =
        #""response_format":{"type":"json_schema","json_schema":{"name":"x","schema":\#(schema)}}"#
    private static let model = ModelTraits.test(template: TestTemplate.qwen35)

    /// For each API, a request for reasoning and a schema, and where its response has the two.
    private static let requests = [
        [
            "/v1/chat/completions", #"{\#(messages),\#(format),"reasoning_effort":"high"}"#,
            "choices.0.message.reasoning_content", "choices.0.message.content",
        ],
        [
            "/api/chat", #"{\#(messages),"format":\#(schema),"think":true,"stream":false}"#,
            "message.thinking", "message.content",
        ],
        [
            "/v1/messages",
            #"{\#(messages),"max_tokens":9,"thinking":{"type":"adaptive"},"#
                + #""output_config":{"format":{"type":"json_schema","schema":\#(schema)}}}"#,
            "content.0.thinking", "content.1.text",
        ],
        [
            "/v1/responses",
            #"{"input":"a","reasoning":{"effort":"low"},"#
                + #""text":{"format":{"type":"json_schema","name":"x","schema":\#(schema)}}}"#,
            "output.0.content.0.text", "output.1.content.0.text",
        ],
    ]

    private func matcher(_ call: TestCall, promptEnd: String) throws -> GrammarMatcher {
        let request = try call.request()
        let grammar = try #require(try request.prepared(for: Self.model).grammar)
        return OfferedTool.matcher(
            request.allowingThoughts(before: grammar, Self.model, promptEnd: promptEnd))
    }

    private func thinkingSwitch(_ call: TestCall) throws -> Bool? {
        guard case .chat(let chat) = try call.request().prepared(for: Self.model).prompts.first
        else { throw TestFailure(text: "no chat") }
        return chat.variables["enable_thinking"]?.bool
    }

    @Test(arguments: requests, [true, false])
    func `the schema holds from the end of the reasoning`(request: [String], isOpen: Bool) throws {
        let call = TestCall(request[0], request[1])
        let promptEnd = isOpen ? "<think>\n" : "assistant\n"
        let thoughts = (isOpen ? "" : "<think>\n") + "Is it {\"b\"}?\n</think>\n\n"
        #expect(try thinkingSwitch(call) != false)
        var matcher = try matcher(call, promptEnd: promptEnd)
        let texts = [thoughts + #"{"a": 1}"#, thoughts + "One.", thoughts, #"{"a": 1}"#]
        let verdicts = texts.map { matcher.takes($0) }
        #expect(verdicts == [true, false, false, !isOpen])
        let body = try call.json([
            .began(template: TestTemplate.qwen35, promptEnd: promptEnd),
            .text(answer: 0, texts[0], []), .ended(),
        ])
        #expect(body.at(request[2])?.string == #"Is it {"b"}?"#)
        #expect(body.at(request[3])?.string == #"{"a": 1}"#)
    }

    @Test(arguments: ["", #","reasoning_effort":"none""#, #","enable_thinking":false"#])
    func `without a request for reasoning the schema holds at once`(others: String) throws {
        let call = TestCall("/v1/chat/completions", "{\(Self.messages),\(Self.format)\(others)}")
        #expect(try thinkingSwitch(call) == false)
        let matcher = try matcher(call, promptEnd: "<think>\n")
        #expect(matcher.begins(with: "{") && !matcher.begins(with: "Hm"))
    }

    @Test func `a call that is only considered while reasoning is not made`() throws {
        let tool = OfferedTool(template: TestTemplate.qwen35, schema: Self.schema)
        let call = tool.call(#","tool_choice":"required","enable_thinking":true"#)
        let written = try #require(CallSpelling.qwen.write(.object([("a", .word("1"))])))
        let text = written + "?</think>\n" + written.replacing("1", with: "2")
        var matcher = try matcher(call, promptEnd: "<think>\n")
        let isAllowed = matcher.takes(text)
        #expect(isAllowed)
        let body = try call.json([
            .began(template: TestTemplate.qwen35, promptEnd: "<think>\n"),
            .text(answer: 0, text, []), .ended(),
        ])
        let calls = body.at("choices.0.message.tool_calls")?.array
        #expect(calls?.map { $0.at("function.arguments")?.string } == [#"{"a": 2}"#])
    }
}
