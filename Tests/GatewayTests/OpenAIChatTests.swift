import Chats
import Gateway
import JSON
import Testing
import Transformers

/// Tests OpenAI's chat completions.
@Suite struct OpenAIChatTests {
    private func chat(_ others: String = "", messages: String? = nil) -> TestCall {
        let messages = messages ?? #"[{"role":"user","content":"Hello"}]"#
        return TestCall(
            "/v1/chat/completions", #"{"model":"small","messages":\#(messages)\#(others)}"#)
    }

    @Test func aWholeAnswerHasTextReasonAndUsage() throws {
        let body = try chat().json(AnswerEvent.answer("Hel", "lo!"))
        #expect(body.at("id")?.string == "chatcmpl-x1")
        #expect(body.at("object")?.string == "chat.completion")
        #expect(body.at("model")?.string == "small")
        #expect(body.at("choices.0.message.role")?.string == "assistant")
        #expect(body.at("choices.0.message.content")?.string == "Hello!")
        #expect(body.at("choices.0.finish_reason")?.string == "stop")
        #expect(body.at("usage.prompt_tokens")?.integer == 7)
        #expect(body.at("usage.total_tokens")?.integer == 9)
        #expect(body.at("seed")?.integer == 5)
    }

    @Test func aStreamBeginsWithTheRoleAndEndsWithReasonUsageAndDone() throws {
        let call = chat(#","stream":true,"stream_options":{"include_usage":true}"#)
        let chunks = try call.chunks(AnswerEvent.answer("Hel", "lo!"))
        #expect(chunks.count == 5)
        #expect(chunks[0].at("choices.0.delta.role")?.string == "assistant")
        #expect(
            chunks[1...2].map { $0.at("choices.0.delta.content")?.string } == ["Hel", "lo!"])
        #expect(chunks[3].at("choices.0.finish_reason")?.string == "stop")
        #expect(chunks[4].at("choices")?.array == [])
        #expect(chunks[4].at("usage.completion_tokens")?.integer == 2)
        #expect(Set(chunks.map { $0.at("id")?.string }) == ["chatcmpl-x1"])
    }

    @Test func anErrorWithinAStreamIsAnEventAndTheStreamIsNotDone() throws {
        let body = try chat(#","stream":true"#).body([
            .began(), .failed(GatewayError(.unavailable, "Layers 2 to 4 are missing.")),
        ])
        let last = try #require(body.split(separator: "\n\n").last)
        #expect(
            last
                == #"data: {"error":{"message":"Layers 2 to 4 are missing.","#
                + #""type":"server_error","param":null,"code":"unavailable"}}"#)
    }

    @Test func severalAnswersKeepTheirTexts() throws {
        let body = try chat(#","n":2"#).json([
            .began(0), .began(1), .text(answer: 1, "b", []), .text(answer: 0, "a", []),
            .ended(1, .length), .ended(0),
        ])
        #expect(body.at("choices.0.message.content")?.string == "a")
        #expect(body.at("choices.1.message.content")?.string == "b")
        #expect(body.at("choices.1.finish_reason")?.string == "length")
        #expect(body.at("usage.prompt_tokens")?.integer == 7)
        #expect(body.at("usage.completion_tokens")?.integer == 4)
    }

    @Test func settingsReachTheModel() throws {
        let request = try chat(
            #"""
            ,"temperature":0,"top_p":0.5,"seed":-2,"n":3,"max_tokens":128000,"stop":"END",
            "frequency_penalty":0.5,"presence_penalty":-1,"logit_bias":{"17":-100},
            "logprobs":true,"top_logprobs":4,"user":"me","nobody_knows_this":[1]
            """#
        ).request()
        #expect(request.sampling.temperature == 0)
        #expect(request.sampling.topP == 0.5)
        #expect(request.sampling.seed == UInt64.max - 1)
        #expect(request.sampling.biases.map(\.id) == [17])
        #expect(request.answerCount == 3)
        #expect(request.maximumTokenCount == 128_000)
        #expect(request.stopStrings == ["END"])
        #expect(request.likelihoodCount == 4)
    }

    @Test func nullMeansAbsent() throws {
        let names = [
            "temperature", "top_p", "n", "stop", "seed", "max_tokens", "stream", "tools", "audio",
            "tool_choice", "response_format", "logit_bias", "functions", "stream_options",
        ]
        let nulls = names.map { #","\#($0)":null"# }.joined()
        #expect(try chat(nulls).request() == chat().request())
    }

    @Test func aDrawnSeedComesBackWholeFromClientsThatOnlyKnowFloat64() throws {
        var call = chat()
        call.call.drawnSeed = .max
        let seed = try call.request().sampling.seed
        #expect(UInt64(Double(seed)) == seed)
    }

    @Test func everySeedOfTheCommandLineCanBeAskedFor() throws {
        let largest = UInt64.max
        #expect(try chat(#","seed":"\#(largest)""#).request().sampling.seed == largest)
        #expect(try chat(#","seed":7"#).request().sampling.seed == 7)
        #expect(try chat(#","seed":\#(largest)"#).error().message.contains("as strings"))
    }

    /// Clients of llama.cpp and Ollama send -1 to get a different response each time.
    @Test func `a seed of -1 is none`() throws {
        var call = chat(#","seed":-1"#)
        let first = try call.request().sampling.seed
        call.call.drawnSeed = 1 << 50
        #expect(try call.request().sampling.seed != first)
        #expect(try chat(#","seed":-1"#).request() == chat().request())
    }

    @Test func messagesAreReadInEveryFormThatClientsWrite() throws {
        let request = try chat(
            messages: #"""
                [{"role":"developer","content":"Be short."},
                {"role":"user","content":[{"type":"text","text":"a"},{"type":"text","text":"b"}]},
                {"role":"assistant","content":null,"tool_calls":[{"id":"c1","type":"function",
                "function":{"name":"f","arguments":"{}"}}]},
                {"role":"tool","tool_call_id":"c1","content":"4"}]
                """#
        ).request()
        guard case .chat(let chat) = request.prompts[0] else { throw TestFailure(text: "no chat") }
        #expect(
            chat.messages.map { $0.at("role")?.string } == ["system", "user", "assistant", "tool"])
        #expect(chat.messages[1].at("content")?.string == "a\nb")
        #expect(chat.messages[2].at("content") == .null)
        #expect(chat.messages[2].at("tool_calls.0.function.name")?.string == "f")
        #expect(chat.messages[3].at("tool_call_id")?.string == "c1")
    }

    @Test(arguments: [
        (#","temperature":"hot""#, "temperature"), (#","n":0"#, "n"), (#","audio":{}"#, "audio"),
        (#","modalities":["text","audio"]"#, "modalities"), (#","functions":[{}]"#, "functions"),
        (#","top_logprobs":3"#, "top_logprobs"), (#","logit_bias":{"a":1}"#, "logit_bias"),
        (#","response_format":{"type":"xml"}"#, "response_format.type"),
        (#","tool_choice":"required""#, "tool_choice"), (#","stop":[1]"#, "stop"),
        (#","tools":[{"type":"custom","custom":{"name":"a"}}]"#, "tools[0].type"),
        (#","ignore_eos":"yes""#, "ignore_eos"), (#","min_tokens":-5"#, "min_tokens"),
        (#","stop_token_ids":[-1]"#, "stop_token_ids"),
        (#","dry_multiplier":-0.8"#, "dry_multiplier"),
        (#","chat_template":"{{ x }}""#, "chat_template"),
        (#","xtc_probability":2"#, "xtc_probability"),
        (#","continue_final_message":true"#, "continue_final_message"),
    ])
    func aFieldThatCannotBeDoneIsNamed(_ others: String, _ name: String) throws {
        let error = try chat(others).error()
        #expect(error.kind == .invalidRequest)
        #expect(error.parameter == name)
    }

    @Test(arguments: [
        (#"[]"#, "messages"), (#"["hello"]"#, "messages[0]"),
        (#"[{"content":"a"}]"#, "messages[0].role"),
        (#"[{"role":"robot","content":"a"}]"#, "messages[0].role"),
        (#"[{"role":"user"}]"#, "messages[0].content"),
        (
            #"[{"role":"user","content":[{"type":"image_url","image_url":{"url":"data:"}}]}]"#,
            "messages[0].content[0].type"
        ),
    ])
    func aMessageThatCannotBeReadIsNamed(_ messages: String, _ name: String) throws {
        #expect(try chat(messages: messages).error().parameter == name)
    }

    @Test func likelihoodsComeWithTheirTokens() throws {
        let report = TokenReport(
            chosen: .init(bytes: [0xC3], logProbability: -0.5),
            best: [.init(bytes: [0x41], logProbability: -.infinity)])
        let call = chat(#","logprobs":true,"top_logprobs":1"#)
        let body = try call.json([.began(), .text(answer: 0, "", [report]), .ended()])
        let entry = try #require(body.at("choices.0.logprobs.content.0"))
        #expect(entry.at("token")?.string == #"bytes:\xc3"#)
        #expect(entry.at("bytes")?.array == [.integer(0xC3)])
        #expect(entry.at("logprob")?.number == -0.5)
        #expect(entry.at("top_logprobs.0.logprob")?.number == -9_999)
    }
}
