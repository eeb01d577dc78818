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

    @Test(arguments: ["prompt", "node"])
    func `long lists of options come in groups`(command: String) throws {
        let counts = try help(command).split(separator: "\n\n").map {
            $0.ranges(of: "\n  --").count
        }
        #expect(counts.reduce(0, +) > 40 && counts.allSatisfy { $0 <= 15 })
    }
}
