import TestProcesses
import Testing

/// Checks that `bored demo` runs real processes and makes a real comparison.
@Suite(.built("bored", isQuick: true)) struct DemoTests {
    @Test func `every node has loaded its layers when the demo shows them`() throws {
        // The first node covers the model by itself, long before the last has chosen its layers.
        let run = try BuiltProgram("bored").run(["demo", "--nodes", "6", "--layers", "6"])
        let rows = run.output.split(separator: "\n").filter { $0.contains(" idle ") }
        #expect(run.code == 0 && rows.count == 6, "\(run.output)")
        #expect(rows.allSatisfy { $0.contains(" 0-5 ") && !$0.contains("loading") }, "\(rows)")
    }

    @Test func `texts go on while owners drive away, and are those of one machine alone`() throws {
        let program = try BuiltProgram("bored")
        let run = try program.run([
            "demo", "--commute", "--json", "--texts", "2", "--pace", "20", "--seed", "3",
        ])
        #expect(run.code == 0, "\(run.output)")
        #expect(run.output.contains("\"equal\":true"))
        // The first `bored pause` comes within the first second of a response.
        #expect(run.output.contains("\"how\":\"bored pause\""))
    }
}
