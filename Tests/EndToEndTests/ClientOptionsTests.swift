import Foundation
import Identity
import JSON
import Platform
import Primitives
import Store
import TestProcesses
import Testing
import Wire

/// Tests that `prompt`, `chat`, `serve` and `batch` honor the client options that they share.
@Suite(.serialized, .built("bored")) struct ClientOptionsTests {
    private static let commands = ["prompt", "chat", "serve", "batch"]
    private static let question = String(repeating: "Tell me a story. ", count: 20) + "Go on."

    private let mesh: ProcessMesh
    private let folder: String

    init() throws {
        mesh = try ProcessMesh(named: "options")
        folder = try DataDirectory(mesh.clientData).path
    }

    /// Starts nodes that each hold all layers, and returns the options that join their mesh.
    private func start(nodeCount: Int = 1, _ extra: [String] = []) throws -> [String] {
        try mesh.start(0, extra)
        let first = try mesh.address(0)
        for index in 1..<nodeCount { try mesh.start(index, peer: first, extra) }
        for index in 0..<nodeCount { try mesh.waitForLayers(index) }
        return ["--peer", first.description, "--swarm", mesh.swarm]
    }

    private func body(seed: Int = 7, model: String = "boredling", _ question: String = question)
        -> String
    {
        #"{"model":"\#(model)","max_tokens":24,"seed":\#(seed),"#
            + #""messages":[{"role":"user","content":"\#(question)"}]}"#
    }

    /// Runs a batch, and returns its results in the order of `bodies`.
    private func batch(
        _ bodies: [String], _ options: [String], data: String? = nil
    ) throws -> (run: TestProcess.Outcome, results: [JSONValue]) {
        let (input, output) = (folder + "/in.jsonl", folder + "/out.jsonl")
        let lines = bodies.enumerated().map {
            #"{"custom_id":"\#(100 + $0)","method":"POST","url":"/v1/chat/completions","#
                + #""body":\#($1)}"#
        }
        try lines.joined(separator: "\n").write(toFile: input, atomically: true, encoding: .utf8)
        try? FileManager.default.removeItem(atPath: output)
        let run = try mesh.run(
            ["batch", input, "--output", output, "--data", data ?? folder] + options)
        let results = try FileBytes.read(output).split(separator: 10).map {
            try JSONValue(parsing: Array($0))
        }
        return (
            run, results.sorted { $0["custom_id"]?.string ?? "" < $1["custom_id"]?.string ?? "" }
        )
    }

    private func content(_ completion: JSONValue?) -> String? {
        completion?["choices"]?.array?.first?["message"]?["content"]?.string
    }

    private func contents(_ results: [JSONValue]) -> [String?] {
        results.map { content($0["response"]?["body"]) }
    }

    /// The response that one of the four commands gives to the question.
    private func response(of command: String, _ options: [String]) throws -> String {
        let sampled = ["--seed", "7", "--max-tokens", "24", "--data", folder] + options
        let text: String?
        switch command {
        case "batch": text = contents(try batch([body()], options).results).first ?? nil
        case "serve":
            let (server, address) = try mesh.serve(["--data", folder] + options)
            defer { server.stop() }
            text = content(
                try HTTPExchange("POST", "/v1/chat/completions", at: address, body: body()).json())
        default:
            let script = #"printf %s "$0" | "$@" 2> /dev/null"#
            let words = [mesh.program, command] + (command == "chat" ? [] : ["-"]) + sampled
            text = try TestProcess.shell(script, [Self.question] + words).output
        }
        let trimmed = try #require(text).trimmingCharacters(in: .whitespacesAndNewlines)
        try #require(!trimmed.isEmpty)
        return trimmed
    }

    /// The layers of each stage that the first node has opened.
    private var stages: [Substring] {
        mesh.log(0).split(separator: "\n").filter { $0.contains(" stage  ") }
            .compactMap { $0.split(separator: " ").last }
    }

    /// The number of tokens that the first node took from its prefix cache, once it is at least
    /// `minimum` or ten seconds have passed. Counters are published with a delay.
    private func cachedTokenCount(awaiting minimum: Int) throws -> Int {
        var count = 0
        try eventually(within: .seconds(10), showing: mesh.logs) {
            let run = try mesh.run(["counters", "--json", "--data", mesh.data(0)])
            count = run.field("rowsShared").flatMap { Int($0) } ?? 0
            return count >= minimum
        }
        return count
    }

    @Test(arguments: commands)
    func `private layers stay on this computer and leave the response unchanged`(
        command: String
    ) throws {
        let peer = try start()
        let alone = try response(of: "prompt", ["--alone"])
        #expect(try response(of: command, peer + ["--private"]) == alone)
        #expect(stages.isEmpty)
        #expect(try response(of: command, peer + ["--private-layers", "2"]) == alone)
        #expect(stages == ["2-3"])
    }

    @Test func `concurrent requests share private layers that come from a peer`() throws {
        let path = try TinyModelFile(layerCount: 4).write(in: mesh)
        _ = try mesh.run(["model", "import", path, "--name", "tiny", "--data", mesh.data(0)])
        let bodies = (0..<40).map {
            body(seed: $0, model: "tiny").replacing(Self.question, with: "a b c")
        }
        let alone = try batch(bodies, ["--alone"], data: mesh.data(0))
        try mesh.start(0, ["--model", "tiny"])
        try mesh.waitForLayers(0)
        let peer = ["--peer", try mesh.address(0).description, "--swarm", mesh.swarm]
        let split = try batch(bodies, peer + ["--private-layers", "1", "--at-once", "40"])
        #expect(alone.run.code == 0 && split.run.code == 0, "\(alone.run) \(split.run)")
        #expect(split.results.count == 40 && contents(split.results) == contents(alone.results))
        #expect(!stages.isEmpty && stages.allSatisfy { $0 == "1-2" })
    }

    @Test func `requests take turns when the private layers' memory is short`() throws {
        let options = try start() + ["--private-layers", "2"]
        let bodies = (0..<8).map { body(seed: $0) }
        let (run, results) = try batch(bodies, options + ["--cache", "1M"])
        #expect(run.code == 0, "\(run.output)")
        #expect(contents(results) == contents(try batch(bodies, ["--alone"]).results))
        let refused = try batch([body()], options + ["--cache", "1K"]).results.first?["response"]
        #expect(refused?["body"]?["error"]?["message"]?.string?.contains("raise --cache") == true)
    }

    @Test func `a prompt whose reader leaves ends as interrupted`() throws {
        let script = #"{ "$@" --json; echo "exit $?" >&2; } | true"#
        let words = [mesh.program, "prompt", Self.question, "--data", folder] + (try start())
        let output = try TestProcess.shell(script, ["sh"] + words).output
        // A short response may be complete before the first write fails.
        #expect(output.hasSuffix("exit 130\n") || output.hasSuffix("exit 0\n"), "\(output)")
    }

    @Test(arguments: commands)
    func `a named identity reuses the prefix cache of its last run`(command: String) throws {
        let options = try start() + ["--as", "me"]
        let first = try response(of: command, options)
        #expect(try response(of: command, options) == first)
        #expect(try cachedTokenCount(awaiting: 50) >= 50)
    }

    @Test func `an identity that a server is using is refused to other commands`() throws {
        let options = try start() + ["--as", "me", "--data", folder]
        let (server, _) = try mesh.serve(options)
        let refused = try mesh.run(["prompt", "Hi"] + options)
        #expect(refused.code == 1 && refused.output.contains("in use by another command"))
        // A name in a configuration file is shared by all commands, so it must not stop any.
        let config = folder + "/config.json"
        try #"{"as": "me"}"#.write(toFile: config, atomically: true, encoding: .utf8)
        let unnamed = options.filter { !["--as", "me"].contains($0) }
        let shared = try mesh.run(["prompt", "Hi", "--config", config] + unnamed)
        #expect(shared.code == 0 && shared.output.contains("using a new key"), "\(shared.output)")
        server.send(SIGTERM)
        #expect(server.finish().code == 0)
        #expect(try mesh.run(["prompt", "Hi"] + options).code == 0)
    }

    @Test(arguments: commands)
    func `no draft source changes the response`(command: String) throws {
        let plain = try response(of: "prompt", ["--alone", "--draft", "none"])
        for source in ["none", "text", "boredling"] {
            #expect(try response(of: command, ["--alone", "--draft", source]) == plain)
        }
    }

    @Test func `a batch warns about a draft model with another vocabulary, and continues`() throws {
        let path = try TinyModelFile().write(in: mesh)
        _ = try mesh.run(["model", "import", path, "--name", "other", "--data", folder])
        let (run, results) = try batch([body()], ["--alone", "--draft", "other"])
        #expect(run.code == 0 && run.output.contains("other cannot draft for boredling"))
        #expect(contents(results) == contents(try batch([body()], ["--alone"]).results))
    }

    @Test func `a batch run twice waits for a repair, or settles a dispute and names the node`()
        throws
    {
        // The client lacks this model's layers, so it can't break the tie itself.
        let (path, request) = (try TinyModelFile().write(in: mesh), [body(model: "tiny", "Hi")])
        for data in [mesh.data(0), mesh.data(1)] {
            _ = try mesh.run(["model", "import", path, "--name", "tiny", "--data", data])
        }
        let peer = try start(nodeCount: 2, ["--model", "tiny"])
        try mesh.spoilWeights(of: 1)
        let disputed = try batch(request, peer + ["--twice", "--wait", "60"])
        let alone = try batch(request, ["--alone"], data: mesh.data(0))
        #expect(disputed.run.code == 0, "\(disputed.run.output)")
        #expect(contents(disputed.results) == contents(alone.results))
        #expect(mesh.log(1).contains("layer 2 is damaged"))
        // The first node's machine has the model, so it can break the tie.
        try mesh.spoilWeights(of: 1)
        let settled = try batch(request, ["--twice", "--swarm", mesh.swarm], data: mesh.data(0))
        #expect(contents(settled.results) == contents(alone.results))
        let faulty = try DataDirectory(mesh.data(1)).keys().id.short
        #expect(settled.run.output.contains("evidence/\(faulty)"), "\(settled.run.output)")
    }
}
