internal import Circle
internal import Gossip
internal import Identity
internal import Kademlia
internal import Pieces
internal import Pipelines
internal import Placement
internal import Primitives
internal import Wire

/// Tells layer placement which layers the nearby and the distant nodes hold.
extension Node {
    /// Reacts to a change in the states of nearby nodes. Downloads and waiting requests react at
    /// once, and layer placement gets a batched update.
    mutating func neighborhoodChanged(at now: Instant) {
        let gatherTime = NodeSettings.placementGatherTime(isCrowded: hasLargeNeighborhood)
        deadlines.placement = min(deadlines.placement, now + gatherTime)
        let waiting = isTransient ? pieceSources(at: now).unoffered(in: catalog, pieceCore) : []
        for model in waiting { askToOffer(model, at: now) }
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
        updateAliases(at: now)
        adoptMissingModels(at: now)
        updateDiskRooms(at: now)
        hosting.placement.neighborsChanged(neighbors, at: now)
    }

    mutating func updateDiskRooms(at now: Instant) {
        if settings.diskByteLimit != nil { host(at: now) { $0.updateDiskRooms(given: $1) } }
    }

    /// When the neighborhood can't hold a whole model, asks the DHT for distant holders of the
    /// missing layers, and passes the results of earlier lookups to placement.
    mutating func askFar(at now: Instant) {
        deadlines.far = now + NodeSettings.farQuestionInterval
        let questions = hosting.placement.farQuestions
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
            hosting.placement.setFar(model, layers: isFar)
            for block in LayerBlock.covering(missing.filter { !isFar[$0] }, of: model) {
                findHolders(of: block, isUrgent: false, at: now)
            }
        }
    }

    /// Handles a client's report that layers are missing. The node probes their supposed holders,
    /// and reconsiders its own layers once those have had time to reply.
    mutating func layersWanted(_ wanted: Digest, _ layers: LayerRange, at now: Instant) {
        let model = hosting.aliases.resolve(wanted)
        guard presence == .idle, !isLeaving, let entry = catalog[model], entry.isServed else {
            return
        }
        if authority.favorsRequests { hosting.placement.noteRequest(for: model, at: now) }
        // A client that reports a gap plans no layout, so the nodes must close it by themselves.
        circle.setShare(nil, of: model)
        if hasCircle { host(at: now) { $0.makeRoom(for: model, given: $1) } }
        guard entry.loaded?.contains(layers) != true else { return }
        let holders = holders(of: model, at: now).idlePeers(holding: layers)
        for peer in directory.probeHolders(holders, of: model, at: now) {
            gossip.askOwnState(of: peer, into: &outgoing)
        }
    }

    mutating func lookAtWantedLayers(at now: Instant) {
        guard let model = directory.takeProbedModel(at: now) else { return }
        updatePlacement(at: now)
        hosting.placement.urge(model, at: now)
    }
}
