public import Primitives
public import Wire

/// A model that this node should help to host, with the sizes that placement needs.
public struct WantedModel: Hashable, Sendable {
    public var model: Digest
    public var layerCount: Int
    /// The size of each layer's weights; one entry per layer.
    public var layerByteCounts: [UInt64]
    /// The size of the embedding, final norm and output head. Entries hold these, so they do not
    /// count against the budget.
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

/// A neighbor's announced holdings, plans and capacity.
public struct Neighbor: Hashable, Sendable {
    public var id: NodeID
    public var holdings: [Holding]
    /// The planned holdings. An empty window means that the node is about to release the model.
    public var pending: [Holding]
    public var presence: Presence
    public var domain: FailureDomain
    /// The time of one layer for one token; 0 if it has not been measured.
    public var layerMicroseconds: Int
    /// The memory lent for weights, and how much of it is in use; 0 if unknown.
    public var memoryByteCount: UInt64
    public var memoryUsedByteCount: UInt64
    /// For each holding, the recent number of concurrent requests, in tenths.
    public var demands: [Int]

    /// If `domain` is nil, the node gets a failure domain of its own.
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

/// An instruction from `PlacementCore` to the shell.
public enum PlacementEvent: Hashable, Sendable {
    /// This node's plan has changed, and should be announced to the neighborhood.
    case announce(model: Digest)
    /// Load these layers, then drop the model's other layers.
    case hold(model: Digest, layers: LayerRange)
    case release(model: Digest)
}

/// One model's layers on this node. An empty window that is not ready means that the model is about
/// to be released.
public struct PlacedLayers: Hashable, Sendable {
    public var model: Digest
    public var layers: LayerRange
    public var isReady: Bool
}

/// The groups of nodes that are likely to fail together: by owner, network and region. Equal values
/// mean the same group.
public struct FailureDomain: Hashable, Sendable {
    /// The owner or fleet. A node with an unknown owner gets a unique value.
    public var owner: UInt64
    /// The address prefix: /24 or /48.
    public var prefix: UInt64
    /// The region; 0 if unknown.
    public var region: UInt64

    public init(owner: UInt64, prefix: UInt64, region: UInt64) {
        self.owner = owner
        self.prefix = prefix
        self.region = region
    }

    /// The domain of a node about which only the ID is known.
    public init(of id: NodeID) {
        self.init(owner: id.raw.first, prefix: id.raw.first, region: 0)
    }
}
