import Chats
import Gateway
import JSON
import Testing

/// Tests responses that end inside a tool call, and the count of reasoning tokens.
@Suite struct TruncatedCallTests {
    private static let message = #"[{"role":"user","content":"a"}]"#
    private static let chat = #""messages":\#(message),"tools":\#(ToolReaderTests.tools)"#
    private static let bodies = [
        "/v1/chat/completions": chat, "/api/chat": chat,
        "/v1/responses": #""input":"a","tools":[{"type":"custom","name":"find"}]"#,
        "/v1/messages":
            #""messages":\#(message),"tools":[{"name":"find","input_schema":{"type":"object"}}]"#,
    ]

    private func call(_ path: String = "/v1/chat/completions", isStream: Bool = false) -> TestCall {
        TestCall(
            path,
            #"{"model":"small","max_tokens":9,"stream":\#(isStream),\#(Self.bodies[path] ?? "")}"#)
    }

    private func events(
        _ text: String, _ reason: AnswerEnd.Reason, template: String = TestTemplate.hermes
    ) -> [AnswerEvent] {
        [.began(template: template), .text(answer: 0, text, []), .ended(0, reason)]
    }

    @Test(arguments: ToolReaderTests.tagged.filter { !$0.calls.isEmpty })
    func `no format leaks markup, wherever a call is cut`(_ sample: ToolReaderTests.Sample) throws {
        guard case .chat(let chat) = try call().request().prompts[0] else { return }
        let beginning = AnswerBeginning(
            model: .test(template: sample.template), promptTokenCount: 1, seed: 1)
        for cut in sample.answer.indices {
            for reason in [AnswerEnd.Reason.length, .stopString(String(sample.answer[cut]))] {
                let written = String(sample.answer[..<cut])
                var reader = AnswerReader(chat, .text, beginning)
                var end = AnswerEnd(
                    reason: reason, tokenCount: 1, firstTokenMicroseconds: 1, decodeMicroseconds: 1)
                var (text, calls) = ("", [String]())
                for piece in reader.read(written) + reader.finish(&end) {
                    switch piece {
                    case .text(let more), .thoughts(let more): text += more
                    case .call: calls.append("")
                    case .arguments(let index, let more): calls[index] += more
                    }
                }
                while text.last?.isWhitespace == true { text.removeLast() }
                try #require((sample.text ?? "find").hasPrefix(text), "\(reason): \(written)")
                try #require(
                    zip(sample.calls, calls).allSatisfy { $0[1].hasPrefix($1) }, "\(written)")
                try #require(end.isTruncated || calls.allSatisfy(JSONText.isObject), "\(written)")
            }
        }
    }

    @Test(
        arguments: [
            ("/v1/chat/completions", #""finish_reason":"length""#),
            ("/api/chat", #""done_reason":"length""#), ("/v1/responses", #""status":"incomplete""#),
            ("/v1/messages", #""stop_reason":"stop_sequence""#),
        ], [false, true])
    func `every API says that a call was cut`(_ api: (String, String), isStream: Bool) throws {
        for rest in ["", #"nd", "arguments": {"input": "a"#] {
            let text = #"Wait. <tool_call>{"name": "fi"# + rest
            let body = try call(api.0, isStream: isStream).body(events(text, .stopString("nd")))
            #expect(body.contains(api.1) && body.contains(#""Wait.""#) && !body.contains("<"))
        }
    }

    @Test func `a stop string keeps text and complete calls`() throws {
        let text = try call().json(events("a <", .stopString("\n")))
        #expect(text.at("choices.0.message.content")?.string == "a <")
        #expect(text.at("choices.0.finish_reason")?.string == "stop")
        let whole = events(#"<tool_call>{"name": "find_all"}"#, .stopString("</tool_call>"))
        #expect(try call().json(whole).at("choices.0.finish_reason")?.string == "tool_calls")
    }

    @Test func `a call that is cut inside reasoning leaves no markup there`() throws {
        let cut = events("<think>Hm.<tool_call>\n<func", .length, template: TestTemplate.qwen35)
        #expect(try call().json(cut).at("choices.0.message.reasoning_content")?.string == "Hm.")
    }

    @Test func `a custom tool gets its truncated input without the JSON around it`() throws {
        let text = #"<tool_call>{"name": "find", "arguments": {"input": "a\nb\u00"#
        let body = try call("/v1/responses").json(events(text, .length))
        #expect(body.at("output.0.input")?.string == "a\nb")
    }

    @Test(arguments: [
        (TestTemplate.qwen35, "", "<th,ink>,a,,é,</think>,\n,b", 6),
        (TestTemplate.qwen35, "<think>", "a,b", 2), (TestTemplate.qwen35, "", "\n,a,b", 0),
        (
            TestTemplate.gptOSS, "",
            "<|channel|>,analysis,<|message|>,a,<|end|>,<|channel|>,final,<|message|>,b", 5
        ),
    ])
    func `reasoning is counted with its delimiters`(
        template: String, promptEnd: String, tokens: String, count: Int
    ) throws {
        var budget = ReasoningBudget(
            try call().request(), .test(template: template), promptEnd: promptEnd
        ) { _ in [0] }
        for token in tokens.split(separator: ",", omittingEmptySubsequences: false) {
            budget?.read(String(token))
        }
        #expect(budget?.tokenCount == count)
    }
}
