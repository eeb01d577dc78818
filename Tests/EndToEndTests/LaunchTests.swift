import Glibc
import Platform
import Primitives
import TestProcesses
import TestServer
import Testing

/// Tests what `bored launch` tells the user and the agent about a server's model.
@Suite(.serialized, .built("bored")) struct LaunchTests {
    private let mesh: ProcessMesh
    init() throws { mesh = try ProcessMesh(named: "launch") }

    /// Launches an agent that prints its arguments and its settings file.
    private func launch(
        _ agent: String, usable: Int = 64_000, code: Int32 = 0,
        completion: @escaping @Sendable () -> String = { "{}" }
    ) throws -> String {
        let model =
            #"{"id":"m","kind":"text","context_length":64000,"usable_context_length":\#(usable)}"#
        let server = try TestServer { request in
            var reply = TestServer.Reply(
                (request.path == "/v1/completions" ? completion() : model) + "\n")
            // The command reads until the connection ends.
            reply.byteCountMaximum = reply.body.count - 1
            return reply
        }
        defer { withExtendedLifetime(server) {} }
        let run = try mesh.launch(
            agent, script: #"echo "$*"; cat "$(echo "$*" | grep -o '/[^ ]*settings.json')""#,
            ["--listen", String(server.address.dropFirst("http://".count)), "--model", "m"])
        #expect(run.code == code, "\(run.output)")
        return run.output.split(whereSeparator: \.isWhitespace).joined(separator: " ")
    }

    @Test func `a context that the KV caches cut too short gets a warning and remedies`() throws {
        let output = try launch("claude", usable: 32_768)
        for words in ["claude needs about 64000", "--kv-cache q8", "or use codex", "--tools"] {
            #expect(output.contains(words))
        }
        #expect(try !launch("claude").contains("needs about"))
    }

    @Test(arguments: ["claude", "codex"])
    func `the commands of a dry run give an agent the settings of a real one`(agent: String) throws
    {
        let (server, address) = try mesh.serve(["--alone", "--data", mesh.clientData])
        defer { server.stop() }
        let options = ["--listen", address.description, "--model", "boredling"]
        let script = #"env | grep -E '^(ANTHROPIC|CLAUDE|API|BORED_KEY)' | sort; echo "$*""#
        let dry = try mesh.run(["launch", agent, "--dry-run"] + options)
        let pasted = try TestProcess.shell(
            "cd \"$0\"; \(agent)() { \(script); }; \(dry.output)", [mesh.clientData])
        let real = try mesh.launch(agent, script: script, options).output
        let expected = pasted.output.split(separator: "bored-\(agent).json")
        #expect(dry.code == 0 && expected.count == 2, "\(pasted.output)")
        #expect(expected.allSatisfy { real.contains($0) }, "\(real)")
    }

    @Test func `no agent starts while the model does not fit`() throws {
        #expect(try launch("claude", usable: 0, code: 1).contains("does not fit"))
    }

    @Test func `a slow or failing model is reported, and the agent still starts`() throws {
        let slow = try launch("claude") {
            sleep(2)
            return "{}"
        }
        #expect(slow.contains("claude's first prompt takes") && slow.contains("smaller"))
        let failing = try launch("aider") { #"{"error":{"message":"No node is idle."}}"# }
        #expect(failing.contains("a test prompt failed: No node is idle."))
    }

    @Test(arguments: [
        ("claude", [#""CLAUDE_STREAM_IDLE_TIMEOUT_MS": "86400000""#]),
        ("codex", ["model_catalog_json=", #""slug": "m""#, #"patch_tool_type": "freeform""#]),
        ("aider", ["--timeout 86400"]),
    ])
    func `an agent gets the settings for a slow model that it does not know`(
        agent: String, settings: [String]
    ) throws {
        let output = try launch(agent)
        for setting in settings { #expect(output.contains(setting)) }
    }
}

extension ProcessMesh {
    /// Runs `bored launch` with a shell script in the place of an agent.
    func launch(_ agent: String, script: String, _ arguments: [String]) throws
        -> TestProcess.Outcome
    {
        let directory = data(9)
        try Files.makeDirectory(directory)
        try TestProcess.writeScript("#!/bin/sh\n\(script)\n", to: directory + "/" + agent)
        return try TestProcess.shell(
            #"PATH=$0:$PATH; exec "$@""#, [directory, program, "launch", agent] + arguments)
    }
}
