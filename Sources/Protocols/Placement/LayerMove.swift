internal import Primitives
internal import Wire

/// Carries out a choice. Layers are dropped in two steps, so that two holders that want to leave a
/// layer don't both do so: the plan is announced, and takes effect after a notice in which
/// everybody hears of it. Of those who plan to leave a layer, the highest ids go, as long as enough
/// others keep it.
extension PlacementCore {
    /// Takes up a choice: at once where it drops nothing, else after its notice.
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
        placements.update(model) {
            $0.chosen = layers
            $0.chosenAt = now
            $0.yieldsUntil = nil
            $0.gapSince = nil
            $0.stayingMinimum = max(
                1, min(settings.holderMinimum, dropped.map { coverage.staying[$0] }.min() ?? 1))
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

    /// Has the shell get ready what was chosen; at once, unless others should have the lines for
    /// themselves.
    private mutating func carryOut(_ model: Digest, at now: Instant) {
        guard let placement = placements[model], let layers = placement.chosen else { return }
        // Nodes that start together hear of each other's choices before they fetch for minutes.
        let isLong = loadMilliseconds(layers, placement) >= 10 * Int(settings.notice.milliseconds)
        if !placement.isUrged, hasToFetch(placement), isLong || isSpare(placement) {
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

    /// As long as the whole model takes to come from peers: those who fetch first copies have come
    /// to nothing then, or their lines are slow.
    private func yieldTime(for model: WantedModel) -> Interval {
        let bytes = model.layerByteCounts.reduce(0, +)
        return .milliseconds(Int(bytes) / (settings.fetchBytesPerSecond / 1_000))
    }

    /// Looks whether a node that let others fetch first has its turn.
    mutating func endYielding(_ index: Int, at now: Instant) {
        let placement = placements.values[index]
        guard let until = placement.yieldsUntil, let layers = placement.chosen else { return }
        guard placement.isUrged || placement.fetchesFrom <= now,
            until <= now || placement.isUrged || !isSpare(placement)
        else { return }
        placements.update(at: index) { $0.yieldsUntil = nil }
        emit(.hold(model: placement.model.model, layers: layers))
    }

    /// Whether chosen layers are to come from peers.
    private func hasToFetch(_ placement: ModelPlacement) -> Bool {
        placement.chosen?.range.contains {
            !placement.isOnDisk[$0] && !(placement.ready?.contains($0) ?? false)
        } ?? false
    }

    /// Whether others fetch everything that nobody has ready. This node's pieces wait then: one
    /// holder for each layer, and so the first answer, comes sooner if no second copies take room
    /// on the lines.
    ///
    /// The others are the fewest whose plans cover what is missing, as every node finds them: from
    /// the first such layer on always who reaches farthest.
    private func isSpare(_ placement: ModelPlacement) -> Bool {
        guard let chosen = placement.chosen else { return false }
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

    /// Goes back to what is ready.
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
        }
        moveCount += 1
        if placement.noticeUntil == nil {
            emit(.hold(model: model, layers: ready))
        } else {
            emit(.announce(model: model))
        }
    }

    /// The notice has run: the plan is carried out, if enough others still keep what goes.
    mutating func commit(_ index: Int, at now: Instant) {
        let placement = placements.values[index]
        guard let chosen = placement.chosen else { return }
        let coverage = coverage(of: placement)
        guard !isLeavingTooMuch(placement, coverage), !isNeedless(placement, coverage),
            !isPointless(placement)
        else {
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
        // Given up for another model's sake: that one chooses first.
        placements.update(at: index) {
            $0.noticeUntil = nil
            $0.chosen = nil
            $0.ready = nil
            $0.dueAt = now + settings.restTime
        }
        for other in placements.keys.indices where other != index {
            placements.update(at: other) { $0.dueAt = min($0.dueAt, now) }
        }
        emit(.release(model: placement.model.model))
    }

    /// Whether the layers that a request waited for have holders again.
    private func isNeedless(_ placement: ModelPlacement, _ coverage: Coverage) -> Bool {
        guard placement.isUrged, let chosen = placement.chosen, let ready = placement.ready else {
            return false
        }
        return chosen.range.allSatisfy { ready.contains($0) || coverage.staying[$0] > 0 }
    }

    /// Whether an announced plan gains nothing any more, since others plan the same. Of these the
    /// highest ids move, so nodes with lower ids are counted where they are now.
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

    /// Whether every layer that this node has ready and would drop is kept by somebody else.
    func isSafe(_ next: LayerRange, _ placement: ModelPlacement, _ coverage: Coverage) -> Bool {
        placement.dropped(by: next).allSatisfy { coverage.staying[$0] > 0 }
    }

    /// Whether an announced plan would leave some layer with too few holders. Other leavers with
    /// lower ids see this node leave and stay; those with higher ids go.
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
