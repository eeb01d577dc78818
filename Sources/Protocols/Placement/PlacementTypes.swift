public import Primitives
public import Wire

/// A model that this node should help to host, with the sizes that placement needs.
public struct WantedModel: Hashable, Sendable {
    public var model: Digest
    public var layerCount: Int
    /// The size of each layer's weights; one entry per layer.
    public var layerByteCounts: [UInt64]
    /// The size of a model's embedding, final norm and output head. A request's entry holds these,
    /// so they do not count against a node's memory budget for layers.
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

/// How much of a node's disk quota is available for downloading one model's layers.
public struct DiskRoom: Hashable, Sendable {
    /// The bytes of a disk quota that are free, or can be freed by evicting model pieces.
    public var byteCount: UInt64
    /// For each layer of a model, the bytes of available disk quota that holding it would take; 0
    /// if its space is already set aside.
    public var layerByteCounts: [UInt64]
    /// Whether a model of which no layer fits is tried anyway, so that the owner is told.
    public var reportsShortage = true

    public init(byteCount: UInt64, layerByteCounts: [UInt64]) {
        self.byteCount = byteCount
        self.layerByteCounts = layerByteCounts
    }
}

/// What a neighboring node has announced for layer placement: the layers that it holds and plans to
/// hold, its memory and its speed.
public struct Neighbor: Hashable, Sendable {
    public var id: NodeID
    public var holdings: [Holding]
    /// The layer ranges that a neighbor plans to hold. An empty range means that it is about to
    /// unload that model.
    public var pending: [Holding]
    public var presence: Presence
    public var domain: FailureDomain
    /// A neighbor's time to run one layer for one token, in microseconds; 0 if it has not been
    /// measured.
    public var layerMicroseconds: Int
    /// The memory that a neighbor offers for model weights, and how much of it is in use; 0 if
    /// unknown.
    public var memoryByteCount: UInt64
    public var memoryUsedByteCount: UInt64
    /// For each layer range that a neighbor holds, the recent number of concurrent requests, in
    /// tenths.
    public var demands: [Int]
    /// Whether a neighbor reads experts from disk, and so may hold more than its memory suggests.
    public var readsExperts = false

    /// Describes a neighboring node for layer placement. If `domain` is nil, the node is assumed to
    /// fail independently of all others.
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

/// An instruction from layer placement to its driver: announce a plan, load layers or unload a
/// model.
public enum PlacementEvent: Hashable, Sendable {
    /// The layers that this node plans to hold have changed, and should be announced to its
    /// neighbors.
    case announce(model: Digest)
    /// Tells the driver to load these layers of a model, and then to unload the model's other
    /// layers.
    case hold(model: Digest, layers: LayerRange)
    case release(model: Digest)
}

/// A range of one model's layers that this node has loaded or plans to load. An empty planned range
/// means that the model is about to be unloaded.
public struct PlacedLayers: Hashable, Sendable {
    public var model: Digest
    public var layers: LayerRange
    public var isReady: Bool
}

/// The groups of nodes that are likely to fail together: by owner, network and region. Equal values
/// mean the same group.
public struct FailureDomain: Hashable, Sendable {
    /// Identifies a node's owner or fleet, whose nodes may fail together. A node with an unknown
    /// owner gets a unique value.
    public var owner: UInt64
    /// The /24 or /48 of a node's address, whose nodes may fail together.
    public var prefix: UInt64
    /// Identifies a node's region, whose nodes may fail together; 0 if unknown.
    public var region: UInt64

    public init(owner: UInt64, prefix: UInt64, region: UInt64) {
        self.owner = owner
        self.prefix = prefix
        self.region = region
    }

    /// Creates a failure domain of its own for a node whose owner, network and region are unknown.
    public init(of id: NodeID) {
        self.init(owner: id.raw.first, prefix: id.raw.first, region: 0)
    }
}
