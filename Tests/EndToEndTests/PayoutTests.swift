import Foundation
import Glibc
import JSON
import Platform
import Primitives
import TestFigures
import TestProcesses
import Testing

/// Follows the operator's guide from a new fleet to its payouts, with crashes along the way.
@Suite(.built("bored")) struct PayoutTests {
    private static let owners = 0..<5
    private static let admin = 9
    private let mesh: ProcessMesh
    private let swarm: String

    init() throws {
        mesh = try ProcessMesh(named: "payouts")
        let created = try mesh.run(["fleet", "new", "cars", "--json", "--data", mesh.data(9)])
        swarm = "fleet:" + (try #require(created.field("key"))).filter { $0 != "\"" }
    }

    @discardableResult
    private func run(in data: String, _ words: String...) throws -> TestProcess.Outcome {
        let run = try mesh.run(words + ["--json", "--data", data])
        try #require(run.code == 0, "\(words): \(run.output)")
        return run
    }

    /// Makes a data directory a member of the fleet, and returns the member's ID.
    @discardableResult
    private func invite(_ name: String, to data: String) throws -> String {
        let invited = try run(in: mesh.data(Self.admin), "fleet", "invite", "--name", name)
        try run(in: data, "fleet", "join", try text(invited, "invitation"))
        return try text(invited, "member")
    }

    private func text(_ run: TestProcess.Outcome, _ field: String) throws -> String {
        try #require(run.field(field), "\(run.output)").filter { $0 != "\"" }
    }

    /// Starts an owner's node. Node 0 is every other node's contact, and is never killed.
    private func start(_ index: Int) throws {
        try mesh.start(
            index, peer: index == 0 ? nil : mesh.address(0), swarm: swarm,
            ["--layers", "3", "--no-port-mapping", "--no-local-discovery"])
    }

    /// A decimal number with a fixed number of places, as an integer.
    private func exact(_ decimal: String) throws -> Int {
        try #require(Int(decimal.filter { $0 != "." }), "\(decimal)")
    }

    private func rows(of path: String) throws -> [[String]] {
        String(decoding: try FileBytes.read(path), as: UTF8.self).split(whereSeparator: \.isNewline)
            .dropFirst().map { $0.filter { !"\"'".contains($0) }.components(separatedBy: ",") }
    }

    /// Sends 200 requests in groups of four, and kills nodes and the gateway while some are
    /// running.
    private func serveRequests(_ server: CustomerServer, keys: [String]) throws {
        var (answeredCount, round) = (0, 0)
        while answeredCount < 200 {
            round += 1
            try #require(round < 100, "\(server.running.output)")
            let isKilling = round % 8 == 0
            // The gateway and a stage each write a voucher to disk within 2 s. It is lost only if
            // both die sooner, which rounds this short would make a matter of chance.
            if round % 24 == 0 { usleep(2_500_000) }
            let clients = (0..<4).map {
                StreamingClient(
                    server.address, question: "Request \(round) \($0)",
                    #""seed":\#(round),"max_tokens":\#(isKilling ? 100 : 6)"#, key: keys[$0 % 2])
            }
            if isKilling {
                try clients.read { $0.contains { $0.hasEnded || $0.events.count > 2 } }
                if round % 24 == 0 {
                    try server.restart(isKilled: true)
                } else {
                    mesh.kill(1 + round / 8 % 4)
                    try start(1 + round / 8 % 4)
                }
            }
            try clients.read { $0.allSatisfy(\.hasEnded) }
            answeredCount += clients.count { $0.finishReason != nil }
        }
    }

    @Test func `invoices equal payouts plus margin, and each owner's earnings agree`() throws {
        let admin = mesh.data(Self.admin)
        let members = try Self.owners.map { try invite("owner\($0)", to: mesh.data($0)) }
        try invite("office", to: mesh.clientData)
        for index in Self.owners { try start(index) }
        let (peer, policy) = (try mesh.address(0).description, admin + "/policy.json")
        let terms = #""currency": "EUR", "price": "3000", "payout": "2100", "gateways": ["office"]"#
        try Data(#"{"payment": {\#(terms)}}"#.utf8).write(to: URL(filePath: policy))
        try run(in: admin, "fleet", "apply", policy, "--peer", peer, "--wait", "60")
        let server = try CustomerServer(mesh, ["--peer", peer, "--wait", "60"])
        try serveRequests(server, keys: [try server.add("acme"), try server.add("globex")])
        try server.restart(isKilled: false)

        let month = "\(CalendarDay(unixSeconds: SystemClock.wallSeconds()))".dropLast(3).description
        let (export, output) = (admin + "/office.vouchers", admin + "/statement")
        try run(in: mesh.clientData, "fleet", "export", export)
        try run(in: admin, "fleet", "import", export)
        // A collection may miss a node that has only just restarted.
        let (billed, payouts) = try eventually(
            within: .seconds(120), showing: server.running.output
        ) { () -> (TestProcess.Outcome, [[String]])? in
            _ = try mesh.run(["fleet", "collect", "--peer", peer, "--data", admin])
            let billed = try run(
                in: admin, "fleet", "statement", "--month", month, "--output", output)
            let payouts = try rows(of: output + "/payouts.csv")
            return try agrees(payouts, members, in: output, month: month) ? (billed, payouts) : nil
        }
        let invoices = try rows(of: output + "/invoices.csv")
        #expect(invoices.map { $0[2] }.sorted() == ["acme", "globex"] && payouts.count >= 2)
        func sum(_ rows: [[String]], _ column: Int) throws -> Int {
            try rows.reduce(0) { try $0 + exact($1[column]) }
        }
        let (milliunits, margin) = (try sum(invoices, 3), try exact(text(billed, "margin")))
        #expect(try milliunits == sum(payouts, 3))
        show("milliunits billed:", milliunits)
        #expect(milliunits > 10_000)
        #expect(try sum(invoices, 4) == sum(payouts, 4) + margin)
        // At 3,000 per million units, a thousandth of a unit costs three millionths.
        #expect(try sum(invoices, 4) == 3 * milliunits)
        #expect(try payouts.allSatisfy { try exact($0[4]) == exact($0[3]) * 21 / 10 })
    }

    /// Whether each owner accepts their statement, and `bored earnings` then shows its amounts.
    private func agrees(
        _ payouts: [[String]], _ members: [String], in output: String, month: String
    )
        throws -> Bool
    {
        try Self.owners.allSatisfy { index in
            let row = payouts.first { $0[1] == members[index] }
            if let path = row?.last {
                let words = ["fleet", "verify", output + "/" + path, "--data", mesh.data(index)]
                guard try mesh.run(words).code == 0 else { return false }
            }
            let earnings = try run(in: mesh.data(index), "earnings", "--month", month).output
            let total = try JSONValue(parsing: Array(earnings.utf8))["total"]
            return [("paid_units", 3), ("money", 4)].allSatisfy { key, column in
                total?[key]?.number ?? 0 == row.flatMap { Double($0[column]) } ?? 0
            }
        }
    }
}
