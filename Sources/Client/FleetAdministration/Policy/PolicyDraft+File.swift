import Identity
public import JSON
import Policies
import Presence
import Primitives
import Wire

extension PolicyDraft {
    /// The policy as a file that `PolicyFile` reads, and that changes nothing when it is applied.
    public var file: JSONLine {
        var (line, limits) = (JSONLine(), JSONLine())
        let rules = rollout.current
        line.add(
            "models",
            rules.models.map { model in
                var entry = JSONLine()
                entry.add("digest", model.digest.description)
                if let count = model.replicaCount { entry.add("replicas", count) }
                return entry
            })
        line.add("hours", rules.hours.map { Hours(start: $0.start, end: $0.end).description })
        if let count = rules.memoryByteLimit { limits.add("memory", raw: "\(count)") }
        if let count = rules.threadLimit { limits.add("threads", count) }
        if let count = rules.dailyByteLimit { limits.add("daily_data", raw: "\(count)") }
        line.add("limits", limits)
        line.add("rollout", rollout.percent)
        if let plan = PaymentPlan(latestOf: payment) { line.add("payment", Self.json(plan)) }
        return line
    }

    private static func json(_ price: PaymentDetails.Price) -> JSONLine {
        var line = JSONLine()
        line.add("input", Money.text(ofRate: price.input))
        line.add("cached_input", Money.text(ofRate: price.cachedInput))
        line.add("output", Money.text(ofRate: price.output))
        if let batch = price.ofBatches { line.add("batch", json(batch)) }
        return line
    }

    private static func json(_ plan: PaymentPlan) -> JSONLine {
        var (line, prices) = (JSONLine(), JSONLine())
        line.add("currency", plan.currency)
        for price in plan.prices { prices.add(price.model, json(price)) }
        if plan.prices.isEmpty {
            line.add("price", Money.text(ofRate: plan.price))
        } else {
            line.add("prices", prices)
        }
        line.add("payout", Money.text(ofRate: plan.payout))
        let gateways = Set(plan.gateways.map { plan.gatewayNames[$0] ?? $0.description })
        line.add("gateways", gateways.sorted())
        line.add("only_gateways", plan.servesOnlyGateways)
        return line
    }
}
