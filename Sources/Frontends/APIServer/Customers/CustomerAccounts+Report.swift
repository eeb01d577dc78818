import Customers
import Gateway
import JSON
import Platform
import Primitives
import Statements
import Synchronization
import Wire

/// The reply to `GET /v1/usage`.
extension CustomerAccounts {
    /// The days that a query such as `month=2027-01` asks for. The default is this month.
    static func days(inQuery query: String?) throws(GatewayError) -> ClosedRange<CalendarDay> {
        guard let query, !query.isEmpty else { return CalendarDay.ofQuotas.month }
        guard query.hasPrefix("month="), let day = CalendarDay(query.dropFirst(6) + "-1") else {
            throw GatewayError(
                .invalidRequest, "Ask for a month such as ?month=2027-01.", parameter: "month")
        }
        return day.month
    }

    /// A customer's usage by day and model, and what is left of its quotas. It reads the database.
    func report(for customer: Customer, on days: ClosedRange<CalendarDay>) throws -> String {
        var totals: [UsageRow.Key: ServedTokens] = [:]
        let store = try CustomerStore(in: registry.directory)
        // A total that is saved in between is in both, with the same key.
        let recent = registry.journal.rows
        for row in recent + (try store.rows(in: days, of: customer.id))
        where row.key.customer == customer.id && days.contains(row.key.day)
            && row.tokens.requestCount > totals[row.key]?.requestCount ?? 0
        {
            totals[row.key] = row.tokens
        }
        let terms = terms()
        var sums: [UsageRow.Key: ServedTokens] = [:]
        for (var key, tokens) in totals {
            // Batches have rows of their own only if they have a price of their own.
            let hasBatchPrice = terms?.prices(on: key.day)[model: key.model]?.ofBatches != nil
            key.serial = key.isOfBatch && hasBatchPrice ? UsageRow.Key.batchMark : 0
            sums[key, default: ServedTokens()] += tokens
        }
        let rows = sums.map(UsageRow.init).sorted {
            ($0.key.day, $0.key.model, $0.key.serial, $0.key.isCanceled ? 1 : 0) < (
                $1.key.day, $1.key.model, $1.key.serial, $1.key.isCanceled ? 1 : 0
            )
        }
        var line = JSONLine()
        line.add("object", "usage")
        line.add("customer", customer.name)
        line.add("month", String(days.lowerBound.description.dropLast(3)))
        line.add("quota", quota(of: customer))
        if let terms {
            line.add("currency", terms.currency)
            line.add("amount", raw: try terms.amount(for: rows).map(Figures.money) ?? "null")
            let prices = terms.prices(on: .ofQuotas)
            // A key that is limited to some models does not learn the names of the others.
            let own = (customer.models + rows.map(\.key.model)).compactMap { prices[model: $0] }
            line.add(
                "prices",
                prices.filter { customer.models.isEmpty || own.contains($0) }.map(Self.json))
            if prices.isEmpty, let rate = terms.rates.last(where: { $0.from <= .ofQuotas }) {
                line.add("unit_price", raw: Money.text(ofRate: rate.price))
            }
        }
        line.add("data", rows.map { Self.json($0, under: terms) })
        return line.text
    }

    private static func json(_ price: PaymentDetails.Price) -> JSONLine {
        var line = JSONLine()
        line.add("model", price.model)
        line.add("input", raw: Money.text(ofRate: price.input))
        line.add("cached_input", raw: Money.text(ofRate: price.cachedInput))
        line.add("output", raw: Money.text(ofRate: price.output))
        if let batch = price.ofBatches { line.add("batch", json(batch)) }
        return line
    }

    private func quota(of customer: Customer) -> JSONLine {
        let rest = registry.state.withLock { $0.quotas.rest(of: customer.id, on: .ofQuotas) }
        var line = JSONLine()
        line.add("period", customer.period.rawValue)
        line.add("renews", rest?.renewal.description ?? "")
        let counts: KeyValuePairs<String, Int?> = [
            "tokens_limit": customer.tokenLimit, "tokens_remaining": rest?.tokenCount,
            "requests_limit": customer.requestLimit, "requests_remaining": rest?.requestCount,
        ]
        for (name, count) in counts { line.add(name, raw: count?.description ?? "null") }
        return line
    }

    private static func json(_ row: UsageRow, under terms: PaymentTerms?) -> JSONLine {
        var line = JSONLine()
        line.add("day", row.key.day.description)
        line.add("model", row.key.model)
        line.add("canceled", row.key.isCanceled)
        if row.key.isOfBatch { line.add("batch", true) }
        line.add("requests", row.tokens.requestCount)
        line.add("prompt_tokens", row.tokens.inputCount + row.tokens.cachedCount)
        line.add("cached_tokens", row.tokens.cachedCount)
        line.add("completion_tokens", row.tokens.outputCount)
        if let price = terms?.prices(on: row.key.day)[usage: row.key] {
            line.add("price", json(price))
        }
        return line
    }
}
