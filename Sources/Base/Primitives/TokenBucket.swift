/// A token bucket rate limiter, which allows a burst and then a steady rate.
public struct TokenBucket: Sendable {
    private let cost: Interval
    private let limit: Interval
    private var credit: Interval
    /// When the bucket was last refilled.
    public private(set) var usedAt: Instant

    /// Creates a full bucket that allows `burst` uses at once, then one per `cost`.
    public init(burst: Int, each cost: Interval, at now: Instant) {
        self.cost = cost
        limit = cost * burst
        credit = limit
        usedAt = now
    }

    /// Spends the credit for one use. Returns false if there is not enough.
    public mutating func take(at now: Instant) -> Bool {
        earn(at: now)
        guard credit >= cost else { return false }
        credit = credit - cost
        return true
    }

    /// The earliest time at which `take` would succeed.
    public mutating func nextAt(_ now: Instant) -> Instant {
        earn(at: now)
        return now + (cost - credit)
    }

    private mutating func earn(at now: Instant) {
        credit = min(limit, credit + now.since(usedAt))
        usedAt = max(usedAt, now)
    }
}
