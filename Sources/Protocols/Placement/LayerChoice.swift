internal import Primitives
internal import Wire

/// Choosing the layers to hold: when to reconsider, which windows (contiguous layer ranges) fit,
/// which is best, and whether moving to it is worth the cost.
extension PlacementCore {
    /// Chooses the first range of a model's layers for this node to hold or, if it has one, checks
    /// whether moving to another range is worthwhile.
    mutating func review(_ index: Int, at now: Instant) {
        let placement = placements.values[index]
        if let share = placement.share { return follow(share, of: placement, at: now) }
        guard !hasLostItsMemory(placement) else { return release(placement.model.model, at: now) }
        let coverage = coverage(of: placement)
        if placement.chosen == nil, neighbors.isEmpty, !placement.hasWaited {
            placements.update(at: index) {
                $0.hasWaited = true
                $0.dueAt = now + settings.lonelyWait
            }
            return
        }
        noteGaps(index, coverage, at: now)
        if placement.noticeUntil == nil, placement.chosen?.isEmpty != true,
            !standsBack(placement, at: now)
        {
            let current = placements.values[index]
            let isCompeting = isCompeting(current)
            var next = nextWindow(current, coverage, at: now)
            if next == nil, isCompeting, makeRoom(for: current, coverage, at: now) {
                next = nextWindow(current, coverage, at: now)
            }
            if let next {
                choose(next, of: placement.model.model, coverage, at: now)
                noteGaps(index, coverage, at: now)
            } else if placement.isUrged {
                placements.update(at: index) { $0.isUrged = false }
            } else if placement.ready == placement.chosen, !isCompeting, !staysPut(current) {
                trade(for: placements.values[index], coverage, at: now)
            }
        }
        let wait =
            hasUrgentGap(placements.values[index], at: now)
            ? random.interval(settings.checkLowest, settings.checkHighest)
            : random.jittered(settings.calmCheckInterval)
        placements.update(at: index) { $0.dueAt = now + wait }
    }

    /// Whether this node's memory budget has shrunk so far that none of a model's layers fits.
    private func hasLostItsMemory(_ placement: ModelPlacement) -> Bool {
        placement.takenByteCount > 0
            && placements.values.reduce(0) { $0 + $1.takenByteCount } > memoryByteCount
            && fittingWindows(for: placement).isEmpty
    }

    /// Whether a model has uncovered layers that nearby nodes may soon cover. That is not so for a
    /// model that other models have crowded out for a while, unless a request is waiting for it.
    private func hasUrgentGap(_ placement: ModelPlacement, at now: Instant) -> Bool {
        guard let gapSince = placement.gapSince, !isNarrow(placement) else { return false }
        return placements.count == 1 || placement.waiting != nil
            || now.since(gapSince) < settings.brokenTime || !lacksRoom(placement)
    }

    /// The window that serves a model's coverage and speed best, or nil if moving there is not
    /// worthwhile.
    func decide(
        _ placement: ModelPlacement, _ coverage: Coverage, _ windows: [LayerRange], at now: Instant
    ) -> LayerRange? {
        let choices = windows.filter { $0 != placement.failed }
        guard let best = bestWindow(choices.isEmpty ? windows : choices, placement, coverage) else {
            return nil
        }
        guard let chosen = placement.chosen else { return best }
        // If the current choice no longer fits the budget, this node must move.
        guard windows.contains(where: { $0.contains(chosen) }) else { return best }
        let (before, after) = (coverage.histogram(with: chosen), coverage.histogram(with: best))
        // Distant holders may cover what does not fit in the neighborhood, so wait to hear of them.
        let isNarrow = isNarrow(placement)
        if isNarrow, now.since(placement.chosenAt) < settings.farRestTime { return nil }
        // Memory that other models have freed is put to use first, so that neighbors count on it.
        if placements.count > 1, before[0] > 0 {
            return growth(of: placement, coverage, windows)
                ?? (isNarrow ? nil : packed(placement, coverage, windows, at: now))
        }
        if after[0] < before[0] { return isSafe(best, placement, coverage) ? best : nil }
        if before[0] > 0 { return isNarrow ? nil : packed(placement, coverage, windows, at: now) }
        let pays =
            isWorthMoving(best, placement, coverage, at: now)
            || isFasterBy(best, placement, coverage, at: now)
        return pays && isSafe(best, placement, coverage) ? best : nil
    }

    /// Whether this node should move to another layer range when every layer already has a holder.
    /// The added redundancy must outweigh the move's cost over a node's lifetime, during which each
    /// holder is lost about once.
    private func isWorthMoving(
        _ next: LayerRange, _ placement: ModelPlacement, _ coverage: Coverage, at now: Instant
    ) -> Bool {
        guard let chosen = placement.chosen, placement.ready == chosen, next != chosen,
            now.since(placement.chosenAt) >= settings.restTime
        else { return false }
        let gain = gain(of: next, over: chosen, placement, coverage)
        return gain > 0 && gain >= price(of: next, placement)
    }

    /// The benefit of this node switching from one layer range to another: the sum of each layer's
    /// change in redundancy score, times the cost in milliseconds of losing that layer.
    func gain(
        of next: LayerRange?, over last: LayerRange?, _ placement: ModelPlacement,
        _ coverage: Coverage
    ) -> Int {
        placement.model.layerByteCounts.indices.reduce(0) { sum, layer in
            let quarters =
                coverage.worth(of: layer, with: next) - coverage.worth(of: layer, with: last)
            if quarters == 0 { return sum }
            let bytes = Int(placement.model.layerByteCounts[layer])
            let outage =
                Int(settings.outagePrice.milliseconds) + bytes
                / (settings.loadBytesPerSecond / 1_000)
                + bytes / (settings.fetchBytesPerSecond / 1_000)
            return sum + quarters * outage
        }
    }

    /// The cost of moving this node to another layer range, in quarter milliseconds. Fetching and
    /// loading count at a quarter weight, since the old layers keep serving; time lost by requests
    /// counts in full.
    func price(of next: LayerRange, _ placement: ModelPlacement) -> Int {
        loadMilliseconds(next, placement) + 4
            * (placement.dropped(by: next).isEmpty ? 0 : price(ofDropping: placement))
    }

    /// The time that running requests lose if this node unloads the layers that they use, in
    /// milliseconds.
    func price(ofDropping placement: ModelPlacement) -> Int {
        placement.activeRequestCount * Int(settings.requestPrice.milliseconds)
    }

    /// The estimated time to fetch and load the layers of `next` that are not loaded yet.
    func loadMilliseconds(_ next: LayerRange, _ placement: ModelPlacement) -> Int {
        var (loaded, fetched) = (0, 0)
        for layer in next.range where !(placement.ready?.contains(layer) ?? false) {
            loaded += Int(placement.model.layerByteCounts[layer])
            if !placement.isOnDisk[layer] { fetched += Int(placement.model.layerByteCounts[layer]) }
        }
        return loaded / (settings.loadBytesPerSecond / 1_000)
            + fetched / (settings.fetchBytesPerSecond / 1_000)
    }

    /// Whether this node should move to another layer range for speed alone, because that makes the
    /// model's slowest layer a third faster. Such moves are rare: the node must have no requests,
    /// and must have held its layers for ten times as long as the new ones take to load.
    private func isFasterBy(
        _ next: LayerRange, _ placement: ModelPlacement, _ coverage: Coverage, at now: Instant
    ) -> Bool {
        guard let chosen = placement.chosen, placement.ready == chosen, next != chosen,
            now.since(placement.chosenAt)
                >= max(
                    settings.speedRestTime, .milliseconds(10 * loadMilliseconds(next, placement))),
            placement.activeRequestCount == 0,
            placement.layerMicroseconds > 0,
            coverage.histogram(with: next) >= coverage.histogram(with: chosen)
        else { return false }
        let own = strength(of: placement)
        return coverage.bottleneck(with: next, strength: own) * 3
            >= coverage.bottleneck(with: chosen, strength: own) * 4
    }

    func strength(of placement: ModelPlacement) -> Int {
        1_000_000_000
            / (placement.layerMicroseconds > 0
                ? placement.layerMicroseconds : settings.unknownLayerMicroseconds)
    }

    /// This node's place in line for moving to uncovered layers: the number of idle neighbors with
    /// overlapping layers and higher IDs, which go first.
    func rank(of placement: ModelPlacement) -> Int {
        guard let chosen = placement.chosen else { return 0 }
        let count = neighbors.reduce(0) { count, neighbor in
            guard neighbor.id > id, neighbor.presence == .idle,
                let other = neighbor.plan(for: placement.model).intended, other.overlaps(chosen)
            else { return count }
            return count + 1
        }
        return min(count, settings.rankLimit)
    }

    mutating func noteGaps(_ index: Int, _ coverage: Coverage, at now: Instant) {
        let hasGap = coverage.histogram(with: placements.values[index].chosen)[0] > 0
        placements.update(at: index) { $0.gapSince = hasGap ? $0.gapSince ?? now : nil }
    }

    // MARK: windows

    /// The longest contiguous ranges of a model's layers that fit this node's memory budget and
    /// disk quota, none contained in another. Memory that its other models hold or may claim is
    /// excluded.
    func fittingWindows(for placement: ModelPlacement, without released: Digest? = nil)
        -> [LayerRange]
    {
        let room = room(for: placement, without: released)
        let fitting = windows(of: placement, in: room)
        guard fitting.isEmpty, placement.disk?.reportsShortage == true, released == nil else {
            return fitting
        }
        // Not even one layer fits the quota. Trying anyway makes the driver report the full disk.
        var unlimited = placement
        unlimited.disk = nil
        return windows(of: unlimited, in: room)
    }

    func room(for placement: ModelPlacement, without released: Digest? = nil) -> LayerRoom {
        var (free, reserved) = (memoryByteCount, UInt64(0))
        for other in placements.values where other.model.model != placement.model.model {
            if other.model.model == released { continue }
            free -= min(free, other.takenByteCount)
            reserved += reservation(for: other, beside: placement)
        }
        // A reservation never takes away layers that were already chosen.
        let bytes = max(
            free - min(free, reserved), min(free, placement.byteCount(of: placement.chosen)))
        return LayerRoom(byteCount: bytes, layerLimit: layerLimit(of: placement.model.layerCount))
    }

    /// The bytes of this node's memory budget that are reserved for another model with no layers
    /// chosen yet. It gets an equal share while it lacks holders; if a share is less than a layer,
    /// it gets one layer provided that it needs holders more. A requested model ignores all this.
    private func reservation(for other: ModelPlacement, beside placement: ModelPlacement) -> UInt64
    {
        guard other.chosen == nil, other.share == nil, !other.hasCeded, placement.waiting == nil
        else { return 0 }
        let counts = other.model.layerByteCounts
        let lack = need(of: other)
        if lack == 0 || layerLimit == 0 { return 0 }
        let most = counts.sorted(by: >).prefix(layerLimit(of: counts.count)).reduce(0, +)
        let share = min(most, memoryByteCount / UInt64(placements.count))
        let least = counts.min() ?? 0
        if share >= least { return share }
        let isFirst =
            placement.chosen == nil
            && (lack, tieBreak(0, other.model.model))
                > (need(of: placement), tieBreak(0, placement.model.model))
        return isFirst ? least : 0
    }

    func need(of placement: ModelPlacement) -> Int {
        coverage(of: placement).need(with: placement.chosen)
    }

    func windows(of placement: ModelPlacement, in room: LayerRoom) -> [LayerRange] {
        let model = placement.model
        var windows: [LayerRange] = []
        var (upper, used) = (0, UInt64(0))
        for lower in 0..<model.layerCount {
            if upper < lower { (upper, used) = (lower, 0) }
            while upper < model.layerCount, upper - lower < room.layerLimit,
                used + model.layerByteCounts[upper] <= room.byteCount,
                placement.fitsDisk(lower..<upper + 1)
            {
                used += model.layerByteCounts[upper]
                upper += 1
            }
            let isNew = windows.last.map { $0.upper < upper } ?? true
            if upper > lower, isNew { windows.append(LayerRange(lower, upper)) }
            if upper > lower { used -= model.layerByteCounts[lower] }
        }
        return windows
    }

    /// The ranking of a layer range that this node could hold, compared lexicographically: the
    /// model's resulting coverage, the load time and the speed of the range's slowest layer without
    /// this node (both in powers of two), whether its edges avoid small gaps, and a hash of node,
    /// model and position that spreads equal nodes out.
    private struct Merit {
        var histogram: CoverageHistogram
        var cheapness: Int
        var slowness: Int
        var evenEdgeCount: Int
        var tie: UInt64

        func isBetter(than other: Merit) -> Bool {
            if histogram != other.histogram { return histogram > other.histogram }
            return (cheapness, slowness, evenEdgeCount, tie)
                > (other.cheapness, other.slowness, other.evenEdgeCount, other.tie)
        }
    }

    func bestWindow(
        _ windows: [LayerRange], _ placement: ModelPlacement, _ coverage: Coverage
    ) -> LayerRange? {
        var best: (window: LayerRange, merit: Merit)?
        var edges = [0]
        while let next = windows.last(where: { $0.lower <= edges[edges.count - 1] })?.upper,
            next > edges[edges.count - 1]
        { edges.append(next) }
        for window in windows {
            let slowest = window.range.map { coverage.strength[$0] }.min() ?? 0
            let merit = Merit(
                histogram: coverage.histogram(with: window),
                cheapness: -doublings(loadMilliseconds(window, placement) / 100),
                slowness: -doublings(slowest),
                evenEdgeCount: evenEdgeCount(window, coverage, meetingAt: edges),
                tie: tieBreak(window.lower, placement.model.model))
            if best.map({ merit.isBetter(than: $0.merit) }) ?? true { best = (window, merit) }
        }
        return best?.window
    }

    private func doublings(_ number: Int) -> Int { Int.bitWidth - number.leadingZeroBitCount }

    /// How many of a layer range's two edges are aligned, and so leave no small gaps. An edge is
    /// aligned with a change in the number of holders, an end of the model, or a boundary of a
    /// tiling by ranges of this node's size.
    private func evenEdgeCount(
        _ window: LayerRange, _ coverage: Coverage, meetingAt edges: [Int]
    ) -> Int {
        let holders = coverage.intended
        func isEven(_ edge: Int) -> Bool {
            edge == 0 || edge == holders.count || holders[edge].count != holders[edge - 1].count
                || edges.contains(edge)
        }
        return (isEven(window.lower) ? 1 : 0) + (isEven(window.upper) ? 1 : 0)
    }

    private func tieBreak(_ lower: Int, _ model: Digest) -> UInt64 {
        var mixer = SeededRandom(seed: id.raw.first ^ model.raw.first ^ UInt64(lower) << 32)
        return mixer.next()
    }

    /// This node's layer range when all neighbors' ranges are packed end to end, in an order that
    /// every node computes alike. Used when the whole model would fit, but no single node's move
    /// gives every layer a holder.
    func packed(
        _ placement: ModelPlacement, _ coverage: Coverage, _ windows: [LayerRange], at now: Instant
    ) -> LayerRange? {
        let isRequested = placement.waiting != nil
        guard let chosen = placement.chosen, let gapSince = placement.gapSince,
            now.since(gapSince) >= (isRequested ? settings.urgentNotice : settings.stuckTime)
        else { return nil }
        let model = placement.model
        var members = [(layers: chosen, id: id, room: room(for: placement))]
        for neighbor in neighbors where neighbor.presence == .idle {
            guard let layers = neighbor.plan(for: model).intended else { continue }
            members.append((layers, neighbor.id, neighbor.room(for: model)))
        }
        members.sort { ($0.layers, $0.id) < ($1.layers, $1.id) }
        let (order, reach) = model.order(of: members.map(\.room))
        guard reach == model.layerCount,
            let turn = order.firstIndex(where: { members[$0].id == id })
        else { return nil }
        let place = model.places(of: order.map { members[$0].room })[turn]
        guard place < model.layerCount else { return nil }
        let target = windows.last { $0.lower <= place } ?? windows.first
        guard let target, target != chosen else { return nil }
        // The model is unusable as it is. If that persists, or a request is waiting for it to
        // replace another model, even a layer's only copy may be dropped.
        let isLasting =
            (now.since(gapSince) >= settings.brokenTime || isRequested && placement.stageCount == 0)
            && placement.activeRequestCount == 0
        return isLasting || isSafe(target, placement, coverage) ? target : nil
    }

    // MARK: trading between models

    /// Unloads another model to free memory for this one's layers, if the gain in redundancy
    /// outweighs the other model's loss, the load time, and the cost to the requests that lose
    /// their stage.
    mutating func trade(for placement: ModelPlacement, _ coverage: Coverage, at now: Instant) {
        guard placements.count > 1, coverage.need(with: placement.chosen) > 0 else { return }
        for index in placements.keys.indices where placements.keys[index] != placement.model.model {
            let other = placements.values[index]
            guard let given = other.chosen, !given.isEmpty, other.ready == given,
                other.noticeUntil == nil, now.since(other.chosenAt) >= settings.tradeRestTime,
                !isCompeting(other), other.share == nil
            else { continue }
            let there = self.coverage(of: other)
            let nothing = LayerRange(0, 0)
            guard isSafe(nothing, other, there), isMyTurn(toGive: other, there, for: coverage)
            else {
                continue
            }
            let windows = fittingWindows(for: placement, without: other.model.model)
            guard let best = bestWindow(windows, placement, coverage) else { continue }
            let gain = gain(of: best, over: placement.chosen, placement, coverage)
            let loss = self.gain(of: given, over: nil, other, there)
            let price = loadMilliseconds(best, placement) + 4 * price(ofDropping: other)
            if gain > loss, gain - loss >= price {
                choose(nothing, of: other.model.model, there, at: now)
                return
            }
        }
    }

    /// Whether it is this node's turn to unload the model `other` for one that lacks holders. Among
    /// nodes with the same layers the highest IDs go first, and no more of them than there are
    /// holders lacking. Nodes that can spare their layers less than this one are not in line.
    private func isMyTurn(toGive other: ModelPlacement, _ there: Coverage, for coverage: Coverage)
        -> Bool
    {
        let lacking = coverage.intended.indices.map {
            coverage.target[$0] - coverage.intended[$0].count
        }
        guard let most = lacking.max(), most > 0, let given = other.ready else { return false }
        func fewestHolders(_ layers: LayerRange) -> Int {
            layers.range.map { there.intended[$0].count + (given.contains($0) ? 1 : 0) }.min() ?? 0
        }
        let enough = min(fewestHolders(given), holderBounds(of: other).lowerBound + 1)
        let before = neighbors.count { neighbor in
            neighbor.id > id && neighbor.presence == .idle
                && neighbor.plan(for: other.model).ready.map {
                    $0.overlaps(given) && fewestHolders($0) >= enough
                } ?? false
        }
        return before < most
    }
}
