import Customers
import Foundation
import Identity
import Platform
import Policies
import Primitives
import Statements
import Testing
import Wire

/// A fleet whose gateway serves customers while its administrators do things at random.
private final class RandomFleet {
    let office: Office
    /// The highest voucher of each tab, and the tokens that customers were told of.
    private(set) var vouchers: [Digest: Voucher] = [:]
    private(set) var told: [String: Int] = [:]
    /// The months that have been closed, in order.
    private(set) var issued: [BillingMonth] = []
    private var random: SeededRandom
    private var history = PolicyHistory()
    private var gateway = Office.gateway
    private var revoked: Set<NodeID> = []
    private var journal: UsageJournal
    private var serial: UInt64 = 0
    private var exports: [String] = []
    private var backup: (books: Data?, history: PolicyHistory) = (nil, PolicyHistory())
    private var booksFile: URL { URL(filePath: office.path + "/fleet/books.db") }

    init(seed: UInt64) throws {
        (office, random) = (try Office(), SeededRandom(seed: seed))
        journal = UsageJournal(in: office.path)
        office.today = Office.newYear
        _ = try CustomerStore(in: office.path)
        apply(to: history)
    }

    func step() throws {
        office.today = office.today + random.below(4)
        switch random.below(18) {
        case 0:
            apply(to: history, since: random.below(2) == 0 ? nil : office.today + -random.below(40))
        case 1: apply(to: backup.history)
        case 2:
            // The gateway gets a new key, and its old one may have been stolen.
            let stolen = PaymentTerms.Gateway(
                member: gateway.id, days: office.today + -random.below(9) ... .last)
            gateway = NodeKeys(onlySigningWith: Office.bytes32(3 + random.below(200)))
            if random.below(3) > 0 {
                apply(to: history, stolen: random.below(2) == 0 ? [stolen] : [])
            }
        case 3: (journal, serial) = (UsageJournal(in: office.path), serial + 1)
        case 4, 5: try export()
        case 6, 7: if !exports.isEmpty { try take([exports[random.below(exports.count)]]) }
        case 8: backup = (try? Data(contentsOf: booksFile), history)
        case 9:
            try? FileManager.default.removeItem(at: booksFile)
            try backup.books?.write(to: booksFile)
            try take(issued.map { "\(office.path)/\($0)" }.shuffled(using: &random))
        case 10: try close()
        case 11: revoked.insert(administrator.keys.id)
        case 12:
            // A rollback, by the fleet key's holder with a restored backup.
            publish(backup.history.terms, signer: Office.keys)
        default: for _ in 0..<3 { serve() }
        }
    }

    /// Signs a policy, as an administrator who knows only some of the earlier ones.
    private func apply(
        to known: PolicyHistory, since: CalendarDay? = nil, stolen: [PaymentTerms.Gateway] = []
    ) {
        let payout = UInt64(1 + random.below(3))
        var plan = PaymentPlan(
            currency: "EUR", price: 3, payout: payout,
            gateways: random.below(8) == 0 ? [] : [gateway.id])
        plan.stolen = stolen
        plan.prices = ["*", "small"].filter { _ in random.below(2) == 0 }.map {
            .init(model: $0, input: 2, cachedInput: 1, output: 5)
        }
        guard let terms = try? plan.applied(to: known.terms, on: office.today, since: since) else {
            return
        }
        let (before, sequence) = (history.terms, (history.newest?.sequence ?? 0) + 1)
        publish(terms, signer: random.below(2) == 0 ? Office.keys : administrator)
        for voucher in vouchers.values
        where voucher.tab.day < office.today
            && before?.rate(of: voucher.payer, on: voucher.tab.day) != nil
        {
            let (payer, day) = (voucher.payer, voucher.tab.day)
            // An outdated administrator may end a gateway at another day, and that work is listed.
            #expect(
                office.terms.rate(of: payer, on: day) != nil || office.terms.isVoid(payer, on: day)
                    || known.newest?.sequence != sequence - 1)
        }
    }

    /// The successor of the last administrator who was revoked.
    private var administrator: Delegate {
        let keys = NodeKeys(onlySigningWith: Office.bytes32(210 + revoked.count))
        return Delegate(
            keys,
            Delegation(to: keys.signingKey, role: .administrator, until: .max, fleet: Office.keys))
    }

    private func publish(_ terms: PaymentTerms?, signer: any FleetSigner) {
        let sequence = (history.newest?.sequence ?? 0) + 1
        history.add(
            SignedPolicy(sequence: sequence, terms: terms, rollout: Rollout(), fleet: signer),
            revoked: revoked)
        office.terms = history.terms ?? office.terms
    }

    private func serve() {
        let day = office.today + (random.below(10) == 0 ? random.below(50) - 5 : 0)
        let (customer, model) = (
            CustomerID(rawValue: UInt64(0xa1 + random.below(2))),
            ["small", "large"][random.below(2)]
        )
        let counts = (0..<3).map { _ in 1 + random.below(900) }
        journal.add(
            ServedTokens(counts: [1] + counts), of: customer, model: model, isCanceled: false,
            on: day)
        for (item, count) in zip(["input", "cached input", "output"], counts) {
            told["\(customer) \(model) \(item)", default: 0] += count
        }
        func sign(_ total: UInt64) -> Voucher {
            Office.voucher(
                total, to: 4 + counts[0] % 2, day: day.number - Office.newYear.number,
                customer: customer.rawValue, serial: serial, by: gateway)
        }
        let tab = sign(1).tabID
        vouchers[tab] = sign((vouchers[tab]?.milliunits ?? 0) + UInt64(counts[1]))
    }

    @discardableResult
    func export() throws -> String {
        try journal.save(to: try CustomerStore(in: office.path))
        let rows = try GatewayRecords(in: office.path, days: .first ... .last).usage
        let pages = UsagePage.pages(
            of: rows, seconds: UInt64(office.today.number) * 86_400, fleet: Office.fleet,
            gateway: gateway)
        exports.append(try office.export(Array(vouchers.values), usage: pages))
        return exports[exports.count - 1]
    }

    func take(_ paths: [String]) throws {
        #expect(try office.books.importFiles(paths, on: office.today).problems == [])
    }

    /// Issues the statements of all months that are over.
    func close() throws {
        var month = issued.last?.next ?? BillingMonth(containing: Office.newYear + -10)
        while month.days.upperBound < office.today {
            office.outputName = month.description
            if try office.bill(month).isFinal { issued.append(month) }
            month = month.next
        }
    }
}

/// Tests that no sequence of administration loses work, or bills it twice.
struct AdministrationPropertyTests {
    /// `BORED_TEST_SEEDS=1000` runs more.
    private static let seedCount =
        UInt64(ProcessInfo.processInfo.environment["BORED_TEST_SEEDS"] ?? "") ?? 4

    /// With seed 54, a gateway's unlisted new key reports more than its old one has.
    @Test(arguments: Set(1...seedCount).union([54]).sorted())
    func `every unit and token is billed once, or listed as unpaid`(seed: UInt64) throws {
        let fleet = try RandomFleet(seed: seed)
        let office = fleet.office
        for _ in 0..<60 { try fleet.step() }
        office.today = office.today + 90
        try fleet.take([fleet.export()])
        try fleet.close()
        var (paid, billed) = ([Digest: UInt64](), [String: Int]())
        for month in fleet.issued {
            office.outputName = month.description
            for row in try office.table("payouts.csv") {
                for line in try OwnerStatement(at: office.output + "/" + row[7], of: Office.fleet)
                    .lines
                {
                    #expect(line.earlier == paid[line.voucher.tabID] ?? 0)
                    paid[line.voucher.tabID] = line.voucher.milliunits
                }
            }
            for row in try office.table("invoice-lines.csv") where row[4] != "units" {
                billed["\(row[1].filter(\.isHexDigit)) \(row[3]) \(row[4])", default: 0] += try
                    #require(Int(row[5]))
            }
        }
        office.outputName = "rest"
        let rest = try office.bill(BillingMonth(containing: office.today), closes: false)
        var unpaid: Int128 = 0
        for (tab, voucher) in fleet.vouchers where voucher.milliunits != paid[tab] {
            #expect(office.terms.rate(of: voucher.payer, on: voucher.tab.day) == nil)
            unpaid += Int128(voucher.milliunits - (paid[tab] ?? 0))
        }
        #expect(rest.isEmpty && rest.unpaid.reduce(0) { $0 + $1.milliunits } == unpaid)
        #expect(billed.allSatisfy { $0.value <= fleet.told[$0.key] ?? 0 })
        let unbilled = fleet.told.values.reduce(0, +) - billed.values.reduce(0, +)
        #expect(rest.unpaid.reduce(0) { $0 + $1.tokenCount } == Int128(unbilled))
    }
}
