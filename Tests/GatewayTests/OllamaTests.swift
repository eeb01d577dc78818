import Chats
import Gateway
import JSON
import Testing
import Transformers

/// Tests the Ollama-compatible API.
@Suite struct OllamaTests {
    @Test func `a chat streams lines of JSON unless told not to`() throws {
        let body = #"{"model":"small:latest","messages":[{"role":"user","content":"x"}]"#
        let call = TestCall("/api/chat", body + "}")
        let request = try call.request()
        #expect(request.model == "small")
        let lines = try call.lines(AnswerEvent.answer("Hel", "lo"))
        #expect(lines.map { $0.at("message.content")?.string } == ["Hel", "lo", ""])
        #expect(lines.map { $0["done"]?.bool } == [false, false, true])
        #expect(lines[0]["created_at"]?.string == "2023-11-14T22:13:20Z")
        #expect(lines[2]["done_reason"]?.string == "stop")
        #expect(lines[2]["eval_count"]?.integer == 2)
        #expect(lines[2]["prompt_eval_duration"]?.integer == 1_000_000)
        #expect(lines[2]["total_duration"]?.integer == 2_000_000)

        let whole = try TestCall("/api/chat", body + #","stream":false}"#)
            .json(AnswerEvent.answer("Hel", "lo"))
        #expect(whole.at("message.content")?.string == "Hello")
        #expect(whole["done"]?.bool == true)
    }

    @Test func `a call of a tool comes whole, its arguments as an object`() throws {
        let body = """
            {"model":"small","messages":[{"role":"user","content":"x"}],
             "tools":[{"type":"function","function":{"name":"run"}}]
            """
        let text = "<tool_call>{\"name\": \"run\", \"arguments\": {\"a\": 1}}</tool_call>"
        let answer = AnswerEvent.answer(String(text.prefix(40)), String(text.dropFirst(40)))
        let lines = try TestCall("/api/chat", body + "}").lines(answer)
        let whole = try TestCall("/api/chat", body + #","stream":false}"#).json(answer)
        let streamed = lines.compactMap { $0.at("message.tool_calls") }
        #expect(streamed.count == 1 && streamed[0] == whole.at("message.tool_calls"))
        #expect(whole.at("message.tool_calls.0.function.name")?.string == "run")
        #expect(whole.at("message.tool_calls.0.function.arguments.a")?.integer == 1)
    }

    @Test func `generate takes a prompt with system or as it stands`() throws {
        let request = try TestCall(
            "/api/generate", #"{"model":"small","prompt":"x","system":"Be brief.","suffix":""}"#
        ).request()
        #expect(
            try request.messages == [
                ["role": "system", "content": "Be brief."], ["role": "user", "content": "x"],
            ])
        let raw = TestCall("/api/generate", #"{"model":"small","prompt":"x","raw":true}"#)
        #expect(try raw.request().prompts == [.text("x")])
        let lines = try raw.lines(AnswerEvent.answer("Hello"))
        #expect(lines.map { $0["response"]?.string } == ["Hello", ""])
    }

    @Test func `options reach the model`() throws {
        let request = try TestCall(
            "/api/generate",
            """
            {"model":"small","prompt":"x","format":"json","keep_alive":"5m","options":{"seed":7,
             "num_predict":9,"temperature":0,"top_k":3,"top_p":0.5,"min_p":0.1,"num_ctx":8192,
             "repeat_penalty":1.5,"stop":["END"],"mirostat":0,"num_thread":4}}
            """
        ).request()
        #expect(request.maximumTokenCount == 9)
        #expect(request.sampling.seed == 7)
        #expect(request.sampling.temperature == 0)
        #expect(request.sampling.topK == 3)
        #expect(request.sampling.minP == 0.1)
        #expect(request.sampling.repetitionPenalty == 1.5)
        #expect(request.stopStrings == ["END"])
        #expect(request.form == .json)
    }

    @Test(arguments: [
        ("/api/generate", #"{"model":"small"}"#, "response", "load"),
        ("/api/chat", #"{"model":"small","messages":[],"keep_alive":0}"#, "message", "unload"),
        ("/api/chat", #"{"model":"small","keep_alive":"0s"}"#, "message", "unload"),
        ("/api/chat", #"{"model":"small","keep_alive":"10m"}"#, "message", "load"),
    ])
    func `a request without a prompt says whether the model is there`(
        path: String, body: String, field: String, reason: String
    ) throws {
        let answer = try TestCall(path, body).reply(for: [.test()])
        #expect(answer["done_reason"]?.string == reason)
        #expect(answer[field] != nil)
        #expect(throws: GatewayError(.unknownModel(name: "small", available: ["other"]))) {
            try TestCall(path, body).reply(for: [.test(name: "other")])
        }
    }

    @Test(
        arguments: [
            ("90", 90), (#""1h30m""#, 5_400), (#""1.5s""#, 2), (#""0""#, 0), ("-1", .max),
            (#""-1m""#, .max), (#""""#, nil), (#""soon""#, nil),
        ] as [(String, Int?)])
    func `keep_alive is a number or a duration`(value: String, seconds: Int?) throws {
        let call = TestCall("/api/generate", #"{"model":"small","keep_alive":\#(value)}"#).call
        guard case .load(let request, _) = try Gateway.action(for: call) else {
            throw TestFailure(text: "nothing is loaded")
        }
        #expect(request.keepSeconds == seconds)
    }

    @Test func `models are listed and shown`() throws {
        let tags = try TestCall("/api/tags", method: "GET").reply(for: [.test()])
        #expect(tags.at("models.0.name")?.string == "small")
        #expect(tags.at("models.0.size")?.integer == 1_000_000)
        for field in ["name", "model"] {
            let call = TestCall("/api/show", #"{"\#(field)":"small"}"#).call
            guard case .models("small", let reply) = try Gateway.action(for: call) else {
                throw TestFailure(text: "no model is asked for")
            }
            let body = try reply([.test(template: "{{ x }} <think></think>")]).text
            let shown = try JSONValue(parsing: Array(body.utf8))
            let architecture = try #require(
                shown["model_info"]?["general.architecture"]?.string)
            #expect(
                shown["model_info"]?[architecture + ".context_length"]?.integer == 4_096)
            #expect(shown["template"]?.string == "{{ x }} <think></think>")
            let abilities = shown["capabilities"]?.array?.compactMap(\.string)
            #expect(abilities == ["completion", "tools", "thinking"])
            #expect(try !reply([.test(template: "{{ x }}")]).text.contains("thinking"))
        }
    }

    @Test func `the older route for one text and the list of loaded models are answered`() throws {
        let call = TestCall("/api/embeddings", #"{"model":"small","prompt":"a"}"#)
        guard case .embed(let request, let reply) = try Gateway.action(for: call.call) else {
            throw TestFailure(text: "no embedding is asked for")
        }
        #expect(request.texts == ["a"])
        let embeddings = Embeddings(model: "small", vectors: [[1, 0]], tokenCount: 3)
        #expect(reply(embeddings).text == #"{"embedding":[1.0,0.0]}"#)

        let loaded = TestCall("/api/ps", method: "GET")
        guard case .models(_, let list) = try Gateway.action(for: loaded.call) else {
            throw TestFailure(text: "no models are asked for")
        }
        let body = try JSONValue(parsing: list([.test()]).body)
        #expect(body.at("models.0.name")?.string == "small")
        #expect(body.at("models.0.expires_at")?.string == "2023-11-15T22:13:20Z")
    }

    @Test(arguments: [
        (0, "1970-01-01T00:00:00Z"), (1_709_251_199, "2024-02-29T23:59:59Z"),
        (4_102_444_800, "2100-01-01T00:00:00Z"),
    ])
    func `times are written as in RFC 3339`(seconds: Int, written: String) throws {
        var call = TestCall("/api/generate", #"{"model":"small","prompt":"x","stream":false}"#)
        call.call.secondsSince1970 = seconds
        #expect(try call.json(AnswerEvent.answer("Hi"))["created_at"]?.string == written)
    }

    @Test func `embeddings come for one text or several`() throws {
        for (input, texts) in [(#""a""#, ["a"]), (#"["a","b"]"#, ["a", "b"])] {
            let call = TestCall("/api/embed", #"{"model":"small","input":\#(input)}"#)
            guard case .embed(let request, let reply) = try Gateway.action(for: call.call) else {
                throw TestFailure(text: "no embedding is asked for")
            }
            #expect(request.texts == texts)
            let body = reply(
                Embeddings(model: "small", vectors: [[1, 0], [0, 1]], tokenCount: 3)
            )
            .text
            #expect(
                body == #"{"model":"small","embeddings":[[1.0,0.0],[0.0,1.0]],"#
                    + #""prompt_eval_count":3}"#)
        }
    }

    @Test(arguments: [
        (#"{"model":"small","prompt":"x","suffix":"y","raw":true}"#, "suffix"),
        (#"{"model":"small","prompt":"x","images":["aGk="]}"#, "images"),
        (#"{"model":"small","prompt":"x","options":{"mirostat":2}}"#, "options.mirostat"),
        (#"{"prompt":"x"}"#, "model"),
    ])
    func `what cannot be done is refused by name`(body: String, parameter: String) throws {
        let error = try TestCall("/api/generate", body).error()
        #expect(error.parameter == parameter)
        let reply = Gateway.reply(to: "/api/generate", error)
        #expect(reply.status == 400)
        let answer = try JSONValue(parsing: reply.body)
        #expect(answer["error"]?.string == error.message)
    }

    @Test(arguments: ["/api/delete", "/api/create", "/api/blobs/sha256:1"])
    func `the error of an unknown route is a text`(path: String) throws {
        let reply = Gateway.reply(to: path, try TestCall(path, "{}").error())
        #expect(reply.status == 404)
        #expect(try JSONValue(parsing: reply.body)["error"]?.string != nil)
    }

    @Test func `only a model that is there can be pulled`() throws {
        let call = TestCall("/api/pull", #"{"model":"small:latest"}"#)
        #expect(try call.reply(for: [.test()])["status"]?.string == "success")
        let error = #expect(throws: GatewayError.self) { try call.reply(for: []) }
        #expect(error?.message.contains("bored pull") == true)
    }

    @Test func `browsers get the page, and others the words that they look for`() {
        for accept in [nil, "*/*", "application/json"] {
            #expect(Gateway.page(at: "/", accept: accept)?.text == "Ollama is running")
        }
        let page = Gateway.page(at: "/", accept: "text/html,application/xhtml+xml,*/*;q=0.8")
        #expect(page?.contentType.hasPrefix("text/html") == true)
    }

    @Test func `a chat may be shortened unless the client forbids it`() throws {
        for (field, mayBeCut) in [("", true), (#","truncate":false"#, false)] {
            let body = #"{"model":"small","messages":[{"role":"user","content":"x"}]\#(field)}"#
            #expect(try TestCall("/api/chat", body).request().cutsLongChats == mayBeCut)
        }
        let other = #"{"messages":[{"role":"user","content":"x"}]}"#
        #expect(try !TestCall("/v1/chat/completions", other).request().cutsLongChats)
    }

    @Test func `an error within a stream is a line`() throws {
        let call = TestCall("/api/generate", #"{"model":"small","prompt":"x"}"#)
        let lines = try call.lines([
            .began(), .text(answer: 0, "He", []), .failed(GatewayError(.unavailable, "Gone.")),
        ])
        #expect(lines.last?["error"]?.string == "Gone.")
    }
}

extension TestCall {
    /// The lines of a stream.
    func lines(_ events: [AnswerEvent]) throws -> [JSONValue] {
        try body(events).split(separator: "\n").map {
            try JSONValue(parsing: Array($0.utf8))
        }
    }

    /// The response when `models` are available.
    func reply(for models: [ModelTraits]) throws -> JSONValue {
        switch try Gateway.action(for: call) {
        case .models(_, let reply), .load(_, let reply):
            return try JSONValue(parsing: reply(models).body)
        default: throw TestFailure(text: "no models are asked for")
        }
    }
}
