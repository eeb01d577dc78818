internal import Placement
package import Primitives

/// The stages that this node's other requests have open on each node. Gossip reports them only
/// later, so requests that start together would all choose the same chain.
package struct OpenStages: Sendable {
    private var counts: [NodeID: (all: Int, background: Int)] = [:]

    package init() {}

    package mutating func add(_ node: NodeID, isBackground: Bool) {
        counts[node, default: (0, 0)].all += 1
        if isBackground { counts[node]?.background += 1 }
    }

    func count(on node: NodeID) -> Int { counts[node]?.all ?? 0 }

    /// The stages on a node that would not give way to a request.
    func count(on node: NodeID, against isBackground: Bool) -> Int {
        counts[node].map { $0.all - (isBackground ? 0 : $0.background) } ?? 0
    }

    /// A candidate with the load that a new request would meet there. Background requests make way
    /// for one that is not.
    func loading(_ candidate: ChainCandidate, isBackground: Bool) -> ChainCandidate {
        guard let open = counts[candidate.id] else { return candidate }
        var candidate = candidate
        candidate.activeRequestCount =
            max(candidate.activeRequestCount, open.all) - (isBackground ? 0 : open.background)
        return candidate
    }
}
