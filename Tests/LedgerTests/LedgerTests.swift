import Accounting
import Identity
import Ledger
import Platform
import Primitives
import Testing
import Wire

/// Tests what a ledger keeps, and the earnings that follow from it.
@Suite struct LedgerTests {
    private typealias Fixture = LedgerFixture
    private let fixture: Fixture
    private let day = Fixture.day

    init() throws { fixture = try Fixture() }

    private func book(_ vouchers: [Voucher]) throws {
        var bookings = Bookings()
        bookings.vouchers = vouchers
        try Ledger(in: fixture.folder).book(bookings, on: day)
    }

    @Test func `every figure of a day adds up over the writes of two processes`() throws {
        var sums = DailySums()
        (sums.work.requestCount, sums.work.tokenCount) = (1, 2)
        (sums.work.milliunits, sums.work.confirmedMilliunits) = (4, 3)
        (sums.usage.workMilliseconds, sums.usage.trafficByteCount) = (5, 6)
        (sums.usage.measuredMillijoules, sums.usage.unmeasuredMilliseconds) = (7, 8)
        for writer in [fixture.writer(), fixture.writer()] {
            writer.add(sums, vouchers: [], on: day)
            writer.flush(at: .origin, on: day)
        }
        sums += sums
        #expect(try fixture.earnings().mapValues(\.sums) == [day: sums])
        #expect(try fixture.earnings()[day]?.unconfirmedMilliunits == 2)
    }

    @Test func `the highest voucher of a tab is kept, and pages skip none`() throws {
        try book([Fixture.voucher(5), Fixture.voucher(9), Fixture.voucher(1, tab: 1)])
        try book([Fixture.voucher(7), Fixture.voucher(2, on: day + 1)])
        let (ledger, all) = (try Ledger(in: fixture.folder), try fixture.vouchers())
        #expect(all.map(\.milliunits).sorted() == [1, 2, 9])
        let rest = try ledger.vouchers(of: day...day + 1, after: (day, all[0].tabID), limit: 9)
        #expect(rest == Array(all.dropFirst()))
    }

    @Test func `only vouchers from a gateway to the owner are paid, at their day's rate`() throws {
        try book([
            Fixture.voucher(700), Fixture.voucher(700, tab: 1), Fixture.voucher(400, on: day + 1),
            Fixture.voucher(1 << 30, from: Fixture.other),
            Fixture.voucher(1 << 30, to: Fixture.other),
            Fixture.voucher(1 << 30, from: Fixture.owner, to: Fixture.gateway),
        ])
        let earnings = try fixture.earnings()
        #expect(earnings.mapValues(\.paidMilliunits) == [day: 1_400, day + 1: 400])
        #expect(earnings.mapValues(\.money.micros) == [day: 2, day + 1: 1])
        var total = Earnings()
        for each in earnings.values { total += each }
        #expect(total.money.description == "0.000004")
    }

    @Test func `vouchers go after 400 days, and their pay stays`() throws {
        let (writer, old) = (fixture.writer(), Fixture.voucher(5_000, on: day + -401))
        let kept = [Fixture.voucher(1, on: day + -400), Fixture.voucher(2)]
        writer.add(Fixture.sums(tokens: 3), vouchers: [old] + kept, on: day + -401)
        writer.flush(at: .origin, on: day)
        #expect(try fixture.vouchers() == kept)
        let earnings = try fixture.earnings()
        #expect(earnings[day + -401]?.money.micros == 10)
        #expect(earnings[day + -401]?.sums.work.tokenCount == 3)
        try book([old])
        #expect(try fixture.earnings() == earnings)
    }

    @Test func `a clock that jumps ahead deletes no voucher`() throws {
        let writer = fixture.writer()
        writer.add(Fixture.sums(tokens: 1), vouchers: [Fixture.voucher(1)], on: .last)
        writer.flush(at: .origin, on: .last)
        #expect(try fixture.vouchers().count == 1)
    }

    @Test func `a file that a crash left empty is a ledger without entries`() throws {
        try Files.write([], to: fixture.path, isDurable: false)
        #expect(try fixture.earnings().isEmpty)
    }

    @Test func `energy that was not measured is known only with the power draw`() {
        var earnings = Earnings()
        earnings.sums.usage.measuredMillijoules = 3_600_000_000
        #expect(earnings.kilowattHours(watts: nil) == 1)
        earnings.sums.usage.unmeasuredMilliseconds = 3_600_000
        #expect(earnings.kilowattHours(watts: nil) == nil)
        #expect(earnings.kilowattHours(watts: 500) == 1.5)
    }
}
