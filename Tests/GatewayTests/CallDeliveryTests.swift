import Chats
import Gateway
import JSON
import Testing

/// Tests how tool calls are laid out for clients and for chat templates.
@Suite struct CallDeliveryTests {
    @Test func `indented arguments stay on one line of Ollama's stream`() throws {
        let tool = OfferedTool(template: TestTemplate.hermes, schema: #"{"type":"object"}"#)
        let text = "<tool_call>{\"name\": \"f\", \"arguments\": {\n  \"a\": \"b\u{2028}\"\n}}"
        let body = try tool.call(path: "/api/chat").body(tool.events([text]))
        let lines = try body.split(whereSeparator: \.isNewline).map {
            try JSONValue(parsing: Array($0.utf8))
        }
        #expect(lines[0].at("message.tool_calls.0.function.arguments.a")?.string == "b\u{2028}")
    }

    @Test(arguments: ["\n  ", " ", "\r\n", "\n\n\n"])
    func `an argument ends although the model indents the next tag`(gap: String) throws {
        let schema = #"{"properties":{"a":{"type":"string"},"b":{"type":"number"}}}"#
        let tool = OfferedTool(template: TestTemplate.qwen35, schema: schema)
        let text =
            "<tool_call>\n<function=f>\n<parameter=a>\nx\n</parameter>\(gap)"
            + "<parameter=b>\n9e308\n</parameter>\(gap)</function>\n</tool_call>"
        for pieces in [[text], text.unicodeScalars.map(String.init)] {
            let body = try tool.call().body(tool.events(pieces))
            let call = try JSONValue(parsing: Array(body.utf8)).at("choices.0.message.tool_calls.0")
            let arguments = try #require(call?.at("function.arguments")?.string)
            #expect(arguments.filter { $0 != " " } == #"{"a":"x","b":9e308}"#)
        }
    }

    @Test(arguments: [CallSpelling.granite, CallSpelling.phi])
    func `templates that ignore earlier calls get them as a list`(template: String) throws {
        let body = #"""
            {"messages":[{"role":"user","content":"a"},{"role":"assistant","tool_calls":[
            {"id":"1","type":"function",
            "function":{"name":"find","arguments":"{\"text\":\"b\"}"}}]},
            {"role":"tool","tool_call_id":"1","content":"c"}],"tools":\#(ToolReaderTests.tools)}
            """#
        let request = try TestCall("/v1/chat/completions", body).request()
        guard case .chat(let chat) = try request.prepared(for: .test(template: template)).prompts[0]
        else { throw TestFailure(text: "no chat") }
        let list = #"[{"name": "find", "arguments": {"text": "b"}}]"#
        #expect(chat.messages.suffix(2).map { $0["content"]?.string } == [list, "c"])
        let tools = chat.messages[0]["tools"]?.string ?? ""
        #expect(tools.hasPrefix(#"[{"name": "find""#) == (template == CallSpelling.phi))
    }
}
