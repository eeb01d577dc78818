import Customers
import Gateway
import JSON
import Platform
import Primitives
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
        var sums: [UsageRow.Key: ServedTokens] = [:]
        for (var key, tokens) in totals {
            key.serial = 0
            sums[key, default: ServedTokens()] += tokens
        }
        let rows = sums.map(UsageRow.init).sorted {
            ($0.key.day, $0.key.model, $0.key.isCanceled ? 1 : 0) < (
                $1.key.day, $1.key.model, $1.key.isCanceled ? 1 : 0
            )
        }
        var line = JSONLine()
        line.add("object", "usage")
        line.add("customer", customer.name)
        line.add("month", String(days.lowerBound.description.dropLast(3)))
        line.add("quota", quota(of: customer))
        line.add("data", rows.map(Self.json))
        return line.text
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

    private static func json(_ row: UsageRow) -> JSONLine {
        var line = JSONLine()
        line.add("day", row.key.day.description)
        line.add("model", row.key.model)
        line.add("canceled", row.key.isCanceled)
        line.add("requests", row.tokens.requestCount)
        line.add("prompt_tokens", row.tokens.inputCount + row.tokens.cachedCount)
        line.add("cached_tokens", row.tokens.cachedCount)
        line.add("completion_tokens", row.tokens.outputCount)
        return line
    }
}
