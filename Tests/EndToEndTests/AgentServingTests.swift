import Chats
import JSON
import Platform
import Primitives
import TestModels
import TestProcesses
import Testing

/// Tests what coding agents need from a running API server.
@Suite(.serialized, .built("bored")) struct AgentServingTests {
    private let mesh: ProcessMesh
    init() throws { mesh = try ProcessMesh(named: "agents") }

    private func post(_ path: String, _ body: String, at address: PeerAddress) throws -> JSONValue {
        let exchange = try HTTPExchange("POST", path, at: address, body: body)
        try #require(exchange.status == 200, "\(exchange.body)")
        return try exchange.json()
    }

    private func write(_ text: String, as name: String) throws -> String {
        let path = mesh.clientData + "." + name
        try Files.write(Array(text.utf8), to: path)
        return path
    }

    @Test func `every API reports the tokens that a chain took from its prefix caches`() throws {
        try mesh.start(0, ["--layers", "3"])
        let first = try mesh.address(0)
        try mesh.start(1, peer: first, ["--layers", "3"])
        _ = try mesh.health(of: first) { $0.field("missing") == "[]" }
        let (server, address) = try mesh.serve([
            "--peer", first.description, "--swarm", mesh.swarm, "--data", mesh.clientData,
            "--wait", "60",
        ])
        defer { server.stop() }
        let text = (0..<20).map { "Item \($0) is a box. " }.joined()
        let fields = """
            "model":"boredling","max_tokens":1,"max_output_tokens":1,"options":{"num_predict":1},\
            "stream":false,"input":"\(text)","messages":[{"role":"user","content":"\(text)"}]
            """
        func usage(_ path: String, _ more: String = "") throws -> JSONValue {
            let reply = try post(path, "{\(more)\(fields)}", at: address)
            return reply["usage"] ?? reply
        }
        let cold = try usage("/v1/chat/completions")
        #expect(cold["prompt_tokens_details"]?["cached_tokens"]?.integer == 0)
        let total = try #require(cold["prompt_tokens"]?.integer)
        let (plain, opted) = (
            try usage("/v1/messages"),
            try usage("/v1/messages", #""cache_control":{"type":"ephemeral"},"#)
        )
        let counts = [
            try usage("/v1/chat/completions")["prompt_tokens_details"]?["cached_tokens"],
            try usage("/v1/responses")["input_tokens_details"]?["cached_tokens"],
            try usage("/api/chat")["prompt_eval_cached_count"], plain["cached_tokens"],
            opted["cache_read_input_tokens"],
        ].map { $0?.integer ?? 0 }
        // A page of the cache has 32 tokens.
        #expect(counts.allSatisfy { (total - 32..<total).contains($0) }, "\(counts) of \(total)")
        #expect(plain["input_tokens"]?.integer == total)
        #expect(opted["input_tokens"]?.integer == total - counts[4])
        let metric = #"bored_prompt_tokens_cached_total{model_name="boredling"} "#
        let metrics = try HTTPExchange("GET", "/metrics", at: address).body
        #expect(metrics.contains(metric + "\(counts.reduce(0, +))\n"))
    }

    /// Logprobs keep the sampling with the server, which then divides each prompt into steps.
    @Test(arguments: [1, 2], [64, 160])
    func `concurrent prompts compute their common start once`(stageCount: Int, commonCount: Int)
        throws
    {
        let layers = stageCount == 1 ? [] : ["--layers", "3"]
        try mesh.start(0, layers)
        let first = try mesh.address(0)
        if stageCount == 2 { try mesh.start(1, peer: first, layers) }
        _ = try mesh.health(of: first) { $0.field("missing") == "[]" }
        let (server, address) = try mesh.serve([
            "--peer", first.description, "--swarm", mesh.swarm, "--data", mesh.clientData,
            "--wait", "60",
        ])
        defer { server.stop() }
        let prompts = (1...6).map {
            Array(100..<100 + commonCount) + repeatElement(10 + $0, count: 20)
        }
        let body = #"{"model":"boredling","max_tokens":1,"logprobs":1,"prompt":\#(prompts)}"#
        _ = try post("/v1/completions", body, at: address)
        for index in 0..<stageCount {
            let computedCount = try eventually(showing: mesh.logs) { () -> Int? in
                let counters = try mesh.run(["counters", "--json", "--data", mesh.data(index)])
                let counts = ["rowsRun", "rowsShared"].map { Int(counters.field($0) ?? "") ?? 0 }
                return counts[0] + counts[1] >= 6 * (commonCount + 20) ? counts[0] : nil
            }
            #expect(computedCount == commonCount + 6 * 20)
        }
    }

    @Test func `a chat stays on the nodes that have its cache`() throws {
        try mesh.start(0, [])
        let first = try mesh.address(0)
        for index in 1...2 { try mesh.start(index, peer: first, []) }
        for index in 0...2 { try mesh.waitForLayers(index) }
        let (server, address) = try mesh.serve([
            "--peer", first.description, "--swarm", mesh.swarm, "--data", mesh.clientData,
            "--wait", "60",
        ])
        defer { server.stop() }
        for turn in 0..<20 {
            let text = (0..<20 + turn).map { "Item \($0). " }.joined()
            let body = #"{"model":"boredling","max_tokens":1,"prompt":"\#(text)"}"#
            let usage = try post("/v1/completions", body, at: address)["usage"]
            let total = usage?["prompt_tokens"]?.integer ?? 0
            let cached = usage?["prompt_tokens_details"]?["cached_tokens"]?.integer ?? 0
            #expect(total > 64 && (turn == 0 || total - cached < 40), "\(cached) of \(total)")
        }
    }

    /// The template drops the reasoning before the last user message, and has no switch for that.
    @Test func `a rewritten history is read ahead, before its follow-up message arrives`() throws {
        let source = """
            {% set ns = namespace(last=0) %}{% for m in messages if m.role == 'user' %}\
            {% set ns.last = ns.last + 1 %}{% endfor %}{% for m in messages %}[{{ m.role }}]\
            {% if ns.last == 1 %}{{ m.reasoning_content }}{% endif %}{{ m.content }}{% endfor %}\
            [assistant]{# tools <tool_call>{"arguments": 1} #}
            """
        try mesh.start(0, ["--layers", "3"])
        let first = try mesh.address(0)
        try mesh.start(1, peer: first, ["--layers", "3"])
        let (server, address) = try mesh.serve([
            "--peer", first.description, "--swarm", mesh.swarm, "--data", mesh.clientData,
            "--wait", "60", "--chat-template", "boredling=" + (try write(source, as: "jinja")),
        ])
        defer { server.stop() }
        var messages = """
            {"role":"user","content":"Count."},{"role":"assistant","reasoning_content":"Easy.",\
            "tool_calls":[{"id":"a","function":{"name":"count","arguments":"{}"}}]},\
            {"role":"tool","content":"\(String(repeating: "A box. ", count: 60))",\
            "tool_call_id":"a"}
            """
        func ask() throws -> JSONValue {
            let tools = #"[{"type":"function","function":{"name":"count"}}]"#
            let body =
                #"{"model":"boredling","max_tokens":2,"tools":\#(tools),"messages":[\#(messages)]}"#
            return try post("/v1/chat/completions", body, at: address)
        }
        let reply = try ask()
        let message = try #require(reply["choices"]?.array?.first?["message"])
        let count = try #require(reply["usage"]?["prompt_tokens"]?.integer)
        for index in 0...1 {
            try eventually(showing: mesh.logs) {
                let counters = try mesh.run(["counters", "--json", "--data", mesh.data(index)])
                return counters.field("rowsRun").flatMap { Int($0) } ?? 0 > count * 19 / 10
            }
        }
        messages += #",\#(message.text),{"role":"user","content":"Again."}"#
        let usage = try #require(ask()["usage"])
        let cached = usage["prompt_tokens_details"]?["cached_tokens"]?.integer ?? 0
        #expect(cached > count * 8 / 10, "\(usage.text)")
    }

    /// boredling needs 3 KiB for each token.
    @Test func `the context is as long as the KV caches allow, and a longer prompt is refused`()
        throws
    {
        try mesh.start(0, ["--cache", "600K"])
        let peer = try mesh.address(0)
        try mesh.waitForLayers(0)
        let (server, address) = try mesh.serve([
            "--peer", peer.description, "--swarm", mesh.swarm, "--data", mesh.clientData,
        ])
        defer { server.stop() }
        func ask(_ count: Int) throws -> HTTPExchange {
            let ids = Array(repeating: 7, count: count)
            let body = #"{"model":"boredling","max_tokens":1,"prompt":\#(ids)}"#
            return try HTTPExchange("POST", "/v1/completions", at: address, body: body)
        }
        #expect(try ask(192).status == 200)
        let refused = try ask(193)
        #expect(refused.status == 400 && refused.body.contains("context_length_exceeded"))
        #expect(refused.body.contains("--cache"), "\(refused.body)")
        let run = try mesh.launch(
            "codex", script: #"echo "$* $no_proxy $NO_PROXY""#,
            ["--listen", address.description, "--model", "boredling"])
        #expect(run.output.contains("model_context_window=192 "), "\(run.output)")
        #expect(run.output.contains("--cache") && run.output.contains("127.0.0.1 "))
        #expect(run.output.hasSuffix("127.0.0.1\n"))
    }

    @Test func `a replaced template shapes the prompt, and a budget ends its reasoning`() throws {
        let source = "{% for m in messages %}{{ m.content }}{% endfor %}<think>"
        let path = try write(source, as: "jinja")
        let model = try TinyModelFile(layerCount: 1).write(in: mesh)
        let data = ["--data", mesh.data(0)]
        try #require(try mesh.run(["model", "import", model, "--name", "tiny"] + data).code == 0)
        var replies: [JSONValue] = []
        for draft in ["none", "text"] {
            let (server, address) = try mesh.serve(
                ["--alone", "--chat-template", "tiny=" + path, "--draft", draft] + data)
            defer { server.stop() }
            let shown = try post("/api/show", #"{"model":"tiny"}"#, at: address)
            #expect(shown["template"]?.string == source)
            // Token 100 is the letter a, and the closing tag takes a token for each byte.
            let body = """
                {"model":"tiny","messages":[{"role":"user","content":"aaaaaaaa"}],"max_tokens":60,\
                "temperature":0,"logit_bias":{"100":100},"thinking":{"type":"enabled",\
                "budget_tokens":20}}
                """
            replies.append(try post("/v1/messages", body, at: address)["content"] ?? .null)
        }
        let blocks = try #require(replies[0].array)
        #expect(blocks[0]["thinking"]?.string?.count { $0 == "a" } == 20)
        #expect(blocks[1]["text"]?.string?.hasPrefix("aaaa") == true)
        #expect(replies[1] == replies[0])
        for (text, words) in [("{% for m in messages %}", "Syntax"), ("{{ .Prompt }}", "")] {
            let option = "tiny=" + (try write(text, as: "wrong"))
            let run = try mesh.run(["serve", "--alone", "--chat-template", option] + data)
            #expect(run.code == 1 && run.output.contains(".wrong. " + words), "\(run.output)")
        }
    }

    @Test(.reference) func `only the latest message is refused for a damaged image`() throws {
        try mesh.importVisionModel()
        let server = try CustomerServer(mesh)
        let damaged = try ProcessMesh.base64("wide") { $0[$0.count / 2] ^= 0xFF }
        let parts = [damaged, try ProcessMesh.base64("tall")].map(ProcessMesh.imagePart)
        func ask(_ parts: [String], _ later: String) throws -> HTTPExchange {
            let first = #"{"role":"user","content":[\#(parts.joined(separator: ","))]}"#
            return try server.send(
                "/v1/chat/completions", nil,
                #"{"model":"smolvlm","max_tokens":1,"messages":[\#(first)\#(later)]}"#)
        }
        #expect(try ask(parts, "").body.contains("corrupt"))
        let later = #",{"role":"user","content":"Go on."}"#
        let counts = try [[parts[0]], parts].map { parts in
            let exchange = try ask(parts, later)
            return try #require(
                try exchange.json()["usage"]?["prompt_tokens"]?.integer, "\(exchange.body)")
        }
        #expect(counts[1] > counts[0], "the intact image is still shown")
    }

    // MARK: bored launch

    @Test(.enabled(if: Files.byteCount("/usr/bin/curl") != nil, "needs curl: apt-get install curl"))
    func `an agent gets a server of its own, which ends with it`() throws {
        let script = #"""
            for word; do case $word in *base_url=*) url=$(echo "$word" | cut -d'"' -f2);; esac; done
            echo "url $url"; echo "arguments $*"
            curl -s "$url/models/boredling" | grep -c invalid_api_key
            curl -s "$url/models/boredling" -H "Authorization: Bearer $BORED_KEY"
            exit 7
            """#
        let options = ["--alone", "--data", mesh.data(0), "--model", "boredling"]
        let own = ["-c", "model_auto_compact_token_limit=9", "-c", "a=1"]
        let run = try mesh.launch("codex", script: script, options + ["--", "exec"] + own + ["Hi"])
        #expect(run.code == 7 && run.output.contains("\n1\n{\"id\":\"boredling\""), "\(run.output)")
        #expect(run.output.contains("limit=9 --config model=\"boredling\""))
        #expect(run.output.ranges(of: "model_auto_compact_token_limit").count == 1)
        #expect(run.output.contains("--config model_context_window=512 "))
        #expect(run.output.contains("codex needs about 16000 tokens"))
        let url = try #require(run.output.split(separator: "\n").first { $0.hasPrefix("url ") })
        #expect(try TestProcess.shell(#"curl -s "$0""#, [String(url.dropFirst(4))]).code == 7)
    }

    @Test func `an agent uses the running server, through a file that is then removed`() throws {
        let (server, address) = try mesh.serve(["--alone", "--data", mesh.data(0)])
        defer { server.stop() }
        let listen = ["--listen", address.description]
        let script = #"for file; do :; done; cat "$file"; echo; echo "$file""#
        for (agent, setting) in [
            ("aider", #""openai/boredling": {"max_input_tokens": 512"#),
            ("claude", #""ANTHROPIC_BASE_URL": "http://\#(address)""#),
        ] {
            let run = try mesh.launch(agent, script: script, listen + ["--model", "boredling"])
            #expect(run.code == 0 && run.output.contains(setting), "\(run.output)")
            let path = try #require(run.output.split(separator: "\n").last)
            #expect(path.hasPrefix("/") && Files.byteCount(String(path)) == nil)
        }
        let unknown = try mesh.launch("aider", script: "", listen + ["--model", "qwen"])
        #expect(unknown.code == 1 && unknown.output.contains("'qwen' does not exist"))
        let none = try mesh.launch("aider", script: "", listen)
        #expect(none.code == 1 && none.output.contains("bored pull"))
    }
}
