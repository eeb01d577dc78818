import Chats
import Gateway
import JSON
import Testing
import Transformers

/// Tests the Anthropic-compatible API.
@Suite struct AnthropicTests {
    private func call(_ body: String, at path: String = "/v1/messages") -> TestCall {
        TestCall(path, body)
    }

    @Test func `system texts and blocks become messages`() throws {
        let request = try call(
            """
            {"model":"small","max_tokens":50,"stop_sequences":["END"],
             "system":[{"type":"text","text":"Be brief.","cache_control":{"type":"ephemeral"}},
                       {"type":"text","text":"Be kind."}],
             "messages":[{"role":"user","content":"Hello"},
                         {"role":"assistant","content":[{"type":"thinking","thinking":"Hm",
                          "signature":"s"},{"type":"text","text":"Hi!"}]},
                         {"role":"user","content":[{"type":"text","text":"One"},
                          {"type":"text","text":"Two"}]}]}
            """
        ).request()
        #expect(
            try request.messages == [
                ["role": "system", "content": "Be brief.\nBe kind."],
                ["role": "user", "content": "Hello"],
                ["role": "assistant", "content": "Hi!", "reasoning_content": "Hm"],
                ["role": "user", "content": "One\nTwo"],
            ])
        #expect(request.maximumTokenCount == 50)
        #expect(request.stopStrings == ["END"])
        #expect(request.sampling.temperature == SamplingDefaults.standardTemperature)
    }

    @Test func `calls and their results keep IDs and names`() throws {
        let request = try call(
            """
            {"max_tokens":50,"tools":[{"name":"weather","input_schema":{"type":"object"}}],
             "tool_choice":{"type":"any","disable_parallel_tool_use":true},
             "messages":[{"role":"user","content":"Rain?"},
              {"role":"assistant","content":[{"type":"text","text":"I look."},
               {"type":"tool_use","id":"a1","name":"weather","input":{"city":"Ulm"}}]},
              {"role":"user","content":[{"type":"tool_result","tool_use_id":"a1",
               "content":[{"type":"text","text":"no city"}],"is_error":true},
               {"type":"text","text":"Well?"}]}]}
            """
        ).request()
        let chat = try request.chat
        #expect(chat.toolChoice == .required)
        #expect(!chat.allowsSeveralCalls)
        #expect(chat.tools.map(\.name) == ["weather"])
        let called = chat.messages[1]
        #expect(called["content"]?.string == "I look.")
        #expect(called.at("tool_calls.0.id")?.string == "a1")
        #expect(called.at("tool_calls.0.function.name")?.string == "weather")
        #expect(called.at("tool_calls.0.function.arguments.city")?.string == "Ulm")
        let result = chat.messages[2]
        #expect(result["role"]?.string == "tool")
        #expect(result["content"]?.string == "Error: no city")
        #expect(result["tool_call_id"]?.string == "a1")
        #expect(result["name"]?.string == "weather")
        #expect(chat.messages[3]["content"]?.string == "Well?")
    }

    @Test(arguments: [
        #""output_config":{"format":{"type":"json_schema","schema":{"type":"object"}}}"#,
        #""output_format":{"type":"json_schema","schema":{"type":"object"}}"#,
    ])
    func `the output format is a schema`(field: String) throws {
        let request = try call(#"{"messages":[{"role":"user","content":"x"}],\#(field)}"#).request()
        guard case .schema(let schema) = request.form else { throw TestFailure(text: "no schema") }
        #expect(schema["type"]?.string == "object")
    }

    @Test func `a whole message has content, reason and usage`() throws {
        let message = try call(#"{"messages":[{"role":"user","content":"x"}]}"#)
            .json([.began(), .text(answer: 0, "Hello", []), .ended(0, .stopString("END"))])
        #expect(message["id"]?.string == "msg_x1")
        #expect(message["type"]?.string == "message")
        #expect(message["model"]?.string == "small")
        #expect(message.at("content.0.type")?.string == "text")
        #expect(message.at("content.0.text")?.string == "Hello")
        #expect(message["stop_reason"]?.string == "stop_sequence")
        #expect(message["stop_sequence"]?.string == "END")
        #expect(message.at("usage.input_tokens")?.integer == 7)
        #expect(message.at("usage.output_tokens")?.integer == 2)
    }

    @Test func `a stream builds the message block by block`() throws {
        let events = try call(#"{"stream":true,"messages":[{"role":"user","content":"x"}]}"#)
            .events(AnswerEvent.answer("Hel", "lo"))
        #expect(
            events.map(\.name) == [
                "message_start", "content_block_start", "content_block_delta",
                "content_block_delta", "content_block_stop", "message_delta", "message_stop",
            ])
        #expect(events.allSatisfy { $0.data["type"]?.string == $0.name })
        #expect(events[0].data.at("message.stop_reason") == .null)
        #expect(events[0].data.at("message.usage.input_tokens")?.integer == 7)
        #expect(events[3].data.at("delta.text")?.string == "lo")
        #expect(events[5].data.at("delta.stop_reason")?.string == "end_turn")
        #expect(events[5].data.at("usage.output_tokens")?.integer == 2)
    }

    @Test func `a call of a tool is a block of its own`() throws {
        let body = """
            "messages":[{"role":"user","content":"x"}],
            "tools":[{"name":"weather","input_schema":{"type":"object"}}]}
            """
        let answer = AnswerEvent.answer(
            "I look.", "<tool_call>\n{\"name\": \"weather\", \"argu",
            "ments\": {\"city\": \"Ulm\"}}",
            "\n</tool_call>")
        let events = try call(#"{"stream":true,"# + body).events(answer)
        let starts = events.filter { $0.name == "content_block_start" }
        #expect(starts.map { $0.data["index"]?.integer } == [0, 1])
        #expect(starts.last?.data.at("content_block.name")?.string == "weather")
        let parts = events.compactMap { $0.data.at("delta.partial_json")?.string }
        #expect(parts.joined() == #"{"city": "Ulm"}"#)
        #expect(events.suffix(2).first?.data.at("delta.stop_reason")?.string == "tool_use")

        let whole = try call("{" + body).json(answer)
        #expect(whole.at("content.0.text")?.string == "I look.")
        #expect(whole.at("content.1.input.city")?.string == "Ulm")
        #expect(whole.at("content.1.id") == starts.last?.data.at("content_block.id"))
    }

    @Test func `a stream that breaks off ends with an error event`() throws {
        let events = try call(#"{"stream":true,"messages":[{"role":"user","content":"x"}]}"#)
            .events([.began(), .failed(GatewayError(.unavailable, "Layers 3 to 5 are missing."))])
        #expect(events.map(\.name) == ["message_start", "error"])
        #expect(events[1].data.at("error.type")?.string == "overloaded_error")
        #expect(events[1].data.at("error.message")?.string == "Layers 3 to 5 are missing.")
    }

    @Test func `an answer that says nothing has an empty text`() throws {
        let call = call(#"{"messages":[{"role":"user","content":"x"}]}"#)
        let message = try call.json([.began(), .ended(0, .length, tokenCount: 1)])
        #expect(message.at("content.0.text")?.string?.isEmpty == true)
        #expect(message["stop_reason"]?.string == "max_tokens")
    }

    @Test func `tokens are counted for the same request`() throws {
        let call = call(
            #"{"messages":[{"role":"user","content":"x"}]}"#, at: "/v1/messages/count_tokens")
        guard case .tokenize(let request, _, let reply) = try Gateway.action(for: call.call) else {
            throw TestFailure(text: "no tokens are counted")
        }
        #expect(request.prompts.count == 1)
        let tokens = Tokenization(ids: Array(0..<12), text: nil, contextLength: 99) { _ in [] }
        #expect(try reply(tokens).text == #"{"input_tokens":12}"#)
    }

    @Test(arguments: [
        (#"{"messages":[]}"#, "messages"), (#"{}"#, "messages"),
        (
            #"{"messages":[{"role":"user","content":[{"type":"image","source":{}}]}]}"#,
            "messages[0].content[0].type"
        ),
        (
            #"{"messages":[{"role":"user","content":"x"}],"tools":[{"type":"bash_20250124"}]}"#,
            "tools[0].type"
        ),
        (#"{"messages":[{"role":"user","content":"x"}],"mcp_servers":[{}]}"#, "mcp_servers"),
    ])
    func `what cannot be done is refused by name`(body: String, parameter: String) throws {
        let error = try call(body).error()
        #expect(error.kind == .invalidRequest)
        #expect(error.parameter == parameter)
    }

    @Test func `errors have the form of the dialect`() throws {
        let tooLong = GatewayError(.contextLengthExceeded(tokenCount: 5_000, limit: 4_096))
        let reply = Gateway.reply(to: "/v1/messages", tooLong)
        #expect(reply.status == 400)
        let body = try JSONValue(parsing: reply.body)
        #expect(body["type"]?.string == "error")
        #expect(body.at("error.type")?.string == "invalid_request_error")
        #expect(body.at("error.message")?.string?.hasPrefix("prompt is too long: This") == true)
    }
}

extension AnswerRequest {
    var chat: Chat {
        get throws {
            guard case .chat(let chat) = prompts.first else {
                throw TestFailure(text: "the prompt is no chat")
            }
            return chat
        }
    }

    /// The chat's messages, for chats in which every field is a string.
    var messages: [[String: String]] {
        get throws {
            try chat.messages.map { message in
                let object = try #require(message.object)
                let texts = try object.values.map { try #require($0.string) }
                return Dictionary(uniqueKeysWithValues: zip(object.keys, texts))
            }
        }
    }
}

extension TestCall {
    /// The named events of a stream.
    func events(_ events: [AnswerEvent]) throws -> [(name: String, data: JSONValue)] {
        try body(events).split(separator: "\n\n").map { event in
            let lines = event.split(separator: "\n")
            try #require(lines.count == 2 && lines[1].hasPrefix("data: "))
            let data = try JSONValue(parsing: Array(lines[1].dropFirst(6).utf8))
            return (String(lines[0].dropFirst(7)), data)
        }
    }
}
