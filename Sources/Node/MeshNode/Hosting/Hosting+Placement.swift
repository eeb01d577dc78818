internal import Circle
internal import Placement
internal import Primitives
internal import Wire

/// Tells `PlacementCore` what it needs to choose the layers of the announced claims, and tells
/// peers what it has chosen.
extension Hosting {
    mutating func followClaims(given facts: HostingFacts) {
        let claims = claims(given: facts)
        let pins = claims.all.filter(\.reason.protectsMemory)
        placement.setPinned(pins.map { aliases.resolve($0.model) })
        placement.setShares(claims.layers)
        if !ownerClaims.isEmpty { updateBudget() }
        placement.setReplicaCounts { [aliases] model in
            pins.first { aliases.resolve($0.model) == model }?.replicaCount
        }
    }

    mutating func offerToPlacement(_ manifest: ModelManifest, _ facts: HostingFacts) {
        placement.want(settings.wanted(manifest), at: facts.now)
        apply(catalog.diskReport(of: manifest.digest), given: facts)
    }

    /// Releases a model's layers, and lets placement start over.
    mutating func chooseLayersAnew(of manifest: ModelManifest, given facts: HostingFacts) {
        placement.unwant(manifest.digest)
        offerToPlacement(manifest, facts)
        followClaims(given: facts)
    }

    /// Gives pinned models the memory that others took while this node was off or busy. Their
    /// holders also get the piece that clients need, so that the importer can be off.
    mutating func restorePins(given facts: HostingFacts) {
        for pin in facts.circle.pins where pin.isPinned {
            let model = aliases.resolve(pin.model)
            placement.claimMemory(forPinned: model, at: facts.now)
            seekEnds(of: model, given: facts)
        }
    }

    /// Downloads the embedding and output head of a model whose layers this node serves.
    mutating func seekEnds(of model: Digest, given facts: HostingFacts) {
        guard isLending else { return }
        apply(catalog.seekEnds(of: model, holderCount: facts.sources.count), given: facts)
    }

    // MARK: disks

    /// Tells placement which layers the household's other computers last had on disk.
    mutating func updateStoredLayers(given facts: HostingFacts) {
        guard facts.authority.hasFixedMembers else { return }
        for holding in catalog.servedEntries.map(\.holding) {
            let copies = facts.inventories.inventories.compactMap { $0.copy(of: holding.model) }
                .filter { $0.layerCount == holding.layerCount }
            let layers = (0..<holding.layerCount).map { layer in
                copies.contains { $0.hasPiece[layer + 1] }
            }
            placement.setStoredElsewhere(holding.model, layers: layers)
        }
    }

    /// Tells placement how much of the disk quota each model can have. That depends on the
    /// neighbors, because only pieces that they hold may be evicted.
    mutating func updateDiskRooms(given facts: HostingFacts) {
        for (model, var room) in catalog.diskRooms(holderCount: facts.sources.count) {
            room.reportsShortage = facts.authority.expectsEveryModel
            placement.setDiskRoom(model, room)
        }
    }

    /// Gets a curated model's embedding and output head, which clients download, while few peers
    /// have them. They go before the layers, which would leave no room for them.
    ///
    /// - Parameter neighborCount: Nil if the node has no peers at all.
    mutating func seekRareEnds(
        hub: HubTurns, neighborCount: Int?, random: inout SeededRandom, given facts: HostingFacts
    ) {
        guard isLending else { return }
        for entry in catalog.servedEntries where entry.pieces[0] != .complete {
            let model = entry.manifest.manifest.digest
            let ends = entry.piece(0)
            let count = facts.sources.count(of: model, pieceIndex: 0)
            // A node with tight limits helps more with layers.
            let limit = min(catalog.downloadBudget, settings.diskByteLimit ?? .max)
            guard count < (ends.byteCount <= limit / 4 ? NodeSettings.pieceSourceCount / 2 : 2),
                entry.requestedPieces.isEmpty, count > 0 || hub.isOpen(for: model, at: facts.now),
                ends.byteCount <= catalog.downloadBudget
            else { continue }
            if !catalog.hasRoom(for: [ends]) {
                // Only one neighbor should give up layers for ends that nobody has.
                guard count == 0, facts.stages.isEmpty, let neighborCount,
                    random.below(NodeSettings.endsSacrificeTickCount * (neighborCount + 1)) == 0,
                    let events = catalog.evictLayers(forEndsOf: model)
                else { continue }
                apply(events, given: facts)
                chooseLayersAnew(of: entry.manifest.manifest, given: facts)
            }
            apply(catalog.requestPiece(0, of: model) + [.changed], given: facts)
        }
    }

    // MARK: load

    mutating func stageOpened(on model: Digest, given facts: HostingFacts) {
        catalog.noteUse(of: model)
        keepTimes[model] = nil
        ownerClaims.update(model) { $0.usedAt = facts.now }
        if let entry = catalog[model], entry.isShared, entry.isServed,
            !facts.duties.servedModels.contains(model)
        {
            emit(.renewRequest(model))
        }
        updateStageCounts(given: facts)
    }

    mutating func stageClosed(given facts: HostingFacts) {
        updateStageCounts(given: facts)
        if facts.stages.isEmpty, releaseTime != .never { releaseTime = facts.now }
    }

    /// Samples the number of running requests for each model. Returns whether that is news.
    mutating func measureDemand(given facts: HostingFacts) -> Bool {
        updateStageCounts(given: facts)
        var hasChanged = false
        for model in catalog.digests {
            let active = stageCount(of: model, given: facts)
            if catalog.measureDemand(of: model, activeRequestCount: active) { hasChanged = true }
            placement.setDemand(
                model, activeRequestCount: active, tenths: catalog[model]?.demand.told ?? 0)
        }
        return hasChanged
    }

    private mutating func updateStageCounts(given facts: HostingFacts) {
        for model in catalog.digests {
            placement.setStageCount(stageCount(of: model, given: facts), of: model, at: facts.now)
        }
    }

    /// Corrects the time per layer and token. Returns false if the model has no announced layers.
    mutating func setLayerTime(microseconds: Int, of model: Digest) -> Bool {
        guard catalog[model]?.loaded != nil else { return false }
        catalog.setLayerTime(microseconds: microseconds, of: model)
        placement.setLayerTime(microseconds: microseconds, of: model)
        return true
    }

    /// Writes the announced layers, and the memory of all layers, into a node's gossiped state.
    func describe(in state: inout NodeState) {
        // Peers must not count on layers that will arrive only tomorrow.
        let plans = catalog.isOverBudget ? [] : placement.holdings.filter { !$0.isReady }
        catalog.describe(
            in: &state, memory: { placement.byteCount(of: $0, layers: $1) },
            pendingLayers: { model in plans.first { $0.model == model }?.layers })
        aliases.announce(in: &state)
        state.memoryMebibytes = Int(offer.byteCount >> 20)
        state.memoryUsedMebibytes += Int((ownerByteCount + 0xF_FFFF) >> 20)
    }
}
