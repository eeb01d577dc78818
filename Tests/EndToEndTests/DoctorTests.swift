import Glibc
import Platform
import Primitives
import Store
import TestProcesses
import Testing

/// Tests `bored doctor` as a real process.
@Suite(.serialized, .built("bored")) struct DoctorTests {
    private let mesh: ProcessMesh
    init() throws { mesh = try ProcessMesh(named: "secret-swarm") }

    private func look(_ extra: String...) throws -> TestProcess.Outcome {
        try mesh.run(["doctor", "--data", mesh.data(0)] + extra)
    }

    @Test func `failed starts do not make the clock look slow`() throws {
        try mesh.start(1)
        let taken = ["--listen", try mesh.address(1).description, "--data", mesh.data(0)]
        for _ in 0..<5 {
            let run = try mesh.run(["node", "--no-local-discovery", "--no-port-mapping"] + taken)
            #expect(run.code == 1, "\(run.output)")
        }
        let wall = (SystemClock.wallSeconds() + 1) * 1_000
        let next = try DataDirectory(mesh.data(0)).firstSequence(wallMilliseconds: wall)
        #expect(next < wall + 60_000)
    }

    @Test func `a healthy node has nothing in its way, and the words tell nothing of its owner`()
        throws
    {
        try mesh.start(0)
        let address = try mesh.address(0)
        let healthy = try mesh.health(of: address) { $0.code == 0 }
        #expect(healthy.code == 0, "\(healthy.output)")
        let id = try #require(try DataDirectory(mesh.data(0)).runningNode()?.id)
        for run in [try look(), try look("--json")] {
            #expect(run.code == 0, "\(run.output)")
            #expect(run.output.contains("Readable, writable and lockable"))
            for secret in [
                mesh.data(0), "/tmp", mesh.swarm, id.short, address.host, String(address.port),
            ] {
                #expect(!run.output.contains(secret), "\(secret)")
            }
        }
        try mesh.start(1, peer: address)
        let other = try mesh.health(of: address) { $0.field("nodeCount") == "2" }
        #expect(other.field("nodeCount") == "2")
        #expect(try look().output.contains("1 of 1 reachable"))
    }

    @Test func `a node that waits for its owner is no fault, also to somebody who can't ask it`()
        throws
    {
        try mesh.start(1, ["--run", "never"])
        let address = try mesh.address(1)
        _ = try mesh.health(of: address) { $0.output.contains("boredling") }
        let run = try look("--peer", address.description, "--swarm", mesh.swarm)
        #expect(
            run.code == 0 && run.output.contains("layers that no idle node holds"), "\(run.output)")
    }

    @Test func `a computer that only asks has nothing in its way, and learns how to lend itself`()
        throws
    {
        let run = try look("--run", "never")
        #expect(
            run.code == 0 && run.output.contains("start a node with bored node."), "\(run.output)")
        #expect(run.output.contains("No problems found."), "\(run.output)")
    }

    @Test func `a node that keeps to its owner now is as it should be`() throws {
        let hour = (WallTime.now().minuteOfDay / 60 + 12) % 24
        try mesh.start(0, ["--run", "auto", "--hours", "\(hour):00-\((hour + 1) % 24):00"])
        _ = try mesh.health(of: try mesh.address(0)) {
            $0.field("presence") == "\"outside hours\""
        }
        let run = try look()
        #expect(run.code == 0, "\(run.output)")
        #expect(run.output.contains("The node is serving only you: outside hours."))
    }

    @Test func `nobody where --peer says is in the way`() throws {
        let run = try look("--peer", "127.0.0.1:9", "--wait", "0.2")
        #expect(run.code == 2 && run.output.contains("No response from the --peer addresses."))
    }

    @Test func `a key that others can read and a slow clock are found`() throws {
        let directory = try DataDirectory(mesh.data(0))
        _ = try directory.keys()
        #expect(unsafe chmod(mesh.data(0) + "/key", 0o644) == 0)
        let later = (SystemClock.wallSeconds() + 7_200) * 1_000
        try directory.noteSequence(later, wallMilliseconds: later)
        let run = try look("--run", "always")
        #expect(run.output.contains("Run chmod 600"), "\(run.output)")
        #expect(run.output.contains("At least 12"), "\(run.output)")
        #expect(run.output.contains("2 problems found."))
    }

    @Test func `a carriage return at the end of a variable is taken off, and its name is told`()
        throws
    {
        let run = try TestProcess.run(
            "/usr/bin/env", ["BORED_RUN=always\r", mesh.program, "doctor", "--data", mesh.data(0)])
        #expect(run.code == 0 && run.output.contains(" BORED_RUN."), "\(run.output)")
    }
}
