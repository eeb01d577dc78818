/// A token bucket rate limiter, which allows a burst and then a steady rate.
public struct TokenBucket: Sendable {
    private let cost: Interval
    private let limit: Interval
    private var credit: Interval
    /// When the token bucket was last used, and so refilled.
    public private(set) var usedAt: Instant

    /// Creates a full token bucket that allows `burst` uses at once, then one per `cost` interval.
    public init(burst: Int, each cost: Interval, at now: Instant) {
        self.cost = cost
        limit = cost * burst
        credit = limit
        usedAt = now
    }

    /// Takes `count` tokens from the bucket. Returns false, and takes none, unless at least
    /// `reserve` would be left.
    public mutating func take(_ count: Int = 1, leaving reserve: Int = 0, at now: Instant) -> Bool {
        earn(at: now)
        guard credit >= cost * (count + reserve) else { return false }
        credit = credit - cost * count
        return true
    }

    /// The earliest time at which the rate limiter's bucket has a token to take.
    public mutating func nextAt(_ now: Instant) -> Instant {
        earn(at: now)
        return now + (cost - credit)
    }

    private mutating func earn(at now: Instant) {
        credit = min(limit, credit + now.since(usedAt))
        usedAt = max(usedAt, now)
    }
}
