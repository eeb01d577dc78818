internal import Identity
public import Primitives

/// What a lookup saw of the nodes around its target, for who counts them.
public struct LookupSample: Sendable {
    public let target: NodeID
    /// The nodes that answered, nearest first, as many as a lookup wants.
    public let answered: [NodeID]
    /// Those that others named and that did not answer, none farther than the last that did.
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

    /// Whether a person waits for a lookup.
    public var hasUrgentLookup: Bool { lookups.values.contains(where: \.isUrgent) }

    /// What lookups of nodes saw that ended since the last call.
    public mutating func takeSights() -> [LookupSample] {
        defer { sights = [] }
        return sights
    }

    /// Remembers what a lookup saw. Only visitors count others.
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
