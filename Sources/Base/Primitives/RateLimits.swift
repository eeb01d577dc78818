/// A rate for each of many keys, as the moment until which its credit is spent (the generic cell
/// rate algorithm). At the limit of keys, the one that owes least is forgotten.
public struct RateLimits<Key: Comparable & Sendable>: Sendable {
    private var spentUntil = OrderedTable<Key, Instant>()
    private let limit: Int

    public init(limit: Int) { self.limit = limit }

    /// How far ahead of its rate a key is.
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

    /// One use of `burst` at once, and then of one each `cost`; false where there is none left.
    public mutating func take(_ key: Key, burst: Int, each cost: Interval, at now: Instant) -> Bool
    {
        guard debt(of: key, at: now) + cost <= cost * burst else { return false }
        charge(cost, to: key, at: now)
        return true
    }

    public mutating func forgive(_ key: Key) { spentUntil[key] = nil }
}
