import Customers
import FleetAdministration
import Foundation
import Identity
import Platform
import Policies
import Primitives
import Statements
import Store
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
    /// Each sale of a machine, in order. The first owner of all is Ann.
    private var sales: [(member: NodeID, day: CalendarDay, buyer: String)] = []
    /// The sum of each owner's adjustments.
    private(set) var credits: [String: Int] = [:]
    private var random: SeededRandom
    /// Decides on sales and updates, which happen beside the other steps.
    private var market: SeededRandom
    private var rollout = Rollout()
    private var models = ["small", "large"]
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
        market = SeededRandom(seed: ~seed)
        journal = UsageJournal(in: office.path)
        for number in [4, 5] { office.give(number, to: "Ann") }
        office.today = Office.newYear
        _ = try CustomerStore(in: office.path)
        apply(to: history)
    }

    func step() throws {
        office.today = office.today + random.below(4)
        if market.below(6) == 0 { try sell() }
        if market.below(12) == 0 { updateModel() }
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
        case 11: try revoke()
        case 12:
            // A rollback, by the fleet key's holder with a restored backup.
            publish(backup.history.terms, signer: Office.keys)
        default: for _ in 0..<3 { serve() }
        }
    }

    func owner(of tab: Voucher.Tab) -> String {
        sales.last { $0.member == tab.payee && $0.day <= tab.day }?.buyer ?? "Ann"
    }

    /// Enters the sale of a machine, up to a week late but not in a closed month.
    private func sell() throws {
        let (member, buyer) = (
            Office.member(4 + market.below(2)), ["Ann", "Bob", "Kim"][market.below(3)]
        )
        guard buyer != office.owners.owner(of: member) else { return }
        let day = max(office.today + -market.below(8), issued.last?.next.days.lowerBound ?? .first)
        office.owners.assign(
            [member], to: buyer, on: office.today, since: day == office.today ? nil : day)
        office.owners = try Ownership(decoding: office.owners.encoded)
        sales.append((member, day, buyer))
    }

    /// Credits or charges everyone who has ever bought a machine.
    func adjust() throws {
        for sale in sales {
            let micros = market.below(100_000) - 50_000
            try office.books.add(
                Adjustment(
                    id: market.next(), party: .owner(sale.buyer), micros: Int64(micros),
                    reason: "sale"))
            credits[sale.buyer, default: 0] += micros
        }
    }

    /// Replaces a model by a new version, whose name may be new too and so lack a price.
    private func updateModel() {
        var rules = NodeRules()
        rules.models = [NodeRules.Model(Digest(Bytes32(random: &market)))]
        rollout = rollout.advanced(to: rules, percent: 100)
        models[0] = ["small", "small:latest", "smaller"][market.below(3)]
        let before = office.terms
        publish(history.terms, signer: administrator)
        #expect(office.terms == before)
    }

    /// Revokes the administrator, after which a newcomer must still get all the terms.
    private func revoke() throws {
        let before = history.terms
        revoked.insert(administrator.keys.id)
        if let orphan = OrphanedPolicy(in: history, refused: nil, revoked: revoked) {
            let roster = Roster(name: "cars", seed: Office.bytes32(1))
            history.add(
                try orphan.revision(keepingTerms: true, in: roster).signed(), revoked: revoked)
        }
        #expect(history.terms == before && !history.all.contains { $0.isSigned(byOneOf: revoked) })
    }

    /// Signs a policy, as an administrator who knows only some of the earlier ones.
    private func apply(
        to known: PolicyHistory, since: CalendarDay? = nil, stolen: [PaymentTerms.Gateway] = []
    ) {
        // At these rates, no pay is rounded.
        let payout = UInt64(1 + random.below(3)) * 1_000_000_000
        var plan = PaymentPlan(
            currency: "EUR", price: 3_000_000_000, payout: payout,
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
            SignedPolicy(sequence: sequence, terms: terms, rollout: rollout, fleet: signer),
            revoked: revoked)
        office.terms = history.terms ?? office.terms
    }

    private func serve() {
        let day = office.today + (random.below(10) == 0 ? random.below(50) - 5 : 0)
        let (customer, model) = (
            CustomerID(rawValue: UInt64(0xa1 + random.below(2))),
            models[random.below(2)]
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

/// Tests that no sequence of administration loses work, bills it twice or pays the wrong owner.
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
        try fleet.adjust()
        try fleet.close()
        var (owed, balances) = (fleet.credits, [String: Int]())
        var (paid, billed) = ([Digest: UInt64](), [String: Int]())
        for month in fleet.issued {
            office.outputName = month.description
            for row in try office.table("payouts.csv") {
                for line in try OwnerStatement(at: office.output + "/" + row[7], of: Office.fleet)
                    .lines
                {
                    #expect(line.earlier == paid[line.voucher.tabID] ?? 0)
                    paid[line.voucher.tabID] = line.voucher.milliunits
                    owed[fleet.owner(of: line.voucher.tab), default: 0] += Int(
                        line.milliunits * line.payout / 1_000_000_000)
                }
            }
            for row in try office.table("owners.csv") {
                let amounts = row[3...6].compactMap { Int($0.filter { $0 != "." }) }
                #expect(amounts[1] == balances[row[1], default: 0])
                owed[row[1], default: 0] -= amounts[2] * 10_000
                balances[row[1]] = amounts[3]
            }
            for row in try office.table("invoice-lines.csv") where row[4] != "units" {
                billed["\(row[1].filter(\.isHexDigit)) \(row[3]) \(row[4])", default: 0] += try
                    #require(Int(row[5]))
            }
        }
        #expect(owed == balances)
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
