public import Identity
import Ledger
public import Platform
public import Primitives
public import Wire

/// The comparison of a member's statement with the vouchers in that member's own ledger.
public struct StatementCheck: Hashable, Sendable {
    /// One day of a statement and of the member's ledger. Work is in thousandths of a unit.
    public struct Day: Hashable, Sendable {
        /// The work of one day that a statement pays for, in thousandths of a unit.
        public var paid: Int128 = 0
        /// The work of one day that the ledger proves and no statement up to this one pays for.
        public var missing: Int128 = 0
        /// The work of one day that a statement proves and the member's ledger lacked.
        public var restored: Int128 = 0
    }

    public private(set) var days: [CalendarDay: Day] = [:]
    /// What a member is owed for a statement's period, according to the vouchers of both sides and
    /// the rates that the member knows.
    public private(set) var owed = Money()
    /// The work in a member's ledger that the fleet's terms don't pay in a statement's month.
    public private(set) var unpaid: [UnpaidWork] = []
    /// Whether a member's ledger holds any voucher that pays the member whom a statement is for.
    public private(set) var isPayeeInLedger = false
    /// Whether a statement leaves out work that the member's ledger proves, or pays too low a rate.
    public private(set) var isShort = false
    /// The vouchers of a statement that are missing from the member's ledger, or are higher.
    private var restorable: [Voucher] = []
    private let member: NodeID

    /// Compares a member's statement with the ledger in a data directory, which stays unchanged.
    ///
    /// - Parameter terms: The fleet's payment terms as the member knows them. If nil, only the
    ///   payers that the statement names count as gateways, and its rates are trusted.
    public init(
        _ statement: OwnerStatement, ledgerIn folder: String, terms: PaymentTerms?,
        on today: CalendarDay
    )
        throws(DataError)
    {
        member = statement.member
        var unmatched = Dictionary(statement.lines.map { ($0.voucher.tabID, $0) }) { $1 }
        let payouts = Dictionary(statement.lines.map { ($0.voucher.payer, $0.payout) }) { $1 }
        let month = statement.month.days
        let first = statement.lines.reduce(month.lowerBound) { min($0, $1.voucher.tab.day) }
        var pages = try LedgerPages(in: folder, days: first ... .last)
        while let page = try pages.next() {
            for voucher in page where voucher.tab.payee == statement.member {
                isPayeeInLedger = true
                let known = terms?.rate(of: voucher.payer, on: voucher.tab.day)?.payout
                if let line = unmatched.removeValue(forKey: voucher.tabID) {
                    add(line, own: voucher.milliunits, terms: terms)
                } else if month.contains(voucher.tab.day),
                    let payout = terms == nil ? payouts[voucher.payer] : known
                {
                    days[voucher.tab.day, default: Day()].missing += Int128(voucher.milliunits)
                    owed += Money(milliunits: voucher.milliunits, rate: payout)
                } else if let terms, month.contains(voucher.tab.day) {
                    leaveOut(
                        voucher, because: .init(voucher.payer, on: voucher.tab.day, under: terms))
                } else if voucher.tab.day > max(today + 1, month.upperBound) {
                    leaveOut(voucher, because: .future)
                }
            }
        }
        for line in unmatched.values { add(line, own: 0, terms: terms) }
        isShort = days.values.contains { $0.missing > 0 } || owed.micros > statement.amount.micros
    }

    private mutating func leaveOut(_ voucher: Voucher, because reason: UnpaidWork.Reason) {
        guard !voucher.isOwnUse else { return }
        let work = UnpaidWork(voucher, earlier: 0, because: reason)
        guard let index = unpaid.firstIndex(where: { $0.reason == reason }) else {
            return unpaid.append(work)
        }
        unpaid[index] = unpaid[index] + work
    }

    /// Compares one line of a statement with the total `own` of its tab in the member's ledger.
    private mutating func add(_ line: OwnerStatement.Line, own: UInt64, terms: PaymentTerms?) {
        let (voucher, highest) = (line.voucher, max(own, line.voucher.milliunits))
        var day = days[voucher.tab.day] ?? Day()
        day.paid += Int128(line.milliunits)
        day.missing += Int128(highest - voucher.milliunits)
        day.restored += Int128(highest - own)
        days[voucher.tab.day] = day
        let payout = terms?.rate(of: voucher.payer, on: voucher.tab.day)?.payout ?? line.payout
        owed += Money(milliunits: highest - line.earlier, rate: payout)
        if own < highest { restorable.append(voucher) }
    }

    /// Adds the vouchers that only a statement has to the member's ledger, which may have lost
    /// them in a crash.
    public func restore(toLedgerIn folder: String, of fleet: Fleet) throws(DataError) {
        guard let day = restorable.map(\.tab.day).min() else { return }
        var bookings = Bookings()
        bookings.vouchers = restorable
        let ledger = try Ledger(in: folder)
        try ledger.keep(LedgerMembership(fleet: fleet, member: member))
        try ledger.book(bookings, on: day)
    }
}
