import Foundation
import Primitives
import TestProcesses
import Testing

/// Tests `bored health --swarm-wide` against real processes.
@Suite(.serialized, .built("bored")) struct SwarmHealthTests {
    @Test func `a small swarm is counted, and the layers at risk are named`() throws {
        let mesh = try ProcessMesh(named: "census")
        try mesh.start(0, ["--layers", "2"])
        let first = try mesh.address(0)
        for index in 1..<5 { try mesh.start(index, peer: first, ["--layers", "2"]) }
        let ready = try mesh.health(of: first) { $0.code == 0 && $0.field("nodeCount") == "5" }
        #expect(ready.code == 0, "\(ready.output)")
        let question = [
            "health", "--swarm-wide", "--peer", first.description, "--swarm", mesh.swarm, "--data",
            mesh.clientData,
        ]
        let answer = try mesh.run(question + ["--json"])
        #expect(answer.code == 0 && answer.field("counted") == "true", "\(answer.output)")
        // The first figure is the number of nodes.
        #expect(answer.field("value") == "5.000" && answer.field("low") == "5.000")
        #expect(answer.field("notSearched") == "0" && answer.field("0") == "0")
        let text = try mesh.run(question)
        #expect(text.output.hasPrefix("Counted all reachable nodes"))
        #expect(text.output.contains(": 5 nodes."), "\(text.output)")
        #expect(text.output.split(separator: "\n").allSatisfy { $0.count <= 80 }, "\(text.output)")
        let watched = try mesh.run(question + ["--watch"])
        #expect(watched.code == 64 && watched.output.contains("--watch"), "\(watched.output)")
    }

    @Test func `the page shows names as text, no addresses, and an outage`() throws {
        let mesh = try ProcessMesh(named: "page")
        let (name, site) = ("<b>&lt", mesh.clientData + "/site")
        let model = try TinyModelFile().write(in: mesh)
        _ = try mesh.run(["model", "import", model, "--name", name, "--data", mesh.data(0)])
        try mesh.start(0, ["--model", name])
        try mesh.waitForLayers(0)
        let command = [
            "health", "--html", site, "--peer", try mesh.address(0).description, "--swarm",
            mesh.swarm, "--data", mesh.clientData,
        ]
        func read(_ file: String = "index.html") throws -> String {
            try String(contentsOfFile: "\(site)/\(file)", encoding: .utf8)
        }
        #expect(try mesh.run(command).code == 0)
        let (page, json) = (try read(), try read("health.json"))
        #expect(page.contains("<td>&lt;b>&amp;lt</td>") && page.contains("no missing"), "\(page)")
        #expect(json.contains(#""responded":true"#) && !(page + json).contains("127.0.0.1"))
        mesh.kill(0)
        #expect(try mesh.run(command + ["--wait", "1"]).code == 2)
        #expect(try read().contains("did not respond"))
        try Data("my home page".utf8).write(to: URL(filePath: site + "/index.html"))
        #expect(try mesh.run(command).code == 1 && read() == "my home page")
    }

    @Test func `where nobody answers the command says so`() throws {
        let mesh = try ProcessMesh(named: "nobody")
        let run = try mesh.run([
            "health", "--swarm-wide", "--peer", try PeerAddress.deserted().description, "--wait",
            "1", "--data", mesh.clientData,
        ])
        #expect(run.code == 2 && run.output.contains("No response from"), "\(run.output)")
    }
}
