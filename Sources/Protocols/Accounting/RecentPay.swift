public import Primitives

/// The work that a client has signed for on each node, with a half-life of an hour. A gateway
/// prefers the nodes that have had the least.
public struct RecentPay: Sendable {
    private static let halfLife = Interval.hours(1)

    private var sums = OrderedTable<NodeID, UInt64>()
    private var halvedAt: Instant?

    /// In thousandths of a unit.
    public subscript(node: NodeID) -> UInt64 { sums[node] ?? 0 }

    mutating func add(_ milliunits: UInt64, to node: NodeID, at now: Instant) {
        if now.since(halvedAt ?? now) >= Self.halfLife || halvedAt == nil {
            halvedAt = now
            for index in sums.values.indices { sums.update(at: index) { $0 /= 2 } }
            sums.removeAll { _, sum in sum == 0 }
        }
        if !sums.contains(node), sums.count == Limits.tabCount,
            let least = sums.values.indices.min(by: { sums.values[$0] < sums.values[$1] })
        {
            sums.remove(sums.keys[least])
        }
        sums[node] = self[node] &+ milliunits
    }
}
