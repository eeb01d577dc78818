import Chats
import Gateway
import JSON
import TestVectors
import Testing
import Transformers

/// Walks the schemas of five other servers, and checks what becomes of each of their fields.
@Suite struct FieldTests {
    /// The fields that one server accepts on one route, from Tests/Vectors/request_fields.py.
    private struct Schema: Decodable { var server: String, route: String, fields: String }

    private static let chat = #""messages":[{"role":"user","content":"a"}]"#
    private static let tool =
        #"{"type":"function","name":"f","function":{"name":"f"}}"#
    private static let schema = #"{"type":"object"}"#

    /// The least request for each route with a body.
    private static let requests = [
        "/v1/chat/completions": chat, "/apply-template": chat, "/v1/messages": chat,
        "/v1/chat/completions/input_tokens": chat,
        "/v1/messages/count_tokens": chat, "/v1/completions": #""prompt":"a""#,
        "/completion": #""prompt":"a""#, "/infill": #""input_prefix":"a","input_suffix":"b""#,
        "/v1/responses": #""input":"a""#, "/v1/responses/input_tokens": #""input":"a""#,
        "/api/chat": #""model":"m",\#(chat)"#, "/api/generate": #""model":"m","prompt":"a""#,
        "/v1/embeddings": #""input":"a""#, "/api/embed": #""model":"m","input":"a""#,
        "/api/embeddings": #""model":"m","prompt":"a""#, "/api/show": #""model":"m""#,
        "/api/pull": #""model":"m""#, "/v1/rerank": #""query":"a","documents":["b","c"]"#,
        "/tokenize": #""prompt":"a""#, "/detokenize": #""tokens":[1]"#,
    ]

    /// For each honored field, values of which one makes a difference wherever it is honored.
    private static let samples: [(names: String, values: [String])] = [
        ("model name instructions system suffix input_prefix input_suffix", [#""small""#]),
        ("prompt input content query instruction regex guided_regex", [#""z""#]),
        ("structured_outputs.regex verbosity text.verbosity", [#""low""#]),
        ("reasoning_effort reasoning.effort output_config.effort", [#""low""#]),
        ("messages", [#"[{"role":"user","content":"z"}]"#]),
        ("tools", ["[\(tool)]", #"[{"name":"f"}]"#]),
        ("tool_choice", [#""none""#, #"{"type":"none"}"#]), ("input_extra", [#"[{"text":"z"}]"#]),
        ("images", [#"["\#(ImageRequestTests.png)"]"#]), ("chat_template_kwargs", [#"{"a":1}"#]),
        ("stop stop_sequences guided_choice structured_outputs.choice documents", [#"["z"]"#]),
        ("dry_sequence_breakers rank_fields response_fields", [#"["content"]"#]),
        ("samplers", [#"["top_k"]"#]), ("stop_token_ids tokens", ["[2]"]),
        ("logit_bias", [#"{"2":1}"#]), ("response_format", [#"{"type":"json_object"}"#]),
        ("text.format output_config.format", [#"{"type":"json_schema","schema":\#(schema)}"#]),
        ("output_format", [#"{"type":"json_schema","schema":\#(schema)}"#]),
        ("format structured_outputs.json guided_json json_schema", [schema]),
        ("thinking.type", [#""disabled""#]), ("reasoning.context", [#""all_turns""#]),
        ("context_management", [#"{"edits":[{"type":"clear_thinking_20251015","keep":"all"}]}"#]),
        ("include", [#"["message.output_text.logprobs"]"#]),
        ("cache_control", [#"{"type":"ephemeral"}"#]), ("activations kv_cache", [#""q8""#]),
        ("encoding_format", [#""base64""#]), ("truncation", [#""auto""#, "false"]),
    ]
    /// The values of all others.
    private static let plainValues = ["0.25", "1", "3", "true", "false"]

    /// What a field needs beside it to make a difference.
    private static let companions = [
        "dry_": #""dry_multiplier":0.5"#, "xtc_": #""xtc_probability":0.5"#,
        "repeat_last_n": #""repeat_penalty":1.5"#, "stream_options.": #""stream":true"#,
        "stream_options.continuous": #""stream_options":{"include_usage":true}"#,
        "return_tokens_as": #""logprobs":LOGPROBS"#, "top_logprobs": #""logprobs":true"#,
        "continue_final": #""messages":[{"role":"user","content":"a"},"#
            + #"{"role":"assistant","content":"b"}]"#,
        "name": #""model":"""#, "rank_fields": #""documents":[{"text":"a","content":"b"}]"#,
    ]

    private static func parsed(_ members: String) throws -> JSONValue {
        try JSONValue(parsing: Array("{\(members)}".utf8))
    }

    /// Sets a member at a dotted path.
    private static func setting(_ path: String, to value: JSONValue, in body: JSONValue)
        -> JSONValue
    {
        let parts = path.split(separator: ".", maxSplits: 1).map(String.init)
        guard parts.count == 2 else { return body.with(path, value) }
        return body.with(parts[0], setting(parts[1], to: value, in: body[parts[0]] ?? .null))
    }

    /// A request that is ready for a field to be added.
    private static func request(to route: String, for path: String) throws -> JSONValue {
        var body = try parsed(try #require(requests[route]))
        let (prefix, name) = (path.hasPrefix("options.") ? "options." : "", name(in: path))
        let isForChat = Gateway.routes.contains {
            $0.path == "/apply-template" && $0.rule(name) != nil
        }
        if route == "/tokenize", isForChat, name != "model" { body = try parsed(chat) }
        for (start, members) in companions.sorted(by: { $0.key < $1.key })
        where name.hasPrefix(start) {
            let text = members.replacing(
                "LOGPROBS", with: route == "/v1/completions" ? "0" : "true")
            let object = try #require(parsed(text).object)
            guard name != "top_logprobs" || route != "/v1/responses" else { continue }
            body = setting(prefix + object.keys[0], to: object.values[0], in: body)
        }
        return body
    }

    private static func name(in path: String) -> String { String(path.trimmingPrefix("options.")) }

    /// Everything that a request leads to: its work, and its response to fixed results.
    private static func outcome(_ route: String, _ body: JSONValue) throws -> [AnyHashable] {
        let parsed = try Gateway.parse(TestCall(route, body.text).call)
        let token = TokenReport.Candidate(id: 4, bytes: [97], logProbability: -1)
        let reports = [TokenReport(chosen: token, best: [token])]
        switch parsed.action {
        case .answer(let request, var writer):
            var end = AnswerEnd(
                reason: .stop, tokenCount: 1, firstTokenMicroseconds: 1, decodeMicroseconds: 1)
            end.cachedTokenCount = 2
            let events: [AnswerEvent] = [
                .began(), .prompt(answer: 0, reports), .text(answer: 0, "a", reports),
                .ended(answer: 0, end),
            ]
            return [request, events.map { writer.write($0) }.joined() + writer.finish()]
        case .tokenize(let request, _, let reply):
            return [request, try reply(.init(ids: [4], text: "a", contextLength: 9) { _ in [97] })]
        case .embed(let request, let reply):
            return [request, reply(Embeddings(model: "m", vectors: [[1]], tokenCount: 1))]
        case .rerank(let request, let reply):
            let entries = request.documents.indices.map {
                Ranking.Entry(index: $0, logit: 0, score: 0)
            }
            return [request, reply(Ranking(model: "m", entries: entries, tokenCount: 1))]
        case .models(let name, let reply): return [name, try? reply([.test()])]
        case .load(let request, _): return [request]
        case .reply(let reply): return [reply]
        }
    }

    /// Returns what is wrong with the treatment of a field, if anything.
    private static func fault(of path: String, on route: String) throws -> String? {
        let row = try #require(Gateway.routes.first { $0.path == route && $0.method == "POST" })
        guard let rule = row.rule(path) else { return "is neither honored, harmless nor refused" }
        let base =
            try rule.treatment == .honored
            ? request(to: route, for: path) : parsed(requests[route] ?? "")
        func sent(_ value: String) throws -> JSONValue {
            setting(path, to: try JSONValue(parsing: Array(value.utf8)), in: base)
        }
        func ignored(_ body: JSONValue) -> [String]? {
            try? Gateway.parse(TestCall(route, body.text).call).ignoredFields
        }
        switch rule.treatment {
        case .harmless: return try ignored(sent("3")) == [] ? nil : "is not accepted in silence"
        case .refused:
            let error = try? TestCall(route, sent("3").text).error()
            let isNamed = error?.code == "unsupported_parameter" && error?.parameter == path
            return isNamed ? nil : "is not refused by name"
        case .honored:
            let own = samples.first { $0.names.split(separator: " ").contains(name(in: path)[...]) }
            let usual = try? outcome(route, base)
            let hasEffect = try (own?.values ?? plainValues).map(sent).contains { body in
                let changed = try? outcome(route, body)
                // This one has its effect if it is rejected.
                if path == "best_of" { return changed == nil && body["best_of"]?.integer == 3 }
                return changed != nil && changed != usual && ignored(body)?.contains(path) == false
            }
            return hasEffect ? nil : "has no effect"
        }
    }

    @Test func `every field of five servers is honored, harmless or refused`() throws {
        let schemas = try VectorFiles.load([Schema].self, "request-fields.json")
        #expect(Set(schemas.map(\.server)).count == 5)
        for schema in schemas {
            for field in schema.fields.split(separator: " ").map(String.init) {
                guard let fault = try Self.fault(of: field, on: schema.route) else { continue }
                Issue.record("\(schema.server)'s \(field) \(fault) on \(schema.route)")
            }
        }
    }

    @Test func `every rule holds on each route that the manual names for it`() throws {
        for route in Gateway.routes where !route.kind.isEmpty && !route.path.hasSuffix("ranking") {
            guard route.path != "/v2/rerank" else { continue }
            let names = FieldRule.all.flatMap(\.names)
            let hasOptions = ["/api/chat", "/api/generate"].contains(route.path)
            for path in names + (hasOptions ? names.map { "options." + $0 } : [])
            where route.rule(path) != nil {
                guard let fault = try Self.fault(of: path, on: route.path) else { continue }
                Issue.record("\(path) \(fault) on \(route.path)")
            }
        }
    }

    private func call(_ route: String, _ members: String) throws -> TestCall {
        TestCall(route, "{\(try #require(Self.requests[route])),\(members)}")
    }

    @Test(arguments: [
        ("/v1/chat/completions", #""max_token":5,"user":"u","nothing":null"#, ["max_token"]),
        ("/v1/chat/completions", #""reasoning":{"efort":"low"}"#, ["reasoning.efort"]),
        (
            "/v1/chat/completions",
            #""response_format":{"type":"json_schema","json_schema":{"name":"n","enum":[1]}}"#,
            ["response_format.json_schema.enum"]
        ),
        (
            "/v1/responses", #""text":{"format":{"type":"json_object","schema":{"enum":[1]}}}"#,
            ["text.format.schema"]
        ),
        (
            "/v1/messages", #""output_format":{"type":"json_schema","schema":{"enum":[1]},"a":1}"#,
            ["output_format.a"]
        ),
        ("/v1/completions", #""tools":[]"#, ["tools"]),
        ("/v1/messages", #""stop":["a"],"logprobs":true"#, ["stop", "logprobs"]),
        (
            "/api/chat", #""temperature":0,"options":{"max_tokens":5}"#,
            ["temperature", "options.max_tokens"]
        ),
        ("/api/generate", #""raw":true,"system":"s""#, ["system"]),
        ("/infill", #""samplers":["top_k","top_p","infill"]"#, ["samplers"]),
        ("/completion", #""samplers":["top_k","temprature"]"#, ["samplers"]),
        ("/completion", #""max_tokens":3,"n_predict":9"#, ["max_tokens"]),
        ("/completion", #""repeat_penalty":2,"repetition_penalty":1"#, ["repeat_penalty"]),
        ("/v1/completions", #""min_new_tokens":2,"min_tokens":3"#, ["min_new_tokens"]),
        ("/v1/completions", #""max_tokens":3,"n_predict":3"#, []),
        ("/v1/embeddings", #""input_type":"query""#, ["input_type"]),
        ("/v1/rerank", #""a\r\nb: é":1"#, ["a%0D%0Ab%3A%20%C3%A9"]),
    ])
    func `any other field is accepted and reported`(route: String, members: String, names: [String])
        throws
    {
        #expect(try Gateway.parse(call(route, members).call).ignoredFields == names)
    }

    @Test(arguments: [("high", true), ("low", true), ("none", false), ("minimal", nil)])
    func `an effort also sets the switch that some templates have instead`(
        effort: String, isOn: Bool?
    ) throws {
        let sent = try call("/v1/chat/completions", #""reasoning_effort":"\#(effort)""#)
        guard case .chat(let chat) = try sent.request().prompts[0] else {
            throw TestFailure(text: "no chat")
        }
        #expect(chat.variables["enable_thinking"]?.bool == isOn)
    }

    @Test func `a request's report has a limit`() throws {
        let members = (0..<1_000).map { "\"\(String(repeating: "a", count: $0))\":1" }
        let call = try call("/v1/completions", members.joined(separator: ",")).call
        #expect(try Gateway.parse(call).ignoredFields.count == 32)
    }

    @Test(arguments: ["/v1/chat/completions", "/v1/completions", "/completion"])
    func `a client that sends every setting switched off gets plain sampling`(route: String) throws
    {
        let members = """
            "typical_p":1.0,"mirostat":0,"mirostat_tau":5,"top_n_sigma":-1,"adaptive_target":-0.01,
            "min_keep":0,"dry_multiplier":0.0,"dry_base":0,"dry_sequence_breakers":"[]","lora":[],
            "xtc_probability":0,"xtc_threshold":7,"repeat_last_n":64,"ignore_eos":false,
            "min_tokens":0,"stop_token_ids":[],"logit_bias":[],"grammar":"","n_probs":0,
            "samplers":["penalties","top_p","top_k","dry","min_p","xtc","temperature","adaptive_p"]
            """
        let sent = try call(route, members)
        #expect(try sent.request().sampling == call(route, #""user":"u""#).request().sampling)
        #expect(try Gateway.parse(sent.call).ignoredFields == [])
    }

    @Test(arguments: [
        (#""samplers":"pkt","top_k":5,"top_p":0.5"#, "samplers"),
        (#""min_tokens":17"#, "min_tokens"), (#""stop_token_ids":["a"]"#, "stop_token_ids"),
        (#""guided_regex":"a","guided_choice":["b"]"#, "guided_choice"),
        (#""response_format":{"type":"json_object"},"regex":"a""#, "regex"),
        (#""prompt_logprobs":1,"stream":true"#, "prompt_logprobs"),
        (#""logit_bias":[["word",1]]"#, "logit_bias"),
    ])
    func `settings that can't both hold are rejected by name`(members: String, name: String) throws
    {
        #expect(try call("/v1/completions", members).error().parameter == name)
    }

    @Test(arguments: [
        ("/v1/audio/speech", "speech"), ("/v1/messages/batches", "/v1/batches"),
        ("/v1/responses/resp_1", "'store'"), ("/props", "/v1/models"),
        ("/v1/chat/completions/chat/completions", "base URL"), ("/v1/v1/models", "base URL"),
    ])
    func `another server's route gets its own remedy`(path: String, words: String) throws {
        #expect(try TestCall(path, "{}").error().message.contains(words))
    }
}

extension Gateway.Route {
    fileprivate func rule(_ path: String) -> FieldRule? {
        let name = String(path.trimmingPrefix("options."))
        return FieldRule.rule(for: name, in: name == path ? kind : .options)
    }
}
