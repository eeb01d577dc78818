public import Primitives

/// Decides whether a customer may open another request, so that none can crowd out the others.
public struct CustomerAdmission: Sendable {
    private let capacity: Int
    private var openCounts: [CustomerID: Int] = [:]
    private var openCount = 0
    private var rates: [CustomerID: (limit: Int, bucket: TokenBucket)] = [:]

    /// - Parameter capacity: How many requests the server can have open.
    public init(capacity: Int) { self.capacity = capacity }

    /// Counts a new request, or throws. A customer gets a place only while it holds fewer than
    /// remain free, so one that has none always gets the last.
    public mutating func open(for customer: Customer, at now: Instant) throws(GatewayError) {
        let count = openCounts[customer.id] ?? 0
        guard count < customer.concurrentLimit ?? .max, count < capacity - openCount else {
            throw Self.refusal(
                "This API key has \(count) requests open, which is its limit. Try again when one "
                    + "has ended.",
                1)
        }
        if let limit = customer.rateLimit {
            if rates[customer.id]?.limit != limit {
                let cost = Interval.microseconds(60_000_000 / max(1, limit))
                rates[customer.id] = (limit, TokenBucket(burst: limit, each: cost, at: now))
            }
            guard rates[customer.id]?.bucket.take(at: now) == true else {
                let wait = rates[customer.id]?.bucket.nextAt(now).since(now) ?? .zero
                throw Self.refusal(
                    "This API key may send \(limit) requests a minute. Try again shortly.",
                    Int(wait.microseconds / 1_000_000) + 1)
            }
        }
        openCounts[customer.id] = count + 1
        openCount += 1
    }

    public mutating func close(for id: CustomerID) {
        guard let count = openCounts[id] else { return }
        openCounts[id] = count > 1 ? count - 1 : nil
        openCount -= 1
    }

    private static func refusal(_ message: String, _ seconds: Int) -> GatewayError {
        GatewayError(.busy(retryAfter: seconds), message, code: "rate_limit_exceeded")
    }
}
