import TestProcesses
import Testing

/// Checks that `bored demo` runs real processes and makes a real comparison.
@Suite(.built("bored", isQuick: true)) struct DemoTests {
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
