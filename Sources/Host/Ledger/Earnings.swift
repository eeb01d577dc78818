public import Accounting
import Database
public import Platform
public import Primitives
public import Wire

/// A node's work and usage in some period, and what its fleet pays for that work.
public struct Earnings: Hashable, Sendable {
    public var sums = DailySums()
    /// The work that a fleet pays a node for, in thousandths of a unit.
    public var paidMilliunits: UInt64 = 0
    public var money = Money()
    /// The work that clients have signed for and the fleet does not pay, in thousandths of a unit.
    public var unpaidMilliunits: UInt64 = 0

    public init() {}

    /// A node's work that no client has signed for, in thousandths of a unit. It can't be negative,
    /// although work from before midnight may be confirmed on the next day.
    public var unconfirmedMilliunits: UInt64 {
        sums.work.milliunits - min(sums.work.milliunits, sums.work.confirmedMilliunits)
    }

    /// The energy of a node's work, or nil if some was not measured and its power draw is unknown.
    public func kilowattHours(watts: Double?) -> Double? {
        let unmeasured = sums.usage.unmeasuredMilliseconds
        guard watts != nil || unmeasured == 0 else { return nil }
        return (Double(sums.usage.measuredMillijoules) + Double(unmeasured) * (watts ?? 0)) / 3.6e9
    }

    public static func += (sum: inout Earnings, other: Earnings) {
        sum.sums += other.sums
        sum.paidMilliunits &+= other.paidMilliunits
        sum.unpaidMilliunits &+= other.unpaidMilliunits
        sum.money += other.money
    }
}

extension Ledger {
    /// A node's earnings on each of the given days for which its ledger has an entry.
    ///
    /// - Parameters:
    ///   - members: The fleet members whose received vouchers count as the node's.
    ///   - terms: What the fleet pays, or nil if nothing is paid.
    public func earnings(
        on days: ClosedRange<CalendarDay>, of members: Set<NodeID>, terms: PaymentTerms?
    ) throws(DataError) -> [CalendarDay: Earnings] {
        let bounds = [SQLValue(days.lowerBound.number), SQLValue(days.upperBound.number)]
        var earnings: [CalendarDay: Earnings] = [:]
        try database.forEachRow("SELECT * FROM days WHERE day BETWEEN ? AND ?", bounds) { row in
            earnings[row[0].day, default: Earnings()].sums = DailySums(columns: row[1...])
        }
        guard let terms else { return earnings }
        for member in members {
            // A voucher that is imported again after it was pruned is in both tables.
            try database.forEachRow(
                """
                SELECT day, payer, max(total) FROM (
                    SELECT day, payer, sum(milliunits) AS total FROM vouchers
                        WHERE payee = ?3 AND day BETWEEN ?1 AND ?2 GROUP BY day, payer
                    UNION ALL SELECT day, payer, milliunits FROM pruned
                        WHERE payee = ?3 AND day BETWEEN ?1 AND ?2
                ) GROUP BY day, payer
                """, bounds + [.blob(member.bytes)]
            ) { row in
                let (day, milliunits) = (row[0].day, row[2].count)
                guard let payer = row[1].nodeID, let rate = terms.rate(of: payer, on: day) else {
                    // Nobody owes a member for its own prompts.
                    if row[1].nodeID.map(members.contains) == true { return }
                    return earnings[day, default: Earnings()].unpaidMilliunits &+= milliunits
                }
                var paid = Earnings()
                paid.paidMilliunits = milliunits
                paid.money = Money(milliunits: milliunits, rate: rate.payout)
                earnings[day, default: Earnings()] += paid
            }
        }
        return earnings
    }
}

extension SQLValue {
    fileprivate var day: CalendarDay { CalendarDay(number: Int(integer)) }
}
