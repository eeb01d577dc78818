import Customers
import JSON
import Primitives

/// How the `bored api-key` commands show a customer.
extension StoredCustomer {
    func status(on today: CalendarDay) -> String {
        guard isConfirmed else { return "unconfirmed" }
        return keyHash == nil ? "revoked" : isExpired(on: today) ? "expired" : "active"
    }

    func json(on today: CalendarDay) -> JSONLine {
        var line = JSONLine()
        line.add("name", name)
        line.add("id", id.description)
        line.add("status", status(on: today))
        line.add("tokenLimit", raw: terms.tokenLimit?.description ?? "null")
        line.add("requestLimit", raw: terms.requestLimit?.description ?? "null")
        line.add("per", terms.period)
        line.add("until", raw: terms.lastDay.map { JSONText.quoted($0.description) } ?? "null")
        line.add("models", terms.models)
        line.add("concurrentLimit", raw: terms.concurrentLimit?.description ?? "null")
        line.add("rateLimit", raw: terms.rateLimit?.description ?? "null")
        line.add(
            "oldKeyUntil", raw: oldKey.map { JSONText.quoted($0.lastDay.description) } ?? "null")
        return line
    }
}

extension StoredCustomer.Terms {
    var period: String { isDaily ? "day" : "month" }
    var lastDayText: String { lastDay?.description ?? "none" }
    var modelsText: String { models.isEmpty ? "all" : models.joined(separator: ", ") }

    var summary: String { "quota: \(quotaText); last day: \(lastDayText); models: \(modelsText)" }

    var quotaText: String {
        let limits = [
            requestLimit.map { counted($0, "request") }, tokenLimit.map { counted($0, "token") },
        ].compactMap(\.self)
        let parts = [
            limits.isEmpty ? "unlimited" : limits.joined(separator: " and ") + " per \(period)",
            concurrentLimit.map { "\($0) at once" }, rateLimit.map { "\($0) per minute" },
        ]
        return parts.compactMap(\.self).joined(separator: ", ")
    }
}

extension StoredUsage {
    var json: JSONLine {
        var line = JSONLine()
        line.add("requests", requestCount)
        line.add("tokens", tokenCount)
        line.add("promptTokens", promptTokenCount)
        line.add("responseTokens", responseTokenCount)
        return line
    }
}
