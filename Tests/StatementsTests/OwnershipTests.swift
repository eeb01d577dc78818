import FleetAdministration
import Identity
import Platform
import Primitives
import Statements
import Store
import Testing
import Wire

/// Tests who gets the pay of a machine that changes hands.
struct OwnershipTests {
    private let office: Office
    private let van = Office.member(4)

    init() throws { office = try Office() }

    /// Each owner's name, earnings and balance from the month before.
    private func payouts(_ month: BillingMonth = Office.january) throws -> [String] {
        try office.bill(month)
        return try office.table("owners.csv").map { "\($0[1]) \($0[3]) \($0[4])" }
    }

    @Test func `a seller keeps the days before the sale, late vouchers and the remainder`() throws {
        office.give(4, to: "Ann", onDay: 12)
        office.give(4, to: "Bob", onDay: 15)
        try office.add([Office.voucher(1_250), Office.voucher(3_250, day: 15)])
        #expect(try payouts() == ["Ann 0.000002 0.000000", "Bob 0.000007 0.000000"])
        try office.add([Office.voucher(5_000, day: 14)])
        #expect(
            try payouts(Office.january.next) == ["Ann 0.000010 0.000002", "Bob 0.000000 0.000007"])
    }

    @Test(arguments: [nil, "Ann"] as [String?], [5, 20])
    func `the day of a sale can be moved either way`(seller: String?, day: Int) {
        office.give(4, to: seller)
        office.give(4, to: "Bob", onDay: 10)
        office.owners.assign([van], to: "Bob", on: office.today, since: Office.newYear + day)
        #expect(office.owners[van].map(\.owner) == [seller, "Bob"])
        #expect(office.owners[van].last?.from == Office.newYear + day)
    }

    @Test func `owners without dates are read, and a sale survives a renewal and a restore`() throws
    {
        let (data, other) = (
            try DataDirectory(office.path), try DataDirectory(office.path + "/new")
        )
        try data.keep(Roster(name: "cars", seed: Office.bytes32(1)), holding: try data.lockRoster())
        try Files.write(van.bytes + [3] + Array("Ann".utf8), to: data.file("fleet/owners"))
        var owners = try data.owners(of: [])
        owners.assign([van, Office.member(6)], to: "Bob", on: Office.newYear)
        try data.keep(owners: owners, holding: try data.lockRoster())
        let backup = FleetBackup(at: office.path + "/backup")
        _ = try backup.write { try $0(data) }
        _ = try backup.restore(to: { try $0(other) }, replaces: false, at: 1)
        #expect(try other.owners(of: []) == owners)
        #expect(owners[Office.member(6)].map(\.owner) == ["Ann", "Bob"])
        #expect(throws: WireError.self) { try Ownership(decoding: owners.encoded.dropLast()) }
    }

    @Test(arguments: [false, true])
    func `lost owners are an error until they are restored`(isEmptied: Bool) throws {
        let (data, backup) = (try DataDirectory(office.path), FleetBackup(at: office.path + "/b"))
        try data.keep(Roster(name: "cars", seed: Office.bytes32(1)), holding: try data.lockRoster())
        office.give(4, to: "Ann")
        try data.keep(owners: office.owners, holding: try data.lockRoster())
        _ = try backup.write { try $0(data) }
        for time: UInt64 in [1, 2] {
            try Files.remove(data.file("fleet/owners"))
            if isEmptied { try Files.write([], to: data.file("fleet/owners")) }
            #expect(throws: DataError.self) { try data.owners(of: []) }
            #expect(throws: DataError.self) { try backup.write { try $0(data) } }
            _ = try backup.restore(to: { try $0(data) }, replaces: true, at: time)
            #expect(try data.owners(of: []) == office.owners)
        }
    }

    @Test(arguments: [nil, "Ann"] as [String?])
    func `books that have lost their owners close no further month`(owner: String?) throws {
        office.give(4, to: owner)
        try office.add([Office.voucher(1_250)])
        try office.bill()
        let doubts = try office.books.doubts(
            aboutClosing: Office.january.next, style: StatementStyle(names: office.memberNames))
        let forgotten = doubts.filter { if case .forgotten = $0 { true } else { false } }
        #expect(forgotten == (owner.map { [.forgotten(owner: $0)] } ?? []))
    }

    @Test func `an owner's own prompts are no debt, but work for a customer or a seller is`() throws
    {
        let laptop = NodeKeys.seeded(7)
        func own(_ milliunits: UInt64, customer: UInt64, by payer: NodeKeys) -> Voucher {
            var tab = Office.voucher(1, customer: customer).tab
            tab.payee = laptop.id
            return Voucher(
                tab, milliunits: milliunits, swarm: SwarmKey(name: Office.fleet.swarmName),
                payer: payer)
        }
        office.owners.assign([laptop.id, van], to: "Ann", on: Office.newYear)
        office.give(4, to: "Bob", onDay: 9)
        let vouchers = [
            own(1, customer: 0, by: laptop), own(20, customer: 1, by: laptop),
            own(5, customer: 1, by: Office.gateway), Office.voucher(300, customer: 0, by: laptop),
            Office.voucher(4_000, day: 9, customer: 0, by: laptop),
        ]
        try office.add(vouchers)
        try office.book(vouchers)
        #expect(try office.bill().unpaid.map(\.milliunits) == [4_020])
        let statement = try OwnerStatement(
            at: "\(office.output)/statements/\(laptop.id).statement", of: Office.fleet)
        let check = try StatementCheck(
            statement, ledgerIn: office.path, terms: office.terms, on: office.today)
        #expect(check.unpaid.map(\.milliunits) == [20])
    }
}
