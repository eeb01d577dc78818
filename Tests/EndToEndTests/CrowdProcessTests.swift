import Primitives
import TestProcesses
import Testing

/// Tests nodes with unusually many and unusually long prompts.
@Suite(.serialized, .built("bored")) struct CrowdProcessTests {
    @Test func `thirty prompts at once each get the answer that one alone gets`() throws {
        let mesh = try ProcessMesh(named: "crowd")
        try mesh.start(0, ["--layers", "3"])
        let first = try mesh.address(0)
        try mesh.start(1, peer: first, ["--layers", "3"])
        let two = try mesh.health(of: first) { $0.code == 0 && $0.field("nodeCount") == "2" }
        #expect(two.code == 0, "\(two.output)")
        let wishes = ["--seed", "4"]
        let expected = try mesh.prompt("Hello!", wishes).field("ids")
        let running = try (0..<30).map { _ in
            try mesh.begin(
                [
                    "prompt", "Hello!", "--json", "--data", mesh.clientData, "--max-tokens", "40",
                    "--peer", first.description, "--swarm", mesh.swarm, "--wait", "60",
                ] + wishes)
        }
        for run in running.map({ $0.finish() }) {
            #expect(run.code == 0 && run.field("ids") == expected, "\(run.output)")
        }
    }

    @Test func `an idle node answers what fits, whatever the answer may take at most`() throws {
        let mesh = try ProcessMesh(named: "small")
        // Room for about 300 tokens.
        try mesh.start(0, ["--cache", "1M"])
        let node = try mesh.address(0)
        let whole = try mesh.health(of: node) { $0.code == 0 }
        #expect(whole.code == 0, "\(whole.output)")
        let wishes = [
            "prompt", "Hello!", "--json", "--data", mesh.clientData, "--seed", "2",
            "--max-tokens", "2000",
        ]
        let way = ["--peer", node.description, "--swarm", mesh.swarm, "--wait", "30"]
        let answer = try mesh.run(wishes + way)
        #expect(answer.code == 0, "\(answer.output)")
        #expect(answer.field("ids") == (try mesh.run(wishes + ["--alone"])).field("ids"))
    }
}
