import BoredClient
import BoredInference
import JSON
import Platform
import Primitives
import Store
import TestProcesses
import Testing

/// Tests that every frontend shows a model the same chat.
@Suite(.serialized, .built("bored")) struct RequestPathTests {
    private let mesh: ProcessMesh

    init() throws { mesh = try ProcessMesh(named: "path") }

    private static let history = #"""
        {"role":"user","content":"Rain?"},{"role":"assistant","content":null,"tool_calls":[{"id":\#
        "c","type":"function","function":{"name":"sky","arguments":"{\"at\":1}"}}]},\#
        {"role":"tool","tool_call_id":"c","content":"Dry."},{"role":"assistant","content":"No."}
        """#

    private func file(_ name: String, _ text: String) throws -> String {
        let path = try DataDirectory(mesh.clientData).path + "/" + name
        _ = try Files.create(Array(text.utf8), at: path, mode: 0o600)
        return path
    }

    private func run(_ words: String...) throws -> TestProcess.Outcome {
        let outcome = try mesh.run(words + ["--alone", "--data", mesh.clientData])
        try #require(outcome.code == 0, "\(outcome.output)")
        return outcome
    }

    private func lastObject(of output: String) throws -> JSONValue {
        let line = try #require(output.split(separator: "\n").last { $0.hasPrefix("{") })
        return try JSONValue(parsing: Array(line.utf8))
    }

    @Test func `all frontends give one response to a chat with an earlier tool call`() async throws
    {
        let body =
            #"{"model":"boredling","seed":5,"max_tokens":24,"temperature":2,"messages":["#
            + Self.history + #",{"role":"user","content":"Why?"}]}"#
        let (server, address) = try mesh.serve(["--alone", "--data", mesh.clientData])
        let reply = try HTTPExchange("POST", "/v1/chat/completions", at: address, body: body).json()
        server.stop()
        let text = try #require(reply["choices"]?.array?.first?["message"]?["content"]?.string)
        try #require(text.count > 10)

        let chat = "--messages=" + (try file("chat.json", "[\(Self.history)]"))
        let (seed, limit, heat) = ("--seed=5", "--max-tokens=24", "--temperature=2")
        let prompt = try lastObject(
            of: run("prompt", "Why?", chat, seed, limit, heat, "--json").output)
        let ids = prompt["promptIds"]?.array?.compactMap(\.integer)
        #expect(prompt["text"]?.string == text)
        #expect(ids?.count == reply["usage"]?["prompt_tokens"]?.integer)
        #expect(try run("run", "boredling", "Why?", chat, seed, limit, heat).output.contains(text))

        let line = #"{"custom_id":"a","method":"POST","url":"/v1/chat/completions","body":"#
        let results = mesh.clientData + "/out.jsonl"
        _ = try run("batch", file("in.jsonl", line + body + "}\n"), "--output", results)
        let result = try JSONValue(parsing: FileBytes.read(results))
        #expect(result["response"]?["body"]?["choices"] == reply["choices"])

        var messages = zip(
            ["user", "assistant", "tool", "assistant", "user"],
            ["Rain?", "", "Dry.", "No.", "Why?"]
        ).map(Prompt.Message.init)
        messages[1].toolCalls = [.init(id: "c", name: "sky", arguments: #"{"at":1}"#)]
        messages[2].toolCallID = "c"
        let options = GenerationOptions(maximumTokenCount: 24, temperature: 2, seed: 5)
        let library = try ModelLibrary(directory: mesh.clientData)
        let model = try library.load(ModelLibrary.builtInModel)
        #expect(try model.tokenize(.chat(messages)) == ids)
        #expect(try model.generate(.chat(messages), options: options).text == text)
        try mesh.start(0, [])
        let client = try MeshClient(
            peers: [mesh.address(0).description], swarm: mesh.swarm, library: library,
            waitSeconds: 60)
        #expect(try await client.generate(.chat(messages), options: options).text == text)
    }

    @Test func `each API reports the tokens that a model spent on reasoning`() throws {
        let file = try TinyModelFile(layerCount: 1, chatTemplate: "a<think>").write(in: mesh)
        let data = ["--data", mesh.clientData]
        try #require(try mesh.run(["model", "import", file, "--name", "tiny"] + data).code == 0)
        let (server, address) = try mesh.serve(["--alone"] + data)
        defer { server.stop() }
        let body = #"""
            {"model":"tiny","messages":[{"role":"user","content":"a"}],"input":"a","max_tokens":30,
            "max_output_tokens":30,"thinking_budget":4,"logit_bias":{"100":100}}
            """#
        for (path, details, name) in [
            ("/v1/chat/completions", "completion_tokens_details", "reasoning_tokens"),
            ("/v1/responses", "output_tokens_details", "reasoning_tokens"),
            ("/v1/messages", "output_tokens_details", "thinking_tokens"),
        ] {
            let reply = try HTTPExchange("POST", path, at: address, body: body).json()
            // This vocabulary spells the forced end of reasoning byte by byte.
            #expect(reply["usage"]?[details]?[name]?.integer == 4 + "▁\n</think>".utf8.count)
        }
    }

    @Test func `a file's tools and documents reach the template as they are written`() throws {
        var tiny = TinyModelFile(layerCount: 1)
        tiny.chatTemplate = "{{ messages[0].content }}{{ tools | tojson }}{{ documents | tojson }}"
        let model = try tiny.write(in: mesh)
        let chat = try file(
            "chat.json",
            #"{"messages":[{"role":"user","content":"a"}],"tools":[{"n":1}],"documents":["d"]}"#)
        let rendered = try mesh.run(["model", "render", model, "--messages", chat, "--json"])
        let prompt = try run(
            "prompt", "--model", model, "--messages", chat, "--max-tokens=1", "--json")
        #expect(
            try lastObject(of: prompt.output)["promptIds"] == lastObject(of: rendered.output)["ids"]
        )
    }
}
