import Glibc
import Platform
import Primitives
import TestFigures
import TestProcesses
import Testing

/// Tests that users can tell which model responds, and that they all get the same one.
@Suite(.serialized, .built("bored")) struct DefaultModelTests {
    private let mesh: ProcessMesh
    init() throws { mesh = try ProcessMesh(named: "default") }

    @Test(.asRoot(if: InstalledService.canBeMade, "iproute2 util-linux"))
    func `a user outside the service's group gets the model that the node serves`() throws {
        let file = try TinyModelFile(layerCount: 1).write(in: mesh)
        let run = try InstalledService().run(
            #"""
            chmod 755 /var/lib/bored
            install -m 644 "\#(file)" /run/tiny.gguf
            service model import /run/tiny.gguf --name earlier > /dev/null
            service node --run always --model boredling 2> /run/log &
            for _ in $(seq 300); do
                grep -q " ready " /run/log && break
                sleep 0.1
            done
            ask() { as ann "$bored" prompt Hi --max-tokens 1 --json | grep -o '"model":"[a-z]*"'; }
            echo "running: $(ask | tail -1)"
            node=$(grep -o '"pid":[0-9]*' /var/lib/bored/node.json | cut -d : -f 2)
            kill -9 "$node" && wait
            echo "killed: $(as ann "$bored" invite 2>&1)"
            """#)
        #expect(run.output.contains(#"running: "model":"boredling""#), "\(run.output)")
        #expect(run.output.contains("killed: bored: No local node is running."), "\(run.output)")
    }

    @Test func `a chat names the default model before the first message`() throws {
        let (file, data) = (try TinyModelFile().write(in: mesh), ["--data", mesh.data(0)])
        try #require(try mesh.run(["model", "import", file, "--name", "mine"] + data).code == 0)
        try mesh.start(0, ["--model", "mine"])
        try mesh.waitForLayers(0)
        // With one seed in forty, the random model's first token would end the response.
        let chat = try TerminalProcess(
            mesh.program,
            ["chat", "--swarm", mesh.swarm, "--max-tokens", "1", "--seed", "7"] + data)
        #expect(try chat.wait(for: "> ").contains("(model: mine)"))
        chat.type("Hi\r")
        try chat.wait(for: "(response truncated")
        #expect(chat.output.ranges(of: "(model: ").count == 1, "\(chat.output)")
    }

    @Test(.slow) func `an idle server still defaults to the mesh's only model`() throws {
        let (file, data) = (try TinyModelFile().write(in: mesh), ["--data", mesh.data(0)])
        try #require(try mesh.run(["model", "import", file, "--name", "mine"] + data).code == 0)
        try mesh.start(0, ["--model", "mine"])
        try mesh.waitForLayers(0)
        let (server, address) = try mesh.serve(
            ["--peer", try mesh.address(0).description, "--swarm", mesh.swarm]
                + ["--data", mesh.clientData])
        defer { server.kill() }
        // The node's state expires at the server during this time.
        sleep(20)
        let reply = try HTTPExchange(
            "POST", "/v1/completions", at: address, body: #"{"prompt":"Hi","max_tokens":1}"#)
        #expect(reply.body.contains(#""model":"mine""#), "\(reply.body)")
    }

    @Test func `a chat names a model that the mesh decides with the first response`() throws {
        try mesh.start(0)
        try mesh.waitForLayers(0)
        let way = ["--peer", try mesh.address(0).description, "--swarm", mesh.swarm]
        let chat = try TerminalProcess(
            mesh.program, ["chat", "--data", mesh.clientData, "--max-tokens", "1"] + way)
        #expect(try !chat.wait(for: "> ").contains("(model: "))
        chat.type("Hi\r")
        try chat.wait(for: "(model: boredling)")
    }
}
