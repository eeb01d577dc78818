import Chats
import JSON
import Platform
import Primitives
import TestProcesses
import Testing

/// Tests what the fields of other servers do to a real model's responses.
@Suite(.serialized, .built("bored")) final class RequestFieldTests {
    private let mesh: ProcessMesh
    private var servers: [(server: TestProcess, address: PeerAddress)] = []

    init() throws { mesh = try ProcessMesh(named: "fields") }
    deinit { for each in servers { each.server.stop() } }

    private static let chat = #""messages":[{"role":"user","content":"What is a mesh?"}]"#

    private func serve(_ arguments: [String] = ["--alone"]) throws {
        servers.append(
            try mesh.serve(arguments + ["--data", mesh.clientData + "\(servers.count)"]))
    }

    private func send(_ path: String, _ members: String, to index: Int = 0) throws -> HTTPExchange {
        try HTTPExchange(
            "POST", path, at: servers[index].address, body: #"{"model":"boredling",\#(members)}"#)
    }

    private func post(_ path: String, _ members: String, to index: Int = 0) throws -> JSONValue {
        let exchange = try send(path, members, to: index)
        try #require(exchange.status == 200, "\(members): \(exchange.body)")
        return try exchange.json()
    }

    /// The text and tokens of a chat's greedy response.
    private func answer(_ members: String, to index: Int = 0) throws -> (text: String, ids: [Int]) {
        let common =
            #"\#(Self.chat),"temperature":0,"seed":1,"max_tokens":60,"return_token_ids":true"#
        let reply = try post("/v1/chat/completions", members + common, to: index)
        let choice = try #require(reply["choices"]?.array?.first)
        let ids = choice["token_ids"]?.array?.compactMap(\.integer) ?? []
        #expect(ids.count == reply["usage"]?["completion_tokens"]?.integer)
        return (choice["message"]?["content"]?.string ?? "", ids)
    }

    @Test func `each setting has its effect, and the same on one stage and on two`() throws {
        try serve()
        for (swarm, layers) in [(mesh.swarm + "1", ["6"]), (mesh.swarm + "2", ["3", "3"])] {
            var first: PeerAddress?
            for count in layers {
                let index = first == nil ? 2 * servers.count : 2 * servers.count + 1
                try mesh.start(index, peer: first, swarm: swarm, ["--layers", count])
                first = try first ?? mesh.address(index)
            }
            try serve(["--peer", "\(try #require(first))", "--swarm", swarm, "--wait", "60"])
        }
        let plain = try answer("")
        try #require((5..<60).contains(plain.ids.count))
        let penalized = try answer(#""repeat_penalty":9,"#).ids
        // The quotation mark and the line feed have no escapes, unlike those in a JSON string.
        let pattern = try Regex(#"^\d{2}\x22\n[a-c]$"#)
        let checks: [(String, ((text: String, ids: [Int])) -> Bool)] = [
            (#""repeat_penalty":9,"repeat_last_n":0"#, { $0 == plain && $0.ids != penalized }),
            (#""repeat_penalty":9,"repeat_last_n":4"#, { $0.ids != penalized }),
            (#""min_tokens":\#(plain.ids.count + 1)"#, { $0.ids.count > plain.ids.count }),
            (#""min_tokens":5,"stop":" ""#, { $0.ids.count > 5 && $0.text.contains(" ") }),
            (#""ignore_eos":true"#, { $0.ids.count == 60 && $0.ids.starts(with: plain.ids) }),
            (#""stop_token_ids":[\#(plain.ids[3])]"#, { $0.ids.count <= 3 }),
            (#""dry_multiplier":50,"dry_allowed_length":1"#, { $0 != plain }),
            (#""xtc_probability":0.5,"xtc_threshold":0,"top_k":2,"top_p":1"#, { $0 != plain }),
            (#""regex":"\\d{2}\"\\n[a-c]""#, { $0.text.contains(pattern) }),
            (#""guided_choice":["Oui","Non"]"#, { ["Oui", "Non"].contains($0.text) }),
        ]
        for (members, holds) in checks {
            let all = try servers.indices.map { try answer(members + ",", to: $0) }
            #expect(holds(all[0]) && all.allSatisfy { $0 == all[0] }, "\(members): \(all)")
        }
    }

    @Test func `a rendered chat has the chat's tokens, and completes as the chat does`() throws {
        try serve()
        let tokens = try #require(post("/tokenize", Self.chat)["tokens"])
        let prompt = try #require(post("/apply-template", Self.chat)["prompt"])
        #expect(try post("/tokenize", #""prompt":\#(prompt.text)"#)["tokens"] == tokens)
        #expect(try post("/detokenize", #""tokens":\#(tokens.text)"#)["content"] == prompt)
        let closed = try post("/apply-template", Self.chat + #","add_generation_prompt":false"#)
        #expect(
            prompt.string?.hasPrefix(closed["prompt"]?.string ?? "") == true
                && closed["prompt"] != prompt)
        let native = try post(
            "/completion", #""prompt":\#(prompt.text),"temperature":0,"return_tokens":true"#)
        #expect(try native["tokens"]?.array?.compactMap(\.integer) == answer("").ids)

        // The chat's first token is a control token.
        let first = try #require(tokens.array?.first?.integer)
        let forced = #""prompt":"a","max_tokens":1,"logit_bias":{"\#(first)":100}"#
        let texts = try ["true", "false"].map {
            try post("/completion", forced + #","skip_special_tokens":\#($0)"#)["content"]?.string
        }
        #expect(
            texts[0] == "" && texts[1] != "" && prompt.string?.hasPrefix(texts[1] ?? "?") == true)
        for (path, members, name) in [
            ("/detokenize", #""tokens":[1,99999]"#, "tokens"),
            ("/completion", #""prompt":"a","logit_bias":{"50256":-100}"#, "logit_bias"),
            ("/completion", #""prompt":"a","stop_token_ids":[99999]"#, "stop_token_ids"),
        ] {
            #expect(try send(path, members).json()["error"]?["param"]?.string == name)
        }
        // The last two mean different things in different dialects.
        for pattern in ["(a", "[[:digit:]]+", "a{,3}"] {
            #expect(try send("/completion", #""prompt":"a","regex":"\#(pattern)""#).status == 400)
        }
    }

    @Test func `an unknown field is named in each response, and once in the log`() throws {
        try serve()
        for stream in [false, true] {
            let members = #"\#(Self.chat),"max_tokens":1,"temprature":0,"stream":\#(stream)"#
            let exchange = try send("/v1/chat/completions", members)
            #expect(
                exchange.status == 200 && exchange.head.contains("X-Ignored-Fields: temprature"))
        }
        #expect(try !send("/tokenize", Self.chat).head.contains("X-Ignored-Fields:"))
        #expect(servers[0].server.output.ranges(of: "temprature").count == 1)
    }
}
