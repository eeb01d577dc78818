/// A bounded set in which each member has its own expiry time. When the set is full, the member
/// that expires first is evicted.
public struct ExpiringSet<Member: Comparable & Sendable>: Sendable {
    private var deadlines = OrderedTable<Member, Instant>()
    private let limit: Int

    public init(limit: Int) { self.limit = limit }

    /// The number of members in the expiring set, including expired ones until `removeExpired` is
    /// called.
    public var count: Int { deadlines.count }

    public func contains(_ member: Member, at now: Instant) -> Bool {
        guard let deadline = deadlines[member] else { return false }
        return now < deadline
    }

    /// Returns the set's unexpired members in sorted order.
    public func members(at now: Instant) -> [Member] {
        deadlines.keys.filter { contains($0, at: now) }
    }

    /// Adds a member to the set until `deadline`, or updates its expiry time if it is already
    /// present.
    public mutating func insert(_ member: Member, until deadline: Instant) {
        if !deadlines.contains(member), deadlines.count >= limit {
            var first = 0
            for index in deadlines.values.indices
            where deadlines.values[index] < deadlines.values[first] { first = index }
            deadlines.remove(deadlines.keys[first])
        }
        deadlines[member] = deadline
    }

    /// Removes a member from the set before it expires, and returns whether it was present.
    @discardableResult
    public mutating func remove(_ member: Member) -> Bool { deadlines.remove(member) != nil }

    /// Removes the set's expired members and returns them in sorted order.
    @discardableResult
    public mutating func removeExpired(at now: Instant) -> [Member] {
        let expired = deadlines.keys.filter { !contains($0, at: now) }
        if !expired.isEmpty { deadlines.removeAll { _, deadline in deadline <= now } }
        return expired
    }
}
