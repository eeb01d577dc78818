import Accounting
import Identity
import JSON
import Ledger
import Platform
import Policies
import Primitives
import Store
import TestProcesses
import Testing
import Wire

/// Tests the output of `bored earnings` for ledgers with known contents.
@Suite(.serialized, .built("bored")) struct EarningsCommandTests {
    private let mesh: ProcessMesh

    init() throws { mesh = try ProcessMesh(named: "earnings") }

    private func earnings(_ words: String...) throws -> TestProcess.Outcome {
        try mesh.run(["earnings", "--data", mesh.data(0)] + words)
    }

    /// Writes a ledger with the same work on January 31 and February 1, 2027, and a policy that
    /// pays for it.
    private func writeLedger(details: PaymentDetails? = nil) throws {
        let keys = (0..<3).map { _ in
            NodeKeys.make(entropy: SystemEntropy.bytes(64), puzzleBitCount: 0)
        }
        let (fleet, gateway, owner) = (Fleet(key: keys[0].signingKey), keys[1], keys[2].id)
        var terms = PaymentTerms(
            currency: "=EUR,", rates: [.init(from: .first, price: 900_000, payout: 700_001)],
            gateways: [.init(member: gateway.id)])
        terms.details = details
        try DataDirectory(mesh.data(0)).keep(
            SignedPolicy(sequence: 1, terms: terms, rollout: Rollout(), fleet: keys[0]))
        var (node, sums) = (NodeProfile(), DailySums())
        node.membership = LedgerMembership(fleet: fleet, member: owner)
        node.electricity = Electricity(watts: 100, price: 0.25)
        (sums.work.requestCount, sums.work.tokenCount) = (3, 400)
        (sums.work.milliunits, sums.work.confirmedMilliunits) = (600_000_050, 500_000_000)
        (sums.usage.workMilliseconds, sums.usage.unmeasuredMilliseconds) = (5_400_000, 3_600_000)
        sums.usage.trafficByteCount = 2_048
        let writer = LedgerWriter(in: mesh.data(0), node: node) { Issue.record("\($0)") }
        for day in ["2027-01-31", "2027-02-01"].compactMap({ CalendarDay($0) }) {
            let voucher = Voucher(
                .init(serial: 0, payee: owner, stage: owner, day: day, customer: .owner),
                milliunits: 500_000_000, swarm: SwarmKey(name: fleet.swarmName), payer: gateway)
            writer.add(sums, vouchers: [voucher], on: day)
        }
        writer.flush(at: .origin, on: .first)
    }

    @Test func `the table, JSON and CSV show the same days`() throws {
        try writeLedger()
        let table = try earnings().output.split(separator: "\n").map { $0.split(separator: " ") }
        #expect(
            table[3].joined(separator: " ")
                == "total 6 800 1200000.100 3.00 4.0 KiB ~200.00 Wh ~0.0500 0.700001")
        #expect(
            try earnings("--csv", "--since", " 2027/2/1").output == """
                day,requests,tokens,units,confirmed_units,unconfirmed_units,paid_units,hours,\
                traffic_bytes,energy_kwh,energy_estimated,energy_cost,money,currency
                2027-02-01,3,400,600000.050,500000.000,100000.050,500000.000,1.500000,2048,\
                0.100000000,true,0.025000,0.350000,EUR

                """)
        let january = try earnings("--json", "--month", "2027-01", "--watts", "200", "--price", "1")
        let report = try JSONValue(parsing: Array(january.output.utf8))
        #expect(report["days"]?.array?.map { $0["day"]?.string } == ["2027-01-31"])
        #expect(report["total"]?["units"]?.number == 600_000.05)
        #expect(report["total"]?["energy_cost"]?.number == 0.2)
        #expect(report["until"]?.string == "2027-01-31" && report["problem"] == .null)
    }

    @Test func `a correction is in the notes and in JSON, until the period starts after it`() throws
    {
        let day = try #require(CalendarDay("2027-01-31"))
        var details = PaymentDetails()
        details.corrections = [
            .init(on: day, replaced: .init(from: day + -9, price: 900_000, payout: 800_000))
        ]
        try writeLedger(details: details)
        #expect(try earnings().output.contains("On 2027-01-31, the operator corrected"))
        let report = try JSONValue(parsing: Array(try earnings("--json").output.utf8))
        let correction = try #require(report["corrections"]?.array?.first)
        #expect(correction["day"]?.string == "2027-01-31")
        #expect(correction["replaced"]?["from"]?.string == "2027-01-22")
        #expect(correction["replaced"]?["payout"]?.number == 0.8)
        #expect(try !earnings("--month", "2027-02").output.contains("corrected"))
        #expect(try earnings("--json", "--month", "2027-02").field("corrections") == "[]")
    }

    @Test func `a volunteer's CSV has the curated swarm's part and its disk space`() throws {
        try writeLedger()
        let (folder, day) = (
            CuratedSwarmFiles(in: mesh.data(0)).ledgerPath, try #require(CalendarDay("2027-02-01"))
        )
        try Files.makeDirectory(folder)
        var (sums, usage) = (DailySums(), CuratedUsage(in: folder))
        (sums.work.tokenCount, sums.usage.trafficByteCount) = (50, 1_000)
        let writer = LedgerWriter(in: folder, node: NodeProfile()) { Issue.record("\($0)") }
        writer.add(sums, vouchers: [], on: day)
        writer.flush(at: .origin, on: .first)
        usage.note(diskByteCount: 7_000, downloaded: 0, on: day)
        try usage.save()
        let rows = try earnings("--csv").output.split(separator: "\n").map {
            $0.split(separator: ",", omittingEmptySubsequences: false)
        }
        func column(_ name: Substring) throws -> [Substring] {
            let index = try #require(rows[0].firstIndex(of: name))
            return rows.dropFirst().map { $0[index] }
        }
        try #require(rows.allSatisfy { $0.count == rows[0].count })
        #expect(try column("tokens") == ["400", "450"])
        #expect(try column("curated_tokens") == ["0", "50"])
        #expect(try column("curated_traffic_bytes") == ["0", "1000"])
        #expect(try column("curated_disk_bytes") == ["0", "7000"])
    }

    @Test func `without a ledger there is no work, and wrong options are named`() throws {
        #expect(try earnings().output == "No work is recorded in \(mesh.data(0)) yet.\n")
        let empty = try earnings("--json")
        #expect(
            empty.code == 0 && empty.field("units") == "0.000" && empty.field("money") == "null")
        #expect(Files.list(mesh.data(0)).isEmpty)
        for run in [
            try earnings("--since", "2027-02-30"), try earnings("--month", "2027-13"),
            try earnings("--json", "--csv"), try earnings("--month=2027-01", "--since=2027-02-01"),
        ] {
            #expect(run.code != 0 && run.output.contains("--"), "\(run.output)")
        }
    }
}
