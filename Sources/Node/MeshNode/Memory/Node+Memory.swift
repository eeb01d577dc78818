internal import Circle
internal import Gossip
internal import Identity
internal import Pipelines
internal import Placement
public import Primitives
internal import Sessions
internal import Wire

/// Keeps everything that a node has loaded within one budget, and unloads models after their time.
extension Node {
    // MARK: driver interface

    /// Tells a node whose budget follows its computer how much memory other programs leave.
    public mutating func setAvailableMemory(
        _ byteCount: UInt64, at now: Instant, into outbox: inout Outbox
    ) {
        let (before, owned) = (offeredByteCount, ownerByteCount)
        let wanted = placement.wantedByteCounts
        let totals: [UInt64] = wanted.map { $0 + owned } + wanted.dropFirst() + [owned]
        let inRAM = totals.map { $0.less(deviceBudget.byteCount) }
        memory?.update(available: byteCount, wanted: inRAM, at: now)
        if trimOwnLayers(at: now) { settle(at: now, into: &outbox) }
        followOffer(from: before, at: now, into: &outbox)
    }

    /// Tells a node how many bytes of weights its GPU can hold at present.
    public mutating func setDeviceMemory(
        _ byteCount: UInt64, at now: Instant, into outbox: inout Outbox
    ) {
        let before = offeredByteCount
        deviceBudget.update(byteCount: byteCount, at: now)
        followOffer(from: before, at: now, into: &outbox)
    }

    /// The bytes of the node's weights that have no room in RAM, and so must be on its GPU.
    public var overflowByteCount: UInt64 { takenByteCount().less(offeredRAMByteCount) }

    private mutating func followOffer(
        from before: UInt64, at now: Instant, into outbox: inout Outbox
    ) {
        guard offeredByteCount != before else { return }
        let (wanted, owned) = (placement.wantedByteCounts, ownerByteCount)
        if offeredByteCount < min(before, wanted[0] + owned) {
            note(.memoryShort(offered: offeredByteCount))
            if !trimOwnerLayers(to: offeredByteCount.less(wanted[0]), besides: nil),
                !trimOwnerLayers(to: offeredByteCount, besides: nil)
            {
                for model in owner.entries.keys { dropOwnerLayers(of: model, because: .noMemory) }
            }
        }
        updateBudget()
        settle(at: now, into: &outbox)
    }

    /// The memory that weights and other programs leave for KV caches, or nil with a fixed budget.
    public var cacheRoom: UInt64? {
        memory?.cacheByteCount(beside: takenByteCount().less(deviceBudget.byteCount))
    }

    /// Has a model unloaded, here and in the circle, once it has been unused for some seconds.
    public mutating func keep(
        _ model: Digest, seconds: Int, at now: Instant, into outbox: inout Outbox
    ) {
        let seconds = min(max(0, seconds), LayerMessage.keepSecondsMaximum)
        for node in circle.members.map(\.id)
        where sessions.isEstablished(node)
            || gossip.known[node]?.signed.state.holding(of: model) != nil
        {
            circle.send(.layers(.keepModel(model, seconds: seconds)), to: node, into: &outgoing)
        }
        keep(model, for: .seconds(seconds), at: now)
        if seconds == 0 { emit(event: .modelUnloaded(model)) }
        settle(at: now, into: &outbox)
    }

    /// Whether this process has layers of a model in memory.
    public func hasLoaded(_ model: Digest) -> Bool {
        catalog[model]?.loaded != nil || owner.entries.contains(model)
    }

    // MARK: the budget

    /// The memory for all weights: the owner's, and those that placement chooses.
    var offeredByteCount: UInt64 { deviceBudget.added(to: offeredRAMByteCount) }

    /// The part of that memory which the CPU can use.
    var offeredRAMByteCount: UInt64 { min(duties.memoryByteCount, memory?.offer ?? .max) }

    /// The owner's layers count until placement is about to take them over.
    var ownerByteCount: UInt64 {
        owner.entries.values.filter { !isPlaced($0.model) }.reduce(0) { $0 + $1.byteCount }
            + budgetedOwnLayers.reduce(0) { $0 + $1.loadedByteCount }
    }

    func takenByteCount(besides model: Digest? = nil) -> UInt64 {
        let own = model.flatMap { isPlaced($0) ? nil : owner.entries[$0]?.byteCount } ?? 0
        return placement.byteCountTaken(besides: model) + ownerByteCount - own
    }

    mutating func updateBudget() {
        placement.setBudget(
            memoryByteCount: offeredByteCount.less(ownerByteCount), layerLimit: settings.layerLimit)
        stateChanged = true
    }

    /// A running stage keeps the weights that it started with. That is not affordable if they have
    /// made way for a share or for other programs.
    mutating func endDisplacedStages(of model: Digest, at now: Instant) {
        guard presence == .idle,
            circle.models.share(of: model) != nil || memory?.hasJustShrunk(at: now) == true
                || deviceBudget.hasJustShrunk(at: now)
        else { return }
        endStages(of: model, outside: catalog[model]?.loaded ?? LayerRange(0, 0))
    }

    mutating func endStages(of model: Digest, outside layers: LayerRange) {
        for stage in pipelines.server.stages
        where sharing.aliases.resolve(stage.model) == model && !layers.contains(stage.layers) {
            pipelines.server.abort(stage.request, reason: .layersNotHeld, into: &outgoing)
        }
    }

    // MARK: unused models

    mutating func keep(_ model: Digest, for time: Interval, at now: Instant) {
        guard hasLoaded(model) else { return }
        keepTimes[model] = (time, now)
        if time == .zero, stageCount(of: model) == 0 { unloadUnused(model, at: now) }
    }

    /// Restarts the time for which a model stays. The request's client may then ask for another.
    mutating func noteOpenedStage(of model: Digest, at now: Instant) {
        keepTimes[model] = nil
        owner.entries.update(model) { $0.usedAt = now }
    }

    mutating func tendLoadedModels(at now: Instant) {
        for entry in owner.entries.values where entry.isReady {
            if stageCount(of: entry.model) > 0 {
                owner.entries.update(entry.model) { $0.usedAt = now }
                if owner.isStarved, entry.layers.count == entry.manifest.manifest.layerCount {
                    dropOwnerLayers(of: entry.model, because: .declined)
                }
            } else if !keepTimes.contains(entry.model), entry.usedAt + settings.ownerKeepTime <= now
            {
                dropOwnerLayers(of: entry.model)
            }
        }
        for (model, kept) in zip(keepTimes.keys, keepTimes.values) {
            if !hasLoaded(model) {
                keepTimes[model] = nil
            } else if stageCount(of: model) > 0 {
                keepTimes[model] = (kept.time, now)
            } else if kept.usedAt + kept.time <= now {
                unloadUnused(model, at: now)
            }
        }
    }

    /// Models that are pinned or configured stay.
    private mutating func unloadUnused(_ model: Digest, at now: Instant) {
        keepTimes[model] = nil
        dropOwnerLayers(of: model)
        giveBackOwnLayers(of: model, at: now)
        if catalog[model]?.isShared == true { circle.stopServing(model) }
    }
}
