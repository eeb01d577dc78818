internal import Placement
internal import Wire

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

extension ModelShortage {
    /// Returns nil if the model may fit the nodes. Nodes that read experts from disk don't announce
    /// how many, so they are taken to keep as few in memory as they can.
    init?(
        of manifest: ModelManifest, at nodes: [Neighbor],
        resident: NodeSettings.ResidentByteCounts
    ) {
        var model = WantedModel(manifest)
        if nodes.contains(where: \.readsExperts), let least = resident(manifest, 1) {
            model.layerByteCounts = least
        }
        let (lent, missing) = model.room(at: nodes)
        guard missing > 0, !nodes.isEmpty else { return nil }
        self.init(
            neededByteCount: model.layerByteCounts.reduce(0, +), lentByteCount: lent,
            nodeCount: nodes.count, missingByteCount: missing)
    }
}
