internal import Accounting
internal import Placement
internal import Primitives

/// Spreads a gateway's paid work over the nodes that are about equally fast, so that every owner
/// earns. A node that overstates its work gets that much less of the next.
struct WorkShares: Sendable {
    /// One request in this many may go to a slower node. Its speed may have been measured on a
    /// busy CPU, and only work measures it again.
    private static let trialPeriod: UInt64 = 16

    let pay: RecentPay
    let open: OpenStages

    /// Orders candidates by the gateway's open stages and then by their recent pay.
    func ranked(_ candidates: [ChainCandidate]) -> [ChainCandidate] {
        candidates.map { (rank: (open.count(on: $0.id), pay[$0.id], $0.id), $0) }
            .sorted { $0.rank < $1.rank }.map(\.1)
    }

    /// The first of some ranked candidates whose step takes at most 15% and a millisecond longer
    /// than that of the fastest node, which is about the error of a measured speed.
    ///
    /// A node that has earned less than half as much may take 10 ms longer, because its RTT is
    /// measured less often, and on trial also twice as long.
    func first(
        of ranked: [ChainCandidate], near fastest: (id: NodeID, microseconds: Int),
        requestNumber: UInt64, time: (ChainCandidate) -> Int?
    ) -> NodeID? {
        let limit = fastest.microseconds + fastest.microseconds / 100 * 15
        let lenient = requestNumber % Self.trialPeriod == 0 ? 2 * fastest.microseconds : limit
        return ranked.first {
            let isBehind = pay[$0.id] < pay[fastest.id] / 2
            return time($0) ?? .max <= (isBehind ? lenient + 10_000 : limit + 1_000)
        }?.id
    }
}
