internal import Gossip
internal import Identity
internal import Kademlia
internal import Pieces
internal import Placement
public import Primitives
internal import Wire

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

extension Node {
    /// The memory shortage for a model, or nil if the model fits or there may be unknown nodes.
    /// Nodes that are currently not idle count, because they will return.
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
