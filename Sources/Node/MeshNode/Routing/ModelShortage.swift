/// Describes a model that exceeds the combined memory of the nodes that serve it.
public struct ModelShortage: Hashable, Sendable {
    /// The size of the weights of all layers.
    public var neededByteCount: UInt64
    /// The memory available for those weights, and the number of nodes that provide it.
    public var lentByteCount: UInt64
    public var nodeCount: Int
    /// The size of the layers that fit nowhere, which is the additional memory needed. It can
    /// exceed the plain difference, because a node can't use a remainder smaller than a layer.
    public var missingByteCount: UInt64

    public init(
        neededByteCount: UInt64, lentByteCount: UInt64, nodeCount: Int, missingByteCount: UInt64
    ) {
        self.neededByteCount = neededByteCount
        self.lentByteCount = lentByteCount
        self.nodeCount = nodeCount
        self.missingByteCount = missingByteCount
    }
}
