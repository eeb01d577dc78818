import Chats
import Gateway
import JSON
import Testing

/// Tests the Responses API's `namespace` tools, in which Codex sends the tools of MCP servers.
@Suite struct ToolNamespaceTests {
    private static let tools = #"""
        [{"type":"function","name":"run"},
         {"type":"namespace","name":"mcp__notes","description":"Notes.","tools":[
           {"type":"function","name":"count","description":"Counts."},
           {"type":"web_search","name":"search"},{"type":"function","name":"add"}]},
         {"type":"namespace","name":"mcp__mail__","tools":[{"type":"function","name":"count"}]},
         {"type":"namespace","name":"functions","tools":[{"type":"function","name":"wait"}]}]
        """#

    private func call(_ fields: String = "", input: String = #""a""#) -> TestCall {
        TestCall("/v1/responses", #"{"input":\#(input),"tools":\#(Self.tools)\#(fields)}"#)
    }

    private func chat(_ call: TestCall) throws -> Chat {
        guard case .chat(let chat) = try call.request().prompts[0] else {
            throw TestFailure(text: "no chat")
        }
        return chat
    }

    private func answer(calling name: String) -> [AnswerEvent] {
        AnswerEvent.answer(
            "<tool_call>\n{\"name\": \"\(name)\", \"arguments\": {}}\n</tool_call>",
            template: TestTemplate.hermes)
    }

    @Test func `the model is told of every function, and once of its namespace`() throws {
        let tools = try chat(call()).tools
        #expect(
            tools.map(\.name) == [
                "run", "mcp__notes__count", "mcp__notes__add", "mcp__mail__count", "wait",
            ])
        #expect(
            tools.compactMap(\.description) == ["Counts.\n\nAbout all mcp__notes tools: Notes."])
    }

    @Test(arguments: [
        ("mcp__notes__count", "mcp__notes", "count"), ("mcp__mail__count", "mcp__mail__", "count"),
        ("wait", "functions", "wait"), ("run", nil, "run"),
    ])
    func `a call leaves with its namespace apart, and returns as the model wrote it`(
        written: String, namespace: String?, name: String
    ) throws {
        let whole = try #require(try call().json(answer(calling: written)).at("output.0"))
        let streamed = try call(#","stream":true"#).events(answer(calling: written))
            .compactMap { $0.data["item"] }
        #expect(streamed.count == 2)
        for item in [whole] + streamed {
            #expect(item["name"]?.string == name && item["namespace"]?.string == namespace)
        }
        let history = try chat(
            call(input: #"[{"role":"user","content":"a"},\#(JSONText.of(whole))]"#))
        #expect(history.messages[1].at("tool_calls.0.function.name")?.string == written)
    }

    @Test func `the response lists the functions in their namespaces`() throws {
        let tools = try #require(try call().json(answer(calling: "run"))["tools"]?.array)
        #expect(
            tools.map { $0["name"]?.string } == ["run", "mcp__notes", "mcp__mail__", "functions"])
        #expect(tools[1]["type"]?.string == "namespace")
        #expect(tools[1]["tools"]?.array?.map { $0["name"]?.string } == ["count", "add"])
        #expect(tools[1].at("tools.0.description")?.string == "Counts.")
    }

    @Test func `a tool choice can name a function or a namespace`() throws {
        func choosing(_ choice: String) -> TestCall { call(#","tool_choice":{\#(choice)}"#) }
        let count = #""type":"function","name":"count""#
        #expect(
            try chat(choosing(count + #","namespace":"mcp__mail__""#)).toolChoice
                == .named("mcp__mail__count"))
        #expect(
            try chat(choosing(#""type":"function","name":"add""#)).toolChoice
                == .named("mcp__notes__add"))
        #expect(try choosing(count).error().message.contains("Several namespaces"))
        #expect(try choosing(count + #","namespace":"x""#).error().parameter == "tool_choice")
        let allowed = choosing(
            #""type":"allowed_tools","tools":[{"type":"namespace","name":"mcp__notes"}]"#)
        #expect(try chat(allowed).tools.map(\.name) == ["mcp__notes__count", "mcp__notes__add"])
    }
}
