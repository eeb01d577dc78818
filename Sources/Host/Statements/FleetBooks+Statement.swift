import Database
public import Identity
public import Platform
public import Primitives
import Wire

/// Writes the statements of a month from a fleet's books, and closes that month.
extension FleetBooks {
    /// Writes a month's invoices, payouts and signed statements to the directory `output`.
    ///
    /// A closed month is written again as it was issued. An open month without paid work stays
    /// open, because its vouchers have probably not been collected yet.
    ///
    /// - Parameters:
    ///   - closes: Whether to close an open month. Otherwise its statements are provisional.
    ///   - keys: The fleet's keys, which sign the statements.
    public func writeStatements(
        for month: BillingMonth, closes: Bool, to output: String, signer: any FleetSigner,
        memberNames: [NodeID: String]
    ) throws(DataError) -> StatementTotals {
        let folder = try StatementFolder(output)
        let totals = try database.transaction { () throws(DataError) in
            let isClosed = try closedMonths().contains { $0 >= month }
            let terms = try issuedTerms(of: month) ?? terms
            var writer = StatementWriter(
                to: folder, month: month, isFinal: isClosed || closes, currency: terms.currency,
                signer: signer, fleet: fleet, memberNames: memberNames)
            let isClosing = closes && !isClosed
            var withheld: [(month: BillingMonth, key: [SQLValue])] = []
            var withheldMilliunits: Int128 = 0
            let first = isClosing ? try closedMonths().first?.next : month
            try forEachEntry(from: first, through: month) {
                own, voucher, earlier throws(DataError) in
                guard let rate = terms.rate(of: voucher.payer, on: voucher.tab.day) else {
                    withheldMilliunits += Int128(voucher.milliunits - earlier)
                    return withheld.append((own, voucher.entryKey))
                }
                guard own == month else {
                    throw DataError(
                        "\(own) has work that has not been billed, and months are closed in "
                            + "order. Issue the statement for \(own) first.")
                }
                try writer.add(voucher, earlier: earlier, at: rate)
            }
            try writer.finish(customerNames: try customerNames())
            var totals = writer.totals
            totals.withheldMilliunits = withheldMilliunits
            if isClosing, totals.memberCount == 0 { totals.isFinal = false }
            if isClosing, totals.isFinal { try close(month, postponing: withheld) }
            return totals
        }
        try folder.publish()
        return totals
    }

    /// Passes the entries of a range of months in a fleet's books to `body`, in order of month,
    /// payee and day. Each has its month, its voucher, and the work that earlier months paid.
    private func forEachEntry(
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

    /// Closes a month in a fleet's books. The entries that it does not pay move to the next month,
    /// so that a corrected policy can still pay them.
    private func close(_ month: BillingMonth, postponing: [(month: BillingMonth, key: [SQLValue])])
        throws(DataError)
    {
        for entry in postponing {
            try database.run(
                """
                UPDATE entries SET month = ?
                    WHERE month = ? AND payee = ? AND day = ? AND tab = ?
                """, [month.next.column, entry.month.column] + entry.key)
        }
        var writer = ByteWriter()
        terms.write(to: &writer)
        try database.run("INSERT INTO closed VALUES (?, ?)", [month.column, .blob(writer.bytes)])
    }

    /// The payment terms under which a month was closed, or nil if it has no final statement.
    private func issuedTerms(of month: BillingMonth) throws(DataError) -> PaymentTerms? {
        let rows = try database.rows("SELECT terms FROM closed WHERE month = ?", [month.column])
        guard let row = rows.first else { return nil }
        var reader = ByteReader(row[0].blob)
        do { return try PaymentTerms(from: &reader) } catch { throw damaged }
    }

    private func customerNames() throws(DataError) -> [CustomerID: String] {
        let rows = try database.rows("SELECT id, name FROM customers")
        return Dictionary(rows.map { (CustomerID(column: $0[0]), $0[1].text) }) { $1 }
    }

    private var damaged: DataError { DataError("\(database.path) is damaged. Restore a backup.") }
}
