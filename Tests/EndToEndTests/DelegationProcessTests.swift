import Foundation
import Identity
import Platform
import Primitives
import Store
import TestProcesses
import Testing
import Wire

/// Runs a fleet whose key stays offline, through an administrator and an enrollment token.
@Suite(.serialized, .built("bored")) struct DelegationProcessTests {
    private let mesh: ProcessMesh
    private let swarm: String
    /// The indices of the data directories with the fleet key and with the administrator's key.
    private let root = 8
    private let admin = 9

    init() throws {
        mesh = try ProcessMesh(named: "delegation")
        let created = try mesh.run(["fleet", "new", "cars", "--json", "--data", mesh.data(root)])
        swarm = "fleet:" + (try #require(created.field("key"))).filter { $0 != "\"" }
    }

    @discardableResult
    private func fleet(_ index: Int, _ words: String...) throws -> TestProcess.Outcome {
        try mesh.run(["fleet"] + words + ["--data", mesh.data(index)])
    }

    private func code(_ run: TestProcess.Outcome) throws -> String {
        try #require(run.code == 0, "\(run.output)")
        return String(
            try #require(run.output.split(separator: "\n").first { $0.hasPrefix("bored") }))
    }

    private func waitForLog(_ index: Int, _ text: String, after count: Int = 0) throws {
        try mesh.wait(for: text, count: count + 1, in: index, within: .seconds(60))
    }

    @Test func `machines enroll with one token, are renewed, and outlive the token`() throws {
        let appointment = try code(fleet(root, "delegate", "ops"))
        let token = try code(fleet(root, "token", "image", "--region", "eu", "--wait", "0.1"))
        #expect(try fleet(admin, "join", appointment).output.contains("bored fleet accept"))
        #expect(try fleet(admin, "accept", token).output.contains("bored fleet join"))
        #expect(try fleet(admin, "accept", appointment).code == 0)
        #expect(try fleet(admin, "delegate", "more").output.contains("where the fleet key is"))

        try mesh.start(0, swarm: swarm, ["--join", token, "--name", "van"])
        let peer = try mesh.address(0)
        try mesh.start(1, peer: peer, swarm: swarm, ["--join", token, "--name", "bus"])
        for index in 0...1 { try waitForLog(index, " met ") }
        let ways = ["--peer", peer.description, "--wait", "60", "--json"]
        // A node that has only just joined may be missing from the first survey.
        for _ in 0..<20
        where (0...1).contains(where: { DataDirectory.renewedCertificate(in: mesh.data($0)) == nil }
        ) {
            let renewed = try mesh.run(["fleet", "renew", "--data", mesh.data(admin)] + ways)
            #expect(renewed.code == 0, "\(renewed.output)")
        }
        let members = try #require(try DataDirectory(mesh.data(admin)).roster()).members
        let ids = try (0...1).map { try DataDirectory(mesh.data($0)).keys().id }
        #expect(Set(members.map(\.id)) == Set(ids) && members.allSatisfy { $0.region == "eu" })

        let revoked = try mesh.run(["fleet", "revoke", "image", "--data", mesh.data(root)] + ways)
        #expect(revoked.code == 0, "\(revoked.output)")
        // The renewed certificate applies after a restart, although the token is still configured.
        mesh.kill(1)
        let metCount = mesh.log(1).ranges(of: " met ").count
        try mesh.start(1, peer: peer, swarm: swarm, ["--join", token])
        try waitForLog(1, " met ", after: metCount)
        func answers(_ index: Int, _ extra: [String]) throws -> Bool {
            let words = ["prompt", "Once", "--max-tokens", "2", "--data", mesh.data(index)]
            return try mesh.run(words + ["--peer", peer.description] + extra).code == 0
        }
        #expect(try answers(1, ["--wait", "60"]))
        let thief = ["health", "--join", token, "--peer", peer.description, "--wait", "1"]
        #expect(try mesh.run(thief + ["--data", mesh.data(2)]).code == 2)

        let words = ["fleet", "revoke", ids[1].description, "--data", mesh.data(admin)]
        #expect(try mesh.run(words + ways).code == 0)
        try waitForLog(1, "The membership was revoked")
    }

    @Test func `an administrator that the roster lacks is revoked by the ID that it lists`() throws
    {
        let roster = mesh.data(root) + "/fleet/roster"
        let token = try code(fleet(root, "token", "image", "--wait", "0.1"))
        let backup = try FileBytes.read(roster)
        try fleet(admin, "accept", code(fleet(root, "delegate", "late")))
        try Files.write(backup, to: roster, mode: 0o600)
        try mesh.start(0, swarm: swarm, ["--join", token])
        let listed = try fleet(admin, "list").output.components(separatedBy: "'s ID is ")
        let (id, peer) = (String(try #require(listed.last).prefix(64)), try mesh.address(0))
        #expect(try fleet(admin, "status", "--peer", "\(peer)", "--wait", "60").code == 0)
        #expect(try fleet(root, "revoke", id, "--peer", "\(peer)", "--wait", "60").code == 0)
        #expect(try fleet(admin, "status", "--peer", "\(peer)", "--wait", "2").code != 0)
    }

    @Test func `a gateway that only a revoked administrator knew is paid by its full ID`() throws {
        let (id, file) = (NodeKeys.seeded(5).id, mesh.data(root) + "/policy.json")
        let terms = #""currency": "EUR", "price": 3, "payout": 1, "gateways": ["\#(id)"]"#
        try Files.write(Array(#"{"payment": {\#(terms)}}"#.utf8), to: file)
        let peer = try PeerAddress.deserted().description
        #expect(try fleet(root, "apply", file, "--peer", peer, "--wait", "0.1").code == 0)
        let policy = Fleet(swarm: swarm).flatMap {
            DataDirectory.policy(of: $0, in: mesh.data(root))
        }
        #expect(policy?.payment?.gateways.map(\.member) == [id])
    }

    @Test(arguments: [nil, "all", "rules"] as [String?])
    func `past pay outlives its administrator, and a rewritten past needs a choice`(choice: String?)
        throws
    {
        try fleet(admin, "accept", code(fleet(root, "delegate", "ops")))
        try mesh.start(
            0, swarm: swarm, ["--join", code(fleet(root, "token", "image", "--wait", "0.1"))])
        let (peer, file) = (try mesh.address(0).description, mesh.data(admin) + "/policy.json")
        func visit(_ index: Int, _ words: String...) throws -> Int32? {
            let ways = ["--peer", peer, "--wait", "60", "--data", mesh.data(index)]
            return try mesh.run(["fleet"] + words + ways).code
        }
        let payouts: [UInt64] = choice == nil ? [1] : [1, 2]
        for payout in payouts {
            let terms = #""currency": "EUR", "price": 3, "payout": \#(payout), "gateways": []"#
            try Files.write(Array(#"{"payment": {\#(terms)}}"#.utf8), to: file)
            #expect(try visit(admin, "apply", file, "--since", "2020-01-01") == 0)
        }
        #expect(try visit(root, "revoke", "ops") == 0)
        try fleet(7, "accept", code(fleet(root, "delegate", "new")))
        if let choice {
            #expect(try visit(7, "apply", file) == 1)
            #expect(try visit(root, "revoke", "ops", "--keep", choice) == 0)
        }
        #expect(try visit(7, "apply", file) == 0)
        let policy = Fleet(swarm: swarm).flatMap { DataDirectory.policy(of: $0, in: mesh.data(7)) }
        let start = try #require(policy?.payment?.rates.first?.from)
        #expect((start == CalendarDay("2020-01-01")) == (choice != "rules"))
    }
}
