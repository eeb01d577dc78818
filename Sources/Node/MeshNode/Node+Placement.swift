internal import Circle
internal import Gossip
internal import Identity
internal import Kademlia
internal import Pieces
internal import Pipelines
internal import Placement
internal import Primitives
internal import Wire

/// Tells layer placement which layers the nearby nodes hold, and applies its choice of layers for
/// this node.
extension Node {
    /// Reacts to a change in the states of nearby nodes. Downloads and waiting requests react at
    /// once, and layer placement gets a batched update.
    mutating func neighborhoodChanged(at now: Instant) {
        let gatherTime =
            hasLargeNeighborhood
            ? NodeSettings.crowdedPlacementGatherTime : NodeSettings.placementGatherTime
        deadlines.placement = min(deadlines.placement, now + gatherTime)
        offerSources(at: now)
        advanceRequests(at: now)
    }

    mutating func updatePlacement(at now: Instant) {
        deadlines.placement = .never
        // Iterate by index to avoid copying each state's dozen fields.
        let known = gossip.known.values
        var neighbors: [Neighbor] = []
        neighbors.reserveCapacity(known.count)
        for index in known.indices
        where !directory.hasSuspects || !isSuspected(known[index].signed.record, at: now) {
            var neighbor = Neighbor(known[index].signed.state, known[index].signed.record)
            if isServingCircle(known[index].signed.state) { neighbor.presence = .idle }
            neighbors.append(neighbor)
        }
        updateAliases()
        adoptMissingModels(at: now)
        // Which pieces may be evicted depends on the neighbors that hold them.
        updateDiskRooms(at: now)
        placement.neighborsChanged(neighbors, at: now)
    }

    /// Tells layer placement which layers the household's other computers last had on disk.
    mutating func updateStoredLayers() {
        guard authority.hasFixedMembers else { return }
        for holding in catalog.servedEntries.map(\.holding) {
            let copies = stock.table.inventories.compactMap { $0.copy(of: holding.model) }
                .filter { $0.layerCount == holding.layerCount }
            let layers = (0..<holding.layerCount).map { layer in
                copies.contains { $0.hasPiece[layer + 1] }
            }
            placement.setStoredElsewhere(holding.model, layers: layers)
        }
    }

    /// Releases a model's layers, and lets placement start over.
    mutating func chooseLayersAnew(of manifest: ModelManifest, at now: Instant) {
        placement.unwant(manifest.digest)
        placement.want(settings.wanted(manifest), at: now)
        apply(catalog.diskReport(of: manifest.digest), at: now)
        followClaims()
    }

    /// Tells layer placement how much of the disk quota is available for each model.
    mutating func updateDiskRooms(at now: Instant) {
        guard settings.diskByteLimit != nil else { return }
        for (model, var room) in catalog.diskRooms(holderCount: pieceSources(at: now).count) {
            room.reportsShortage = authority.expectsEveryModel
            placement.setDiskRoom(model, room)
        }
    }

    /// When the neighborhood can't hold a whole model, asks the DHT for distant holders of the
    /// missing layers, and passes the results of earlier lookups to placement.
    mutating func askFar(at now: Instant) {
        deadlines.far = now + NodeSettings.farQuestionInterval
        let questions = placement.farQuestions
        if !questions.isEmpty {
            let soon = now + NodeSettings.farAdPublishInterval
            deadlines.publish = min(deadlines.publish, soon)
        }
        for (model, missing) in questions {
            guard let count = catalog[model]?.manifest.manifest.layerCount else { continue }
            for known in gossip.known.values where known.signed.state.holding(of: model) == nil {
                directory.refuteAd(for: model, of: known.signed.state.id)
            }
            let isFar = directory.adHolders.heldLayers(
                of: model, layerCount: count, except: id, at: now)
            placement.setFar(model, layers: isFar)
            for block in LayerBlock.covering(missing.filter { !isFar[$0] }, of: model) {
                findHolders(of: block, isUrgent: false, at: now)
            }
        }
    }

    /// Handles a client's report that layers are missing. The node probes their supposed holders,
    /// and reconsiders its own layers once those have had time to reply.
    mutating func layersWanted(_ wanted: Digest, _ layers: LayerRange, at now: Instant) {
        let model = sharing.aliases.resolve(wanted)
        guard presence == .idle, !isLeaving, let entry = catalog[model], entry.isServed else {
            return
        }
        if authority.favorsRequests { placement.noteRequest(for: model, at: now) }
        // Such a client plans no layout, so the nodes have to close the gap by themselves.
        circle.setShare(nil, of: model)
        if hasCircle { makeRoomBesideOwner(for: model) }
        guard entry.loaded?.contains(layers) != true else { return }
        let holders = holders(of: model, at: now).idlePeers(holding: layers)
        for peer in directory.probeHolders(holders, of: model, at: now) {
            gossip.askOwnState(of: peer, into: &outgoing)
        }
    }

    /// Tells layer placement how many requests are running on this node's layers of each model.
    mutating func updateStageCounts(at now: Instant) {
        for model in catalog.digests {
            placement.setStageCount(stageCount(of: model), of: model, at: now)
        }
    }

    mutating func lookAtWantedLayers(at now: Instant) {
        guard let model = directory.takeProbedModel(at: now) else { return }
        updatePlacement(at: now)
        placement.urge(model, at: now)
    }

    mutating func handle(_ event: PlacementEvent, at now: Instant) {
        switch event {
        case .announce: stateChanged = true
        case .hold(let model, let layers):
            let sources = pieceSources(at: now)
            apply(catalog.hold(layers, of: model, holderCount: sources.count), at: now)
        case .release(let model): apply(catalog.release(model), at: now)
        }
    }
}
