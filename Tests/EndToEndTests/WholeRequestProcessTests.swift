import Platform
import Primitives
import Store
import TestProcesses
import Testing

/// Real nodes that each hold all of the built-in model.
@Suite(.serialized, .built("bored", isQuick: true)) struct WholeRequestProcessTests {
    private static let asked = [
        "--raw", "--stats", "--seed", "3", "--temperature", "1", "--repetition-penalty", "1.2",
    ]

    /// The tokens that a node has sampled for its clients.
    private func generatedCount(on index: Int, of mesh: ProcessMesh) throws -> Int {
        let status = try mesh.run(["counters", "--json", "--data", mesh.data(index)])
        return try #require(status.field("tokensGenerated").flatMap { Int($0) }, "\(status.output)")
    }

    @Test func `a response goes on unchanged when the node that generates it is killed`() throws {
        let mesh = try ProcessMesh(named: "whole")
        try mesh.start(0)
        let first = try mesh.address(0)
        try mesh.start(1, peer: first)
        _ = try mesh.health(of: first) { $0.field("atRisk") == "[]" }
        let words = ["prompt", "Once", "--json", "--data", mesh.clientData, "--max-tokens", "90"]
        let alone = try mesh.run(words + Self.asked + ["--alone"])
        let prompt = try mesh.hold(
            words + Self.asked + ["--peer", first.description, "--swarm", mesh.swarm],
            afterTokenCount: 20)
        let killed = try mesh.index(of: try #require(prompt.chain.first))
        try eventually { try generatedCount(on: killed, of: mesh) == 20 }
        mesh.kill(killed)
        let together = try prompt.finish()
        #expect(alone.field("ids") != nil && alone.field("ids") == together.field("ids"))
        try eventually { try generatedCount(on: 1 - killed, of: mesh) > 0 }
    }

    @Test func `a node that may be checked gets activations, as does one whose logits are needed`()
        throws
    {
        let mesh = try ProcessMesh(named: "whole-or-not")
        try mesh.start(0)
        try mesh.waitForLayers(0)
        let peer = try mesh.address(0)
        for options in [["--check", "spot"], ["--logprobs", "2"], ["--pace", "1"]] {
            let run = try mesh.prompt("Once", through: peer, Self.asked + options)
            #expect(run.field("ids") != nil, "\(run.output)")
            #expect(
                run.field("ids") == (try mesh.prompt("Once", Self.asked + options)).field("ids"))
        }
        let stopped = Self.asked + ["--stop", "e "]
        let run = try mesh.prompt("Once", through: peer, stopped)
        #expect(run.field("text") == (try mesh.prompt("Once", stopped)).field("text"))
        let count = try eventually { () -> Int? in
            let count = try generatedCount(on: 0, of: mesh)
            return count > 0 ? count : nil
        }
        #expect(count <= 40)
    }
}
