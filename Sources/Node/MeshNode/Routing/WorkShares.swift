internal import Accounting
internal import Placement
internal import Primitives

/// Spreads a gateway's paid work over the nodes that are about equally fast, so that every owner
/// earns. A node that overstates its work gets that much less of the next.
struct WorkShares: Sendable {
    /// How many nodes are considered in place of each stage.
    private static let triedCount = 32

    private let pay: RecentPay
    private let stageCounts: [NodeID: Int]

    /// - Parameter stageNodes: The node of each stage that the gateway has open.
    init(pay: RecentPay, stageNodes: [NodeID]) {
        self.pay = pay
        stageCounts = Dictionary(stageNodes.map { ($0, 1) }, uniquingKeysWith: +)
    }

    /// Orders candidates by the gateway's open stages and then by their recent pay. Those stages
    /// also count as their load, which gossip reports only later.
    func ranked(_ candidates: [ChainCandidate]) -> [ChainCandidate] {
        candidates.map { candidate in
            var candidate = candidate
            candidate.activeRequestCount = max(
                candidate.activeRequestCount, stageCounts[candidate.id] ?? 0)
            return (
                rank: (stageCounts[candidate.id] ?? 0, pay[candidate.id], candidate.id), candidate
            )
        }.sorted { $0.rank < $1.rank }.map(\.1)
    }

    /// The first of some ranked candidates whose step takes at most 15% and a millisecond longer
    /// than that of the fastest node, which is about the error of a measured speed.
    ///
    /// A node that has earned less than half as much may take 10 ms longer. Its RTT may date from
    /// its handshake, which overstates it, and only requests measure it again.
    func first(
        of ranked: [ChainCandidate], near fastest: (id: NodeID, microseconds: Int),
        time: (ChainCandidate) -> Int?
    ) -> NodeID? {
        let limit = fastest.microseconds + fastest.microseconds / 100 * 15
        return ranked.prefix(Self.triedCount).first {
            time($0) ?? .max <= limit + (pay[$0.id] < pay[fastest.id] / 2 ? 10_000 : 1_000)
        }?.id
    }
}
