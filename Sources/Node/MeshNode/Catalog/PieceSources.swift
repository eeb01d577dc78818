internal import Gossip
internal import Identity
internal import Pieces
internal import Primitives
internal import Wire

/// A snapshot of which peers can supply which pieces, according to gossip and provider records.
struct PieceSources {
    let own: NodeID
    let states: [KnownState]
    let adHolders: AdHolders
    let now: Instant

    /// The peers to ask for a model's manifest: first those that are known to hold it, then the
    /// holders known only from the DHT, then the gossip neighbors that have any model.
    func manifestHolders(for query: ManifestQuery) -> [NodeID] {
        let near = states.filter { !$0.signed.state.holdings.isEmpty }.map(\.signed.record.id)
        let distant = adHolders.holders.keys.filter { !near.contains($0) }
        var likely: [NodeID] = []
        if case .digest(let model) = query {
            likely = adHolders.ads(for: model, at: now).map(\.record.id).filter { $0 != own }
        }
        let others = (distant + near).filter { !likely.contains($0) }
        return Array((likely + others).prefix(NodeSettings.manifestAskCount))
    }

    /// The nearest peers that have a piece, up to `NodeSettings.pieceSourceCount`.
    ///
    /// - Parameter roundTrip: Returns the round-trip time to a peer known from gossip, in
    ///   microseconds.
    func nearest(of model: Digest, pieceIndex: Int, roundTrip: (NodeID) -> Int) -> [NodeID] {
        func has(_ holding: Holding) -> Bool {
            if holding.hasAllPieces { return true }
            return pieceIndex == 0 ? holding.hasEnds : holding.layers.contains(pieceIndex - 1)
        }
        var found: [(id: NodeID, microseconds: Int)] = []
        for known in states {
            guard let holding = known.signed.state.holding(of: model), has(holding) else {
                continue
            }
            let id = known.signed.record.id
            found.append((id, roundTrip(id)))
        }
        for ad in adHolders.ads(for: model, at: now) where has(ad.holding) {
            guard !found.contains(where: { $0.id == ad.record.id }) else { continue }
            found.append((ad.record.id, NodeSettings.unknownRoundTripMicroseconds))
        }
        found.sort { ($0.microseconds, $0.id) < ($1.microseconds, $1.id) }
        return Array(found.map(\.id).filter { $0 != own }.prefix(NodeSettings.pieceSourceCount))
    }

    /// The neighbors that plan to load a piece, and so may have it already.
    func downloaders(of model: Digest, pieceIndex: Int) -> [NodeID] {
        states.filter { known in
            known.signed.state.pending.contains {
                $0.model == model && (pieceIndex == 0 || $0.layers.contains(pieceIndex - 1))
            }
        }.map(\.signed.state.id)
    }

    /// How many idle nodes a swarm has for each one whose plans for a model are known here. In a
    /// large swarm, most known states are older than a new model.
    func sampleRatio(of model: Digest, nodeCount: Int) -> Double {
        guard nodeCount > NodeSettings.largeNeighborhoodCount else { return 1 }
        let idle = states.map(\.state).filter { $0.presence == .idle }
        let plannedCount = idle.count { ($0.holdings + $0.pending).contains { $0.model == model } }
        let idleCount = Double(nodeCount) * Double(idle.count + 1) / Double(states.count + 1)
        return idleCount / Double(plannedCount + 1)
    }

    /// The models with a download that has not begun, of a piece that nobody announces. A client
    /// that already has a manifest starts such a download before it has met any node.
    func unoffered(in catalog: borrowing ModelCatalog, _ core: borrowing PieceCore) -> [Digest] {
        var models: [Digest] = []
        for (model, index, piece) in catalog.awaitedPieces
        where core.missingChunkCount(of: piece.root) == piece.chunkCount
            && count(of: model, pieceIndex: index) == 0 && !models.contains(model)
        {
            models.append(model)
        }
        return models
    }

    /// The number of peers that can supply a model piece, capped at the number that one download
    /// uses.
    func count(of model: Digest, pieceIndex: Int) -> Int {
        nearest(of: model, pieceIndex: pieceIndex) { _ in 0 }.count
    }
}
