import TestProcesses
import Testing

/// Tests when `bored counters` lists the modules' counters after its summary.
@Suite(.built("bored")) struct CounterListingTests {
    @Test func `a script gets the counters that are not zero, and a terminal none`() throws {
        let mesh = try ProcessMesh(named: "listing")
        try mesh.start(0)
        try #require(try mesh.prompt("Hi", through: try mesh.address(0)).code == 0)
        let command = ["counters", "--data", mesh.data(0)]
        // The node publishes its counters at intervals.
        var output = ""
        try eventually(showing: output) {
            output = try mesh.run(command).output
            return output.contains("rowsRun")
        }
        let rows = output.split(separator: "\n").map { $0.split(separator: " ") }
        let listing = rows.drop { $0 != ["module", "counter", "count"] }.dropFirst()
        #expect(output.hasPrefix("requests helped with"), "\(output)")
        #expect(listing.contains { $0.starts(with: ["engine", "rowsRun"]) }, "\(output)")
        #expect(listing.allSatisfy { $0.count == 3 && Int($0[2]) ?? 0 > 0 }, "\(output)")

        let terminal = try TerminalProcess(mesh.program, command)
        #expect(terminal.finish() == 0)
        #expect(terminal.output.hasPrefix("requests helped with"), "\(terminal.output)")
        #expect(!terminal.output.contains("rowsRun"), "\(terminal.output)")
    }
}
