internal import Primitives
internal import Wire

/// Moving a node to the layer range that it has chosen. Layers are dropped in two phases, so that
/// two holders never abandon a layer at the same time: the plan is announced, and takes effect
/// after a notice period in which all neighbors learn of it. Among nodes that plan to drop a layer,
/// the highest IDs proceed, as long as enough others keep it.
extension PlacementCore {
    /// Adopts a new range of layers for this node to hold: immediately if that drops no loaded
    /// layers, and otherwise after a notice period in which neighbors learn of the plan.
    mutating func choose(
        _ layers: LayerRange, of model: Digest, _ coverage: Coverage, at now: Instant
    ) {
        guard let placement = placements[model], placement.chosen != layers else { return }
        let dropped = placement.dropped(by: layers)
        let isUrgent = coverage.histogram(with: placement.chosen)[0] > 0
        let fits = placement.chosen.map { chosen in
            fittingWindows(for: placement).contains { $0.contains(chosen) }
        }
        let notice = isUrgent ? settings.urgentNotice : settings.notice
        let isForced = !isSafe(layers, placement, coverage)
        let holderMinimum = holderBounds(of: placement).lowerBound
        placements.update(model) {
            $0.chosen = layers
            $0.chosenAt = now
            $0.yieldsUntil = nil
            $0.gapSince = nil
            $0.stayingMinimum = max(
                1, min(holderMinimum, dropped.map { coverage.staying[$0] }.min() ?? 1))
            if isUrgent { $0.stayingMinimum = 1 }
            $0.isForced = isForced
            $0.isOptional = !isUrgent && fits != false && !layers.isEmpty
            $0.noticeUntil = dropped.isEmpty || fits == false ? nil : now + notice
        }
        moveCount += 1
        if placements[model]?.noticeUntil == nil {
            carryOut(model, at: now)
        } else {
            emit(.announce(model: model))
        }
    }

    /// Announces that this node will shrink its range of a model's layers to `kept`, to free memory
    /// for another model. After the notice period, one other holder of each dropped layer suffices.
    mutating func cede(allBut kept: LayerRange, of model: Digest, at now: Instant) {
        let until = now + settings.urgentNotice
        placements.update(model) {
            ($0.chosen, $0.chosenAt, $0.noticeUntil) = (kept, now, until)
            ($0.isForced, $0.isOptional, $0.isUrged) = (false, false, false)
            ($0.stayingMinimum, $0.isCeding) = (1, true)
        }
        moveCount += 1
        emit(.announce(model: model))
    }

    /// Tells the driver to load the layers that this node has chosen, unless their download should
    /// wait so that other nodes get the bandwidth first.
    private mutating func carryOut(_ model: Digest, at now: Instant) {
        guard let placement = placements[model], let layers = placement.chosen else { return }
        // Nodes that start together should learn each other's choices before a long download.
        let isLong = loadMilliseconds(layers, placement) >= 10 * Int(settings.notice.milliseconds)
        if !placement.isUrged, placement.waiting == nil, hasToFetch(placement),
            isLong || isSpare(placement)
        {
            let until = now + yieldTime(for: placement.model)
            placements.update(model) {
                $0.yieldsUntil = until
                $0.fetchesFrom = isLong ? now + settings.notice : now
            }
            emit(.announce(model: model))
        } else {
            emit(.hold(model: model, layers: layers))
        }
    }

    /// The longest that a node defers its layer download to others: the time to download the whole
    /// model. By then the nodes fetching the first copies of layers have either failed or have slow
    /// links.
    private func yieldTime(for model: WantedModel) -> Interval {
        let bytes = model.layerByteCounts.reduce(0, +)
        return .milliseconds(Int(bytes) / (settings.fetchBytesPerSecond / 1_000))
    }

    /// Starts a layer download that this node deferred to leave bandwidth to other nodes, if its
    /// turn has come.
    mutating func endYielding(_ index: Int, at now: Instant) {
        let placement = placements.values[index]
        guard let until = placement.yieldsUntil, let layers = placement.chosen else { return }
        let isNeeded = placement.isUrged || placement.waiting != nil
        guard isNeeded || placement.fetchesFrom <= now,
            until <= now || isNeeded || !isSpare(placement)
        else { return }
        placements.update(at: index) { $0.yieldsUntil = nil }
        emit(.hold(model: placement.model.model, layers: layers))
    }

    /// Whether any layer that this node has chosen to hold must first be downloaded from peers.
    private func hasToFetch(_ placement: ModelPlacement) -> Bool {
        placement.chosen?.range.contains {
            !placement.isOnDisk[$0] && !(placement.ready?.contains($0) ?? false)
        } ?? false
    }

    /// Whether other nodes are already fetching all of a model's layers that are not loaded
    /// anywhere. This node's download then waits, because the model can serve its first response
    /// sooner if second copies do not compete for bandwidth.
    ///
    /// Every node finds the same minimal cover greedily: from the first missing layer, it picks the
    /// planned layer range that reaches farthest, and repeats.
    private func isSpare(_ placement: ModelPlacement) -> Bool {
        guard settings.defersCopies, let chosen = placement.chosen else { return false }
        var isReady = placement.model.layerByteCounts.indices.map {
            placement.ready?.contains($0) ?? false
        }
        var plans = [(upper: chosen.upper, id: id, layers: chosen)]
        for neighbor in neighbors where neighbor.presence == .idle {
            let plan = neighbor.plan(for: placement.model)
            for layer in plan.ready?.range ?? 0..<0 { isReady[layer] = true }
            guard let layers = plan.intended, layers != plan.ready else { continue }
            plans.append((layers.upper, neighbor.id, layers))
        }
        var (layer, hasMissing) = (0, false)
        while let next = isReady[layer...].firstIndex(of: false) {
            hasMissing = true
            let first = plans.filter { $0.layers.contains(next) }
                .max { ($0.upper, $0.id) < ($1.upper, $1.id) }
            if first?.id == id { return false }
            layer = first?.upper ?? next + 1
        }
        return hasMissing
    }

    /// Cancels this node's planned move to another layer range, and keeps the layers that it has
    /// loaded.
    mutating func stay(_ model: Digest, at now: Instant) {
        guard let placement = placements[model], let ready = placement.ready,
            placement.chosen != ready
        else { return }
        placements.update(model) {
            $0.chosen = ready
            $0.chosenAt = now
            $0.noticeUntil = nil
            $0.yieldsUntil = nil
            $0.isUrged = false
            $0.isCeding = false
        }
        moveCount += 1
        if placement.noticeUntil == nil {
            emit(.hold(model: model, layers: ready))
        } else {
            emit(.announce(model: model))
        }
    }

    /// Carries out an announced move to another layer range after its notice period, if enough
    /// other nodes still keep the layers that this node would drop.
    mutating func commit(_ index: Int, at now: Instant) {
        let placement = placements.values[index]
        guard let chosen = placement.chosen else { return }
        let coverage = coverage(of: placement)
        let isCanceled =
            isLeavingTooMuch(placement, coverage) || isNeedless(placement, coverage)
            || isPointless(placement) || placement.isCeding && placement.stageCount > 0
        // An earlier load of the same layers may have finished during the notice period.
        if isCanceled, chosen != placement.ready {
            stay(placement.model.model, at: now)
            return
        }
        guard chosen.isEmpty else {
            carryOut(placement.model.model, at: now)
            placements.update(at: index) {
                $0.noticeUntil = nil
                $0.isUrged = false
            }
            return
        }
        release(placement.model.model, at: now)
    }

    /// Unloads all of a model's layers on this node, in favor of another model.
    mutating func release(_ model: Digest, at now: Instant) {
        placements.update(model) {
            ($0.chosen, $0.ready, $0.noticeUntil, $0.yieldsUntil) = (nil, nil, nil, nil)
        }
        handOverMemory(of: model, at: now)
        emit(.release(model: model))
    }

    /// Lets this node's other models choose their layers first, after one model has freed memory.
    mutating func handOverMemory(of model: Digest, at now: Instant) {
        let restEnd = now + settings.restTime
        for index in placements.keys.indices {
            placements.update(at: index) { placement in
                guard placement.model.model == model else {
                    placement.dueAt = min(placement.dueAt, now)
                    return
                }
                placement.dueAt = restEnd
                placement.hasCeded = placement.hasCeded || placement.isCeding
                placement.isCeding = false
            }
        }
    }

    /// Whether a move that this node planned for a waiting request is no longer needed, because the
    /// missing layers have holders again.
    private func isNeedless(_ placement: ModelPlacement, _ coverage: Coverage) -> Bool {
        guard placement.isUrged, let chosen = placement.chosen, let ready = placement.ready else {
            return false
        }
        // Repacking shifts a node onto layers that have holders, so that those can move on.
        if placement.waiting != nil, coverage.lacksHolder(beside: ready) { return false }
        return chosen.range.allSatisfy { ready.contains($0) || coverage.staying[$0] > 0 }
    }

    /// Whether this node's announced move to other layers no longer helps, because other nodes plan
    /// the same. The highest IDs win such a race, so nodes with lower IDs are counted at their
    /// current layers.
    func isPointless(_ placement: ModelPlacement) -> Bool {
        guard placement.isOptional, placement.noticeUntil != nil, let chosen = placement.chosen,
            let ready = placement.ready, chosen != ready
        else { return false }
        let others = neighbors.map { neighbor in
            var other = neighbor
            if other.id < id, other.plan(for: placement.model).ready != nil { other.pending = [] }
            return other
        }
        let coverage = coverage(of: placement, by: others)
        let (before, after) = (coverage.histogram(with: ready), coverage.histogram(with: chosen))
        guard before == after else { return after < before }
        let own = strength(of: placement)
        return coverage.bottleneck(with: chosen, strength: own)
            <= coverage.bottleneck(with: ready, strength: own)
    }

    /// Whether another node keeps every loaded layer that this node would drop.
    func isSafe(_ next: LayerRange, _ placement: ModelPlacement, _ coverage: Coverage) -> Bool {
        placement.dropped(by: next).allSatisfy { coverage.staying[$0] > 0 }
    }

    /// Whether this node's announced move to other layers would leave some layer with too few
    /// holders. Of the other nodes that plan to drop it, those with lower IDs are assumed to stay,
    /// and those with higher IDs to move.
    func isLeavingTooMuch(_ placement: ModelPlacement, _ coverage: Coverage) -> Bool {
        guard let chosen = placement.chosen, placement.ready != nil, chosen != placement.ready
        else {
            return false
        }
        if placement.isForced, coverage.lacksHolder(beside: placement.ready) { return false }
        let critical = placement.dropped(by: chosen).filter {
            coverage.staying[$0] < placement.stayingMinimum
        }
        guard !critical.isEmpty else { return false }
        let leavers = neighbors.filter { $0.presence == .idle && $0.id < id }
            .map { $0.plan(for: placement.model) }
        return critical.contains { layer in
            let staying = leavers.count { plan in
                plan.ready?.contains(layer) ?? false && !(plan.staying?.contains(layer) ?? false)
            }
            return coverage.staying[layer] + staying < placement.stayingMinimum
        }
    }
}
