/// A per-key rate limiter that stores the time until which each key's credit is spent (the generic
/// cell rate algorithm). When the table is full, the key with the least debt is evicted.
public struct RateLimits<Key: Comparable & Sendable>: Sendable {
    private var spentUntil = OrderedTable<Key, Instant>()
    private let limit: Int

    public init(limit: Int) { self.limit = limit }

    /// A rate-limited key's debt: the time that it needs to earn back the credit it has spent.
    public func debt(of key: Key, at now: Instant) -> Interval {
        spentUntil[key]?.since(now) ?? .zero
    }

    public mutating func charge(_ cost: Interval, to key: Key, at now: Instant) {
        guard cost > .zero else { return }
        if !spentUntil.contains(key), spentUntil.count >= limit {
            let least = max(now, spentUntil.values.min() ?? now)
            spentUntil.removeAll { $1 <= least }
        }
        spentUntil[key] = now + debt(of: key, at: now) + cost
    }

    /// Charges one use to a key's rate limit, which allows `burst` uses at once and then one per
    /// `cost` interval. Returns false if the key is over its limit.
    public mutating func take(_ key: Key, burst: Int, each cost: Interval, at now: Instant) -> Bool
    {
        guard debt(of: key, at: now) + cost <= cost * burst else { return false }
        charge(cost, to: key, at: now)
        return true
    }

    public mutating func forgive(_ key: Key) { spentUntil[key] = nil }
}
