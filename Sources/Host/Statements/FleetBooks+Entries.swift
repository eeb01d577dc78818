import Database
import Platform
import Primitives
import Wire

/// The growth of one total of a customer's usage that one month's statement bills.
struct UsageEntry: Hashable {
    /// The fleet member that vouches for the total.
    var gateway: NodeID
    var total: UsageRow
    /// The part of the total that earlier months have billed.
    var earlier: ServedTokens

    var tokens: ServedTokens {
        ServedTokens(counts: zip(total.tokens.counts, earlier.counts).map { max(0, $0 - $1) })
    }
}

/// The entries for vouchers and usage in a fleet's books.
extension FleetBooks {
    /// Enters a voucher. An entry that exists keeps the part that earlier months have paid.
    func keep(_ voucher: Voucher, earlier: UInt64, in month: BillingMonth) throws(DataError) {
        try database.run(
            """
            INSERT INTO entries VALUES (?, ?, ?, ?, ?, ?, ?)
                ON CONFLICT DO UPDATE SET milliunits = ?6, voucher = ?7
            """,
            [month.column] + voucher.entryKey + [
                SQLValue(earlier), SQLValue(voucher.milliunits), .blob(voucher.encoded),
            ])
    }

    /// Passes the entries of a range of months to `body`, in order of month, payee and day. Each
    /// has its month, its voucher, and the work that earlier months paid.
    func forEachEntry(
        from first: BillingMonth?, through last: BillingMonth,
        _ body: (BillingMonth, Voucher, UInt64) throws(DataError) -> Void
    ) throws(DataError) {
        try database.forEachRow(
            """
            SELECT month, voucher, earlier FROM entries WHERE month BETWEEN ? AND ?
                ORDER BY month, payee, day, tab
            """, [first?.column ?? SQLValue(0), last.column]
        ) { row throws(DataError) in
            guard let voucher = try? Voucher(decoding: row[1].blob),
                row[2].count < voucher.milliunits
            else { throw damaged }
            try body(
                row[0] == last.column ? last : BillingMonth(column: row[0]), voucher, row[2].count)
        }
    }

    func keep(_ entry: UsageEntry, in month: BillingMonth) throws(DataError) {
        try database.run(
            "INSERT OR REPLACE INTO usage VALUES (?, ?, ?, ?, ?)",
            [
                month.column, .blob(entry.total.key.encoded), .blob(entry.gateway.bytes),
                .blob(UsageRow(entry.total.key, entry.earlier).encoded), .blob(entry.total.encoded),
            ])
    }

    /// Sets a total aside if it exceeds a trusted gateway's. Its signer may be that same gateway,
    /// with a new key that the policy does not list yet.
    func dispute(_ total: UsageRow, from gateway: NodeID, over trusted: UsageRow) throws(DataError)
    {
        guard total.tokens.requestCount > trusted.tokens.requestCount else { return }
        let entry = UsageEntry(gateway: gateway, total: total, earlier: trusted.tokens)
        try database.run(
            """
            INSERT INTO disputed VALUES (?, ?, ?)
                ON CONFLICT DO UPDATE SET requests = ?2, entry = ?3 WHERE requests <= ?2
            """,
            [.blob(total.key.encoded), SQLValue(total.tokens.requestCount), .blob(entry.encoded)])
    }

    /// Enters the disputed totals again under today's terms, and returns those that remain so.
    func reviewDisputes() throws(DataError) -> [UsageEntry] {
        let entries = try disputes()
        try database.execute("DELETE FROM disputed")
        var merger = try BooksMerger(into: self)
        for entry in entries { try merger.add(entry.total, from: entry.gateway) }
        return try disputes()
    }

    private func disputes() throws(DataError) -> [UsageEntry] {
        try database.rows("SELECT entry FROM disputed ORDER BY key").map { row throws(DataError) in
            var reader = ByteReader(row[0].blob)
            do { return try UsageEntry(from: &reader) } catch { throw damaged }
        }
    }

    func removeUsage(of key: UsageRow.Key, in month: BillingMonth) throws(DataError) {
        try database.run(
            "DELETE FROM usage WHERE month = ? AND key = ?", [month.column, .blob(key.encoded)])
    }

    func usage(of key: UsageRow.Key, in month: BillingMonth) throws(DataError) -> UsageEntry? {
        try usage(where: "month = ? AND key = ?", [month.column, .blob(key.encoded)]).first?.entry
    }

    func usage(from first: BillingMonth?, through last: BillingMonth) throws(DataError) -> [(
        month: BillingMonth, entry: UsageEntry
    )] {
        try usage(where: "month BETWEEN ? AND ?", [first?.column ?? SQLValue(0), last.column])
    }

    private func usage(where condition: String, _ values: [SQLValue]) throws(DataError) -> [(
        month: BillingMonth, entry: UsageEntry
    )] {
        var found: [(month: BillingMonth, entry: UsageEntry)] = []
        try database.forEachRow(
            "SELECT month, gateway, total, earlier FROM usage WHERE \(condition) ORDER BY month, "
                + "key",
            values
        ) { row throws(DataError) in
            var reader = ByteReader(row[1].blob + row[2].blob + row[3].blob)
            do { found.append((BillingMonth(column: row[0]), try UsageEntry(from: &reader))) } catch
            { throw damaged }
        }
        return found
    }
}

extension UsageEntry {
    init(from reader: inout ByteReader) throws(WireError) {
        self.init(
            gateway: try reader.read32(NodeID.self), total: try UsageRow(from: &reader),
            earlier: try UsageRow(from: &reader).tokens)
    }

    var encoded: [UInt8] { gateway.bytes + total.encoded + UsageRow(total.key, earlier).encoded }
}

extension PaymentTerms {
    /// Whether a member's word on a day's usage counts. A gateway that has a new key still vouches
    /// for the days of its old one.
    func trusts(_ member: NodeID, on day: CalendarDay) -> Bool {
        member == .here || gateways.contains { $0.member == member } && !isVoid(member, on: day)
    }
}

extension Voucher {
    /// The payee, day and tab ID that identify a voucher's entry within one month of the books.
    var entryKey: [SQLValue] {
        [.blob(tab.payee.bytes), SQLValue(tab.day.number), .blob(tabID.bytes)]
    }
}
