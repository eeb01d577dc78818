import Primitives
import TestProcesses
import Testing

/// Compares the output on a real terminal with the output to a file.
@Suite(.serialized, .built("bored")) struct TerminalColourTests {
    private let program: String
    init() throws { program = try BuiltProgram("bored").path }

    @Test func `errors have a colour on a terminal, and none where people want none`() throws {
        let asked = ["no-such-command"]
        let coloured = try TerminalProcess("NO_COLOR=", [program] + asked)
        #expect(coloured.finish() == 64)
        #expect(coloured.output.hasPrefix("\u{1B}[1;31mbored:\u{1B}[0m Unknown command"))
        for setting in ["NO_COLOR=1", "TERM=dumb"] {
            let plain = try TerminalProcess(setting, [program] + asked)
            #expect(plain.finish() == 64)
            #expect(plain.output.hasPrefix("bored: Unknown command"), "\(setting)")
        }
        #expect(try BuiltProgram("bored").run(asked).output.hasPrefix("bored: Unknown command"))
    }

    @Test func `help and tables fit a terminal, and have whole words`() throws {
        let mesh = try ProcessMesh(named: "narrow")
        try mesh.start(0, ["--region", "berlin"])
        let health = [
            "health", "--peer", try mesh.address(0).description, "--swarm", mesh.swarm, "--data",
            mesh.clientData,
        ]
        _ = try mesh.health(of: try mesh.address(0)) { $0.code == 0 }
        for width: UInt16 in [80, 60] {
            for arguments in [health, ["--help"], ["prompt", "--help"], ["help", "batch"]] {
                let terminal = try TerminalProcess(program, arguments, columns: width)
                #expect(terminal.finish() == 0, "\(terminal.output)")
                let lines = terminal.output.replacing(/\e\[[0-9;]*m/, with: "").split(
                    separator: "\r\n")
                #expect(lines.count > 3 && lines.allSatisfy { $0.count <= width }, "\(lines)")
            }
        }
        // In a file each node has one line, however long.
        let table = try mesh.run(health).output
        #expect(table.contains("nodes seen: 1, idle: 1\n"), "\(table)")
        #expect(table.split(separator: "\n").count { $0.contains("berlin") } == 1)
    }
}
