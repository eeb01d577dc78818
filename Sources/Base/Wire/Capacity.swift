public import Primitives

/// What a node can do for one model. See "Layouts" in Protocol.md.
public struct Capacity: Hashable, Sendable {
    public var model: Digest
    /// The 4-bit weights that the node multiplies one token with in a second.
    public var weightsPerSecond: UInt64 = 0
    /// The memory for the model's weights, and the part of it that no other model uses now.
    public var memoryByteCount: UInt64 = 0
    public var freeByteCount: UInt64 = 0
    /// The most memory for KV caches, and for those and the weights together.
    public var cacheByteCount: UInt64 = 0
    public var usableByteCount: UInt64 = 0
    /// The disk space for further layers.
    public var diskByteCount: UInt64 = 0
    public var layerLimit = Limits.layerCount
    /// The layers that an earlier layout has assigned to the node, if not empty.
    public var share = LayerRange(0, 0)
    /// Whether each layer is on the node's disk. Empty if it does not know the model.
    public var isStored: [Bool] = []

    public init(for model: Digest) { self.model = model }

    public func stores(_ layer: Int) -> Bool { layer < isStored.count && isStored[layer] }
}
