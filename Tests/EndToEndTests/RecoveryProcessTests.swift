import Glibc
import Platform
import Primitives
import Store
import TestProcesses
import Testing

/// Kills real stages mid-response to test failover. `Scripts/measure/test-recovery.py` does so at
/// length.
@Suite(.serialized, .built("bored", isQuick: true)) struct RecoveryProcessTests {
    @Test func `a text goes on unchanged when a stage of its chain is killed`() throws {
        let mesh = try ProcessMesh(named: "recovery")
        try mesh.start(0, ["--layers", "2"])
        let first = try mesh.address(0)
        for index in 1..<6 { try mesh.start(index, peer: first, ["--layers", "2"]) }
        let covered = try mesh.health(of: first) { $0.field("atRisk") == "[]" }
        #expect(covered.field("atRisk") == "[]", "\(covered.output)")
        // Each response loses one of the two holders of a different third of the model.
        for stage in 0..<3 {
            let text = "Once upon a time \(stage)"
            let asked = [
                "prompt", text, "--json", "--data", mesh.clientData, "--raw", "--stats",
                "--seed", "\(stage)", "--max-tokens", "150", "--temperature", "1",
            ]
            let alone = try mesh.run(asked + ["--alone"])
            let peer = try #require((0..<6).first { mesh.processID($0) != nil })
            let address = try mesh.address(peer).description
            let prompt = try mesh.hold(
                asked + ["--peer", address, "--swarm", mesh.swarm, "--wait", "30"],
                afterTokenCount: 5 + 10 * stage)
            try #require(prompt.chain.count == 3, "\(prompt.process.output)")
            mesh.kill(try mesh.index(of: prompt.chain[stage]))
            let together = try prompt.finish()
            #expect(alone.code == 0 && together.code == 0, "\(together.output)")
            #expect(alone.field("ids") != nil && alone.field("ids") == together.field("ids"))
            #expect(together.field("mended").flatMap { Int($0) } ?? 0 >= 1, "\(together.output)")
        }
    }
}
