import Chats
import Gateway
import JSON
import Testing
import Transformers

/// Tests OpenAI's Responses API.
@Suite struct ResponsesTests {
    private func call(_ body: String) -> TestCall { TestCall("/v1/responses", body) }

    @Test func `a text and instructions become messages`() throws {
        let request = try call(
            #"{"instructions":"Be brief.","input":"Hello","max_output_tokens":9,"temperature":0}"#
        ).request()
        #expect(
            try request.messages == [
                ["role": "system", "content": "Be brief."], ["role": "user", "content": "Hello"],
            ])
        #expect(request.maximumTokenCount == 9)
        #expect(request.sampling.temperature == 0)
    }

    @Test func `items of an agent become messages`() throws {
        let chat = try call(
            """
            {"store":false,"include":["reasoning.encrypted_content"],"reasoning":{"summary":"auto"},
             "tools":[{"type":"function","name":"run","parameters":{"type":"object"}},
                      {"type":"namespace","name":"agents","tools":[]},{"type":"web_search"},
                      {"type":"image_generation","output_format":"png"}],
             "input":[
              {"type":"message","role":"developer","content":[{"type":"input_text","text":"A"}]},
              {"type":"message","role":"developer","content":[{"type":"input_text","text":"B"}]},
              {"role":"user","content":"C"},
              {"type":"reasoning","id":"r1","summary":[]},
              {"type":"message","role":"assistant","content":[{"type":"output_text","text":"D"}]},
              {"type":"function_call","call_id":"c1","name":"run","arguments":"{\\"a\\":1}"},
              {"type":"function_call","call_id":"c2","name":"run","arguments":"{}"},
              {"type":"function_call_output","call_id":"c1","output":"one"},
              {"type":"function_call_output","call_id":"c2",
               "output":[{"type":"input_text","text":"two"}]}]}
            """
        ).request().chat
        #expect(
            chat.messages.map { $0["role"]?.string } == [
                "system", "user", "assistant", "tool", "tool",
            ])
        #expect(chat.messages[0]["content"]?.string == "A\nB")
        #expect(chat.messages[2]["content"]?.string == "D")
        #expect(chat.messages[2]["tool_calls"]?.array?.count == 2)
        #expect(chat.messages[4]["content"]?.string == "two")
        #expect(chat.messages[4]["tool_call_id"]?.string == "c2")
        #expect(chat.tools.map(\.name) == ["run"])
    }

    @Test func `a stream keeps its IDs and counts its events`() throws {
        let events = try call(#"{"stream":true,"input":"x"}"#)
            .events(AnswerEvent.answer("Hel", "lo"))
        #expect(
            events.map(\.name) == [
                "response.created", "response.in_progress", "response.output_item.added",
                "response.content_part.added", "response.output_text.delta",
                "response.output_text.delta", "response.output_text.done",
                "response.content_part.done", "response.output_item.done", "response.completed",
            ])
        #expect(events.allSatisfy { $0.data["type"]?.string == $0.name })
        #expect(events.map { $0.data["sequence_number"]?.integer } == Array(0..<10))
        let itemIDs = events.compactMap { event in
            (event.data["item_id"] ?? event.data.at("item.id"))?.string
        }
        #expect(itemIDs.count == 7 && Set(itemIDs) == ["msg_x1_0"])
        #expect(Set(events.compactMap { $0.data.at("response.id")?.string }) == ["resp_x1"])
        #expect(events[6].data["text"]?.string == "Hello")
        let response = events[9].data["response"]
        #expect(response?.at("output.0.content.0.text")?.string == "Hello")
        #expect(response?.at("usage.total_tokens")?.integer == 9)
    }

    @Test func `a call of a function is an item of its own`() throws {
        let events = try call(
            """
            {"stream":true,"input":"x",
             "tools":[{"type":"function","name":"run","parameters":{"type":"object"}}]}
            """
        ).events(
            AnswerEvent.answer(
                "I look.", "<tool_call>{\"name\": \"run\", \"arguments\": {\"a\": 1}}</tool_call>"))
        let done = events.filter { $0.name == "response.output_item.done" }
        #expect(done.map { $0.data["output_index"]?.integer } == [0, 1])
        #expect(done.last?.data.at("item.type")?.string == "function_call")
        #expect(done.last?.data.at("item.arguments")?.string == #"{"a": 1}"#)
        let deltas = events.filter { $0.name == "response.function_call_arguments.delta" }
        #expect(deltas.compactMap { $0.data["delta"]?.string }.joined() == #"{"a": 1}"#)
        #expect(Set(deltas.map { $0.data["item_id"] }) == [done.last?.data.at("item.id")])
        #expect(events.last?.data.at("response.output.1") == done.last?.data["item"])
    }

    @Test func `an answer that was cut is incomplete`() throws {
        let events: [AnswerEvent] = [.began(), .text(answer: 0, "He", []), .ended(0, .length)]
        let response = try call(#"{"input":"x"}"#).json(events)
        #expect(response["status"]?.string == "incomplete")
        #expect(response.at("incomplete_details.reason")?.string == "max_output_tokens")
        #expect(response.at("output.0.status")?.string == "incomplete")
        let last = try call(#"{"input":"x","stream":true}"#).events(events).last
        #expect(last?.name == "response.incomplete")
    }

    @Test func `a stream that breaks off fails with the reason`() throws {
        let events = try call(#"{"input":"x","stream":true}"#)
            .events([.began(), .failed(GatewayError(.unavailable, "Layers are missing."))])
        #expect(events.last?.name == "response.failed")
        let response = events.last?.data["response"]
        #expect(response?["status"]?.string == "failed")
        #expect(response?.at("error.message")?.string == "Layers are missing.")
    }

    @Test func `the response repeats what was asked for`() throws {
        let response = try call(
            """
            {"input":"x","top_p":0.5,"metadata":{"a":"b"},"tool_choice":"none",
             "text":{"format":{"type":"json_object"}},
             "tools":[{"type":"function","name":"run","parameters":null},{"type":"web_search"}]}
            """
        ).json(AnswerEvent.answer("{}"))
        #expect(response["top_p"]?.number == 0.5)
        #expect(response.at("metadata.a")?.string == "b")
        #expect(response["tool_choice"]?.string == "none")
        #expect(response.at("text.format.type")?.string == "json_object")
        #expect(response["tools"]?.array?.count == 1)
        #expect(response.at("tools.0.name")?.string == "run")
    }

    @Test(arguments: [
        (#"{"input":"x","previous_response_id":"resp_1"}"#, "previous_response_id"),
        (#"{"input":"x","background":true}"#, "background"), (#"{"input":[]}"#, "input"),
        (#"{"input":[{"type":"item_reference","id":"m"}]}"#, "input[0].type"),
        (#"{"input":"x","tools":[{"type":"code_interpreter"}]}"#, "tools[0].type"),
        (#"{"input":"x","tool_choice":{"type":"function","name":"no"}}"#, "tool_choice"),
        (
            #"{"input":[{"role":"user","content":[{"type":"input_image"}]}]}"#,
            "input[0].content[0].type"
        ),
    ])
    func `what cannot be done is refused by name`(body: String, parameter: String) throws {
        let error = try call(body).error()
        #expect(error.kind == .invalidRequest)
        #expect(error.parameter == parameter)
    }
}
