internal import Pipelines
internal import Placement
internal import Primitives
internal import Wire

/// Admission control for one request in a swarm on the internet, which many clients share.
///
/// Gossiped loads are old there, and would send everyone to the same nodes. Each offer therefore
/// names a load at which the node is to refuse, and a request waits rather than overfill a node.
struct Admission: Sendable {
    /// So many decoding requests make a CPU's batch nearly as efficient as a prompt.
    private static let leastSlotCount = 8
    /// A faster node takes as many as it could give a token each in this time, without batching.
    private static let roundMicroseconds = 2_000_000

    private let request: RoutedRequest
    private let open: OpenStages
    private let refused: RefusedLoads
    private let medianMicroseconds: Int
    private let now: Instant

    /// Fails if there are so few holders or copies of the model that a request has no better node
    /// to turn to.
    init?(
        for request: RoutedRequest, among holders: [ChainCandidate], open: OpenStages,
        refused: RefusedLoads, at now: Instant
    ) {
        let heldCount = holders.reduce(0) { $0 + $1.holding.layers.count }
        guard holders.count >= 8, heldCount >= 3 * request.layerCount else { return nil }
        (self.request, self.open, self.refused, self.now) = (request, open, refused, now)
        medianMicroseconds = holders.map(\.layerMicroseconds).sorted()[holders.count / 2]
    }

    private var isBackground: Bool { request.load.isBackground }

    /// The number of stages that keeps a node busy. In a chain, most steps are at other stages,
    /// and move at the pace of the slowest. A faster node then needs more requests.
    private func slotCount(of node: ChainCandidate) -> Int {
        let (held, time) = (max(1, node.holding.layers.count), node.layerMicroseconds)
        let affordable = time > 0 ? Self.roundMicroseconds / time / request.layerCount : 0
        let stageCount = (request.layerCount + held - 1) / held
        var least = Self.leastSlotCount * (stageCount + 5)
        if stageCount > 1, time > 0, medianMicroseconds > 0 {
            least = min(max(least * medianMicroseconds / time, least / 2), least * 2)
        }
        return min(Limits.stageRequestCount / 2, max(least, affordable * (stageCount + 5)) / 6)
    }

    /// Checks and failovers have room that new requests leave free. A running chat takes any.
    private func capacity(of node: ChainCandidate) -> Int {
        guard isBackground || !request.hasOpened else { return Limits.stageRequestCount }
        return slotCount(of: node) * (request.isAuxiliary || request.hasOpened ? 3 : 2) / 2
    }

    /// The stages on a node that would not give way to the request, as far as they are known.
    private func load(of node: ChainCandidate) -> Int {
        let own = open.count(on: node.id, against: isBackground)
        if let others = refused.count(on: node.id, against: isBackground, at: now) {
            return own + others
        }
        // Gossip lags behind this node's own requests, and doesn't tell batches from chats.
        return isBackground && own == 0 ? node.activeRequestCount : own
    }

    func hasRoom(on node: ChainCandidate) -> Bool { load(of: node) < capacity(of: node) }

    /// A candidate with the load by which it is ranked.
    ///
    /// - Parameter isCrowded: Whether a batch keeps to the nodes that it has. Each further one
    ///   costs checks until it is trusted.
    func loading(_ node: ChainCandidate, isCrowded: Bool) -> ChainCandidate {
        var ranked = node
        ranked.activeRequestCount = load(of: node)
        if isBackground {
            let isNew = isCrowded && open.count(on: node.id) == 0
            ranked.activeRequestCount += isNew ? 4 * slotCount(of: node) : 0
        } else if node.activeRequestCount > ranked.activeRequestCount {
            ranked.activeRequestCount += 1
        }
        return ranked
    }

    /// An interactive request first insists on the load that it expects, and then on less and less.
    func loadLimit(for node: ChainCandidate) -> Int {
        guard !isBackground, !request.hasOpened else { return capacity(of: node) }
        let slack = max(1, slotCount(of: node) / 32) << min(request.refusalCount / 3, 9)
        return min(load(of: node) + slack, capacity(of: node))
    }
}
