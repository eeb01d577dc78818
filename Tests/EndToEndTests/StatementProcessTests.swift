import Database
import Discovery
import Foundation
import Identity
import Ledger
import Platform
import Primitives
import Store
import TestProcesses
import Testing
import Wire

/// Tests the way of vouchers from the ledgers of a fleet's members to their statements, with real
/// processes.
@Suite(.built("bored")) struct StatementProcessTests {
    private let admin = 0
    private let van = 1
    private let gateway = 2
    /// The tenth day of last month, which is over but recent enough for a ledger to keep.
    private let day =
        (CalendarDay(unixSeconds: SystemClock.wallSeconds()).month.lowerBound + -1).month.lowerBound
        + 9
    private let quiet = ["--no-port-mapping", "--no-local-discovery"]
    private let mesh: ProcessMesh
    private let roster: Roster

    init() throws {
        mesh = try ProcessMesh(named: "statements")
        _ = try mesh.run(["fleet", "new", "cars", "--data", mesh.data(0)])
        roster = try #require(try DataDirectory(mesh.data(0)).roster())
    }

    private func run(_ index: Int, _ words: String...) throws -> TestProcess.Outcome {
        try mesh.run(["fleet"] + words + ["--json", "--data", mesh.data(index)])
    }

    private func month(of day: CalendarDay) -> String { String("\(day)".dropLast(3)) }

    /// Makes a data directory a member of the fleet, and returns the member's keys.
    private func enroll(_ index: Int, as name: String) throws -> NodeKeys {
        let code = try #require(try run(admin, "invite", "--name", name).field("invitation"))
            .filter { $0 != "\"" }
        #expect(try run(index, "join", code).code == 0)
        return NodeKeys(onlySigningWith: try #require(try Invitation(in: code).secret))
    }

    /// Adds vouchers of last month to a ledger, one for each serial number.
    private func book(
        _ index: Int, serials: Range<UInt64>, milliunits: UInt64, from payer: NodeKeys,
        to payee: NodeID
    ) throws {
        var bookings = Bookings()
        bookings.vouchers = serials.map { serial in
            let tab = Voucher.Tab(
                serial: serial, payee: payee, stage: payee, day: day + Int(serial % 3),
                customer: CustomerID(rawValue: .max))
            let swarm = SwarmKey(name: roster.fleet.swarmName)
            return Voucher(tab, milliunits: milliunits, swarm: swarm, payer: payer)
        }
        try Ledger(in: mesh.data(index)).book(bookings, on: day)
    }

    @Test func `collected and imported vouchers become a statement that its owner verifies`() throws
    {
        let (owner, payer) = (try enroll(van, as: "van").id, try enroll(gateway, as: "gateway"))
        #expect(try run(admin, "import", "file").output.contains("bored fleet apply"))
        let terms = PaymentTerms(
            currency: "EUR", rates: [.init(from: .first, price: 3_000_000, payout: 2_000_000)],
            gateways: [.init(member: payer.id)])
        let policy = SignedPolicy(sequence: 1, payment: terms, rules: [], fleet: roster.keys)
        let (output, export) = (mesh.data(admin) + "/output", mesh.data(admin) + "/export")
        try DataDirectory(mesh.data(admin)).keep(policy)
        // The van has two pages of vouchers, and only the gateway has the last one.
        try book(van, serials: 0..<300, milliunits: 1_000_000, from: payer, to: owner)
        try book(gateway, serials: 299..<301, milliunits: 1_000_000, from: payer, to: owner)
        try book(admin, serials: 0..<1, milliunits: 5, from: .seeded(1), to: payer.id)
        _ = try Database(
            path: mesh.data(gateway) + "/api-keys.db",
            migrations: [
                """
                CREATE TABLE customers (
                    number, id, name, key_hash, token_limit, request_limit, is_daily, last_day,
                    models
                );
                INSERT INTO customers (id, name) VALUES (-1, '=Acme');
                """
            ])
        try mesh.start(van, swarm: roster.fleet.swarmName, quiet)
        let address = try mesh.address(van).description

        let collected = try run(admin, "collect", "--peer", address, "--wait", "60")
        #expect(collected.code == 0 && collected.field("added") == "300", "\(collected.output)")
        #expect(collected.field("nodes") == "1" && collected.field("ignored") == "1")
        let again = try run(admin, "collect", "--peer", address, "--wait", "60")
        #expect(again.field("added") == "0" && again.field("known") == "0", "\(again.output)")
        #expect(try run(gateway, "export", export).field("customers") == "1")
        #expect(try run(admin, "import", export, export).field("added") == "1")

        #expect(try run(admin, "set", "van", "--owner", "Ann").code == 0)
        let early = try run(admin, "set", "van", "--owner", "Bob", "--since", "\(day + 100)")
        #expect(early.code == 64 && early.output.contains("Enter a sale on its day or later."))
        #expect(try run(admin, "set", "van", "--owner", "Bob", "--since", "\(day + 1)").code == 0)
        let billed = try run(admin, "statement", "--month", month(of: day), "--output", output)
        #expect(
            ["final", "units", "invoiced", "paid_out", "margin"].map { billed.field($0) ?? "" }
                == ["true", "301000.000", "0.903000", "0.602000", "0.301000"], "\(billed.output)")
        let invoices = String(decoding: try FileBytes.read(output + "/invoices.csv"), as: UTF8.self)
        #expect(invoices.contains("ffffffffffffffff,\"'=Acme\",301000.000,0.903000"))
        let owners = try #require(Files.text(output + "/owners.csv")).filter { $0 != "\"" }
        #expect(owners.contains("Ann,1,0.202000") && owners.contains("Bob,1,0.400000"))
        let adjusted = try run(admin, "adjust", "ann", "--credit", "1", "--reason", "bonus")
        #expect(adjusted.field("party") == "\"owner\"", "\(adjusted.output)")
        let statement = "\(output)/statements/\(owner).statement"
        let verified = try run(van, "verify", statement)
        #expect(verified.code == 0, "\(verified.output)")
        #expect(verified.field("restored_units") == "1000.000")
        #expect(try run(van, "verify", statement).field("restored_units") == "0.000")
        #expect(try run(admin, "verify", statement).output.contains("your own statement"))

        try book(van, serials: 0..<1, milliunits: 1_500_000, from: payer, to: owner)
        let short = try run(van, "verify", statement)
        #expect(short.code == 1 && short.field("missing_units") == "500.000", "\(short.output)")
        #expect(try run(van, "export", export, "--since", "\(day)").code == 0)
        #expect(try run(admin, "import", export).field("added") == "1")
        let next = try run(admin, "statement", "--month", month(of: day + 30), "--output", output)
        #expect(next.field("late_units") == "500.000", "\(next.output)")
        #expect(try run(van, "verify", statement).code == 0)
        let future = try run(admin, "statement", "--month", "9999-01", "--output", output)
        #expect(future.code == 0 && future.field("final") == "false", "\(future.output)")
        try expectNoSecondIssue(afterCollectingFrom: address)
        try expectUsageInExport(unlessTermsAre: policy)
    }

    /// A gateway without terms exports its usage. Only the terms of an older release prevent that.
    private func expectUsageInExport(unlessTermsAre policy: SignedPolicy) throws {
        let path = mesh.data(gateway) + "/export"
        #expect(try run(gateway, "export", path).code == 0)
        let whole = try FileBytes.read(path).count
        try DataDirectory(mesh.data(gateway)).keep(policy)
        #expect(try run(gateway, "export", path).code == 0)
        #expect(try FileBytes.read(path).count < whole)
    }

    /// Books that replace lost ones must not close the same month again.
    private func expectNoSecondIssue(afterCollectingFrom address: String) throws {
        let output = mesh.data(admin) + "/again"
        try Files.remove(mesh.data(admin) + "/fleet/books.db")
        #expect(try run(admin, "collect", "--peer", address, "--wait", "60").code == 0)
        let twice = try run(admin, "statement", "--month", month(of: day), "--output", output)
        #expect(twice.code == 1 && twice.output.contains("started again"), "\(twice.output)")
    }
}
