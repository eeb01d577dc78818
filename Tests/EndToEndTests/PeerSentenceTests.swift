import Glibc
import Networking
import Platform
import Primitives
import TestProcesses
import Testing

/// Checks that errors about unreachable peers name the cause and a remedy.
@Suite(.serialized, .built("bored"))
struct PeerSentenceTests {
    /// Runs both `prompt` and `health`, and checks that they print the same error.
    private func ask(_ mesh: ProcessMesh, _ arguments: [String]) throws -> String {
        let end = ["--wait", "1", "--data", mesh.clientData] + arguments
        let health = try mesh.run(["health"] + end)
        let prompt = try mesh.run(["prompt", "hi"] + end)
        #expect(health.code == 2 && prompt.code == 1)
        // The prompt may print a note about its model first.
        #expect(prompt.output.hasSuffix(health.output), "\(prompt.output)")
        return health.output
    }

    @Test func `a node of another swarm is not taken for nobody`() throws {
        let mesh = try ProcessMesh(named: "home")
        try mesh.start(0)
        let said = try ask(mesh, ["--peer", mesh.address(0).description, "--swarm", "other"])
        #expect(said.contains("No node of swarm 'other' responds at"), "\(said)")
    }

    @Test func `a host that nobody has is named`() throws {
        let mesh = try ProcessMesh(named: "name")
        let said = try ask(mesh, ["--peer", "livingrom.invalid:7777"])
        #expect(said.contains("'livingrom.invalid'"), "\(said)")
    }

    @Test func `of many silent addresses a few are named, and how many there are`() throws {
        let mesh = try ProcessMesh(named: "many")
        // All the addresses reach this socket, which never responds.
        let silent = try DatagramSocket(binding: PeerAddress(0, 0, 0, 0, port: 0))
        let port = silent.address.port
        let peers = (1...100).flatMap { ["--peer", "127.0.0.\($0):\(port)"] }
        let said = try ask(mesh, peers)
        #expect(said.contains("127.0.0.3:\(port) and 97 other addresses"), "\(said)")
        #expect(said.count < 300 && silent.address.port == port)
    }

    @Test func `an address to advertise is one that others can reach`() throws {
        let mesh = try ProcessMesh(named: "advertise")
        for wrong in ["nowhere", "0.0.0.0:7777", "203.0.113.7", "203.0.113.7:0"] {
            let run = try mesh.run(["node", "--data", mesh.data(0), "--advertise", wrong])
            #expect(run.code == 64 && run.output.contains("'\(wrong)'"), "\(run.output)")
        }
    }

    @Test func `a copied data folder is noticed by the node that has the copy`() throws {
        let mesh = try ProcessMesh(named: "copy")
        try mesh.start(0)
        let first = try mesh.address(0)
        let (key, place) = (mesh.data(0) + "/key", mesh.data(1))
        #expect(try TestProcess.shell("mkdir '\(place)' && cp -p '\(key)' '\(place)'").code == 0)
        let copy = try mesh.begin([
            "node", "--listen", "127.0.0.1:0", "--swarm", mesh.swarm, "--run", "always", "--data",
            mesh.data(1), "--peer", first.description,
        ])
        try copy.wait(for: "has the same key", within: .seconds(10))
        #expect(copy.output.contains("another node at \(first) has the same key"))
        copy.stop()
    }
}
