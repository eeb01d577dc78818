import Ledger
public import Platform
public import Primitives
import Identity
public import Wire

/// Reads the vouchers in a data directory's ledger a page at a time, so that a large ledger is
/// neither held in memory nor kept locked.
public struct LedgerPages {
    private let ledger: Ledger?
    private let days: ClosedRange<CalendarDay>
    private var last: (day: CalendarDay, tab: Digest)?

    /// Opens the ledger in a data directory for reading. Without a ledger, there are no vouchers.
    public init(in folder: String, days: ClosedRange<CalendarDay>) throws(DataError) {
        self.days = days
        ledger = try Ledger.existing(in: folder)
    }

    /// Returns a ledger's next vouchers in order of day and tab ID, or nil after the last one.
    public mutating func next() throws(DataError) -> [Voucher]? {
        let page = try ledger?.vouchers(of: days, after: last, limit: Limits.ledgerPageCount)
        guard let voucher = page?.last else { return nil }
        last = (voucher.tab.day, voucher.tabID)
        return page
    }
}
