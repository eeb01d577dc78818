internal import Circle
internal import Pipelines
internal import Placement
internal import Primitives
internal import Wire

/// The claims of the clients on a node's own computer. The node computes their requests even while
/// it serves nobody else, so that the computer has each model and its prompt cache only once.
/// `LocalOptions` is the clients' side.
extension Hosting {
    var layersReadyForOwner: [Holding] { ownerClaims.values.filter(\.isReady).map(\.holding) }

    /// Grants or refuses a client's claim on layers that are on disk.
    mutating func claimForOwner(
        _ layers: LayerRange, of manifest: SignedManifest, given facts: HostingFacts
    ) -> OwnerHolding.State {
        let claim = OwnerClaim(layers, of: manifest, settings: settings, at: facts.now)
        let model = claim.model
        if ownerClaims[model]?.layers.contains(layers) == true { return .loading }
        guard layers.count <= placement.layerLimit(of: claim.layerCount) else { return .declined }
        if isPlaced(model) {
            // A share grows to the whole model if that fits, or the client would load it too.
            guard let share = facts.circle.share(of: model), share != layers, claim.isWholeModel,
                takenByteCount(besides: model) + claim.byteCount <= offer.byteCount
            else { return .declined }
            emit(.assignShare(layers, of: model))
            return .loading
        }
        guard aliases.resolve(model) == model, !isStarved || !claim.isWholeModel else {
            return .declined
        }
        // An explicit budget is meant for lending, so the owner gets only what that leaves.
        let isFixed = offer.live == nil
        let kept =
            isFixed
            ? placement.byteCountTaken() : placement.byteCountKept(from: model, countsRunning: true)
        let needed = kept + claim.byteCount
        guard needed <= offer.byteCount,
            evictOwnerClaims(toFit: offer.byteCount - needed, besides: model, given: facts)
        else { return isFixed ? .declined : .noMemory }
        ownerClaims[model] = claim
        updateBudget()
        emit(.load(model, layers))
        return .loading
    }

    /// Makes the layers on which the owner's requests are running outlast the announced claims.
    mutating func claimRunningLayersForOwner(given facts: HostingFacts) {
        for stage in facts.stages where owners.contains(stage.request.entry) {
            guard let entry = catalog[stage.model], let layers = entry.loaded, !entry.isLoading,
                ownerClaims.count < Limits.modelsPerNode
            else { continue }
            var claim = OwnerClaim(layers, of: entry.manifest, settings: settings, at: facts.now)
            claim.isReady = true
            ownerClaims[stage.model] = claim
        }
        reportToOwners()
    }

    mutating func ownerLayersLoaded(
        _ layers: LayerRange, of model: Digest, succeeded: Bool, _ now: Instant
    ) {
        guard var claim = ownerClaims[model], claim.layers == layers else { return }
        guard succeeded else { return endOwnerClaim(on: model, because: .declined) }
        claim.isReady = true
        claim.usedAt = now
        ownerClaims[model] = claim
        log(.readyForOwner(model: claim.name, layers))
        reportToOwners()
    }

    /// Ends the owner's claim on a model, and unloads its layers unless another claim has them.
    ///
    /// - Parameter refusal: Also ends the running requests, and tells their clients why.
    mutating func endOwnerClaim(on model: Digest, because refusal: OwnerHolding.State? = nil) {
        guard let claim = ownerClaims.remove(model) else { return }
        log(.released(model: claim.name))
        if catalog[model]?.loaded == nil, catalog[model]?.isLoading != true { emit(.unload(model)) }
        updateBudget()
        reportToOwners(refusal: refusal.map { OwnerHolding(refusing: model, $0) })
        if refusal != nil { emit(.endStages(of: model, except: nil)) }
    }

    func ownerReport(refusal: OwnerHolding? = nil) -> [OwnerHolding] {
        ownerClaims.values.map { OwnerHolding($0.holding, $0.isReady ? .ready : .loading) }
            + [refusal].compactMap { $0 }
    }

    mutating func reportToOwners(refusal: OwnerHolding? = nil) {
        if !owners.isEmpty { emit(.reportToOwners(ownerReport(refusal: refusal))) }
    }
}
