import Discovery
import Glibc
import Identity
import Platform
import Primitives
import Store
import TestProcesses
import Testing

/// Real nodes that were linked by an invite code, none of which has memory for a whole model.
@Suite(.built("bored")) struct CircleTests {
    let mesh: ProcessMesh
    let file: String
    let first: PeerAddress

    init() throws {
        mesh = try ProcessMesh(named: "circle")
        try mesh.start(0, ["--name", "desk", "--memory", "3M"])
        first = try mesh.address(0)
        // Six layers of about 0.75 MiB.
        file = try TinyModelFile(layerCount: 6, innerSize: 2_048).write(in: mesh)
        try startLaptop()
    }

    private func startLaptop() throws {
        var invitation = Invitation(swarm: .open(mesh.swarm), addresses: [first])
        invitation.circleSecret = DataDirectory.circleSecret(in: mesh.data(0))
        try mesh.start(1, ["--name", "laptop", "--memory", "3M", "--join", invitation.text])
        try mesh.waitForLayers(1)
    }

    private func run(on index: Int, _ words: String...) throws -> TestProcess.Outcome {
        try mesh.run(words + ["--data", mesh.data(index), "--swarm", mesh.swarm])
    }

    private func prompt(on index: Int, _ extra: String...) throws -> TestProcess.Outcome {
        let words = ["prompt", "hi", "--raw", "--model", "wide", "--json", "--seed", "1"]
        return try mesh.run(
            words + ["--max-tokens", "4", "--data", mesh.data(index), "--swarm", mesh.swarm] + extra
        )
    }

    @Test func `a model imported on one computer answers on the other, also after a restart`()
        throws
    {
        _ = try mesh.run(["model", "import", file, "--name", "wide", "--data", mesh.data(0)])
        let (answer, alone) = (try prompt(on: 1), try prompt(on: 0, "--alone"))
        #expect(answer.code == 0, "\(answer.output)")
        #expect(answer.field("ids") == alone.field("ids"))
        #expect(answer.output.contains("\"name\":\"desk\""))

        mesh.kill(1)
        try startLaptop()
        // A stranger can't make anyone load the model, so the laptop must have remembered it.
        let stranger = try mesh.prompt("hi", through: first, ["--raw", "--model", "wide"])
        #expect(stranger.code == 0, "\(stranger.output)")
        #expect(!(try mesh.health(of: first).output + stranger.output).contains("laptop"))
        #expect(try run(on: 0, "health").output.contains("laptop"))

        // Another swarm must not get the circle's models.
        mesh.kill(1)
        try mesh.start(1, swarm: mesh.swarm + "-elsewhere")
        let elsewhere = try mesh.health(of: mesh.address(1), swarm: mesh.swarm + "-elsewhere")
        #expect(elsewhere.output.contains("boredling") && !elsewhere.output.contains("wide"))
    }

    @Test func `load and unload act on both computers, and errors name the one that is away`()
        throws
    {
        _ = try mesh.run(["model", "import", file, "--name", "wide", "--data", mesh.data(0)])
        let load = try run(on: 1, "model", "load", "wide")
        #expect(load.code == 0 && load.output.contains("laptop layers"), "\(load.output)")
        #expect(try run(on: 0, "model", "unload", "wide").output.contains("unloaded wide"))
        #expect([0, 1].allSatisfy { mesh.log($0).contains("released  wide") })

        _ = try mesh.run(["pause", "--data", mesh.data(1)])
        let paused = try run(on: 0, "model", "load", "wide", "--wait", "2")
        #expect(paused.code == 1 && paused.output.contains("laptop is paused"), "\(paused.output)")
        let refused = try mesh.run(
            ["model", "unload", "wide", "--peer", first.description, "--swarm", mesh.swarm]
                + ["--data", mesh.clientData])
        #expect(refused.code == 1 && refused.output.contains("None of your computers responds"))
    }
}
