import TestProcesses
import Testing

@Suite(.built("bored")) struct HelpTopicTests {
    private func help(_ words: String...) throws -> String {
        try TestProcess.run(try BuiltProgram("bored").path, ["help"] + words).output
    }

    private func names(in text: String) -> [String] {
        text.split(separator: "\n").compactMap {
            $0.firstMatch(of: #/^  (\S+(?: \S+)?)  /#).map { String($0.1) }
        }
    }

    @Test func `the help fits a screen, and its topics have every command that is not replaced`()
        throws
    {
        let front = try help()
        #expect(front.count { $0 == "\n" } < 24)
        var listed = Set(names(in: front).prefix(11))
        for topic in names(in: front).dropFirst(11).dropLast() {
            listed.formUnion(names(in: try help(topic)))
        }
        #expect(
            Set(names(in: try help("all"))).symmetricDifference(listed).sorted()
                == ["fleet accept", "fleet join", "fleet leave", "model get", "model unload"])
    }

    @Test func `a terminal gets the common options first, and all of them on request`() throws {
        let program = try BuiltProgram("bored").path
        let brief = try TerminalProcess(program, ["run", "--help"])
        let full = try TerminalProcess(program, ["help", "run"])
        #expect(brief.finish() == 0 && full.finish() == 0)
        #expect(brief.output.split(separator: "\r\n").count < 32, "\(brief.output)")
        #expect(brief.output.contains("the model's, or else 0.7"), "\(brief.output)")
        #expect(full.output.contains("--top-p P") && !full.output.contains("BORED_"))
    }

    @Test(arguments: [
        ("serve --port 8080", "--listen ADDR:PORT?"), ("run -m qwen", "--model NAME?"),
        ("run llama3 Hello --no-local-discovery", "run: bored pull llama3"),
        ("revoke laptop", "not in a fleet"), ("fleet list", "not in a fleet"),
        ("search qwen", "bored pull NAME"), ("help troubleshooting", "bored doctor"),
        ("logs -f", "--follow?"), ("logs", "docker compose logs"),
    ])
    func `a guess gets a useful hint`(words: String, hint: String) throws {
        let mesh = try ProcessMesh(named: "hints")
        let run = try TestProcess.shell(
            "BORED_DATA=\"$1\" \"$0\" \(words) < /dev/null", [mesh.program, mesh.clientData])
        #expect(run.output.contains(hint), "\(run.output)")
    }

    @Test(arguments: ["prompt", "node"])
    func `long lists of options come in groups`(command: String) throws {
        let counts = try help(command).split(separator: "\n\n").map {
            $0.ranges(of: "\n  --").count
        }
        #expect(counts.reduce(0, +) > 40 && counts.allSatisfy { $0 <= 15 })
    }
}
