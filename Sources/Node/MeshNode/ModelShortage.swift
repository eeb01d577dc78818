internal import Gossip
internal import Identity
internal import Kademlia
internal import Pieces
internal import Placement
public import Primitives
internal import Wire

/// A model that is too large for all nodes that serve it together.
public struct ModelShortage: Hashable, Sendable {
    /// Weights of all layers.
    public var neededByteCount: UInt64
    /// Memory that is lent for them, and by how many nodes.
    public var lentByteCount: UInt64
    public var nodeCount: Int
    /// Weights of the layers that nobody has room for, and so what others would have to lend. More
    /// than the difference, where what is left at each node is less than a layer.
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

extension Node {
    /// What is missing for a model; nil where it fits, or where there may be nodes that this one
    /// doesn't know of. Nodes whose owners use them just now count: they come back.
    public func shortage(of model: Digest, at now: Instant) -> ModelShortage? {
        guard let manifest = pieceCore.manifest(model)?.manifest,
            gossip.known.count < settings.neighbourhoodLimit
        else { return nil }
        for ad in directory.adHolders.ads(for: model, at: now)
        where gossip.known[ad.record.id] == nil && ad.record.id != id { return nil }
        var nodes = gossip.known.values.map { Neighbor($0.signed.state, $0.signed.record) }
        if !isTransient { nodes.append(Neighbor(gossip.ownState, record)) }
        nodes.removeAll { node in
            // An idle node without layers has the model on its disk, and does not serve it.
            let isHolder = node.holdings.contains {
                $0.model == model && !($0.layers.isEmpty && node.presence == .idle)
            }
            return !isHolder && !node.pending.contains { $0.model == model }
        }
        let wanted = WantedModel(manifest)
        let (lent, missing) = wanted.room(at: nodes)
        guard missing > 0, !nodes.isEmpty else { return nil }
        return ModelShortage(
            neededByteCount: wanted.layerByteCounts.reduce(0, +), lentByteCount: lent,
            nodeCount: nodes.count, missingByteCount: missing)
    }
}
