import Chats
import Gateway
import JSON
import Primitives
import Testing
import Transformers

/// Tests fair scheduling between clients.
@Suite struct FairQueueTests {
    @Test func `a short job doesn't wait for the long ones of somebody else`() {
        var queue = FairQueue<String>()
        for number in 1...3 { queue.add("long \(number)", of: "agent", cost: 9_000) }
        #expect(queue.next() == "long 1")
        queue.add("short", of: "person", cost: 1)
        queue.add("as long", of: "person", cost: 9_000)
        #expect((0..<4).map { _ in queue.next() } == ["short", "long 2", "as long", "long 3"])
        #expect(queue.next() == nil)
    }

    @Test func `who has waited long comes before new short jobs`() {
        var queue = FairQueue<Int>()
        queue.add(0, of: "agent", cost: 50)
        var taken: [Int] = []
        for number in 1...100 {
            queue.add(number, of: "client \(number)", cost: 1)
            if let job = queue.next() { taken.append(job) }
        }
        #expect(taken.firstIndex(of: 0) ?? 100 <= 50)
    }

    @Test func `unwanted jobs are left out`() {
        var queue = FairQueue<Int>()
        for number in 0..<4 { queue.add(number, of: "a", cost: 1) }
        queue.removeAll { $0 % 2 == 0 }
        #expect(queue.jobs == [1, 3] && queue.next() == 1)
    }
}

/// Tests how overlong chats are shortened or rejected.
@Suite struct LongChatTests {
    /// A chat with one message per letter of `speakers`. `c` is a tool call, and `t` is its result.
    private func chat(_ speakers: String) -> Chat {
        let roles: [Character: String] = [
            "s": "system", "u": "user", "a": "assistant", "c": "assistant", "t": "tool",
        ]
        return Chat(
            messages: speakers.enumerated().map { number, speaker in
                var message = JSONObject()
                message.add(.string(roles[speaker] ?? ""), for: "role")
                message.add(.string("\(speaker)\(number)"), for: "content")
                if speaker == "c" { message.add(.array([.null]), for: "tool_calls") }
                return .object(message)
            })
    }

    private func texts(_ chat: Chat) -> String {
        chat.messages.compactMap { $0["content"]?.string }.joined(separator: " ")
    }

    @Test(arguments: [
        ("sua", ["s0 u1 a2"]), ("u", ["u0"]),
        ("suauau", ["s0 u1 a2 u3 a4 u5", "s0 u3 a4 u5", "s0 u5"]),
        // Later system messages are kept too.
        ("ususu", ["u0 s1 u2 s3 u4", "s1 u2 s3 u4", "s1 s3 u4"]),
        // Results are dropped with their calls, and the last ones are kept.
        ("uctauctct", ["u0 c1 t2 a3 u4 c5 t6 c7 t8", "u4 c5 t6 c7 t8", "u4 c7 t8"]),
        ("auu", ["a0 u1 u2", "u1 u2", "u2"]),
    ])
    func `the oldest parts go first, and whole`(speakers: String, shorter: [String]) {
        let whole = chat(speakers)
        #expect(sequence(first: whole) { $0.withoutOldest(byteCount: 1) }.map(texts) == shorter)
        #expect(whole.withoutOldest(byteCount: 1_000).map(texts) ?? texts(whole) == shorter.last)
    }

    @Test func `a chat that can't fit is refused before it is read`() throws {
        let text = String(repeating: "word ", count: 100_000)
        let body = #"{"messages":[{"role":"user","content":"\#(text)"}]}"#
        var request = try TestCall("/v1/chat/completions", body).request()
        #expect(try request.prepared(for: .test()).grammar == nil)
        request.byteCount = body.utf8.count
        let problem = #expect(throws: InvalidRequest.self) { try request.prepared(for: .test()) }
        let error = problem.map { GatewayError($0) }
        #expect(error?.code == "context_length_exceeded")
        // For Ollama's clients, the chat is shortened instead.
        request.cutsLongChats = true
        #expect(throws: Never.self) { try request.prepared(for: .test()) }
    }

    @Test func `more messages than a person has are refused`() throws {
        let message = #"{"role":"user","content":"x"}"#
        let many = Array(repeating: message, count: Limits.messageCount + 1).joined(separator: ",")
        for path in ["/v1/chat/completions", "/v1/messages", "/api/chat"] {
            let call = TestCall(path, #"{"model":"small","max_tokens":1,"messages":[\#(many)]}"#)
            #expect(try call.error().parameter == "messages")
        }
        #expect(
            try TestCall("/v1/responses", #"{"input":[\#(many)]}"#).error().parameter == "input")
    }
}

/// Tests continuing a final assistant message.
@Suite struct ContinuedAnswerTests {
    private let messages =
        #""messages":[{"role":"user","content":"x"},{"role":"assistant","content":"Once"}]"#

    @Test(arguments: [
        ("/v1/chat/completions", "", true), ("/v1/messages", #","max_tokens":9"#, true),
        ("/api/chat", "", true),
        ("/v1/chat/completions", #","add_generation_prompt":true"#, false),
        ("/v1/chat/completions", #","continue_final_message":false"#, false),
        (
            "/v1/chat/completions",
            #","continue_final_message":true,"add_generation_prompt":false"#, true
        ),
    ])
    func `an answer that the client has begun goes on`(
        path: String, fields: String, goesOn: Bool
    ) throws {
        let call = TestCall(path, #"{"model":"small",\#(messages)\#(fields)}"#)
        #expect(try call.request().chat.continuesAnswer == goesOn)
    }

    @Test func `an answer behind calls or without a text is a new one`() throws {
        for last in [
            #"{"role":"assistant","content":""}"#,
            #"{"role":"assistant","tool_calls":[{"function":{"name":"f"}}]}"#,
        ] {
            let body = #"{"messages":[{"role":"user","content":"x"},\#(last)]}"#
            #expect(try !TestCall("/v1/chat/completions", body).request().chat.continuesAnswer)
        }
    }

    @Test func `a form holds for whole answers only`() throws {
        let body = #"{\#(messages),"response_format":{"type":"json_object"}}"#
        let request = try TestCall("/v1/chat/completions", body).request()
        let problem = #expect(throws: InvalidRequest.self) { try request.prepared(for: .test()) }
        let error = problem.map { GatewayError($0) }
        #expect(error?.parameter == "messages")
    }

    @Test func `what goes on is text, also where answers begin with a header`() throws {
        let template = "{{ '<|channel|>analysis' }}"
        let call = TestCall("/v1/chat/completions", #"{\#(messages)}"#)
        let answer = try call.json(AnswerEvent.answer(" upon a time", template: template))
        #expect(answer.at("choices.0.message.content")?.string == " upon a time")
    }
}

/// Tests how a client's sampling settings combine with a model's defaults.
@Suite struct SamplingOverridesTests {
    @Test func `what the makers advise holds where the client says nothing`() throws {
        var model = ModelTraits.test()
        (model.advisedSampling.temperature, model.advisedSampling.topK) = (0.25, 20)
        let messages = #""messages":[{"role":"user","content":"x"}]"#
        let call = TestCall("/v1/chat/completions", #"{\#(messages),"temperature":0.7,"seed":3}"#)
        let sampling = try call.request().sampling(for: model)
        #expect(sampling.temperature == 0.7 && sampling.topK == 20 && sampling.seed == 3)
        #expect(sampling.topP == SamplingDefaults.standardTopP)
        let silent = try TestCall("/v1/chat/completions", #"{\#(messages)}"#).request()
        #expect(silent.sampling(for: model).temperature == 0.25)
        #expect(silent.sampling(for: .test()) == silent.sampling)
        // An out-of-range recommendation is ignored.
        model.advisedSampling.topP = 7
        #expect(silent.sampling(for: model) == silent.sampling)
    }
}
