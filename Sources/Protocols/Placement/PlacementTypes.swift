public import Primitives
public import Wire

/// A model that this node should help to hold.
public struct WantedModel: Hashable, Sendable {
    public var model: Digest
    public var layerCount: Int
    /// Weights of each layer, in bytes; `layerCount` of them.
    public var layerByteCounts: [UInt64]
    /// Embedding, final norm and head. Not counted against the budget: entries hold them.
    public var endsByteCount: UInt64

    public init(
        model: Digest, layerCount: Int, layerByteCounts: [UInt64], endsByteCount: UInt64
    ) {
        precondition(layerByteCounts.count == layerCount && layerCount > 0)
        self.model = model
        self.layerCount = layerCount
        self.layerByteCounts = layerByteCounts
        self.endsByteCount = endsByteCount
    }
}

/// What a neighbour says it holds and is about to hold.
public struct Neighbor: Hashable, Sendable {
    public var id: NodeID
    public var holdings: [Holding]
    /// An empty window says that the node is about to give the model up.
    public var pending: [Holding]
    public var presence: Presence
    public var domain: FailureDomain
    /// Time of one layer for one position; 0 where nobody measured it.
    public var layerMicroseconds: Int
    /// Memory lent for weights, and what of it is taken; 0 where that is not known.
    public var memoryByteCount: UInt64
    public var memoryUsedByteCount: UInt64
    /// For each holding, how many requests it served at once of late, in tenths.
    public var demands: [Int]

    /// Without a `domain` the node gets one of its own.
    public init(
        id: NodeID, holdings: [Holding], pending: [Holding], presence: Presence,
        domain: FailureDomain? = nil, layerMicroseconds: Int = 0, memoryByteCount: UInt64 = 0,
        memoryUsedByteCount: UInt64 = 0, demands: [Int] = []
    ) {
        self.id = id
        self.holdings = holdings
        self.pending = pending
        self.presence = presence
        self.domain = domain ?? FailureDomain(of: id)
        self.layerMicroseconds = layerMicroseconds
        self.memoryByteCount = memoryByteCount
        self.memoryUsedByteCount = memoryUsedByteCount
        self.demands = demands
    }
}

/// What the shell should do.
public enum PlacementEvent: Hashable, Sendable {
    /// What this node plans has changed, and the neighbourhood should hear of it.
    case announce(model: Digest)
    /// Get these layers ready, then drop what the node holds of the model beside them.
    case hold(model: Digest, layers: LayerRange)
    case release(model: Digest)
}

/// One model's layers on this node. An empty window that is not ready: about to be given up.
public struct PlacedLayers: Hashable, Sendable {
    public var model: Digest
    public var layers: LayerRange
    public var isReady: Bool
}

/// With which others a node is likely to fail: those of its owner, on its line, or in its region.
/// Equal numbers are one domain.
public struct FailureDomain: Hashable, Sendable {
    /// The owner or fleet; a node of an unknown owner is its own.
    public var owner: UInt64
    /// The address prefix: /24 or /48.
    public var prefix: UInt64
    /// The region, 0 where nobody says.
    public var region: UInt64

    public init(owner: UInt64, prefix: UInt64, region: UInt64) {
        self.owner = owner
        self.prefix = prefix
        self.region = region
    }

    /// The domain of a node of which nothing but its id is known.
    public init(of id: NodeID) {
        self.init(owner: id.raw.first, prefix: id.raw.first, region: 0)
    }
}
