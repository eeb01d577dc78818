internal import Circle
internal import Placement
internal import Primitives
internal import Wire

/// Keeps everything that is loaded within one budget, and gives memory back: to other programs, to
/// a waiting request, when a model's time is up, and when the computer stops being idle.
///
/// The owner's claims come out of the offer first. `PlacementCore` divides the rest.
extension Hosting {
    // MARK: the budget

    /// The owner's layers count until placement is about to take them over.
    var ownerByteCount: UInt64 {
        ownerClaims.values.filter { !isPlaced($0.model) }.reduce(0) { $0 + $1.byteCount }
    }

    /// The memory that all models, or all but one, have taken or are about to.
    func takenByteCount(besides model: Digest? = nil) -> UInt64 {
        let own = model.flatMap { isPlaced($0) ? nil : ownerClaims[$0]?.byteCount } ?? 0
        return placement.byteCountTaken(besides: model) + ownerByteCount - own
    }

    /// The memory that weights and other programs leave for KV caches, or nil with a fixed budget.
    func cacheRoom(for requests: [RoutedRequest]) -> UInt64? {
        let weights = takenByteCount() + standInByteCount(for: requests)
        return offer.live?.cacheByteCount(beside: weights.less(offer.device.byteCount))
    }

    mutating func updateBudget() {
        placement.setBudget(
            memoryByteCount: offer.byteCount.less(ownerByteCount), layerLimit: settings.layerLimit)
        emit(.catalog(.changed))
    }

    /// Returns whether anything has changed.
    mutating func setAvailableMemory(_ byteCount: UInt64, given facts: HostingFacts) -> Bool {
        let before = offer.byteCount
        let owned = ownerByteCount + standInByteCount(for: facts.requests)
        let wanted = placement.wantedByteCounts
        let totals: [UInt64] = wanted.map { $0 + owned } + wanted.dropFirst() + [owned]
        let inRAM = totals.map { $0.less(offer.device.byteCount) }
        offer.live?.update(available: byteCount, wanted: inRAM, at: facts.now)
        let hasEvicted = evictStandIns(given: facts)
        return followOffer(from: before, given: facts) || hasEvicted
    }

    /// Returns whether the offer has changed.
    mutating func setDeviceMemory(_ byteCount: UInt64, given facts: HostingFacts) -> Bool {
        let before = offer.byteCount
        offer.device.update(byteCount: byteCount, at: facts.now)
        return followOffer(from: before, given: facts)
    }

    /// When memory runs short, the owner's unused models go first, then the announced layers, and
    /// last the models on which the owner's requests are running.
    private mutating func followOffer(from before: UInt64, given facts: HostingFacts) -> Bool {
        let offered = offer.byteCount
        guard offered != before else { return false }
        if offered < min(before, takenByteCount()) {
            log(.memoryShort(offered: offered))
            let beside = offered.less(placement.byteCountTaken())
            if !evictOwnerClaims(toFit: beside, given: facts),
                !evictOwnerClaims(toFit: offered, given: facts)
            {
                for model in ownerClaims.keys { endOwnerClaim(on: model, because: .noMemory) }
            }
        }
        updateBudget()
        return true
    }

    /// Unloads the owner's unused models if a request of the circle needs their memory.
    mutating func makeRoom(for model: Digest, given facts: HostingFacts) {
        guard let entry = catalog[model] else { return }
        let layers = facts.circle.share(of: model) ?? LayerRange(0, entry.holding.layerCount)
        let needed =
            entry.byteCount(of: [layers])
            + placement.byteCountKept(from: model, countsRunning: true)
        _ = evictOwnerClaims(toFit: offer.byteCount.less(needed), besides: model, given: facts)
    }

    /// Ends the owner's least recently used claims until the rest fit a limit, and leave a place
    /// for `model`. If the unused ones don't suffice, it ends none and returns false.
    mutating func evictOwnerClaims(
        toFit limit: UInt64, besides model: Digest? = nil, given facts: HostingFacts
    ) -> Bool {
        let others = ownerClaims.values.filter { $0.model != model }
        let unused = others.filter { $0.isReady && stageCount(of: $0.model, given: facts) == 0 }
        var excess = others.reduce(0) { $0 + $1.byteCount }.less(limit)
        var victims: [Digest] = []
        var isTooMuch: Bool {
            excess > 0 || model != nil && others.count - victims.count >= Limits.modelsPerNode
        }
        for claim in unused.sorted(by: { $0.usedAt < $1.usedAt }) where isTooMuch {
            excess = excess.less(claim.byteCount)
            victims.append(claim.model)
        }
        guard !isTooMuch else { return false }
        for victim in victims { endOwnerClaim(on: victim) }
        return true
    }

    // MARK: unused models

    /// Has a model unloaded once it has been unused for some time. The next request cancels that.
    mutating func setKeepTime(_ time: Interval, of model: Digest, given facts: HostingFacts) {
        guard layers(of: model) != nil else { return }
        keepTimes[model] = (time, facts.now)
        if time == .zero, stageCount(of: model, given: facts) == 0 {
            unloadUnused(model, given: facts)
        }
    }

    mutating func unloadExpiredModels(given facts: HostingFacts) {
        let now = facts.now
        for claim in ownerClaims.values where claim.isReady {
            if stageCount(of: claim.model, given: facts) > 0 {
                ownerClaims.update(claim.model) { $0.usedAt = now }
                if isStarved, claim.isWholeModel {
                    endOwnerClaim(on: claim.model, because: .declined)
                }
            } else if !keepTimes.contains(claim.model), claim.usedAt + settings.ownerKeepTime <= now
            {
                endOwnerClaim(on: claim.model)
            }
        }
        for (model, kept) in zip(keepTimes.keys, keepTimes.values) {
            if layers(of: model) == nil {
                keepTimes[model] = nil
            } else if stageCount(of: model, given: facts) > 0 {
                keepTimes[model] = (kept.time, now)
            } else if kept.usedAt + kept.time <= now {
                unloadUnused(model, given: facts)
            }
        }
    }

    /// Ends the claims that exist only because a model was used. A pin or the configuration stays.
    private mutating func unloadUnused(_ model: Digest, given facts: HostingFacts) {
        keepTimes[model] = nil
        endOwnerClaim(on: model)
        endStandIn(for: model, given: facts)
        if catalog[model]?.isShared == true { emit(.withdrawRequest(model)) }
    }

    // MARK: giving the computer back

    /// Stops downloading and loading for others. Stages that still run keep their layers briefly.
    mutating func suspend(given facts: HostingFacts) {
        apply(catalog.suspendServedModels(), given: facts)
        releaseTime = facts.stages.isEmpty ? facts.now : facts.now + NodeSettings.reclaimServeTime
        releaseLayersIfDue(at: facts.now)
    }

    mutating func releaseLayersIfDue(at now: Instant) {
        guard releaseTime <= now else { return }
        releaseTime = .never
        for entry in catalog.servedEntries { placement.unwant(entry.manifest.manifest.digest) }
    }

    /// Chooses layers as at startup.
    mutating func resume(given facts: HostingFacts) {
        releaseTime = .never
        for entry in catalog.servedEntries { offerToPlacement(entry.manifest.manifest, facts) }
        followClaims(given: facts)
    }
}
