internal import Identity
internal import Placement
internal import Primitives
internal import Wire

/// Converts a node's gossiped state and record into the input for layer placement.
extension Neighbor {
    init(_ state: NodeState, _ record: NodeRecord) {
        self.init(
            id: state.id, holdings: state.holdings, pending: state.pending,
            presence: state.presence, domain: FailureDomain(of: record),
            layerMicroseconds: state.layerMicroseconds,
            memoryByteCount: UInt64(state.memoryMebibytes) << 20,
            memoryUsedByteCount: UInt64(state.memoryUsedMebibytes) << 20, demands: state.demands)
        readsExperts = record.capabilities.contains(.readsExperts)
    }

    /// Whether a node helps to host the given model and at least one other.
    func servesOthers(beside model: Digest) -> Bool {
        serves(model) && holdings.contains { $0.model != model && serves($0.model) }
    }
}

extension FailureDomain {
    /// Derives a node's failure domain, which groups nodes that may fail together, from its first
    /// address prefix and its claimed region. A node record doesn't reveal the owner.
    init(of record: NodeRecord) {
        self.init(of: record.id)
        if let address = record.addresses.first { prefix = address.prefix }
        if !record.region.isEmpty {
            region = record.region.utf8.reduce(0) { $0 << 8 | UInt64($1) }
        }
    }
}

extension NodeState {
    func differsOnlyInLoad(from old: NodeState) -> Bool {
        var atOldLoad = self
        (atOldLoad.activeRequestCount, atOldLoad.demands) = (old.activeRequestCount, old.demands)
        return atOldLoad == old
    }
}
