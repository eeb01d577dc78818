import Database
import Identity
import Platform
import Primitives
import Trust
import Wire

/// Adds vouchers, usage and customer names to a fleet's books within one transaction, and counts
/// them.
struct BooksMerger {
    /// Whose copy of a voucher is added.
    enum Source { case gateway, node, books }

    private(set) var counts = ImportCounts()
    private let books: FleetBooks
    private let swarm: SwarmKey
    private let closed: [BillingMonth]
    private let firstOpen: BillingMonth
    private var hasUnreportedWork: Bool

    init(into books: FleetBooks) throws(DataError) {
        self.books = books
        swarm = SwarmKey(name: books.fleet.swarmName)
        hasUnreportedWork = try books.hasUnreportedWork()
        closed = try books.closedMonths()
        firstOpen = closed.first?.next ?? BillingMonth(containing: .first)
    }

    /// Adds the records of an export file. Returns what is wrong with the file, if anything, and
    /// throws only if the fleet's books cannot be written.
    mutating func addFile(_ path: String, on today: CalendarDay) throws(DataError) -> DataError? {
        var (isAdding, payers, signedAt) = (false, Set<NodeID>(), UInt64?.none)
        let forgedCount = counts.forged
        do throws(DataError) {
            var reader = try ExportReader(path)
            try reader.readHeader(of: books.fleet)
            while let record = try reader.next() {
                isAdding = true
                switch record {
                case .voucher(let voucher):
                    // A gateway's names and usage precede its vouchers.
                    try add(voucher, from: signedAt == nil ? .node : .gateway)
                    payers.insert(voucher.payer)
                case .customer(let name):
                    try add(name)
                    signedAt = name.seconds
                    payers.insert(name.gateway)
                case .usage(let page):
                    try add(page)
                    signedAt = page.seconds
                    payers.insert(page.gateway)
                case .policy: break
                case .conviction(let report): add(report)
                }
                isAdding = false
            }
        } catch {
            guard isAdding else { return error }
            throw error
        }
        // A file with only vouchers has no date, and may be an owner's.
        guard counts.forged == forgedCount, signedAt != nil || books.terms.prices(on: today).isEmpty
        else { return nil }
        let day = min(today, signedAt.map(CalendarDay.init(unixSeconds:)) ?? today)
        try books.noteGathered(from: payers, before: day, isHere: false)
        return nil
    }

    /// The open month for work of this day, followed by the closed ones that may have paid a part.
    private func months(for day: CalendarDay) -> [BillingMonth] {
        let own = BillingMonth(containing: day)
        return [max(own, firstOpen)] + closed.prefix { $0 >= own }
    }

    mutating func add(_ voucher: Voucher, from source: Source) throws(DataError) {
        let (months, key) = (months(for: voucher.tab.day), voucher.entryKey)
        var stored: [SQLValue]?
        for candidate in months where stored == nil {
            stored = try books.database.rows(
                """
                SELECT milliunits, voucher FROM entries
                    WHERE month = ? AND payee = ? AND day = ? AND tab = ?
                """, [candidate.column] + key
            ).first
        }
        guard stored?[1].blob == voucher.encoded || voucher.isSigned(in: swarm) else {
            return counts.forged += 1
        }
        let highest = stored?[0].count ?? 0
        if books.terms.rate(of: voucher.payer, on: voucher.tab.day) == nil, !voucher.isOwnUse {
            counts.ignored += 1
        } else if voucher.milliunits > highest {
            counts.added += 1
        } else {
            counts.known += 1
        }
        if source == .gateway, hasUnreportedWork { try books.noteReported(voucher, of: highest) }
        guard voucher.milliunits > highest else { return }
        if source == .node, voucher.tab.customer != .owner,
            !books.terms.prices(on: voucher.tab.day).isEmpty
        {
            try books.noteUnreported(voucher, above: highest)
            hasUnreportedWork = true
        }
        try books.keep(voucher, earlier: highest, in: months[0])
    }

    private mutating func add(_ report: ConvictionReport) {
        guard report.isSigned(in: books.fleet) else { return counts.forged += 1 }
        let day = CalendarDay(unixSeconds: report.conviction.seconds)
        guard let gateway = report.conviction.accuser, books.terms.trusts(gateway, on: day) else {
            return counts.ignored += 1
        }
        if counts.convictions.count < Limits.reputationCount {
            counts.convictions.append(report.conviction)
        }
    }

    private mutating func add(_ page: UsagePage) throws(DataError) {
        guard page.isSigned(in: books.fleet) else { return counts.forged += 1 }
        for row in page.rows { try add(row, from: page.gateway) }
    }

    /// Adds a total of a customer's usage. One from a trusted gateway goes before any other.
    mutating func add(_ row: UsageRow, from gateway: NodeID) throws(DataError) {
        let months = months(for: row.key.day)
        var stored: UsageEntry?
        for month in months where stored == nil {
            stored = try books.usage(of: row.key, in: month)
            guard let open = stored, month == months[0] else { continue }
            let (isTrusted, wasTrusted) = (
                books.terms.trusts(gateway, on: row.key.day),
                books.terms.trusts(open.gateway, on: row.key.day)
            )
            if wasTrusted, !isTrusted {
                return try books.dispute(row, from: gateway, over: open.total)
            }
            if isTrusted, !wasTrusted {
                try books.dispute(open.total, from: open.gateway, over: row)
                try books.removeUsage(of: row.key, in: month)
                stored = nil
            } else if row.tokens.requestCount > open.total.tokens.requestCount {
                counts.usage += 1
                return try books.keep(
                    UsageEntry(gateway: gateway, total: row, earlier: open.earlier), in: month)
            }
        }
        let earlier = stored?.total.tokens ?? ServedTokens()
        guard row.tokens.requestCount > earlier.requestCount else { return }
        counts.usage += 1
        try books.keep(UsageEntry(gateway: gateway, total: row, earlier: earlier), in: months[0])
    }

    private mutating func add(_ signed: CustomerName) throws(DataError) {
        guard books.terms.gateways.contains(where: { $0.member == signed.gateway }) else {
            return counts.ignored += 1
        }
        guard signed.isSigned(in: books.fleet) else { return counts.forged += 1 }
        try keep(signed.name, of: signed.customer, seconds: signed.seconds)
    }

    mutating func keep(_ name: String, of customer: CustomerID, seconds: UInt64) throws(DataError) {
        try books.database.run(
            """
            INSERT INTO customers VALUES (?, ?, ?) ON CONFLICT DO UPDATE
                SET seconds = ?2, name = ?3 WHERE (seconds, name) < (?2, ?3)
            """, [customer.column, SQLValue(seconds), .text(name)])
        counts.customers += 1
    }
}
