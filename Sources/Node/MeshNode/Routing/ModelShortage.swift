/// Describes a model that exceeds the combined memory of the nodes that serve it.
public struct ModelShortage: Hashable, Sendable {
    /// The size of the weights of all layers of a model that is too large for the mesh.
    public var neededByteCount: UInt64
    /// All the memory for weights that the nodes serving a model offer, including what other models
    /// use now. `nodeCount` is the number of those nodes.
    public var lentByteCount: UInt64
    public var nodeCount: Int
    /// The additional memory that the mesh needs for a model: the size of the layers that fit on no
    /// node. It can exceed the needed minus the offered memory, because a node can't use a
    /// remainder smaller than a layer.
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
