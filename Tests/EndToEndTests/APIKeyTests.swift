import Database
import Glibc
import JSON
import Platform
import Primitives
import TestProcesses
import Testing

/// Tests `bored api-key` against a running API server.
@Suite(.serialized, .built("bored")) struct APIKeyTests {
    private let mesh: ProcessMesh
    private let month = CalendarDay(unixSeconds: SystemClock.wallSeconds()).month
    /// The fields of a request whose response always runs to its token limit.
    private let endless = #""temperature":0,"logit_bias":{"100":100}"#

    init() throws { mesh = try ProcessMesh(named: "api-keys") }

    /// Whether quotas have renewed since the test began, which voids what it expects of them.
    private var hasRenewed: Bool {
        !month.contains(CalendarDay(unixSeconds: SystemClock.wallSeconds()))
    }

    @Test func `a key works, is revoked and is replaced without a restart`() throws {
        let server = try CustomerServer(mesh)
        #expect(try server.complete(nil).status == 200)
        let key = try server.add(" Müller, Inc. ")
        #expect(try [key, nil, "wrong"].map { try server.complete($0).status } == [200, 401, 401])
        #expect(!(try FileBytes.read(server.databasePath)).contains(Array(key.utf8.suffix(20))))
        #expect(try server.command("add", "MÜLLER, inc.").code == 1)
        #expect(try server.send("/metrics", key).status == 403)
        #expect(try server.send("/mesh", key).body == #"{"isCustomer":true}"#)
        let id = try server.listed()["id"]
        #expect(try server.command("revoke", "müller, inc.").code == 0)
        #expect(try [key, nil].map { try server.complete($0).status } == [401, 401])
        #expect(try server.complete(try server.add("Müller, Inc.")).status == 200)
        try server.restart(isKilled: false)
        let listed = try server.listed()
        #expect(listed["id"] == id && listed["total"]?["requests"]?.integer == 2)
        #expect(try server.complete(key).status == 401)
    }

    @Test func `a key is changed and rotated, and its customer sees what is left`() throws {
        let server = try CustomerServer(mesh)
        let old = try server.add("acme", "--requests", "1")
        #expect(try [old, old].map { try server.complete($0).status } == [200, 429] || hasRenewed)
        #expect(try server.command("set", "acme", "--requests", "9", "--rate", "2").code == 0)
        let new = try #require(try server.command("rotate", "acme").field("key")).filter {
            $0 != "\""
        }
        #expect(try [old, new].map { try server.complete($0).status } == [200, 200])
        #expect(try server.command("rotate", "acme").output.contains("would end it now"))
        let quota = try server.send("/v1/usage", new).json()["quota"]
        #expect(quota?["requests_remaining"]?.integer == 6 || hasRenewed)
        #expect(try server.command("revoke", "acme").code == 0)
        #expect(try [old, new].map { try server.complete($0).status } == [401, 401])
        #expect(try server.command("set", "acme", "--rate", "9").code == 1)
    }

    @Test func `a client that retries on a second server after a crash is billed once`() throws {
        let (first, second) = (try CustomerServer(mesh), try CustomerServer(mesh))
        let key = try first.add("acme")
        try eventually(within: .seconds(120), showing: second.running.output) {
            try second.send("/v1/models", nil).status == 401
        }
        let run = try TestProcess.shell(
            #"python3 Tests/Clients/retry_after_crash.py "$0" "$1" "$2" "$3""#,
            [key, "\(first.running.processID)", "\(first.address)", "\(second.address)"])
        second.running.stop()
        let total = try second.listed()["total"]
        #expect(total?["requests"]?.integer == 10, "\(run.output)")
        #expect(run.code == 0 && "\(total?["tokens"]?.integer ?? 0)\n" == run.output)
    }

    @Test func `a request that only scores its prompt is charged no output`() throws {
        let server = try CustomerServer(mesh)
        let fields = #""echo":true,"logprobs":1,"max_tokens":0"#
        let usage = try server.complete(try server.add("acme"), fields).json()["usage"]
        server.running.stop()
        #expect(try server.listed()["total"]?["tokens"] == #require(usage?["prompt_tokens"]))
    }

    @Test func `responses stop at the quota, which outlasts a crash`() throws {
        let server = try CustomerServer(mesh, ["--alone", "--key", "mine"])
        let key = try server.add("acme", "--tokens", "60")
        #expect(try server.complete(key, promptCount: 60).status == 429)
        #expect(try server.complete(key, #""max_tokens":-5"#).status == 400)
        let fields = #""n":4,"max_tokens":100,"# + endless
        let reply = try server.complete(key, fields).json()
        let used = try #require(reply["usage"]?["total_tokens"]?.integer)
        #expect(reply["choices"]?.array?.first?["finish_reason"]?.string == "length")
        // Each response may finish the step that it is in, with its draft tokens.
        #expect((60..<130).contains(used) || hasRenewed)
        let metrics = try server.send("/metrics", "mine").body
        #expect(metrics.contains("\nbored_customer_prompt_tokens_total{customer=\"acme\"} 5\n"))
        try eventually(within: .seconds(120), showing: server.running.output) {
            try server.listed()["total"]?["tokens"]?.integer == used
        }
        try server.restart(isKilled: true)
        let refused = try server.complete(key)
        #expect(refused.status == 429 && refused.head.contains("\r\nRetry-After: ") || hasRenewed)
        #expect(try server.complete("mine").status == 200)
    }

    @Test func `only allowed models are run and listed`() throws {
        let file = try TinyModelFile(layerCount: 1, isEncoder: true).write(in: mesh)
        _ = try mesh.run(["model", "import", file, "--name", "vectors", "--data", mesh.clientData])
        let server = try CustomerServer(mesh, ["--alone", "--key", "mine"])
        #expect(try server.complete("mine").status == 200)
        let tags = try #require(try server.send("/api/tags", "mine").json()["models"]?.array)
        let digests = tags.compactMap { $0["digest"]?.string }
        let text = try server.add("text", "--model", String(digests[1].prefix(8)))
        let vectors = try server.add("vectors", "--model", "VECTORS")
        let chat = #""max_tokens":1,"messages":[{"role":"user","content":"Hi"}]}"#
        for path in ["/v1/chat/completions", "/v1/messages/count_tokens"] {
            for name in ["Boredling:latest", digests[1], ""] {
                let body = #"{"model":"\#(name)","# + chat
                #expect(try server.send(path, text, body).status == 200)
                #expect(try server.send(path, vectors, body).status == 403)
            }
        }
        for name in ["vectors", digests[0]] {
            let body = #"{"model":"\#(name)","input":"a"}"#
            #expect(try server.send("/v1/embeddings", vectors, body).status == 200)
            #expect(try server.send("/api/embed", text, body).status == 403)
        }
        let replies = [
            try server.send("/v1/models", text), try server.send("/api/tags", text),
            try server.send("/v1/embeddings", text, #"{"model":"x","input":"a"}"#),
            try server.send("/v1/embeddings", text, #"{"model":"boredling","input":"a"}"#),
        ]
        #expect(replies.map(\.status) == [200, 200, 404, 400])
        #expect(!replies.contains { $0.body.contains("vectors") })
        let metrics = try server.send("/metrics", "mine").body
        #expect(metrics.contains("\nbored_customer_requests_total{customer=\"vectors\"} 2\n"))
    }

    @Test func `usage waits for an unwritable file, and a damaged one admits no customer`() throws {
        let server = try CustomerServer(mesh, ["--alone", "--key", "mine"])
        let key = try server.add("acme", "--requests", "2")
        let database = try Database(path: server.databasePath, migrations: [""])
        try database.execute(
            "CREATE TRIGGER jam BEFORE INSERT ON served BEGIN SELECT RAISE(FAIL, 'jammed'); END")
        #expect(try server.complete(key).status == 200)
        try eventually(within: .seconds(120), showing: server.running.output) {
            server.running.output.contains("jammed")
        }
        #expect(try server.complete(key).status == 200)
        #expect(try server.complete(key).status == 429 || hasRenewed)
        try database.execute("DROP TRIGGER jam")
        try eventually(within: .seconds(120), showing: server.running.output) {
            try server.listed()["total"]?["requests"]?.integer ?? 0 >= 2
        }
        #expect(server.running.output.ranges(of: "only in memory").count == 1)
        try Files.write(Array(repeating: 7, count: 5_000), to: server.databasePath, mode: 0o600)
        try eventually(within: .seconds(120), showing: server.running.output) {
            try server.complete(key).status == 503
        }
        #expect(try server.complete("mine").status == 200)
    }

    @Test(.enabled(if: ClientMesh.python != nil, "needs the API clients: make python"))
    func `the official clients report a used-up quota without retrying`() throws {
        let server = try CustomerServer(mesh, ["--alone", "--key", "mine"])
        let keys = [
            try server.add("acme", "--requests", "3"),
            try server.add("late", "--until", "2020-01-31"),
        ]
        let run = try TestProcess.run(
            #require(ClientMesh.python),
            ["Tests/Clients/exceed_quota.py", "http://\(server.address)"] + keys)
        #expect(run.code == 0 || hasRenewed, "\(run.output)")
        let metrics = try server.send("/metrics", "mine").body
        #expect(metrics.contains("_refused_total{customer=\"acme\"} 3\n") || hasRenewed)
    }
}
