import Database
public import Identity
public import Platform
public import Primitives
import Wire

/// Writes the statements of a month from a fleet's books, and closes that month.
extension FleetBooks {
    /// Writes a month's invoices, payouts and signed statements to the directory `output`.
    ///
    /// A closed month is written again as it was issued. An open month without work stays
    /// open, because its vouchers have probably not been collected yet.
    ///
    /// - Parameters:
    ///   - closes: Whether to close an open month. Otherwise its statements are provisional.
    public func writeStatements(
        for month: BillingMonth, closes: Bool, to output: String, signer: any FleetSigner,
        style: StatementStyle, on today: CalendarDay
    ) throws(DataError) -> StatementTotals {
        let folder = try StatementFolder(output)
        let issued = try? MonthRecord(at: output + "/" + StatementFolder.record, of: fleet)
        var totals = try database.transaction { () throws(DataError) in
            let closed = try closedMonths()
            let (isClosed, previous) = (
                closed.contains { $0 >= month }, closed.first { $0 < month }
            )
            try checkIsKnown(issued, in: output, closed: closed)
            var record = try record(of: month) ?? MonthRecord(month: month, terms: terms)
            (record.previous, record.adjustments) = (
                previous, try adjustments(in: isClosed ? month : nil)
            )
            if isClosed, !closed.contains(month) { record.owners = [] }
            var pass = Pass(
                writer: StatementWriter(
                    to: folder, record: record, isFinal: isClosed || closes, signer: signer,
                    fleet: fleet, style: style),
                month: month, terms: record.terms, isClosing: closes && !isClosed)
            if !isClosed { pass.writer.holds = try holds(of: style.convicted) }
            for earlier in closed where earlier < month {
                pass.issued[earlier] = try self.record(of: earlier)?.terms
            }
            for entry in isClosed ? [] : try reviewDisputes() {
                let reason = UnpaidWork.Reason(entry.gateway, on: entry.total.key.day, under: terms)
                pass.writer.leaveOut(UnpaidWork(entry, because: reason))
            }
            try read(into: &pass, from: isClosed ? month : closed.first?.next)
            if !isClosed {
                try noteFuture(
                    after: max(month, BillingMonth(containing: today + 1)), in: &pass.writer)
            }
            record = try pass.writer.finish(
                customerNames: try customerNames(),
                after: try previous.flatMap(self.record(of:))?.owners ?? [],
                staysOpenIfEmpty: !isClosed)
            if pass.isClosing, pass.writer.totals.isFinal { try close(record, after: pass) }
            return pass.writer.totals
        }
        if let issued = issued?.month, issued != month {
            try folder.setAside(issued)
            totals.movedMonth = issued
        }
        try folder.publish()
        return totals
    }

    /// One reading of the entries for a month's statement.
    private struct Pass {
        var writer: StatementWriter
        let month: BillingMonth
        let terms: PaymentTerms
        let isClosing: Bool
        /// The terms under which the earlier months were closed.
        var issued: [BillingMonth: PaymentTerms] = [:]
        var unpaidVouchers: [(month: BillingMonth, key: [SQLValue])] = []
        var unpaidUsage: [(month: BillingMonth, entry: UsageEntry)] = []

        /// A day's token prices. A day that was invoiced by units or by tokens stays so, or late
        /// entries could bill a request twice.
        func prices(on day: CalendarDay) -> [PaymentDetails.Price] {
            let current = terms.prices(on: day)
            guard let old = issued[BillingMonth(containing: day)], old.hasRate(on: day) else {
                return current
            }
            return current.isEmpty || old.prices(on: day).isEmpty ? old.prices(on: day) : current
        }

        /// Whether a payable entry is of this month. Throws if it keeps the month from closing.
        func includes(_ own: BillingMonth) throws(DataError) -> Bool {
            guard own != month, isClosing else { return own == month }
            throw DataError(
                "\(own) has work that has not been billed, and months are closed in order. Issue "
                    + "the statement for \(own) first.")
        }
    }

    private func read(into pass: inout Pass, from first: BillingMonth?) throws(DataError) {
        let (terms, hasUnreported) = (pass.terms, try hasUnreportedWork())
        try forEachEntry(from: first, through: pass.month) {
            own, voucher, earlier throws(DataError) in
            let day = voucher.tab.day
            guard let rate = terms.rate(of: voucher.payer, on: day) else {
                pass.writer.leaveOut(
                    voucher, earlier: earlier, because: .init(voucher.payer, on: day, under: terms))
                return pass.unpaidVouchers.append((own, voucher.entryKey))
            }
            guard try pass.includes(own) else { return }
            let isByToken = !pass.prices(on: day).isEmpty
            try pass.writer.add(voucher, earlier: earlier, at: rate, isByToken: isByToken)
            guard isByToken, voucher.tab.customer != .owner else { return }
            pass.writer.audit.add(
                OwnerStatement.Line(voucher, earlier: earlier, payout: rate.payout),
                reported: hasUnreported ? try reportedTotal(of: voucher) : voucher.milliunits)
        }
        for (own, entry) in try usage(from: first, through: pass.month) {
            let (key, prices) = (entry.total.key, pass.prices(on: entry.total.key.day))
            pass.writer.audit.add(key)
            let reason: UnpaidWork.Reason? =
                if !terms.trusts(entry.gateway, on: key.day) {
                    .init(entry.gateway, on: key.day, under: terms)
                } else if !terms.hasRate(on: key.day) {
                    .noRate
                } else {
                    prices.isEmpty || prices[model: key.model] != nil ? nil : .noPrice
                }
            if let reason {
                pass.writer.leaveOut(UnpaidWork(entry, because: reason))
                pass.unpaidUsage.append((own, entry))
            } else if try pass.includes(own) {
                pass.writer.add(entry, at: prices[model: key.model])
            }
        }
    }

    /// Lists the entries of months that have not begun. Their own months will pay them.
    private func noteFuture(after month: BillingMonth, in writer: inout StatementWriter)
        throws(DataError)
    {
        let last = BillingMonth(containing: .last)
        guard month < last else { return }
        try forEachEntry(from: month.next, through: last) {
            writer.leaveOut($1, earlier: $2, because: .future)
        }
        for (_, entry) in try usage(from: month.next, through: last) {
            writer.leaveOut(UnpaidWork(entry, because: .future))
        }
    }

    /// Closes a month in a fleet's books. The entries that it does not pay move to the next month,
    /// so that a corrected policy can still pay them.
    private func close(_ record: MonthRecord, after pass: Pass) throws(DataError) {
        let next = record.month.next
        for entry in pass.unpaidVouchers {
            try database.run(
                "UPDATE entries SET month = ? WHERE month = ? AND payee = ? AND day = ? AND tab = "
                    + "?",
                [next.column, entry.month.column] + entry.key)
        }
        for (month, entry) in pass.unpaidUsage {
            try removeUsage(of: entry.total.key, in: month)
            try keep(entry, in: next)
        }
        for adjustment in record.adjustments { try keep(adjustment, in: record.month) }
        try keep(record)
    }

    /// Throws if a directory has a final statement that these books have not issued.
    private func checkIsKnown(_ issued: MonthRecord?, in output: String, closed: [BillingMonth])
        throws(DataError)
    {
        guard let issued else { return }
        guard closed.contains(where: { $0 >= issued.month }) else {
            throw DataError(
                "\(output) has a final statement for \(issued.month) that the books don't know. "
                    + "Run bored fleet import \(output).")
        }
        try checkAmounts(of: issued, in: output)
    }
}

extension PaymentTerms {
    fileprivate func hasRate(on day: CalendarDay) -> Bool {
        rates.first.map { $0.from <= day } ?? false
    }
}
