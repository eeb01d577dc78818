import Database
public import Platform
public import Primitives
public import Wire

/// What an API server's customers have used.
extension CustomerStore {
    /// Saves running totals, all or nothing. A total that is not higher changes nothing.
    public func keep(_ rows: [UsageRow]) throws(DataError) {
        try database.transaction { () throws(DataError) in
            for row in rows {
                try database.run(
                    """
                    INSERT INTO served VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?) ON CONFLICT DO UPDATE
                        SET requests = ?6, input_tokens = ?7, cached_tokens = ?8, output_tokens = ?9
                        WHERE requests < ?6
                    """,
                    [
                        SQLValue(row.key.day.number), SQLValue(customer: row.key.customer),
                        .text(row.key.model), SQLValue(row.key.isCanceled ? 1 : 0),
                        .integer(Int64(bitPattern: row.key.serial)),
                    ] + row.tokens.counts.map { SQLValue($0) })
            }
        }
    }

    /// The totals of a range of days, for one customer or all, in order of day and customer.
    public func rows(in days: ClosedRange<CalendarDay>, of customer: CustomerID? = nil)
        throws(DataError) -> [UsageRow]
    {
        var rows: [UsageRow] = []
        try database.forEachRow(
            """
            SELECT * FROM served WHERE day BETWEEN ? AND ? AND customer = coalesce(?, customer)
                ORDER BY day, customer, model, is_canceled, serial
            """, days.columns + [customer.map(SQLValue.init(customer:)) ?? .null]
        ) { row in
            let key = UsageRow.Key(
                serial: UInt64(bitPattern: row[4].integer),
                day: CalendarDay(number: row[0].number ?? 0),
                customer: row[1].customer, model: row[2].text, isCanceled: row[3].integer != 0)
            let counts = row[5...].map { Swift.min($0.number ?? 0, UsageRow.countLimit) }
            rows.append(UsageRow(key, ServedTokens(counts: counts)))
        }
        return rows
    }

    /// Sums each customer's usage over a range of days.
    public func usage(in days: ClosedRange<CalendarDay>) throws(DataError) -> [CustomerID:
        StoredUsage]
    {
        var sums: [CustomerID: StoredUsage] = [:]
        try database.forEachRow(
            """
            SELECT customer, sum(requests), sum(prompt_tokens), sum(response_tokens) FROM (
                SELECT * FROM usage UNION ALL
                SELECT day, customer, requests, input_tokens + cached_tokens, output_tokens
                    FROM served
            ) WHERE day BETWEEN ? AND ? GROUP BY customer
            """, days.columns
        ) { row in
            sums[row[0].customer] = StoredUsage(
                requestCount: row[1].number ?? 0, promptTokenCount: row[2].number ?? 0,
                responseTokenCount: row[3].number ?? 0)
        }
        return sums
    }

    /// Lists all customers, each with its usage in the day or month to which its quotas apply.
    public func currentUsage(
        on today: CalendarDay
    ) throws(DataError) -> [(customer: StoredCustomer, usage: StoredUsage)] {
        let (daily, monthly) = (try usage(in: today...today), try usage(in: today.month))
        return try customers().map {
            ($0, ($0.terms.isDaily ? daily : monthly)[$0.id] ?? StoredUsage())
        }
    }
}

extension ClosedRange<CalendarDay> {
    fileprivate var columns: [SQLValue] {
        [SQLValue(lowerBound.number), SQLValue(upperBound.number)]
    }
}
