/// Members that each leave at a moment of their own. At the limit, the one that would leave first
/// makes room.
public struct ExpiringSet<Member: Comparable & Sendable>: Sendable {
    private var deadlines = OrderedTable<Member, Instant>()
    private let limit: Int

    public init(limit: Int) { self.limit = limit }

    /// How many there are, with those whose time is over until `removeExpired` is called.
    public var count: Int { deadlines.count }

    public func contains(_ member: Member, at now: Instant) -> Bool {
        guard let deadline = deadlines[member] else { return false }
        return now < deadline
    }

    /// In order.
    public func members(at now: Instant) -> [Member] {
        deadlines.keys.filter { contains($0, at: now) }
    }

    /// Adds a member, or changes how long it stays.
    public mutating func insert(_ member: Member, until deadline: Instant) {
        if !deadlines.contains(member), deadlines.count >= limit {
            var first = 0
            for index in deadlines.values.indices
            where deadlines.values[index] < deadlines.values[first] { first = index }
            deadlines.remove(deadlines.keys[first])
        }
        deadlines[member] = deadline
    }

    /// True where it was a member.
    @discardableResult
    public mutating func remove(_ member: Member) -> Bool { deadlines.remove(member) != nil }

    /// Removes those whose time is over, and returns them in order.
    @discardableResult
    public mutating func removeExpired(at now: Instant) -> [Member] {
        let expired = deadlines.keys.filter { !contains($0, at: now) }
        if !expired.isEmpty { deadlines.removeAll { _, deadline in deadline <= now } }
        return expired
    }
}
