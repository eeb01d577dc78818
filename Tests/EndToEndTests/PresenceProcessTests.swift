import Glibc
import Platform
import Primitives
import Runtime
import Store
import TestProcesses
import Testing

/// Whether commands can be run as other users.
private let canSwitchUsers = unsafe geteuid() == 0 && access("/usr/bin/setpriv", X_OK) == 0

/// Tests real nodes as their owners return and leave. `Scripts/measure/test-reclaim.py` measures
/// the cost.
@Suite(.serialized, .built("bored")) struct PresenceProcessTests {
    @Test func `a paused node gives its layers back, says why, and takes them again`() throws {
        let mesh = try ProcessMesh(named: "pause")
        try mesh.start(0)
        let address = try mesh.address(0)
        let whole = try mesh.health(of: address) { $0.code == 0 && $0.field("idleCount") == "1" }
        #expect(whole.code == 0, "\(whole.output)")
        let paused = try mesh.run(["pause", "--for", "1h", "--data", mesh.data(0)])
        #expect(paused.output == "paused for 1 h\n")
        let gone = try mesh.health(of: address) { $0.field("presence") == "\"paused\"" }
        #expect(gone.code == 1 && gone.field("holdings") == "[]", "\(gone.output)")
        let told = try mesh.run(["presence", "--explain", "--data", mesh.data(0)])
        #expect(told.code == 1 && told.output.hasPrefix("the node is paused"))
        #expect(told.output.contains("paused: Run bored resume, or wait another "))
        // With no other node, the prompt fails and gives the reason.
        let silent = try mesh.run([
            "prompt", "Hello!", "--peer", address.description, "--swarm", mesh.swarm, "--wait",
            "0.2", "--data", mesh.clientData,
        ])
        #expect(silent.code == 1, "\(silent.output)")
        #expect(try mesh.run(["resume", "--data", mesh.data(0)]).output == "resumed\n")
        let back = try mesh.health(of: address) { $0.code == 0 && $0.field("idleCount") == "1" }
        #expect(back.code == 0, "\(back.output)")
    }

    @Test(.asRoot(if: canSwitchUsers, "util-linux"))
    func `members of a group pause the node of another user, and nobody else does`() throws {
        let mesh = try ProcessMesh(named: "group")
        let folder = mesh.data(0)
        // The strings outlive the calls. Group 1 is `daemon`, and user 65534 is `nobody`.
        unsafe mkdir(folder, 0o750)
        unsafe chown(folder, 0, 1)
        unsafe chmod(folder + "/..", 0o711)
        try mesh.start(0, ["--group", "daemon"])
        _ = try mesh.address(0)
        // Other users may have no access to the checkout.
        let program = mesh.data(1) + ".bored"
        let copy = ["install", "-m", "755", mesh.program, program]
        try #require(try TestProcess.run("/usr/bin/env", copy).code == 0)
        func run(_ command: [String], group: String) throws -> TestProcess.Outcome {
            let user = ["--reuid", "65534", "--regid", "65534", "--groups", group]
            return try TestProcess.run(
                "/usr/bin/setpriv", user + [program] + command + ["--data", folder])
        }
        let stranger = try run(["pause"], group: "65534")
        #expect(stranger.code == 1 && stranger.output.contains("Permission denied"))
        #expect(stranger.output.contains("adduser nobody daemon"), "\(stranger.output)")
        #expect(try run(["pause", "--for", "1h"], group: "1").output == "paused for 1 h\n")
        #expect(try run(["presence"], group: "1").output.hasPrefix("the node is paused"))
        #expect(try run(["resume"], group: "1").output == "resumed\n")
        #expect(try mesh.run(["presence", "--data", folder]).code == 0)
    }

    private func write(_ text: String, to path: String) {
        let file = unsafe fopen(path, "w")
        unsafe fputs(text, file)
        unsafe fclose(file)
    }

    @Test func `a car that drives away takes its node out, and a parked one brings it back`() throws
    {
        let mesh = try ProcessMesh(named: "drive")
        // A signals file as a broker would write it, reloaded when it changes.
        let signals = mesh.data(9)
        write("Vehicle.IsMoving false\n", to: signals)
        try mesh.start(0, ["--run", "auto", "--foreign-load", "off", "--signals", signals])
        let address = try mesh.address(0)
        let parked = try mesh.health(of: address) { $0.code == 0 && $0.field("idleCount") == "1" }
        #expect(parked.code == 0, "\(parked.output)")
        write(#"{"path": "Vehicle.IsMoving", "value": true}"# + "\n", to: signals)
        let gone = try mesh.health(of: address) { $0.field("presence") == "\"vehicle moving\"" }
        #expect(gone.field("presence") == "\"vehicle moving\"", "\(gone.output)")
    }

    @Test func `a text goes on unchanged when an owner pauses a stage of its chain`() throws {
        let mesh = try ProcessMesh(named: "reclaim")
        try mesh.start(0, ["--layers", "2"])
        let first = try mesh.address(0)
        for index in 1..<6 { try mesh.start(index, peer: first, ["--layers", "2"]) }
        let covered = try mesh.health(of: first) { $0.field("atRisk") == "[]" }
        #expect(covered.field("atRisk") == "[]", "\(covered.output)")
        let asked = [
            "prompt", "Once upon a time", "--json", "--data", mesh.clientData, "--raw",
            "--stats", "--seed", "3", "--max-tokens", "150", "--temperature", "1",
        ]
        let alone = try mesh.run(asked + ["--alone"])
        let prompt = try mesh.hold(
            asked + ["--peer", first.description, "--swarm", mesh.swarm, "--wait", "30"],
            afterTokenCount: 1)
        let stages = try prompt.chain.map { try DataDirectory(mesh.data(mesh.index(of: $0))) }
        try #require(!stages.isEmpty, "\(prompt.process.output)")
        // Every stage of the first chain in quick succession, the later ones with steps in flight.
        for directory in stages {
            try directory.pause(until: nil)
            #expect(directory.nudge())
            try prompt.release()
            usleep(20_000)
        }
        let together = prompt.process.finish()
        #expect(alone.code == 0 && together.code == 0, "\(together.output)")
        let expected = try #require(alone.field("ids"))
        #expect(together.field("ids") == expected, "\(mesh.logs)")
    }
}
