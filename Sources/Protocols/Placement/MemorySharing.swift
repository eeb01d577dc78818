public import Primitives
internal import Wire

/// Dividing a node's memory among several models. A model with uncovered layers takes the memory of
/// other models' second copies. While a request waits for it, it also replaces the least recently
/// used model. Nodes need not agree on a plan: each frees memory, and the usual rules fill it.
extension PlacementCore {
    /// Records that a request is waiting for layers of a model, which may then replace other models
    /// in this node's memory. The requester must repeat this within `requestTime`.
    public mutating func noteRequest(for model: Digest, at now: Instant) {
        guard placements.count > 1 || settings.isHome else { return }
        // All nodes hear of a request at once, so random delays make them take turns.
        let dueAt = now + random.interval(.zero, settings.checkLowest)
        placements.update(model) { [settings] placement in
            let since = placement.waiting.flatMap { $0.until > now ? $0.since : nil }
            placement.waiting = (since ?? now, now + settings.requestTime)
            placement.isOnlyClaimed = false
            if placement.failures == 0 { placement.dueAt = min(placement.dueAt, dueAt) }
        }
    }

    /// Sets the number of requests that are running on this node's layers of a model. Those layers
    /// are not given up for another model until shortly after the last request ends.
    public mutating func setStageCount(_ count: Int, of model: Digest, at now: Instant) {
        placements.update(model) { placement in
            if count > 0 || placement.stageCount > 0 {
                (placement.usedHereAt, placement.usedAt) = (now, now)
            }
            placement.stageCount = count
        }
    }

    /// Sets which models are pinned. Only another pinned model can take a pinned model's memory.
    public mutating func setPinned(_ models: [Digest]) {
        for model in placements.keys {
            placements.update(model) { $0.isPinned = models.contains(model) }
        }
    }

    /// Lets a pinned model with uncovered layers replace unpinned ones as if a request were waiting
    /// for it, provided that all pinned models may fit. Repeat this within `requestTime`.
    public mutating func claimMemory(forPinned model: Digest, at now: Instant) {
        guard let placement = placements[model], placement.failures == 0,
            placement.waiting == nil || placement.isOnlyClaimed,
            placements.values.contains(where: { !$0.isPinned && $0.takenByteCount > 0 }),
            isCompeting(placement), mayFitBesideOthers(placement, where: \.isPinned)
        else { return }
        noteRequest(for: model, at: now)
        placements.update(model) { $0.isOnlyClaimed = true }
    }

    /// Whether a model has lacked holders for a while only because other models take the memory.
    public func isCrowdedOut(_ model: Digest, at now: Instant) -> Bool {
        guard let placement = placements[model], let gapSince = placement.gapSince,
            placement.failures == 0, now.since(gapSince) >= settings.brokenTime
        else { return false }
        return isCompeting(placement) && (neighbors.isEmpty || lacksRoom(placement))
    }

    /// Takes a rise in the request load that neighbors announce for a model as a use of that model.
    mutating func noteNeighborsUse(at now: Instant) {
        guard placements.count > 1 else { return }
        for index in placements.keys.indices {
            let model = placements.values[index].model
            let demand = neighbors.reduce(0) { $0 + $1.plan(for: model).demand }
            placements.update(at: index) { placement in
                if demand > placement.neighborsDemand { placement.usedAt = now }
                placement.neighborsDemand = demand
            }
        }
    }

    // MARK: precedence

    /// Whether a model has uncovered layers and competes with other models for this node's memory.
    func isCompeting(_ placement: ModelPlacement) -> Bool {
        placements.count > 1 && hasGap(placement) && fitsAlone(placement)
    }

    /// Whether this node postpones choosing a model's layers, because it is freeing their memory or
    /// because a request is waiting for another model.
    func standsBack(_ placement: ModelPlacement, at now: Instant) -> Bool {
        guard placements.count > 1, !placement.isCeding else { return placement.isCeding }
        let taken = placements.values.reduce(0) { $0 + $1.takenByteCount }
        guard placement.stageCount == 0, taken <= memoryByteCount else { return false }
        return favoredModel(at: now).map { $0 != placement.model.model } ?? false
    }

    /// The model that may replace others on this node: of those with uncovered layers and a waiting
    /// request, the first to be requested. Nodes can see close requests in different orders, so the
    /// lowest digest wins those, and also any contest that lasts.
    private func favoredModel(at now: Instant) -> Digest? {
        var first: (model: Digest, since: Instant)?
        for placement in placements.values {
            guard let since = placement.waiting?.since, isCompeting(placement) else { continue }
            let isAhead = first.map {
                since + settings.tieTime < $0.since && now.since($0.since) < settings.contestTime
            }
            if isAhead ?? true { first = (placement.model.model, since) }
        }
        return first?.model
    }

    private func hasGap(_ placement: ModelPlacement) -> Bool {
        coverage(of: placement).histogram(with: placement.chosen)[0] > 0
    }

    /// The idle neighbors that help to host a model.
    func servers(of model: WantedModel) -> [Neighbor] {
        neighbors.filter { $0.presence == .idle && $0.serves(model.model) }
    }

    /// Whether a model would fit this node and its idle neighbors without any other model.
    func fitsAlone(_ placement: ModelPlacement) -> Bool {
        let model = placement.model
        var members = servers(of: model).map { (id: $0.id, room: $0.roomAlone(for: model)) }
        let limit = layerLimit(of: model.layerCount)
        members.append((id, LayerRoom(byteCount: memoryByteCount, layerLimit: limit)))
        members.sort { $0.id < $1.id }
        return model.order(of: members.map(\.room)).reach == model.layerCount
    }

    /// Whether the nodes that serve a model offer enough bytes for it and for one copy of
    /// the layers that they hold of other models. Whole layers may still not fit.
    private func mayFitBesideOthers(
        _ placement: ModelPlacement, where counts: (ModelPlacement) -> Bool = { _ in true }
    ) -> Bool {
        let servers = servers(of: placement.model)
        var needed = placement.model.layerByteCounts.reduce(0, +)
        for other in placements.values
        where other.model.model != placement.model.model && counts(other) {
            let held = servers.map { $0.plan(for: other.model).intended } + [other.chosen]
            for (layer, byteCount) in other.model.layerByteCounts.enumerated()
            where held.contains(where: { $0?.contains(layer) ?? false }) { needed += byteCount }
        }
        return needed <= servers.reduce(memoryByteCount) { $0 + $1.memoryByteCount }
    }

    // MARK: freeing memory

    /// Frees memory on this node for a model with uncovered layers. Returns whether some is free
    /// already; second copies of other models are dropped only after a notice period.
    mutating func makeRoom(for placement: ModelPlacement, _ coverage: Coverage, at now: Instant)
        -> Bool
    {
        guard let gapSince = placement.gapSince, placement.failures == 0,
            !placements.values.contains(where: \.isCeding)
        else { return false }
        let isFavored = favoredModel(at: now) == placement.model.model
        guard now.since(gapSince) >= (isFavored ? settings.doubtTime : settings.stuckTime) else {
            return false
        }
        let others = modelsByUse(except: placement)
        let mayFit = mayFitBesideOthers(placement)
        // If all may fit, only the parts of models that can't run and aren't wanted go at once.
        let first = mayFit ? others.filter { $0.hasGap && $0.placement.waiting == nil } : others
        if isFavored, evict(from: first, after: .zero, for: placement, coverage, at: now) {
            return true
        }
        let isTrimming = trim(others, for: placement, coverage, at: now) { other in
            // Two incomplete models must not keep taking each other's second copies.
            isFavored
                || mayFit && (!other.hasGap || placement.model.model < other.placement.model.model)
        }
        guard !isTrimming, isFavored, mayFit else { return false }
        return evict(from: others, after: settings.trimPatience, for: placement, coverage, at: now)
    }

    /// A model whose memory another model could take, and whether it has uncovered layers.
    typealias Rival = (placement: ModelPlacement, hasGap: Bool)

    /// This node's other models, in the order in which they give up memory: incomplete ones first,
    /// and then the least recently used.
    func modelsByUse(except placement: ModelPlacement) -> [Rival] {
        func key(_ rival: Rival) -> (Int, Instant, Digest) {
            (rival.hasGap ? 0 : 1, rival.placement.usedAt, rival.placement.model.model)
        }
        return placements.values.filter { $0.model.model != placement.model.model }
            .map { ($0, hasGap($0)) }.sorted { key($0) < key($1) }
    }

    /// Whether this node's layers of a model have no running request, and have had none recently.
    private func isUnused(_ placement: ModelPlacement, at now: Instant) -> Bool {
        placement.stageCount == 0
            && placement.usedHereAt.map { now.since($0) >= settings.useRestTime } ?? true
    }

    func mayReplace(_ other: ModelPlacement, with placement: ModelPlacement, at now: Instant)
        -> Bool
    {
        other.takenByteCount > 0 && isUnused(other, at: now)
            && (!other.isPinned || placement.isPinned && !placement.isOnlyClaimed)
    }

    /// Unloads the least recently used model, even its only copies, for one that a request is
    /// waiting for, but no sooner than `delay` after that request began. Returns whether it did.
    private mutating func evict(
        from others: [Rival], after delay: Interval, for placement: ModelPlacement,
        _ coverage: Coverage, at now: Instant
    ) -> Bool {
        // A complete model that was requested is still loading, or its request is about to start.
        let victims = others.filter { other, hasGap in
            mayReplace(other, with: placement, at: now) && (other.waiting == nil || hasGap)
        }
        let freed = victims.reduce(0) { $0 + $1.placement.takenByteCount }
        guard let victim = victims.first?.placement.model.model,
            let since = placement.waiting?.since,
            let covers = wouldCoverMore(placement, coverage, given: freed)
        else { return false }
        // Neighbors go first if they hold a model that has been unused for longer.
        let servers = servers(of: placement.model)
        let olderCount = others.prefix { $0.placement.model.model != victim }.count { other in
            servers.contains { $0.plan(for: other.placement.model).intended != nil }
        }
        guard
            now.since(since) >= delay + settings.evictionTurn * (3 * olderCount + (covers ? 0 : 1))
        else {
            return false
        }
        placements.update(victim) { $0.isCeding = true }
        moveCount += 1
        release(victim, at: now)
        return true
    }

    /// Announces that this node will drop its second copies of another model's layers, so that a
    /// model with uncovered layers can use the memory. Returns whether it did.
    ///
    /// - Parameter mustYield: Whether a model gives up memory even if that covers nothing by
    ///   itself, and only lets other nodes shift their layers.
    private mutating func trim(
        _ others: [Rival], for placement: ModelPlacement, _ coverage: Coverage, at now: Instant,
        mustYield: (Rival) -> Bool
    ) -> Bool {
        var plans: [(rival: Rival, kept: LayerRange)] = []
        var freed: UInt64 = 0
        for rival in others {
            let other = rival.placement
            guard let ready = other.ready, other.chosen == ready, other.waiting == nil,
                other.share == nil,
                isUnused(other, at: now)
            else { continue }
            let staying = self.coverage(of: other).staying
            let sole = ready.range.filter { staying[$0] == 0 }
            let kept = LayerRange(sole.first ?? 0, sole.last.map { $0 + 1 } ?? 0)
            guard kept != ready else { continue }
            plans.append((rival, kept))
            freed += other.takenByteCount - other.byteCount(of: kept)
        }
        guard !plans.isEmpty, let covers = wouldCoverMore(placement, coverage, given: freed),
            let (rival, kept) = plans.first(where: { covers || mustYield($0.rival) })
        else { return false }
        cede(allBut: kept, of: rival.placement.model.model, at: now)
        return true
    }

    /// Whether more memory would let this node cover more of a model's layers (true) or only hold a
    /// longer range (false). Nil if it would make no difference.
    private func wouldCoverMore(
        _ placement: ModelPlacement, _ coverage: Coverage, given byteCount: UInt64
    ) -> Bool? {
        var room = room(for: placement)
        room.byteCount += byteCount
        return growth(of: placement, coverage, windows(of: placement, in: room)).map {
            coverage.histogram(with: $0)[0] < coverage.histogram(with: placement.chosen)[0]
        }
    }

    /// The best layer range that drops no layer's only copy, provided that it covers more of a
    /// model than this node's current range, or as much and is longer.
    func growth(of placement: ModelPlacement, _ coverage: Coverage, _ windows: [LayerRange])
        -> LayerRange?
    {
        let safe = windows.filter { $0 != placement.failed && isSafe($0, placement, coverage) }
        guard let best = bestWindow(safe, placement, coverage) else { return nil }
        let before = (coverage.histogram(with: placement.chosen)[0], best.count)
        let after = (coverage.histogram(with: best)[0], placement.chosen?.count ?? 0)
        return after < before ? best : nil
    }
}
