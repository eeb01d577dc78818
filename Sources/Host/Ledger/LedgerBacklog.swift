import Accounting
import Primitives
import Wire

/// The daily sums and vouchers that a process has yet to write to its ledger.
struct LedgerBacklog: Sendable {
    private(set) var days: [CalendarDay: DailySums] = [:]
    /// The highest unwritten voucher of each tab, by tab ID.
    private(set) var vouchers: [Digest: Voucher] = [:]
    /// How many vouchers and daily sums were dropped because too many waited for the ledger.
    private(set) var droppedCount = 0
    private let voucherLimit: Int

    init(voucherLimit: Int) { self.voucherLimit = voucherLimit }

    var isEmpty: Bool { days.isEmpty && vouchers.isEmpty }

    mutating func add(_ sums: DailySums, on day: CalendarDay) {
        guard sums != DailySums() else { return }
        guard days[day] != nil || days.count < Limits.backlogDayCount else {
            return droppedCount += 1
        }
        days[day, default: DailySums()] += sums
    }

    mutating func add(_ voucher: Voucher) {
        let tab = voucher.tabID
        if let known = vouchers[tab] {
            if known.milliunits < voucher.milliunits { vouchers[tab] = voucher }
        } else if vouchers.count < voucherLimit {
            vouchers[tab] = voucher
        } else {
            droppedCount += 1
        }
    }

    /// Returns everything that waits to be written to the ledger, and leaves nothing waiting.
    mutating func take() -> LedgerBacklog {
        exchange(&self, with: LedgerBacklog(voucherLimit: voucherLimit))
    }

    /// Makes the entries of a failed ledger write wait again, ahead of those added in the meantime.
    mutating func restore(_ failed: consuming LedgerBacklog) {
        let newer = exchange(&self, with: failed)
        droppedCount += newer.droppedCount
        for (day, sums) in newer.days { add(sums, on: day) }
        for voucher in newer.vouchers.values { add(voucher) }
    }
}
