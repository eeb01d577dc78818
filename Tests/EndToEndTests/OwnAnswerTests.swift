import JSON
import Platform
import Primitives
import TestProcesses
import Testing

/// Checks that a computer always serves its owner, whether or not its node is serving others.
@Suite(.serialized, .built("bored")) struct `an owner is answered` {
    private static let question = ["prompt", "What is a mesh?", "--seed", "7", "--json"]

    /// Starts a node that is outside its serving hours, and returns the arguments for a local
    /// prompt.
    private func nodeAtWork(_ mesh: ProcessMesh, mode: String) throws -> [String] {
        // Half a day from now, for an hour.
        let hour = (WallTime.now().minuteOfDay / 60 + 12) % 24
        let hours = "\(hour):00-\((hour + 1) % 24):00"
        try mesh.start(0, ["--run", mode, "--hours", hours])
        let address = try mesh.address(0)
        let busy = try mesh.health(of: address) { $0.field("presence") == "\"outside hours\"" }
        #expect(busy.field("presence") == "\"outside hours\"", "\(busy.output)")
        return ["--data", mesh.data(0), "--swarm", mesh.swarm]
    }

    private func importModel(_ name: String, _ mesh: ProcessMesh, into data: String) throws {
        let path = try TinyModelFile(layerCount: 1).write(in: mesh)
        let run = try mesh.run(["model", "import", path, "--name", name, "--data", data])
        try #require(run.code == 0, "\(run.output)")
    }

    @Test func `outside the hours in which the computer works for others`() throws {
        let mesh = try ProcessMesh(named: "owner")
        // With "auto", the node would leave the request to the command while other tests keep the
        // CPUs busy.
        let way = try nodeAtWork(mesh, mode: "always")
        let answer = try mesh.run(Self.question + way)
        #expect(answer.code == 0, "\(answer.output)")
        let alone = try mesh.run(Self.question + ["--alone", "--data", mesh.clientData])
        #expect(answer.field("ids") != nil && answer.field("ids") == alone.field("ids"))
        // The node has sampled the tokens too, so that no step waited for the command.
        try eventually(showing: mesh.logs) {
            let counters = try mesh.run(["counters", "--json", "--data", mesh.data(0)])
            return counters.field("tokensGenerated").flatMap { Int($0) } ?? 0 > 0
        }
    }

    @Test func `by the gateway, too, which names the models that it can ask`() throws {
        let mesh = try ProcessMesh(named: "gateway")
        let (server, address) = try mesh.serve(try nodeAtWork(mesh, mode: "auto"))
        defer { server.stop() }
        let models = try HTTPExchange("GET", "/v1/models", at: address).json()
        #expect(models["data"]?.array?.compactMap { $0["id"]?.string } == ["boredling"])
        let chat = #"{"messages":[{"role":"user","content":"Hi"}],"max_tokens":3}"#
        let answer = try HTTPExchange("POST", "/v1/chat/completions", at: address, body: chat)
        #expect(answer.status == 200, "\(answer.body)")
    }

    @Test func `while the node is paused, and where none runs`() throws {
        let mesh = try ProcessMesh(named: "paused")
        let way = ["--data", mesh.data(0), "--swarm", mesh.swarm]
        #expect(try mesh.run(Self.question + way).code == 0)
        try mesh.start(0)
        _ = try mesh.address(0)
        #expect(try mesh.run(["pause", "--data", mesh.data(0)]).code == 0)
        #expect(try mesh.run(Self.question + way).code == 0)
    }

    @Test func `by a paused node, with one copy and one cache for all clients`() throws {
        let mesh = try ProcessMesh(named: "shared")
        let way = ["--data", mesh.data(0), "--swarm", mesh.swarm]
        try mesh.start(0)
        try mesh.waitForLayers(0)
        #expect(try mesh.run(["pause", "--data", mesh.data(0)]).code == 0)
        try mesh.wait(for: " released ", in: 0)
        let chat = #"{"messages":[{"role":"user","content":"What is a mesh?"}],"max_tokens":3}"#
        for isCached in [false, true] {
            #expect(try mesh.run(["ps"] + way).output.contains("boredling") == isCached)
            let (server, address) = try mesh.serve(way)
            defer { server.stop() }
            let usage = try HTTPExchange("POST", "/v1/chat/completions", at: address, body: chat)
                .json()["usage"]
            let count = try #require(usage?["prompt_tokens_details"]?["cached_tokens"]?.integer)
            #expect((count > 0) == isCached)
        }
        #expect(try mesh.run(["stop", "boredling"] + way).code == 0)
        #expect(try !mesh.run(["ps"] + way).output.contains("boredling"))
    }

    @Test func `by the model that somebody brought here, if none is named`() throws {
        let mesh = try ProcessMesh(named: "usual")
        let way = ["--data", mesh.data(0), "--swarm", mesh.swarm]
        #expect(try mesh.run(Self.question + way).field("model") == "\"boredling\"")
        try importModel("mine", mesh, into: mesh.data(0))
        #expect(try mesh.run(Self.question + way).field("model") == "\"mine\"")
        // The model that the node serves takes precedence.
        try mesh.start(0, ["--model", "boredling"])
        _ = try mesh.address(0)
        #expect(try mesh.run(Self.question + way).field("model") == "\"boredling\"")
    }

    @Test func `with the names that there are, when there is none of that name`() throws {
        let mesh = try ProcessMesh(named: "names")
        try mesh.start(0)
        let address = try mesh.address(0)
        _ = try mesh.health(of: address) { $0.code == 0 }
        // It must not take the minute that it may wait.
        let run = try mesh.begin([
            "prompt", "Hi", "--model", "nosuch", "--wait", "60", "--swarm", mesh.swarm, "--peer",
            address.description, "--data", mesh.clientData,
        ]).finish(within: .seconds(30))
        #expect(run.code == 1)
        #expect(
            run.output.contains("Model 'nosuch' was not found") && run.output.contains("boredling"))
    }
}
