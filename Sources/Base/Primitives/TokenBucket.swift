/// Credit that time earns and uses spend: bursts up to a limit, then a steady rate.
public struct TokenBucket: Sendable {
    private let cost: Interval
    private let limit: Interval
    private var credit: Interval
    /// When credit was last earned.
    public private(set) var usedAt: Instant

    /// Full at first: `burst` uses at once, then one for each `cost`.
    public init(burst: Int, each cost: Interval, at now: Instant) {
        self.cost = cost
        limit = cost * burst
        credit = limit
        usedAt = now
    }

    /// True where the credit sufficed; then it is spent.
    public mutating func take(at now: Instant) -> Bool {
        earn(at: now)
        guard credit >= cost else { return false }
        credit = credit - cost
        return true
    }

    /// The first moment at which `take` succeeds.
    public mutating func nextAt(_ now: Instant) -> Instant {
        earn(at: now)
        return now + (cost - credit)
    }

    private mutating func earn(at now: Instant) {
        credit = min(limit, credit + now.since(usedAt))
        usedAt = max(usedAt, now)
    }
}
