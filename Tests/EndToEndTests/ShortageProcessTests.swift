import Glibc
import Platform
import Primitives
import TestProcesses
import Testing

/// Tests, on real processes, a model that is too large for the nodes that serve it.
@Suite(.serialized, .built("bored")) struct ShortageProcessTests {
    @Test func `a prompt says how much memory is missing, and is answered once a node lends it`()
        throws
    {
        let mesh = try ProcessMesh(named: "shortage")
        // Each node has room for two of the six layers.
        let small = ["--memory", "1M"]
        try mesh.start(0, small)
        let first = try mesh.address(0)
        try mesh.start(1, peer: first, small)
        _ = try mesh.health(of: first) { run in
            run.output.split(separator: "\"memoryUsedMebibytes\":1").count == 3
        }
        let prompt = try mesh.begin([
            "prompt", "Who are you?", "--peer", first.description, "--swarm", mesh.swarm,
            "--data", mesh.clientData, "--max-tokens", "5", "--wait", "60",
        ])
        let sentence = "for the 2 nodes that serve it: waiting for more memory"
        try prompt.wait(for: sentence)
        try mesh.start(2, peer: first, small)
        let run = prompt.finish()
        #expect(run.code == 0, "\(run.output)")
    }
}
