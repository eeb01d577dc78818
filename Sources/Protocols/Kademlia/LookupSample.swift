internal import Identity
public import Primitives

/// The nodes that one DHT lookup found around its target ID, used to take a census of the swarm.
public struct LookupSample: Sendable {
    public let target: NodeID
    /// The k nodes closest to a DHT lookup's target that answered, closest first.
    public let answered: [NodeID]
    /// The nodes that a DHT lookup learned of but that did not answer, up to the distance of the
    /// farthest sampled node that did.
    public let silent: [NodeID]

    public init(target: NodeID, answered: [NodeID], silent: [NodeID]) {
        self.target = target
        self.answered = answered
        self.silent = silent
    }
}

extension KademliaCore {
    /// Whether a DHT lookup of this target ID is under way.
    public func isLookingUp(_ target: NodeID) -> Bool {
        lookups.values.contains { $0.target == target }
    }

    /// Whether any DHT lookup that a user is waiting for is under way.
    public var hasUrgentLookup: Bool { lookups.values.contains(where: \.isUrgent) }

    /// Returns and clears the nodes found by each DHT lookup that has finished since the last call,
    /// as samples for a census of the swarm.
    public mutating func takeSights() -> [LookupSample] {
        defer { sights = [] }
        return sights
    }

    /// Saves the nodes that a finished DHT lookup found, as a sample for a census of the swarm.
    /// Only ephemeral clients take a census.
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
