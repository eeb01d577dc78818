internal import Identity
public import Primitives

/// The nodes that one lookup found around its target, used to take a census of the swarm.
public struct LookupSample: Sendable {
    public let target: NodeID
    /// The closest `closestCount` nodes that answered, closest first.
    public let answered: [NodeID]
    /// The nodes that others reported but that did not answer, up to the distance of the last one
    /// that did.
    public let silent: [NodeID]

    public init(target: NodeID, answered: [NodeID], silent: [NodeID]) {
        self.target = target
        self.answered = answered
        self.silent = silent
    }
}

extension KademliaCore {
    /// Whether a lookup of this target is under way.
    public func isLookingUp(_ target: NodeID) -> Bool {
        lookups.values.contains { $0.target == target }
    }

    /// Whether a user is waiting for a lookup.
    public var hasUrgentLookup: Bool { lookups.values.contains(where: \.isUrgent) }

    /// Returns and clears the samples of the node lookups that have finished since the last call.
    public mutating func takeSights() -> [LookupSample] {
        defer { sights = [] }
        return sights
    }

    /// Stores a lookup's sample. Only ephemeral clients take a census.
    mutating func keepSight(of lookup: Lookup) {
        guard own.isTransient, case .nodes = lookup.purpose, !lookup.isUrgent,
            sights.count < Limits.lookupCount
        else { return }
        let answered = lookup.answered.prefix(settings.closestCount).map(\.id)
        let end = answered.count < settings.closestCount ? nil : answered.last
        let silent = lookup.candidates.values.filter { $0.progress == .failed }.map(\.record.id)
        let farthest = end?.distance(to: lookup.target)
        sights.append(
            LookupSample(
                target: lookup.target, answered: answered,
                silent: silent.filter { id in
                    farthest.map { id.distance(to: lookup.target) < $0 } ?? true
                }))
    }
}
