public import Gateway
import Primitives

extension MetricsText {
    /// Appends each customer's usage to a Prometheus exposition. To limit label cardinality,
    /// customers beyond a limit share the label `other`.
    public mutating func add(customers: [Quotas.Tally]) {
        func samples(_ count: (Quotas.Tally) -> Int) -> [Sample] {
            var sums = OrderedTable<String, Int>()
            for (index, tally) in customers.enumerated() {
                let label = index < Limits.metricsCustomerCount ? tally.name : "other"
                sums[label] = (sums[label] ?? 0) + count(tally)
            }
            return zip(sums.keys, sums.values).map { Sample(Double($1), [Label("customer", $0)]) }
        }
        add(
            "customer_requests_total", .counter, "Requests charged to a customer.",
            samples { $0.usage.requestCount })
        add(
            "customer_prompt_tokens_total", .counter, "Prompt tokens charged to a customer.",
            samples { $0.usage.promptTokenCount })
        add(
            "customer_generation_tokens_total", .counter, "Generated tokens charged to a customer.",
            samples { $0.usage.responseTokenCount })
        add(
            "customer_requests_refused_total", .counter, "Requests that exceeded a quota.",
            samples { $0.refusedCount })
    }
}
