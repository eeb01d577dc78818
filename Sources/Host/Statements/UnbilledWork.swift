public import Primitives
import Wire

/// One day's work for a customer who pays by token, which owners are paid for although the books
/// seem to lack its tokens.
public struct UnbilledWork: Hashable, Sendable {
    public let customer: CustomerID
    public let day: CalendarDay
    /// Whether the customer has other tokens on that day.
    var isPartial = false
    public internal(set) var milliunits: Int128 = 0
    var paidOut = Money()

    var reason: String {
        isPartial ? "missing from the gateway's exports" : "no tokens on that day"
    }

    fileprivate mutating func add(_ count: UInt64, at payout: UInt64) {
        milliunits += Int128(count)
        paidOut += Money(milliunits: count, rate: payout)
    }
}

/// Compares a month's paid work with its tokens, by customer and day.
struct BillingAudit {
    private struct Key: Hashable {
        var customer: CustomerID
        var day: CalendarDay
    }

    private var sums: [Key: (all: UnbilledWork, unreported: UnbilledWork)] = [:]
    private var metered: Set<Key> = []

    /// - Parameter reported: The total of the line's tab that its gateway has exported.
    mutating func add(_ line: OwnerStatement.Line, reported: UInt64) {
        let (tab, total) = (line.voucher.tab, line.voucher.milliunits)
        let key = Key(customer: tab.customer, day: tab.day)
        let empty = UnbilledWork(customer: tab.customer, day: tab.day)
        var sum = sums[key] ?? (all: empty, unreported: empty)
        sum.all.add(line.milliunits, at: line.payout)
        sum.unreported.add(total - min(total, max(reported, line.earlier)), at: line.payout)
        sum.unreported.isPartial = true
        sums[key] = sum
    }

    mutating func add(_ usage: UsageRow.Key) {
        metered.insert(Key(customer: usage.customer, day: usage.day))
    }

    func findings(in month: BillingMonth) -> [UnbilledWork] {
        // The tokens for a late voucher may be on an earlier invoice.
        let all = sums.map { key, sum in
            metered.contains(key) || key.day < month.days.lowerBound ? sum.unreported : sum.all
        }
        return all.filter { $0.milliunits > 0 }.sorted {
            ($0.customer, $0.day) < ($1.customer, $1.day)
        }
    }
}
