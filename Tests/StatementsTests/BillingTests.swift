import Foundation
import Identity
import Platform
import Primitives
import Statements
import Testing
import Wire

/// Tests that a fleet's statements bill and pay every unit exactly once.
struct BillingTests {
    private let office: Office
    private let january = Office.january
    private let february = Office.january.next

    init() throws { office = try Office() }

    /// Vouchers of January and February, with several totals for most tabs.
    private func vouchers(_ random: inout SeededRandom) -> [Voucher] {
        (0..<150).map { _ in
            Office.voucher(
                UInt64(1 + random.below(1 << 30)), to: 10 + random.below(4),
                day: [0, 14, 15, 30, 31, 58][random.below(6)], customer: UInt64(random.below(3)))
        }
    }

    /// The units and amount of each row of a CSV file, without their decimal points, by ID.
    private func amounts(_ name: String) throws -> [String: [Int]] {
        try office.table(name).reduce(into: [:]) { amounts, row in
            amounts[row[1].filter(\.isHexDigit)] = row[3...4].compactMap {
                Int($0.filter(\.isNumber))
            }
        }
    }

    @Test(arguments: 1...8)
    func `every unit is billed and paid once, however late its voucher arrives`(seed: UInt64) throws
    {
        var random = SeededRandom(seed: seed)
        let prices = (0..<2).map { _ in 1 + random.below(9_000_000) }
        let payouts = prices.map { seed % 2 == 0 ? $0 : random.below($0) }
        office.terms.rates = zip([.first, Office.newYear + 15], zip(prices, payouts)).map {
            PaymentTerms.Rate(from: $0, price: UInt64($1.0), payout: UInt64($1.1))
        }
        let all = vouchers(&random)
        var billed: [Voucher.Tab: Int] = [:]
        for (round, month) in [january, february, february.next].enumerated() {
            let arrived = all.prefix(50 * (round + 1))
            try office.add(arrived.shuffled(using: &random))
            // The units and the 10^-15 euros of each member and customer.
            var (credits, debits) = ([String: (Int, Int)](), [String: (Int, Int)]())
            for voucher in arrived where voucher.tab.day <= month.days.upperBound {
                let (tab, rate) = (voucher.tab, voucher.tab.day < Office.newYear + 15 ? 0 : 1)
                let growth = Int(voucher.milliunits) - billed[tab, default: 0]
                guard growth > 0 else { continue }
                billed[tab] = Int(voucher.milliunits)
                credits["\(tab.payee)", default: (0, 0)].0 += growth
                credits["\(tab.payee)", default: (0, 0)].1 += growth * payouts[rate]
                debits["\(tab.customer)", default: (0, 0)].0 += growth
                debits["\(tab.customer)", default: (0, 0)].1 += growth * prices[rate]
            }
            let totals = try office.bill(month)
            let (paid, invoiced) = (try amounts("payouts.csv"), try amounts("invoices.csv"))
            #expect(paid == credits.mapValues { [$0.0, $0.1 / 1_000_000_000] })
            #expect(invoiced == debits.mapValues { [$0.0, $0.1 / 1_000_000_000] })
            #expect(Int(totals.milliunits) == paid.values.reduce(0) { $0 + $1[0] })
            #expect(Int(totals.milliunits) == invoiced.values.reduce(0) { $0 + $1[0] })
            #expect(Int(totals.paidOut) == paid.values.reduce(0) { $0 + $1[1] })
            #expect(Int(totals.paidOut + totals.margin) == invoiced.values.reduce(0) { $0 + $1[1] })
        }
    }

    @Test(arguments: 1...4)
    func `the order and repetition of imports change nothing`(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let all = vouchers(&random)
        let files = try (0..<5).map { index in
            let name = CustomerName(
                "name \(index)", of: CustomerID(rawValue: 1), seconds: UInt64(index / 2 % 2),
                fleet: Office.fleet, gateway: Office.gateway)
            return try office.export(Array(all[(30 * index)...].prefix(40)), names: [name])
        }
        let other = try Office()
        _ = try office.books.importFiles(files, on: .last)
        _ = try other.books.importFiles((files + files).shuffled(using: &random), on: .last)
        #expect(try other.books.importFiles(files, on: .last).counts.added == 0)
        #expect(try office.bill() == other.bill())
        #expect(try office.files() == other.files())
        #expect(try office.table("invoices.csv")[1][2] == "name 3")
    }

    @Test func `a closed month stays as it was issued, and a provisional one does not`() throws {
        try office.add([Office.voucher(1_000)])
        #expect(try !office.bill(closes: false).isFinal)
        try office.add([Office.voucher(3_000)])
        #expect(try office.bill().milliunits == 3_000)
        let issued = try office.files()
        try office.add([Office.voucher(7_000), Office.voucher(500, to: 6)])
        office.terms.rates[0].payout = 1
        let next = try office.bill(february, closes: false)
        #expect(next.milliunits == 4_500 && next.lateMilliunits == 4_500)
        #expect(try office.bill(closes: false).isFinal)
        #expect(try office.files() == issued)
    }

    @Test func `months close in order, and an empty one stays open`() throws {
        #expect(try !office.bill(february).isFinal)
        try office.add([Office.voucher(1_000), Office.voucher(2_000, day: 31)])
        let before = try office.files()
        let error = #expect(throws: DataError.self) { try office.bill(february) }
        #expect(error?.description.contains("statement for 2027-01 first") == true)
        #expect(try office.files() == before)
        #expect(try office.bill().milliunits == 1_000)
        #expect(try office.bill(february).milliunits == 2_000)
    }

    @Test func `work of a gateway that left the policy is withheld until it returns`() throws {
        try office.add([Office.voucher(1_000), Office.voucher(2_000, day: 20)])
        office.terms.gateways[0].days = .first...Office.newYear
        let totals = try office.bill()
        #expect(totals.milliunits == 1_000 && totals.unpaid.map(\.milliunits) == [2_000])
        office.terms.gateways[0].days = .first ... .last
        try office.add([Office.voucher(2_500, day: 20)])
        #expect(try office.bill().milliunits == 1_000)
        #expect(try office.bill(february).milliunits == 2_500)
    }

    @Test func `forged, foreign and truncated input is reported and never billed`() throws {
        let stranger = NodeKeys.seeded(7)
        let foreign = Fleet(key: stranger.signingKey)
        var raised = Office.voucher(1_000).encoded
        raised[Voucher.byteCount - 64 - 6] = 1
        let names = [(stranger, Office.fleet), (Office.gateway, foreign)].map {
            CustomerName("x", of: CustomerID(rawValue: 1), seconds: 1, fleet: $1, gateway: $0)
        }
        let mixed = try office.export(
            [
                try Voucher(decoding: raised), Office.voucher(1_000),
                Office.voucher(9_000, by: stranger), Office.voucher(9_000, in: foreign),
            ], names: names)
        let cut = try office.export([Office.voucher(20, day: 1), Office.voucher(9_000, day: 2)])
        try Data(FileBytes.read(cut).dropLast(10)).write(to: URL(filePath: cut))
        let files = [
            mixed, cut, try office.export([], of: foreign), office.path + "/absent", #filePath,
        ]
        let (counts, problems) = try office.books.importFiles(files, on: .last)
        #expect(counts.added == 2 && counts.forged == 3)
        #expect(counts.ignored == 2 && counts.customers == 0)
        let causes = ["invalid signature", "truncated", "from fleet", "Cannot read", "not written"]
        #expect(problems.count == 5 && zip(problems, causes).allSatisfy { $0.contains($1) })
        let totals = try office.bill()
        #expect(totals.milliunits == 1_020 && totals.unpaid.map(\.milliunits) == [9_000])
    }

    @Test(arguments: [1, 30, 1_000]) func `colluders gain nothing`(count: Int) throws {
        let office = try Office()
        try office.add([Office.voucher(7_000_000)])
        try office.bill(closes: false)
        let honest = try office.files()
        let ring = (0..<count).map { NodeKeys.seeded(UInt64($0)) }
        func vouchers(by payer: (Int) -> NodeKeys) -> [Voucher] {
            ring.indices.map { index in
                let tab = Voucher.Tab(
                    serial: 1, payee: ring[index].id, stage: ring[index].id, day: Office.newYear,
                    customer: CustomerID(rawValue: 2))
                return Voucher(
                    tab, milliunits: 1_000_000_000, swarm: SwarmKey(name: Office.fleet.swarmName),
                    payer: payer(index))
            }
        }
        // Members who sign for each other only show up as unpaid.
        try office.add(vouchers { ring[($0 + 1) % count] })
        try office.bill(closes: false)
        #expect(
            try office.files().filter { honest[$0.key] != $0.value }.map(\.key) == ["unpaid.csv"])
        // As customers of their own nodes, they pay 3 for every 2 that they get.
        try office.add(vouchers { _ in Office.gateway })
        try office.bill(closes: false)
        let payouts = try office.table("payouts.csv").map { $0[4] }
        #expect(payouts.sorted() == ["0.014000"] + Array(repeating: "2.000000", count: count))
        #expect(
            try office.table("invoices.csv").map { $0[4] } == ["0.021000", "\(3 * count).000000"])
    }

    @Test func `an export of more than one buffer is read completely`() throws {
        let counts = try office.add(Array(repeating: Office.voucher(1), count: 6_000))
        #expect(counts.added == 1 && counts.known == 5_999)
    }

    @Test func `names stay text in a spreadsheet, and never become file names`() throws {
        let plain = ["Zoë, \"the\" van", "two\r\nlines", "a\"\u{301}b", "車/../x", "May", ""]
        let risky = ["=1+1", "+1", "-1", "@a", "\t=1", " 7", "007", "TRUE", "May 5", "'a", "＝1"]
        for (index, name) in (plain + risky).enumerated() {
            office.memberNames[Office.member(index)] = name
        }
        try office.add(
            office.memberNames.indices.enumerated().map { index, _ in
                Office.voucher(1, to: index, customer: index == 0 ? 0 : 0x12e5)
            })
        try office.bill()
        let rows = try office.table("payouts.csv")
        #expect(rows.map { $0[2] } == plain + risky.map { "'" + $0 })
        let written = try office.files().keys.sorted()
        #expect(written.filter { $0.hasPrefix("statements/") } == rows.map { $0[7] })
        #expect(written.count == rows.count + 8)
        #expect(
            try office.table("invoices.csv").map { [$0[1], $0[2]] } == [
                ["'0000000000000000", "Own use"], ["'00000000000012e5", "'00000000000012e5"],
            ])
    }

    @Test func `a verified statement restores lost vouchers and reveals missing ones`() throws {
        try office.add([Office.voucher(5_000), Office.voucher(700, day: 1)])
        try office.bill()
        let statement = try OwnerStatement(at: office.statementPath(), of: Office.fleet)
        func check(_ terms: PaymentTerms?) throws -> StatementCheck {
            try StatementCheck(statement, ledgerIn: office.path, terms: terms, on: office.today)
        }
        // Another member's voucher, another month's and a payer's that is no gateway don't count.
        try office.book([
            Office.voucher(4_000), Office.voucher(9, to: 6), Office.voucher(9, day: 31),
            Office.voucher(9, by: .seeded(7)),
        ])
        let first = try check(office.terms)
        #expect(first.unpaid.map(\.reason) == [.notGateway])
        #expect(!first.isShort && first.days.values.map(\.restored).sorted() == [700, 1_000])
        try first.restore(toLedgerIn: office.path, of: Office.fleet)
        #expect(try check(nil).days.values.allSatisfy { $0.restored == 0 && $0.missing == 0 })
        var better = office.terms
        better.rates[0].payout += 500_000
        #expect(try check(better).isShort)
        try office.book([Office.voucher(5_001), Office.voucher(30, day: 2)])
        for short in [try check(office.terms), try check(nil)] {
            #expect(short.isShort && short.days.values.map(\.missing).sorted() == [0, 1, 30])
        }
    }

    @Test func `an altered or truncated statement is rejected`() throws {
        try office.add([Office.voucher(5_000)])
        try office.bill()
        let (path, good) = (office.statementPath(), try FileBytes.read(office.statementPath()))
        #expect(throws: DataError.self) {
            try OwnerStatement(at: path, of: Fleet(key: Office.gateway.signingKey))
        }
        for index in stride(from: 0, to: good.count, by: 7) {
            var changed = good
            changed[index] ^= 1
            for bytes in [changed, Array(good.prefix(index))] {
                try Data(bytes).write(to: URL(filePath: path))
                #expect(throws: DataError.self) { try OwnerStatement(at: path, of: Office.fleet) }
            }
        }
    }

    @Test func `a collection resumes where it ended`() throws {
        let (node, today) = (Office.member(4), Office.newYear + 20)
        #expect(try office.books.firstUncollectedDay(of: node, today: today) == .first)
        _ = try office.books.add([], from: node, before: Office.newYear + 10)
        #expect(try office.books.firstUncollectedDay(of: node, today: today) == Office.newYear + 9)
    }
}
