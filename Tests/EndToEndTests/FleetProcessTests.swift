import Foundation
import Identity
import Platform
import Primitives
import Store
import TestProcesses
import Testing

/// Tests revocation, expiry warnings and leaving a fleet through the CLI.
@Suite(.serialized, .built("bored")) struct FleetProcessTests {
    private let mesh: ProcessMesh
    private let swarm: String

    /// Creates a fleet whose key is in the data directory of node 0, and starts that node.
    init() throws {
        mesh = try ProcessMesh(named: "fleet")
        let created = try mesh.run(["fleet", "new", "cars", "--json", "--data", mesh.data(0)])
        swarm = "fleet:" + (try #require(created.field("key"))).filter { $0 != "\"" }
        try mesh.start(0, swarm: swarm)
        try mesh.waitForLayers(0)
    }

    private func run(_ index: Int, _ words: String...) throws -> TestProcess.Outcome {
        try mesh.run(words + ["--data", mesh.data(index)])
    }

    private func invite(_ name: String, _ extra: String...) throws -> String {
        let words = ["fleet", "invite", "--name", name, "--data", mesh.data(0)]
        return String(try mesh.run(words + extra).output.prefix { !$0.isNewline })
    }

    /// Starts a node with an invite code, and returns its ID once it has met the first node.
    private func join(_ index: Int, _ code: String) throws -> String {
        try mesh.start(index, swarm: swarm, ["--join", code])
        try mesh.wait(for: " met ", in: index)
        return try DataDirectory(mesh.data(index)).keys().id.description
    }

    @Test func `an embedding model that a member has asked for is not missing`() throws {
        try mesh.importSequenceModels(into: [mesh.data(0)], withReranker: false)
        #expect(try run(1, "fleet", "join", invite("laptop")).code == 0)
        let prompt = try run(1, "prompt", "Hi", "--model", "vectors")
        #expect(prompt.output.contains("is an embedding model"), "\(prompt.output)")
        let health = try eventually(showing: mesh.logs) { () -> TestProcess.Outcome? in
            let health = try run(0, "health")
            return health.output.contains("vectors (") ? health : nil
        }
        #expect(health.code == 0 && health.output.contains("needs no loading"), "\(health.output)")
    }

    @Test func `a restored backup readmits nobody, and can revoke members that it lacks`() throws {
        #expect(try run(1, "fleet", "join", invite("stolen")).code == 0)
        let roster = URL(filePath: mesh.data(0) + "/fleet/roster")
        let backup = try Data(contentsOf: roster)
        let late = try join(2, invite("late"))
        #expect(try run(0, "fleet", "revoke", "stolen").code == 0)
        try backup.write(to: roster)
        try AccessFile(.revocations, in: mesh.data(0)).remove()
        let revoked = try run(0, "fleet", "revoke", String(late.prefix(8)))
        #expect(
            revoked.code == 0 && revoked.output.contains("revoked  stolen"), "\(revoked.output)")
        try mesh.wait(for: "The membership was revoked", in: 2)
        let stolen = try run(1, "health", "--wait", "0.3")
        #expect(stolen.code == 2 && stolen.output.contains("were revoked"), "\(stolen.output)")
        #expect(try run(0, "fleet", "admit", late).output.contains("cannot be readmitted"))
    }

    @Test func `revoking an invited member also revokes its node's renewal`() throws {
        let van = try join(1, invite("van"))
        #expect(try invite("Van").contains("already named"))
        let renewal = try run(0, "fleet", "admit", van).output
        #expect(try run(0, "health").output.contains(" van\n"))
        mesh.kill(1)
        #expect(try run(1, "fleet", "join", renewal).code == 0)
        let revoked = try run(0, "fleet", "revoke", "van")
        #expect(revoked.output.contains("revoked  van  used by \(van.prefix(8))"))
        #expect(revoked.output.contains("\(van.prefix(8))  revoked  van"), "\(revoked.output)")
        #expect(try run(1, "health", "--wait", "0.3").code == 2)
        #expect(try invite("van").hasPrefix("bored"))
    }

    @Test func `a revocation is pending on a node that is off, until that has heard`() throws {
        func pending() throws -> String {
            let output = try run(0, "fleet", "status", "--json").output
            return String(try #require(output.firstMatch(of: /"pendingOn":\[(.*?)\]/)).1)
        }
        let code = try invite("van")
        let van = try join(1, code)
        _ = try invite("stolen")
        try eventually(showing: mesh.logs) {
            try run(0, "fleet", "status").output.contains("2 nodes online")
        }
        #expect(try pending().isEmpty)
        mesh.kill(1)
        #expect(try run(0, "fleet", "revoke", "stolen").code == 0)
        #expect(try pending() == "\"\(van)\"")
        #expect(try run(0, "fleet", "status").output.contains("pending on van."))
        _ = try join(1, code)
        try eventually(showing: mesh.logs) { try pending().isEmpty }
    }

    @Test func `the log, the doctor and the list warn before a membership expires`() throws {
        let day = String(Date(timeIntervalSinceNow: 10 * 86_400).ISO8601Format().prefix(10))
        _ = try join(1, invite("van", "--until", day))
        try mesh.wait(for: "The membership expires on \(day)", in: 1)
        let doctor = try run(1, "doctor")
        #expect(doctor.code == 1 && doctor.output.contains("expires on \(day)"), "\(doctor.output)")
        #expect(try run(0, "fleet", "list").output.contains("1 membership will expire"))
    }

    @Test func `health --here asks a fleet's node, and leave forgets the fleet`() throws {
        let here = try run(0, "health", "--here")
        #expect(here.code == 0, "\(here.output)")
        #expect(try run(0, "fleet", "leave", "--json").field("left") == "true")
        #expect(try run(0, "health", "--no-local-discovery").output.contains("swarm 'public'"))
        #expect(try run(0, "fleet", "leave", "--json").field("left") == "false")
    }

    @Test func `the doctor finds a mistyped model and an invite code that leads nowhere`() throws {
        let code = try invite("van", "--peer", PeerAddress.deserted().description)
        try mesh.start(1, swarm: swarm, ["--join", code, "--model", "qwne"])
        try mesh.wait(for: "searching", in: 1)
        let doctor = try run(1, "doctor")
        #expect(doctor.output.contains("1 not found on this computer"), "\(doctor.output)")
        #expect(doctor.output.contains("invite code's addresses"), "\(doctor.output)")
    }
}
