package import Identity
internal import Placement
package import Primitives
package import Wire

/// A snapshot of which nodes hold which layers of one model, according to gossip and to the
/// provider records from the DHT.
package struct ModelHolders: Sendable {
    let model: Digest
    let ownRecord: NodeRecord
    private let ownState: NodeState
    private let peers: [SignedState]
    /// The provider records of a model's distant holders, whose gossiped states are unknown.
    private let ads: [Ad]

    /// Takes a snapshot of a model's holders from a node's gossip table and provider records.
    ///
    /// - Parameters:
    ///   - ownState: This node's state. A client's lists the layers that it runs for itself.
    ///   - peers: Every state known from gossip, whatever models it lists.
    ///   - ads: The unexpired provider records of the model.
    package init(
        of model: Digest, ownState: NodeState, ownRecord: NodeRecord, peers: [SignedState],
        ads: [Ad]
    ) {
        self.model = model
        self.ownState = ownState
        self.ownRecord = ownRecord
        self.peers = peers
        // A node's state is newer than its provider records, which can outlive a restart.
        self.ads = ads.filter { ad in
            ad.record.id != ownRecord.id && !peers.contains { $0.state.id == ad.record.id }
        }
    }

    /// The idle nodes that have layers of the model loaded: those known from gossip, then this
    /// node, then those known only from the DHT.
    var candidates: [ChainCandidate] {
        var candidates = (peers.map(\.state) + [ownState]).compactMap { state -> ChainCandidate? in
            guard state.presence == .idle, let holding = state.holding(of: model),
                !holding.layers.isEmpty
            else { return nil }
            return ChainCandidate(
                id: state.id, holding: holding, layerMicroseconds: state.layerMicroseconds,
                activeRequestCount: state.activeRequestCount)
        }
        for ad in ads where !ad.holding.layers.isEmpty {
            candidates.append(
                ChainCandidate(
                    id: ad.record.id, holding: ad.holding, layerMicroseconds: 0,
                    activeRequestCount: 0))
        }
        return candidates
    }

    /// The states of the idle nodes that have the model, and so could load other layers of it.
    var idleStates: [NodeState] {
        let states = peers.map(\.state) + (ownRecord.isTransient ? [] : [ownState])
        return states.filter { $0.presence == .idle && $0.holding(of: model) != nil }
    }

    /// The IDs of all nodes that may have the model, including this node.
    var nodeIDs: [NodeID] {
        peers.filter { $0.state.holding(of: model) != nil }.map(\.state.id) + [ownRecord.id]
            + ads.map(\.record.id)
    }

    /// The records of the idle peers that, according to gossip, hold any of the given layers.
    package func idlePeers(holding layers: LayerRange) -> [NodeRecord] {
        peers.filter {
            $0.state.presence == .idle
                && $0.state.holding(of: model)?.layers.overlaps(layers) == true
        }.map(\.record)
    }

    /// Whether this node has the lowest ID among the known holders of one of its layers or, if it
    /// has none loaded, of the model.
    package func isFirstHolder(of layers: LayerRange) -> Bool {
        let earlier = peers.filter { $0.state.id < ownRecord.id }
            .compactMap { $0.state.holding(of: model) }
        return earlier.isEmpty
            || layers.range.contains { layer in !earlier.contains { $0.layers.contains(layer) } }
    }

    /// Whether so many unrelated neighbors have the model that other neighborhoods must too.
    package var isWidespread: Bool {
        let networks = peers.filter { $0.state.holding(of: model) != nil }
            .compactMap { $0.record.addresses.first { !$0.isPrivate }?.prefix }
        return Set(networks).count >= NodeSettings.widespreadNetworkCount
    }

    /// Estimates how many nodes in the swarm hold the rarest of this node's layers, by
    /// extrapolating from the gossip neighborhood.
    package func expectedHolderCount(of layers: LayerRange, nodeCountEstimate: Int) -> Int {
        let others = peers.compactMap { $0.state.holding(of: model) }
        let counts = layers.range.map { layer in 1 + others.count { $0.layers.contains(layer) } }
        let near = counts.min() ?? 1 + others.count
        // IDs crafted to be close to a topic can inflate the estimate up to the largest integer.
        return near.scaled(by: nodeCountEstimate, over: peers.count + 1)
    }

    /// How much memory the nodes that serve a model lack to hold all of it, or nil if it fits or
    /// that can't be told. Nodes that are not idle count, because they will return.
    package func shortage(
        for manifest: ModelManifest, neighborhoodLimit: Int,
        resident: NodeSettings.ResidentByteCounts
    ) -> ModelShortage? {
        guard isComplete(neighborhoodLimit) else { return nil }
        var nodes = self.nodes
        nodes.removeAll { node in
            // An idle node without layers has the model on its disk, and does not serve it.
            let isHolder = node.holdings.contains {
                $0.model == model && !($0.layers.isEmpty && node.presence == .idle)
            }
            return !isHolder && !node.pending.contains { $0.model == model }
        }
        return ModelShortage(of: manifest, at: nodes, resident: resident)
    }

    /// Whether every holder of the model is among the gossip neighbors, whose memory is known.
    func isComplete(_ neighborhoodLimit: Int) -> Bool {
        peers.count < neighborhoodLimit && ads.isEmpty
    }

    /// Whether a model would fit the idle nodes that serve it, but not beside the other models that
    /// they have loaded.
    package func isCrowdedOut(_ manifest: ModelManifest) -> Bool {
        let servers = nodes.filter { $0.presence == .idle && $0.serves(model) }
        let wanted = WantedModel(manifest)
        return wanted.room(at: servers).missingByteCount == 0
            && wanted.room(at: servers, besideOthers: true).missingByteCount > 0
    }

    /// All nodes with a known state, including this one unless it is a client.
    private var nodes: [Neighbor] {
        peers.map { Neighbor($0.state, $0.record) }
            + (ownRecord.isTransient ? [] : [Neighbor(ownState, ownRecord)])
    }

    /// Explains why no idle node holds some layers: nodes are still loading them, the nodes with
    /// the model are in use, they serve another model of the same name, or there are none.
    ///
    /// - Parameter name: Returns the name of a model whose manifest is known.
    package func absence(of missing: [LayerRange], name: (Digest) -> String?) -> RequestEnd {
        let states = peers.map(\.state)
        let loadingCount = states.count { state in
            state.presence == .idle
                && state.pending.contains { pending in
                    pending.model == model && missing.contains { $0.overlaps(pending.layers) }
                }
        }
        if loadingCount > 0 { return .layersLoading(missing, nodeCount: loadingCount) }
        let inUse = states.filter {
            $0.presence != .idle && $0.presence != .leaving && $0.holding(of: model) != nil
        }
        if let first = inUse.first {
            return .holdersNotIdle(missing, nodeCount: inUse.count, first.presence)
        }
        let served = states.flatMap(\.holdings).map(\.model)
        guard !served.contains(model), let wanted = name(model),
            let other = served.first(where: { name($0) == wanted })
        else { return .layersMissing(missing) }
        return .namesake(pinned: model, served: other)
    }
}
