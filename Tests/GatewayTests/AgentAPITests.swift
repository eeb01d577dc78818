import Chats
import Gateway
import JSON
import Testing
import Transformers

/// Tests the parts of the APIs that long agent sessions depend on.
@Suite struct AgentAPITests {
    private static let user = #"{"role":"user","content":"a"}"#

    private func chat(_ path: String, _ fields: String) throws -> Chat {
        guard case .chat(let chat) = try TestCall(path, "{\(fields)}").request().prompts[0] else {
            throw TestFailure(text: "no chat")
        }
        return chat
    }

    @Test(arguments: [
        ("/v1/chat/completions", #""delta":{"content":""}"#), ("/v1/completions", #""text":"""#),
        ("/v1/responses", "event: response.in_progress"), ("/v1/messages", "event: ping"),
        ("/api/chat", #""done":false"#),
    ])
    func `a keepalive is an event, even before the response begins`(path: String, part: String)
        throws
    {
        let fields =
            #""model":"m","stream":true,"\#(path == "/v1/responses" ? "input" : "prompt")":"a""#
        let call = TestCall(path, #"{\#(fields),"messages":[\#(Self.user)]}"#).call
        guard case .answer(_, var writer) = try Gateway.action(for: call) else {
            throw TestFailure(text: "no answer is asked for")
        }
        let (early, began, late) = (writer.keepalive(), writer.write(.began()), writer.keepalive())
        #expect(early.contains(part) && late.contains(part))
        let createdCount = (early + began + late).ranges(of: "event: response.created").count
        #expect(createdCount == (path == "/v1/responses" ? 1 : 0))
    }

    @Test func `the items of a Codex thread become messages, calls and tools`() throws {
        let chat = try chat(
            "/v1/responses",
            #"""
            "input":[\#(Self.user),{"type":"web_search_call"},{"type":"compaction"},
            {"type":"additional_tools","role":"developer","tools":[{"type":"function","name":"f"}]},
            {"type":"custom_tool_call","call_id":"c","name":"patch","input":"*** Begin"},
            {"type":"custom_tool_call_output","call_id":"c","output":"Done."},
            {"type":"local_shell_call","call_id":"d","action":{"command":["ls"]}},
            {"type":"local_shell_call_output","id":"d","output":"x"},
            {"type":"agent_message","author":"/t","content":[{"type":"input_text","text":"OK"}]}]
            """#)
        #expect(
            chat.messages.map { $0["content"]?.string } == [
                "a", nil, "Done.", nil, "x", "Message from /t:\nOK",
            ])
        #expect(chat.messages[1].at("tool_calls.0.function.arguments.input")?.string == "*** Begin")
        #expect(chat.messages[4]["name"]?.string == "local_shell")
        #expect(chat.tools.map(\.name) == ["f"])
    }

    @Test func `a history keeps an older call, a nameless one and a result in JSON`() throws {
        let chat = try chat(
            "/v1/chat/completions",
            #"""
            "messages":[\#(Self.user),{"role":"assistant","function_call":{"name":"f"}},
            {"role":"function","name":"f","content":{"a":1}},
            {"role":"assistant","tool_calls":[{"function":{"name":null}}]},\#(Self.user)]
            """#)
        let names = [1, 3].map { chat.messages[$0].at("tool_calls.0.function.name")?.string }
        #expect(names == ["f", ""])
        #expect(chat.messages[2]["content"]?.string == #"{"a": 1}"#)
        let roles = #"{"role":"control","content":"thinking"},{"role":"User","content":"a"}"#
        let ollama = try self.chat("/api/chat", #""model":"m","messages":[\#(roles)]"#)
        #expect(ollama.messages.map { $0["role"]?.string } == ["user"])
    }

    @Test(arguments: ["/v1/chat/completions", "/v1/responses", "/v1/messages", "/api/chat"])
    func `every API passes variables to the chat template`(path: String) throws {
        let fields = #""model":"m","input":"a","messages":[\#(Self.user)]"#
        let chat = try chat(path, fields + #","chat_template_kwargs":{"tone":"dry"}"#)
        #expect(chat.variables["tone"] == .string("dry"))
    }

    @Test(arguments: ["codex_exec", "other"])
    func `only Codex learns of a full context through an event`(originator: String) throws {
        var call = TestCall("/v1/responses", #"{"input":"a","stream":true}"#).call
        call.headers["originator"] = originator
        guard case .answer(_, var writer) = try Gateway.action(for: call) else {
            throw TestFailure(text: "no answer is asked for")
        }
        let full = GatewayError(InvalidRequest.contextLengthExceeded(tokenCount: 9, limit: 8))
        #expect(writer.streams(full) == (originator != "other"))
        #expect(!writer.streams(GatewayError(.invalidRequest, "No.")))
        let event = writer.write(.failed(full))
        #expect(event.contains("response.failed") && event.contains("context_length_exceeded"))
    }

    @Test func `a custom tool is called with plain text`() throws {
        let body = #"{"input":"a","tools":[{"type":"custom","name":"patch"}]}"#
        let text = #"<tool_call>{"name": "patch", "arguments": {"input": "a\nb"}}</tool_call>"#
        let reply = try TestCall("/v1/responses", body).json(AnswerEvent.answer(text))
        #expect(reply.at("output.0.type")?.string == "custom_tool_call")
        #expect(reply.at("output.0.input")?.string == "a\nb")
        #expect(reply.at("tools.0.type")?.string == "custom")
    }

    @Test func `a file is refused in the latest message, and a note in an earlier one`() throws {
        let file = #"{"role":"user","content":[{"type":"document","source":{"type":"base64"}}]}"#
        let prefill = #"{"role":"assistant","content":"b"}"#
        for rest in ["", "," + prefill] {
            let error = try TestCall("/v1/messages", #"{"messages":[\#(file)\#(rest)]}"#).error()
            #expect(error.message.contains("only text and images"))
        }
        let later = try chat("/v1/messages", #""messages":[\#(file),\#(Self.user)]"#)
        #expect(later.messages[0]["content"]?.string?.hasPrefix("[A document was left") == true)
    }

    @Test(arguments: [
        #""thinking":{"type":"enabled","budget_tokens":5}"#, #""reasoning":{"max_tokens":5}"#,
        #""thinking_token_budget":5"#, #""thinking_budget_tokens":5"#,
    ])
    func `a reasoning budget is read under each of its names`(field: String) throws {
        let call = TestCall("/v1/chat/completions", #"{\#(field),"messages":[\#(Self.user)]}"#)
        #expect(try call.request().reasoningTokenCount == 5)
        #expect(
            try TestCall("/v1/completions", #"{\#(field),"prompt":"a"}"#).error().kind.status == 400
        )
    }

    @Test func `a budget leaves a model alone that ends its reasoning in time`() throws {
        let body = #"{"thinking_budget":3,"messages":[\#(Self.user)]}"#
        let request = try TestCall("/v1/chat/completions", body).request()
        func forced(_ texts: String...) throws -> [Int?] {
            var budget = try #require(
                ReasoningBudget(request, .test(template: "<think>"), promptEnd: "") { _ in [7] })
            return texts.map { text in
                budget.read(text)
                return budget.nextToken()
            }
        }
        #expect(try forced("<think>", "a", "b", "c") == [nil, nil, nil, 7])
        #expect(try forced("<think>", "a", "</think>", "c", "d").allSatisfy { $0 == nil })
        #expect(try forced("a", "b", "c", "d").allSatisfy { $0 == nil })
    }

    @Test func `a full context and a token limit are told apart`() throws {
        func reason(maximum: Int, count: Int) throws -> String? {
            let body = #"{"max_tokens":\#(maximum),"mcp_servers":[],"messages":[\#(Self.user)]}"#
            return try TestCall("/v1/messages", body)
                .json([.began(), .ended(0, .length, tokenCount: count)])["stop_reason"]?.string
        }
        #expect(try reason(maximum: 9_000, count: 4_089) == "model_context_window_exceeded")
        #expect(try reason(maximum: 4_089, count: 4_089) == "max_tokens")
        #expect(try reason(maximum: 0, count: 0) == "max_tokens")
    }

    @Test func `automatic truncation lets a long chat lose its oldest turns`() throws {
        let call = TestCall("/v1/responses", #"{"input":"a","truncation":"auto"}"#)
        #expect(try call.request().cutsLongChats)
        #expect(try call.json(AnswerEvent.answer("b"))["truncation"]?.string == "auto")
    }
}
