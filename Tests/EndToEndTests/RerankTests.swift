import Glibc
import JSON
import Platform
import Primitives
import Store
import TestProcesses
import Testing

/// Tests `/v1/rerank` and `bored rerank`, and large requests to one computer.
@Suite(.serialized, .built("bored")) struct RerankTests {
    private let mesh: ProcessMesh
    private let documents = ProcessMesh.passages(4)

    init() throws {
        mesh = try ProcessMesh(named: "rerank")
        try mesh.importSequenceModels(into: [mesh.clientData])
    }

    private func request(_ documents: [String], _ more: String = "") -> String {
        #"{"model":"ranker","query":"Which?","documents":\#(documents)\#(more)}"#
    }

    private func results(_ answer: HTTPExchange) throws -> [JSONValue] {
        try #require(try answer.json()["results"]?.array, "\(answer.body)")
    }

    @Test func `every path and the command give the same ranking`() throws {
        let server = try CustomerServer(mesh)
        func rank(_ body: String, at path: String = "/v1/rerank") throws -> [JSONValue] {
            try results(try server.send(path, nil, body))
        }
        let all = try rank(request(documents))
        let logits = all.compactMap { $0["logit"]?.number }
        #expect(logits == logits.sorted(by: >) && Set(logits).count == 4)
        for (result, logit) in zip(all, logits) {
            let score = try #require(result["relevance_score"]?.number)
            #expect(abs(score - 1 / (1 + exp(-logit))) < 1e-6 && result["document"] == nil)
        }
        for path in ["/rerank", "/reranking", "/v1/reranking", "/v2/rerank"] {
            #expect(try rank(request(documents, #","top_n":2"#), at: path) == Array(all[..<2]))
        }
        #expect(try rank(request([])).isEmpty)
        let objects = documents.map { #"{"text":"\#($0)","title":"x"}"# }.joined(separator: ",")
        let unnamed = #"{"query":"Which?","documents":[\#(objects)]"#
        #expect(try rank(unnamed + "}") == all)
        let ties = try rank(unnamed + #","rank_fields":["title"],"return_documents":true}"#)
        #expect(ties.map { $0["index"]?.integer } == [0, 1, 2, 3])
        #expect(ties[0]["document"]?["title"]?.string == "x")
        let best = documents[try #require(all[0]["index"]?.integer)]
        let echoed = try rank(request(documents, #","return_documents":true"#))
        #expect(echoed[0]["document"]?["text"]?.string == best)
        let cut = try rank(request(documents, #","max_tokens_per_doc":7"#))
        #expect(Set(cut.map { $0["logit"]?.number }).count == 1)
        let short = try server.send(
            "/v1/rerank", nil, request(documents, #","truncate_prompt_tokens":9"#))
        #expect(try short.json()["usage"]?["prompt_tokens"]?.integer == 9 * documents.count)

        let words = ["rerank", "ranker", "--query", "Which?", "--data", mesh.clientData]
        let file = try mesh.clientFile("d.txt", "\u{FEFF}" + documents.joined(separator: "\r\n\n"))
        let lines = try mesh.run(words + ["--file", file, "--json"]).output.split(separator: "\n")
            .filter { $0.hasPrefix("{") }
        #expect(try lines.map { try JSONValue(parsing: Array($0.utf8))["logit"]?.number } == logits)
        let top = try mesh.run(words + documents + ["--top", "1"]).output
        #expect(top.hasPrefix("0.") && top.hasSuffix("\t\(best)\n"), "\(top)")
        #expect(try mesh.run(words).code == 64)
    }

    @Test func `a mistake gets an error that names it`() throws {
        let server = try CustomerServer(mesh)
        let long = [String(repeating: "word ", count: 100)]
        let chat = #"{"model":"ranker","messages":[{"role":"user","content":"Hi"}]}"#
        for (path, body, words) in [
            ("/v1/rerank", #"{"documents":["a"]}"#, "'query'"),
            ("/v1/rerank", #"{"query":"a","documents":["a",5]}"#, "'documents[1]' must be"),
            ("/v1/rerank", request(long, #","truncate":false"#), "context_length_exceeded"),
            ("/v1/rerank", request(ProcessMesh.passages(2_049)), "more than 2048"),
            ("/v1/rerank", request(long).replacing("ranker", with: "vectors"), "Rerankers: ranker"),
            ("/v1/embeddings", #"{"model":"ranker","input":"a"}"#, "is a reranker"),
            ("/v1/chat/completions", chat, "is a reranker"),
        ] {
            let answer = try server.send(path, nil, body)
            #expect(answer.status == 400 && answer.body.contains(words), "\(answer.body)")
        }
        #expect(try server.send("/v1/rerank", nil, request(long)).status == 200)
        #expect(try server.send("/v1/models/ranker", nil).json()["kind"]?.string == "reranker")
        let data = ["--data", mesh.clientData]
        #expect(try mesh.run(["model", "list"] + data).output.contains(" reranker"))
        for (words, advice) in [
            (["embed", "ranker", "--text", "a"], "bored rerank"),
            (["prompt", "Hi", "--alone", "--model", "ranker"], "bored rerank"),
            (["rerank", "vectors", "--query", "a", "b"], "is an embedding model"),
            // No node is running, but that is not the cause.
            (["prompt", "Hi", "--model", "ranker"], "bored rerank"),
            (["prompt", "Hi", "--model", "vectors"], "bored embed"),
            (["prompt", "Hi", "--model", "vetcors"], "'vetcors' is missing"),
            (["chat", "vetcors"], "'vetcors' is missing"),
        ] {
            let run = try mesh.run(words + data)
            #expect(run.code == 1 && run.output.contains(advice), "\(run.output)")
        }
    }

    @Test func `reranking needs a key, and counts toward its quota`() throws {
        let server = try CustomerServer(mesh, ["--alone", "--key", "mine"])
        let key = try server.add("acme", "--tokens", "400", "--model", "ranker")
        let other = try server.add("other", "--model", "vectors")
        let statuses = try [nil, other].map { try server.send("/v2/rerank", $0, request(["a"])) }
        #expect(statuses.map(\.status) == [401, 403])
        #expect(try server.send("/rerank", key, request(ProcessMesh.passages(50))).status == 429)
        let answer = try server.send("/rerank", key, request(documents)).json()
        let count = try #require(answer["usage"]?["total_tokens"]?.integer)
        let metrics = try server.send("/metrics", "mine").body
        #expect(metrics.contains("_prompt_tokens_total{customer=\"acme\"} \(count)\n"))
    }

    @Test func `a large request and a batch of small ones give the same numbers`() throws {
        let texts = ProcessMesh.passages(260)
        let server = try CustomerServer(mesh, ["--alone", "--threads", "2"])
        let body = #"{"model":"vectors","input":\#(texts)}"#
        let data = try server.send("/v1/embeddings", nil, body).json()["data"]?.array ?? []
        var wanted: [String: JSONValue] = [:]
        for (index, item) in data.enumerated() { wanted["e\(index)"] = item["embedding"] }
        for item in try results(try server.send("/v1/rerank", nil, request(texts))) {
            wanted["r\(item["index"]?.integer ?? -1)"] = item["logit"]
        }
        let lines = texts.enumerated().flatMap { index, text in
            [
                ("e", "embeddings", #"{"model":"vectors","input":"\#(text)"}"#),
                ("r", "rerank", request([text])),
            ].map {
                #"{"custom_id":"\#($0)\#(index)","method":"POST","url":"/\#($1)","body":\#($2)}"#
            }
        }
        let input = try mesh.clientFile("in.jsonl", lines.joined(separator: "\n"))
        let run = try mesh.run([
            "batch", input, "--output", input + ".out", "--alone", "--data", mesh.clientData,
        ])
        #expect(run.code == 0, "\(run.output)")
        var found: [String: JSONValue] = [:]
        for line in try FileBytes.read(input + ".out").split(separator: 10) {
            let result = try JSONValue(parsing: Array(line))
            let reply = result["response"]?["body"]
            found[result["custom_id"]?.string ?? ""] =
                reply?["data"]?.array?.first?["embedding"]
                ?? reply?["results"]?.array?.first?["logit"]
        }
        let isSame = found == wanted
        #expect(wanted.count == 520 && isSame)
    }
}
