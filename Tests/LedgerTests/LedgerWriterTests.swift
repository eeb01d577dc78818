import Accounting
import Database
import Ledger
import Platform
import Primitives
import Testing
import Wire

/// Tests when a ledger is written, and what happens while it can't be, in virtual time.
@Suite struct LedgerWriterTests {
    private typealias Fixture = LedgerFixture
    private let fixture: Fixture
    private let day = Fixture.day

    init() throws { fixture = try Fixture() }

    private func time(_ seconds: Int) -> Instant { .origin + .seconds(seconds) }

    @Test func `a writer without entries creates no file and asks for no timer`() {
        let writer = fixture.writer()
        writer.add(DailySums(), vouchers: [], on: day)
        #expect(writer.write(at: .origin, on: day) == .rest)
        writer.flush(at: .origin, on: day)
        #expect(Files.list(fixture.folder).isEmpty)
    }

    @Test func `a damaged ledger is reported once, and a bounded backlog outlasts it`() throws {
        try Files.write(Array(repeating: 7, count: 4_096), to: fixture.path, isDurable: false)
        let writer = fixture.writer(voucherLimit: 3)
        var (now, pause) = (Instant.origin, Interval.zero)
        for round: UInt64 in 1...10 {
            let vouchers = [Fixture.voucher(round), Fixture.voucher(100, tab: round)]
            writer.add(Fixture.sums(tokens: 1), vouchers: vouchers, on: day)
            guard case .wait(let retry) = writer.write(at: now, on: day) else {
                throw DataError("the failed write is not retried")
            }
            #expect(writer.write(at: now, on: day) == .wait(until: retry))
            (now, pause) = (retry, retry.since(now))
        }
        #expect(pause == .seconds(30) && writer.problem != nil)
        #expect(fixture.log.count == 1 && fixture.log[0].contains("ledger.db is damaged"))
        try Files.remove(fixture.path)
        #expect(writer.write(at: now, on: day) == .rest && writer.problem == nil)
        #expect(fixture.log.dropFirst() == ["accounting has resumed; entries lost meanwhile: 8"])
        #expect(try fixture.vouchers().map(\.milliunits).sorted() == [10, 100, 100])
        #expect(try fixture.earnings()[day]?.sums.work.tokenCount == 10)
    }

    @Test(arguments: [(1, 0), (10, 2)])
    func `a lock is reported only if it lasts, and loses nothing`(seconds: Int, lineCount: Int)
        throws
    {
        _ = try Ledger(in: fixture.folder)
        let (holder, writer) = (
            try Database(path: fixture.path, migrations: [""]), fixture.writer()
        )
        try holder.execute("BEGIN IMMEDIATE")
        writer.add(Fixture.sums(tokens: 4), vouchers: [], on: day)
        for now in [time(0), time(seconds)] { #expect(writer.write(at: now, on: day) != .rest) }
        try holder.execute("COMMIT")
        #expect(writer.write(at: time(60), on: day) == .rest)
        #expect(fixture.log.count == lineCount)
        #expect(try fixture.earnings()[day]?.sums.work.tokenCount == 4)
    }

    @Test func `work is booked every two seconds, and traffic alone wakes nothing`() {
        var (schedule, usage) = (BookingSchedule(at: .origin), Usage())
        #expect(!schedule.isDue(hasBookings: false, at: time(100_000)))
        usage.trafficByteCount = 500
        schedule.note(usage, isWorking: false, at: time(1))
        #expect(schedule.nextDeadline(hasBookings: false) == .never)
        #expect(!schedule.isDue(hasBookings: false, at: time(899)))
        #expect(schedule.isDue(hasBookings: false, at: time(900)))
        #expect(schedule.take(at: time(900)) == usage)

        schedule.note(usage, isWorking: true, at: time(901))
        #expect(schedule.nextDeadline(hasBookings: true) == time(902))
        schedule.note(usage, isWorking: false, at: time(904))
        schedule.note(usage, isWorking: false, at: time(905))
        #expect(schedule.nextDeadline(hasBookings: false) == time(910))
        let taken = schedule.take(at: time(910))
        #expect(taken.workMilliseconds == 3_000 && taken.trafficByteCount == 0)
        #expect(schedule.nextDeadline(hasBookings: false) == .never)
    }
}
