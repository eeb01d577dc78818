import Policies
import Primitives
import Testing
import Wire

/// Tests how a fleet's payment terms keep their history.
@Suite struct PaymentPlanTests {
    private let gateways = (1...3).map { NodeID(Bytes32([UInt8](repeating: $0, count: 32))) }
    private let start = CalendarDay(number: 20_000)

    private func plan(_ price: UInt64, _ indices: [Int], currency: String = "EUR") -> PaymentPlan {
        PaymentPlan(
            currency: currency, price: price, payout: price / 2,
            gateways: indices.map { gateways[$0] })
    }

    @Test(arguments: [false, true])
    func `a backdated price changes the others only if asked to`(isForced: Bool) throws {
        func priced(_ payout: UInt64, _ prices: KeyValuePairs<String, UInt64>) -> PaymentPlan {
            var plan = plan(2 * payout, [0])
            plan.prices = prices.map { .init(model: $0, input: 1, cachedInput: 1, output: $1) }
            plan.replacesPastChanges = isForced
            return plan
        }
        var terms = try priced(1, ["chat": 400]).applied(to: nil, on: start)
        terms = try priced(2, ["chat": 800, "late": 7]).applied(to: terms, on: start + 3)
        let last = priced(2, ["chat": 800, "late": 7, "new": 5])
        terms = try last.applied(to: terms, on: start + 9, since: start)
        #expect(terms.prices(on: start + 3).map(\.output) == [isForced ? 800 : 400, 7, 5])
        #expect(terms.rate(of: gateways[0], on: start + 3)?.payout == (isForced ? 2 : 1))
        #expect(terms.prices(on: start + 4) == last.prices)
        #expect(try last.applied(to: terms, on: start + 9, since: start) == terms)
    }

    @Test func `a correction records every payout that it replaces`() throws {
        var terms = try plan(200, [0]).applied(to: nil, on: start)
        terms = try plan(400, [0]).applied(to: terms, on: start + 3)
        terms = try plan(300, [0]).applied(to: terms, on: start + 6, since: start + 3)
        let replaced = try #require(terms.details).corrections.map(\.replaced)
        #expect(replaced.map(\.from) == [start + 3, start + 4])
        #expect(replaced.map(\.payout) == [100, 200])
    }

    @Test func `rates change tomorrow, and gateways begin and end today`() throws {
        let first = try plan(10, [0]).applied(to: nil, on: start)
        let second = try plan(20, [1]).applied(to: first, on: start + 5)
        func prices(_ gateway: Int) -> [UInt64?] {
            [-1, 0, 4, 5, 6].map { second.rate(of: gateways[gateway], on: start + $0)?.price }
        }
        #expect(prices(0) == [nil, 10, 10, 10, nil])
        #expect(prices(1) == [nil, nil, nil, 10, 20])
        #expect(try plan(20, [1, 1]).applied(to: second, on: start + 9) == second)
        // A change that is taken back on the same day never applies.
        #expect(
            try plan(10, [0]).applied(to: second, on: start + 5).rates.map(\.price) == [10, 10])
    }

    @Test(arguments: [(-3, 0), (0, 0), (2, 2), (5, 5)])
    func `a stolen gateway is not paid from the day of the theft`(day: Int, paidCount: Int) throws {
        var next = plan(10, [1])
        next.stolen = [.init(member: gateways[0], days: start + day ... .last)]
        let terms = try next.applied(to: plan(10, [0]).applied(to: nil, on: start), on: start + 5)
        let later = try plan(10, [1]).applied(to: terms, on: start + 9)
        #expect((-5..<20).count { later.rate(of: gateways[0], on: start + $0) != nil } == paidCount)
    }

    @Test(arguments: 0..<10 as Range<UInt64>)
    func `no sequence of changes alters a past day`(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var (today, terms) = (start, try plan(2, [0]).applied(to: nil, on: start))
        for _ in 0..<30 {
            today = today + random.below(3)
            let next = plan(
                UInt64(2 * random.below(3)), [0, 1, 2].filter { _ in random.below(2) == 0 })
            let changed = try next.applied(to: terms, on: today)
            for gateway in gateways {
                let past = (start.number..<today.number).map(CalendarDay.init(number:))
                #expect(
                    past.allSatisfy {
                        changed.rate(of: gateway, on: $0) == terms.rate(of: gateway, on: $0)
                    })
                #expect(
                    changed.rate(of: gateway, on: today + 1)?.price
                        == (next.gateways.contains(gateway) ? next.price : nil))
            }
            var writer = ByteWriter()
            changed.write(to: &writer)
            var reader = ByteReader(writer.bytes)
            terms = try PaymentTerms(from: &reader)
        }
    }

    @Test func `another currency, a slow clock and a full history are refused`() throws {
        var terms = try plan(10, [0]).applied(to: nil, on: start)
        let dollars = plan(10, [0], currency: "USD")
        #expect(try dollars.applied(to: terms, on: start).currency == "USD")
        #expect(throws: PaymentPlan.Conflict.currency("EUR")) {
            try dollars.applied(to: terms, on: start + 1)
        }
        #expect(throws: PaymentPlan.Conflict.clockBehind(start)) {
            try plan(20, [0]).applied(to: terms, on: start + -1)
        }
        for day in 1..<PaymentTerms.rateCountLimit {
            terms = try plan(UInt64(10 + day), [0]).applied(to: terms, on: start + day)
        }
        #expect(throws: PaymentPlan.Conflict.historyFull) {
            try plan(1, [0]).applied(to: terms, on: start + 1_000)
        }
    }
}
