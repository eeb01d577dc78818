import Glibc
import Platform
import Primitives
import TestProcesses
import Testing

/// Tests what `bored health`, `doctor` and `counters` tell the owner of a single computer.
@Suite(.serialized, .built("bored")) struct OwnerReportTests {
    private let mesh: ProcessMesh
    private let data: [String]

    init() throws {
        mesh = try ProcessMesh(named: "report")
        data = ["--data", mesh.data(0)]
    }

    @Test func `a paused computer that answers its owner does not look broken`() throws {
        try mesh.start(0)
        try mesh.waitForLayers(0)
        let peer = try mesh.address(0)
        #expect(try mesh.run(["health", "--here"] + data).output.contains("6 layers: complete"))
        try #require(try mesh.run(["pause"] + data).code == 0)
        #expect(try mesh.health(of: peer) { $0.code == 1 }.field("complete") == "false")
        for way in [["--here"], ["--swarm", mesh.swarm]] {
            let run = try mesh.run(["health"] + way + data)
            #expect(run.code == 1 && !run.output.contains("MISSING"), "\(run.output)")
            #expect(run.output.contains("6 layers: answered by this computer;"), "\(run.output)")
        }
        let doctor = try mesh.run(["doctor"] + data)
        #expect(doctor.code == 0 && !doctor.output.contains("--memory"), "\(doctor.output)")
        #expect(doctor.output.contains("1 of 1 answered by this computer"), "\(doctor.output)")
        // Prompts with --peer do not fall back to this computer.
        let other = try mesh.run(
            ["health", "--peer", peer.description, "--swarm", mesh.swarm] + data)
        #expect(other.output.contains("MISSING layers 0-5"), "\(other.output)")
    }

    @Test func `the doctor's lines fit a narrow terminal`() throws {
        let doctor = try TerminalProcess(
            mesh.program, ["doctor", "--run", "always"] + data, columns: 50)
        _ = doctor.finish()
        let lines = doctor.output.split(separator: "\r\n")
        #expect(lines.count > 5 && lines.allSatisfy { $0.count <= 50 }, "\(lines)")
    }

    @Test func `counters begin with the owner's figures, and list the rest on request`() throws {
        try mesh.start(0)
        try #require(try mesh.prompt("Hi", through: try mesh.address(0)).code == 0)
        var output = ""
        // The figures come from two threads, and appear at different times.
        try eventually(showing: output) {
            let terminal = try TerminalProcess(
                mesh.program, ["counters", "--watts", "60", "--price", "0.3"] + data)
            _ = terminal.finish()
            output = terminal.output.replacing("\r\n", with: "\n")
            return output.split(separator: "\n").count >= 7
        }
        let rows = output.split(separator: "\n").map { $0.split(separator: "  ") }
        #expect(
            rows.prefix(6).map { $0[0] } == [
                "requests helped with", "tokens computed", "time at work", "traffic", "energy",
                "cost",
            ], "\(output)")
        #expect(output.hasPrefix("requests helped with  1\n") && rows.count == 7, "\(output)")
        #expect(!output.contains(" 0\n") && !output.contains(" 0 B "), "\(output)")
        let all = try mesh.run(["counters", "--all"] + data).output
        #expect(all.hasPrefix("requests helped with") && all.contains("droppedCrossing"))
    }
}
