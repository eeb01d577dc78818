import Foundation
import Platform
import Primitives
import TestProcesses
import Testing

/// Tests that `--run always` keeps the limits that the owner set.
@Suite(.built("bored")) struct ExplicitLimitTests {
    @Test func `a limit that was set applies with run always, and a default does not`() throws {
        let mesh = try ProcessMesh(named: "explicit")
        let run = try mesh.run([
            "presence", "--explain", "--data", mesh.clientData, "--run", "always", "--daily-data",
            "1G", "--hours", "0-0", "--foreign-load", "100",
        ])
        func isOff(_ reason: String) throws -> Bool {
            let lines = run.output.split(separator: "\n").drop { !$0.hasPrefix("reason") }
            return try #require(lines.first { $0.hasPrefix(reason) }, "\(run.output)")
                .contains(" off ")
        }
        for reason in ["data budget spent", "outside hours", "foreign load"] {
            #expect(try !isOff(reason), "\(run.output)")
        }
        #expect(try isOff("too warm") && isOff("battery low"), "\(run.output)")
    }

    @Test func `a node that always runs stops at its daily data limit`() throws {
        let mesh = try ProcessMesh(named: "daily")
        try mesh.start(0, ["--daily-data", "1K"])
        try mesh.waitForLayers(0)
        _ = try mesh.prompt("Hi", through: try mesh.address(0), ["--wait", "1"])
        try mesh.wait(for: "data budget", in: 0)
    }
}
