public import Platform
import Primitives
public import Wire

extension PaymentTerms {
    /// What a month's invoices will charge for these tokens, in millionths of the currency. Nil if
    /// some have no price.
    public func amount(for rows: [UsageRow]) throws(DataError) -> Int128? {
        var (invoices, sum) = (Invoices(), Int128(0))
        for row in rows {
            guard let price = prices(on: row.key.day)[model: row.key.model] else { return nil }
            let entry = UsageEntry(gateway: .here, total: row, earlier: ServedTokens())
            invoices.add(entry, at: price, in: BillingMonth(containing: row.key.day))
        }
        for customer in invoices.customers {
            for line in try invoices.lines(of: customer) { sum += line.micros }
        }
        return sum
    }
}
