import FleetAdministration
import Identity
import Platform
import Primitives
import Statements
import Store
import Testing
import Wire

/// Tests invoices for tokens, payouts to owners, and what keeps a month from being closed.
struct InvoiceTests {
    private let office: Office

    init() throws {
        office = try Office()
        var details = PaymentDetails()
        details.priceLists = [
            .init(
                from: .first,
                prices: [
                    .init(model: "small", input: 200_000, cachedInput: 20_000, output: 1_500_000)
                ])
        ]
        office.terms.details = details
    }

    private func export(_ model: String, onDay day: Int, serial: UInt64 = 1) throws {
        let key = UsageRow.Key(
            serial: serial, day: Office.newYear, customer: CustomerID(rawValue: 1), model: model,
            isCanceled: false)
        let row = UsageRow(key, ServedTokens(counts: [9, 3_000_000, 500_000, 1_001]))
        let pages = UsagePage.pages(
            of: [row], seconds: UInt64((Office.newYear + day).number) * 86_400, fleet: Office.fleet,
            gateway: Office.gateway)
        _ = try office.books.importFiles(
            [office.export([Office.voucher(5_000_000)], usage: pages)], on: office.today)
    }

    @Test func `a customer pays for tokens, and a model without a price is billed once it has one`()
        throws
    {
        for model in ["small", "large"] { try export(model, onDay: 31) }
        let totals = try office.bill()
        #expect(
            try office.table("invoice-lines.csv").map { $0[3...7].joined(separator: " ") } == [
                "small input 3000000 0.200000 0.600000",
                "small cached input 500000 0.020000 0.010000",
                "small output 1001 1.500000 0.001501", " units 5000.000  0.000000",
            ])
        #expect(totals.invoiced == 611_501 && totals.paidOut == 10_000)
        #expect(try office.table("invoices.csv").map { $0[7] } == ["0.61"])
        #expect(totals.unpaid.map(\.reason) == [.noPrice])
        office.terms.details?.priceLists[0].prices.append(
            .init(model: "*", input: 1_000_000, cachedInput: 0, output: 0))
        #expect(try office.bill(Office.january.next).invoiced == 3_000_000)
        #expect(try office.table("invoice-lines.csv").allSatisfy { $0.last == "from 2027-01" })
    }

    @Test func `a batch has its own price, which a closed month keeps`() throws {
        office.terms.details?.priceLists[0].prices[0].batchAmounts = [100_000, 10_000, 1_000_000]
        for serial in [1, UsageRow.Key.batchMark | 1] {
            try export("small", onDay: 31, serial: serial)
        }
        let total: Int128 = 611_501 + 300_000 + 5_000 + 1_001
        #expect(try office.bill().invoiced == total)
        let closed = try office.files()
        office.terms.details?.priceLists[0].prices[0].batchAmounts = []
        try office.bill()
        #expect(try office.files() == closed)
        let other = try Office()
        #expect(try other.books.importFiles([office.output], on: other.today).problems == [])
        #expect(try other.bill().invoiced == total)
    }

    @Test func `a month is in doubt until its gateway has exported after its end`() throws {
        try export("small", onDay: 30)
        #expect(
            try office.books.doubts(aboutClosing: Office.january) == [
                .stale(gateway: Office.gateway.id, Office.newYear + 30)
            ])
        try export("small", onDay: 31)
        #expect(try office.books.doubts(aboutClosing: Office.january) == [])
    }

    @Test func `an owner gets whole cents for all machines, and the rest next month`() throws {
        for number in [4, 6] { office.give(number, to: "Depot") }
        try office.add([
            Office.voucher(8_000_000), Office.voucher(1_500_000, to: 6),
            Office.voucher(600_000, to: 6, day: 31),
        ])
        try office.bill()
        #expect(
            try office.table("owners.csv").map { Array($0[1...6]) } == [
                ["Depot", "2", "0.019000", "0.000000", "0.01", "0.009000"]
            ])
        try office.books.add(
            Adjustment(id: 1, party: .member(Office.member(4)), micros: 5_000_000, reason: "bonus"))
        try office.bill(Office.january.next)
        #expect(
            try office.table("owners.csv").map { Array($0[3...6]) } == [
                ["5.001200", "0.009000", "5.01", "0.000200"]
            ])
        #expect(
            try OwnerStatement(at: office.statementPath(), of: Office.fleet).adjustments.map(
                \.reason) == ["bonus"])
    }

    @Test func `a debt stays with its owner when a machine is sold`() throws {
        office.give(4, to: "Ann")
        try office.add([Office.voucher(5_000_000), Office.voucher(5_000_000, day: 31)])
        try office.books.add(
            Adjustment(id: 1, party: .member(Office.member(4)), micros: -2_000_000, reason: "x"))
        try office.bill()
        office.give(4, to: "Bob", onDay: 31)
        try office.bill(Office.january.next)
        #expect(
            try office.table("owners.csv").map { [$0[1], $0[5], $0[6]] } == [
                ["Ann", "0.00", "-1.990000"], ["Bob", "0.01", "0.000000"],
            ])
    }

    @Test func `the next month's statement moves a final one aside`() throws {
        try export("small", onDay: 31)
        try office.bill()
        let issued = try office.files()
        #expect(try office.bill(Office.january.next, closes: false).movedMonth == Office.january)
        office.outputName += "/2027-01"
        #expect(try office.files() == issued)
    }

    @Test func `a final statement is not replaced by one with other amounts`() throws {
        try export("small", onDay: 31)
        try office.bill()
        let issued = try office.files()
        try Files.remove(office.path + "/fleet/books.db")
        try office.add([Office.voucher(1_000)])
        office.outputName = "again"
        try office.bill()
        office.outputName = "output"
        #expect(throws: DataError.self) { try office.bill() }
        #expect(try office.files() == issued)
    }

    @Test(arguments: ["fleet/books.db", "ledger.db"])
    func `a database that was started again replaces no backup`(name: String) throws {
        let (data, backup) = (try DataDirectory(office.path), FleetBackup(at: office.path + "/b"))
        func use() throws {
            try office.add([Office.voucher(1_000)])
            try office.book([Office.voucher(1_000)])
        }
        try data.keep(Roster(name: "cars", seed: Office.bytes32(1)), holding: try data.lockRoster())
        try use()
        _ = try backup.write { try $0(data) }
        try Files.remove(data.file(name))
        try use()
        #expect(throws: DataError.self) { try backup.write { try $0(data) } }
        _ = try backup.restore(to: { try $0(data) }, replaces: true, at: 1)
        #expect(try backup.write { try $0(data) }.contains(name))
    }

    @Test func `a backup never replaces one with another key`() throws {
        let (data, backup) = (try DataDirectory(office.path), FleetBackup(at: office.path + "/b"))
        try data.keep(Roster(name: "cars", seed: Office.bytes32(1)), holding: try data.lockRoster())
        _ = try backup.write { try $0(data) }
        try data.keep(Roster(name: "cars", seed: Office.bytes32(2)), holding: try data.lockRoster())
        #expect(throws: DataError.self) { try backup.write { try $0(data) } }
        #expect(try DataDirectory.roster(in: office.path + "/b")?.fleet == Office.fleet)
    }

    @Test(
        arguments: [
            ("fleet/roster", 20, true), ("bored-backup", 0, true), ("fleet/books.db", 0, false),
            ("fleet/books.db", 8_192, false), ("fleet/roster", 20, false),
            ("bored-backup", 173, true),
        ])
    func `a truncated backup replaces nothing`(name: String, byteCount: Int, hasSums: Bool) throws {
        try export("small", onDay: 31)
        let (data, folder) = (try DataDirectory(office.path), office.path + "/b/")
        try data.keep(Roster(name: "cars", seed: Office.bytes32(1)), holding: try data.lockRoster())
        let list = try FleetBackup(at: folder).write { try $0(data) }.joined(separator: "\n")
        if !hasSums { try Files.write(Array(list.utf8), to: folder + "bored-backup") }
        let start = try FileBytes.read(folder + name).prefix(byteCount)
        try Files.write(Array(start), to: folder + name)
        #expect(throws: DataError.self) {
            try FleetBackup(at: folder).restore(to: { try $0(data) }, replaces: true, at: 1)
        }
        #expect(!Files.isDirectory(data.file("replaced-1")))
    }

    @Test func `a second restore keeps what the first one has replaced`() throws {
        let (data, backup) = (try DataDirectory(office.path), FleetBackup(at: office.path + "/b"))
        try data.keep(Roster(name: "cars", seed: Office.bytes32(1)), holding: try data.lockRoster())
        _ = try backup.write { try $0(data) }
        try data.keep(Roster(name: "vans", seed: Office.bytes32(1)), holding: try data.lockRoster())
        let folders = try (0..<2).compactMap { _ in
            try backup.restore(to: { try $0(data) }, replaces: true, at: 1).replaced
        }
        #expect(try folders.map { try DataDirectory.roster(in: $0)?.name } == ["vans", "cars"])
    }

    @Test func `damage gets neither into a backup nor out of it`() throws {
        try export("small", onDay: 31)
        let (data, backup) = (try DataDirectory(office.path), FleetBackup(at: office.path + "/b"))
        try data.keep(Roster(name: "cars", seed: Office.bytes32(1)), holding: try data.lockRoster())
        _ = try backup.write { try $0(data) }
        try Files.write([], to: data.file("fleet/books.db"))
        #expect(throws: DataError.self) { try backup.write { try $0(data) } }
        _ = try backup.restore(to: { try $0(data) }, replaces: true, at: 1)
        var roster = try FileBytes.read(data.file("b/fleet/roster"))
        roster[10] ^= 1
        try Files.write(roster, to: data.file("b/fleet/roster"))
        #expect(throws: DataError.self) {
            try backup.restore(to: { try $0(data) }, replaces: true, at: 2)
        }
    }

    @Test func `a price that matches no model is reported if another fell back`() throws {
        office.terms.details?.priceLists[0].prices.append(
            .init(model: "*", input: 1, cachedInput: 1, output: 1))
        try export("smol", onDay: 31)
        #expect(try office.bill(closes: false).unmatchedPrices == ["small"])
        try export("small", onDay: 31)
        #expect(try office.bill().unmatchedPrices == [])
    }

    @Test func `a backup restores the books, and never overwrites newer ones`() throws {
        try export("small", onDay: 31)
        let (data, backup, other) = (
            try DataDirectory(office.path), FleetBackup(at: office.path + "/backup"), try Office()
        )
        try data.keep(Roster(name: "cars", seed: Office.bytes32(1)), holding: try data.lockRoster())
        for _ in 0..<2 {
            #expect(try backup.write { try $0(data) } == ["fleet/books.db", "fleet/roster"])
        }
        func restore(replaces: Bool) throws -> String? {
            try backup.restore(
                to: { try $0(try DataDirectory(other.path)) }, replaces: replaces, at: 1
            ).replaced
        }
        #expect(try restore(replaces: false) == nil)
        other.terms = office.terms
        #expect(try other.bill() == office.bill())
        #expect(throws: DataError.self) { try restore(replaces: false) }
        #expect(
            Files.byteCount(try #require(try restore(replaces: true)) + "/fleet/books.db") != nil)
    }

    @Test(arguments: [false, true])
    func `work that a gateway has lost is flagged by customer and day`(isCollectedFirst: Bool)
        throws
    {
        let copies = [
            Office.voucher(7_000_000), Office.voucher(1_000, day: 3),
            Office.voucher(9, customer: 0),
        ]
        if !isCollectedFirst { try export("small", onDay: 31) }
        _ = try office.books.add(copies, from: Office.member(4), before: office.today)
        if isCollectedFirst { try export("small", onDay: 31) }
        try office.bill(closes: false)
        #expect(
            try office.table("unbilled.csv").map { "\($0[3]) \($0[4]) \($0[5]) \($0[8])" } == [
                "2027-01-01 2000.000 0.004000 missing from the gateway's exports",
                "2027-01-04 1.000 0.000002 no tokens on that day",
            ])
        let pages = UsagePage.pages(
            of: [], seconds: 1, fleet: Office.fleet, gateway: Office.gateway)
        _ = try office.books.importFiles([office.export(copies, usage: pages)], on: office.today)
        #expect(try office.bill().unbilled.map(\.milliunits) == [1_000])
    }
}
