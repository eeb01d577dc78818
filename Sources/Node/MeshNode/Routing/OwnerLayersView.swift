internal import Circle
internal import Primitives
internal import Wire

/// What a client knows of the layers that nodes hold beyond their gossiped states, and what it has
/// asked of the node on its own computer.
struct OwnerLayersView: Sendable {
    /// How long the local node may take to answer before the client does without it.
    private static let answerTime = Interval.seconds(5)

    private var reports = OrderedTable<NodeID, [OwnerHolding]>()
    private(set) var ranges = OrderedTable<NodeID, [LoadedRange]>()
    private var refusals = OrderedTable<Digest, (state: OwnerHolding.State, at: Instant)>()
    private var unansweredSince: Instant?
    /// The node that knows this client as its owner's, in the current session.
    private(set) var localNode: NodeID?

    func layers(_ state: OwnerHolding.State, on node: NodeID) -> [Holding] {
        (reports[node] ?? []).filter { $0.state == state }.map(\.holding)
    }

    /// Why the local node does not run a model, or nil if it may.
    func refusal(of model: Digest, at now: Instant) -> OwnerHolding.State? {
        if let unansweredSince, unansweredSince + Self.answerTime <= now { return .declined }
        return refusals[model]?.state
    }

    /// Lets a new request ask again, unless that would cost the client's own prefix cache.
    mutating func beginRequest(for model: Digest, isLoadedHere: Bool, at now: Instant) {
        guard let (state, last) = refusals[model] else { return }
        refusals[model] =
            isLoadedHere && now < last + Limits.cacheKeepTimeDefault ? (state, now) : nil
    }

    mutating func asked(_ node: NodeID, at now: Instant) {
        unansweredSince = node == localNode ? unansweredSince ?? now : now
        localNode = node
    }

    mutating func receive(_ all: [OwnerHolding], from node: NodeID, at now: Instant) {
        if reports.count < Limits.circleMemberCount || reports.contains(node) {
            reports[node] = all
        }
        guard node == localNode else { return }
        unansweredSince = nil
        for each in all where refusals[each.holding.model]?.state == .noMemory {
            refusals[each.holding.model] = nil
        }
        for each in all where each.state == .declined || each.state == .noMemory {
            if refusals.count > 2 * Limits.modelsPerNode { refusals = OrderedTable() }
            refusals[each.holding.model] = (each.state, now)
        }
    }

    mutating func receive(_ loaded: [LoadedRange], from node: NodeID) {
        if ranges.count < Limits.circleMemberCount || ranges.contains(node) {
            ranges[node] = loaded
        }
    }

    /// Forgets a node whose session has ended or been reestablished.
    mutating func forget(_ node: NodeID) {
        reports[node] = nil
        ranges[node] = nil
        guard node == localNode else { return }
        localNode = nil
        unansweredSince = nil
        refusals = OrderedTable()
    }
}
