import Primitives
import TestProcesses
import Testing

/// Tests that `bored health` shows the version of each node.
@Suite(.built("bored", isQuick: true)) struct NodeVersionTests {
    @Test func `health shows the version that a node's program prints`() throws {
        let mesh = try ProcessMesh(named: "node-version")
        try mesh.start(0)
        let peer = try mesh.address(0)
        try mesh.start(1, peer: peer)
        // Either `bored 0.1.0` or `bored 0.1.0 (COMMIT)`.
        let line = try mesh.run(["--version"]).output.prefix { $0 != "\n" }
        let words = line.split { " ()".contains($0) }
        let commit = words.dropFirst(2).first.map {
            "+\($0.prefix(7))\($0.hasSuffix("-dirty") ? "-dirty" : "")"
        }
        let version = words[1] + (commit ?? "")
        let json = try mesh.health(of: peer) { $0.field("nodeCount") == "2" }
        #expect(json.output.ranges(of: "\"version\":\"\(version)\"").count == 2, "\(json.output)")
        let table = try mesh.run([
            "health", "--peer", peer.description, "--swarm", mesh.swarm, "--data", mesh.clientData,
        ])
        #expect(table.output.contains("version \(version): all nodes\n"), "\(table.output)")
    }
}
