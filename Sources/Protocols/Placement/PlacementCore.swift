public import Primitives
internal import Wire

/// One node's choice of the layers it holds, made without a leader: fill what is least covered,
/// say so at once, and move only when that pays and uncovers nothing (Protocol.md, "Placement";
/// after Petals, Borzunov 2023, section 3.2).
///
/// `LayerChoice.swift` decides what to hold; `LayerMove.swift` carries a choice out.
public struct PlacementCore: ~Copyable {
    private let place = InMemory()
    public let id: NodeID
    public let settings: PlacementSettings
    /// Choices made that differ from the one before, first ones included.
    public internal(set) var moveCount = 0
    var random: SeededRandom
    var memoryByteCount: UInt64 = 0
    var layerLimit: Int?
    var domain: FailureDomain
    var placements = OrderedTable<Digest, ModelPlacement>()
    var neighbors: [Neighbor] = []
    private var events = Ring<PlacementEvent>(capacity: Limits.placementEventCount)
    var hasNewBudget = false

    public init(own: NodeID, settings: PlacementSettings, seed: UInt64, at now: Instant) {
        id = own
        domain = FailureDomain(of: own)
        self.settings = settings
        random = SeededRandom(seed: seed)
    }

    // MARK: what the composite asks

    /// What this node holds, and what it is getting ready or about to give up; by model.
    public var holdings: [PlacedLayers] {
        var placed: [PlacedLayers] = []
        for placement in placements.values {
            let model = placement.model.model
            if let ready = placement.ready {
                placed.append(PlacedLayers(model: model, layers: ready, isReady: true))
            }
            if let chosen = placement.chosen, chosen != placement.ready {
                placed.append(PlacedLayers(model: model, layers: chosen, isReady: false))
            }
        }
        return placed
    }

    public mutating func nextEvent() -> PlacementEvent? { events.popFirst() }

    public var nextDeadline: Instant {
        if hasNewBudget, !placements.isEmpty { return .origin }
        return placements.values.reduce(.never) {
            min($0, min($1.dueAt, min($1.noticeUntil ?? .never, $1.yieldsUntil ?? .never)))
        }
    }

    public mutating func fire(at now: Instant) {
        if hasNewBudget {
            hasNewBudget = false
            for index in placements.keys.indices where placements.values[index].chosen != nil {
                placements.update(at: index) { $0.dueAt = now }
            }
        }
        for index in placements.keys.indices {
            if let until = placements.values[index].noticeUntil, until <= now {
                commit(index, at: now)
            }
            if placements.values[index].dueAt <= now { review(index, at: now) }
            endYielding(index, at: now)
        }
    }

    mutating func emit(_ event: PlacementEvent) {
        let added = events.append(event)
        precondition(added, "placement events overflow: drain them between inputs")
    }

    // MARK: what the composite tells

    /// How much may be held: bytes of all models together, layers of each. Takes effect at the next
    /// look.
    public mutating func setBudget(memoryByteCount: UInt64, layerLimit: Int?) {
        self.memoryByteCount = memoryByteCount
        self.layerLimit = layerLimit
        hasNewBudget = true
    }

    /// What else fails when this node does.
    public mutating func setDomain(_ domain: FailureDomain) { self.domain = domain }

    /// The node is to help to hold this model; ignored beyond `Limits.modelsPerNode` models.
    public mutating func want(_ model: WantedModel, at now: Instant) {
        guard placements[model.model] == nil, placements.count < Limits.modelsPerNode else {
            return
        }
        let dueAt = now + random.interval(settings.waitLowest, settings.waitHighest)
        placements[model.model] = ModelPlacement(model: model, dueAt: dueAt)
    }

    public mutating func unwant(_ model: Digest) {
        guard let placement = placements.remove(model) else { return }
        if placement.chosen != nil || placement.ready != nil { emit(.release(model: model)) }
    }

    /// Which layers of a model lie on this node's disk: they need not be fetched.
    public mutating func setOnDisk(_ model: Digest, layers: [Bool]) {
        placements.update(model) { placement in
            if layers.count == placement.model.layerCount { placement.isOnDisk = layers }
        }
    }

    /// How much this node's layers of a model are used: requests under way, and their recent mean
    /// in tenths.
    public mutating func setDemand(_ model: Digest, activeRequestCount: Int, tenths: Int) {
        placements.update(model) {
            $0.activeRequestCount = activeRequestCount
            $0.demand = tenths
        }
    }

    /// Whether the neighbourhood can't hold all layers of some model: who is far away then wants to
    /// know what this node holds.
    public var isPartOfMore: Bool { placements.values.contains { isNarrow($0) } }

    /// Models of which the neighbourhood can't hold all layers, with those that nobody near holds:
    /// the composite asks for holders far away.
    public var farQuestions: [(model: Digest, layers: [Int])] {
        placements.values.compactMap { placement in
            guard placement.ready != nil, isNarrow(placement) else { return nil }
            let coverage = Coverage(
                of: placement.model, by: neighbors, domain: domain, ready: placement.ready,
                demand: placement.demand, farLayers: [], settings: settings)
            let missing = coverage.intended.indices.filter { layer in
                coverage.intended[layer].count == 0 && !(placement.chosen?.contains(layer) ?? false)
            }
            return missing.isEmpty ? nil : (placement.model.model, missing)
        }
    }

    /// Layers of a model that somebody far away is known to hold.
    public mutating func setFar(_ model: Digest, layers: [Bool]) {
        placements.update(model) { placement in
            if layers.count == placement.model.layerCount { placement.farLayers = layers }
        }
    }

    /// What the neighbourhood holds has changed; `neighbors` is all of it, not the difference.
    public mutating func neighborsChanged(_ neighbors: [Neighbor], at now: Instant) {
        self.neighbors = neighbors.filter { $0.id != id }
        for index in placements.keys.indices {
            let placement = placements.values[index]
            guard placement.chosen != nil else { continue }
            endYielding(index, at: now)
            let coverage = coverage(of: placement)
            if isLeavingTooMuch(placement, coverage) || isPointless(placement) {
                stay(placement.model.model, at: now)
                continue
            }
            noteGaps(index, coverage, at: now)
            guard placements.values[index].gapSince != nil, placement.failures == 0,
                !isNarrow(placement)
            else {
                continue
            }
            let price = Interval.milliseconds(price(ofDropping: placement)) / 8
            let turn =
                settings.rankDelay * rank(of: placement) + min(price, settings.priceDelayLimit)
            let dueAt = now + turn + random.interval(.milliseconds(50), .milliseconds(200))
            placements.update(at: index) { $0.dueAt = min($0.dueAt, dueAt) }
        }
    }

    /// A request waits for layers that nobody in the neighbourhood seems to hold. Whoever waits
    /// asks one node after the other, so this node does not wait for its turn; only requests that
    /// it serves itself delay the move.
    public mutating func urge(_ model: Digest, at now: Instant) {
        guard let placement = placements[model], placement.noticeUntil == nil,
            placement.failures == 0
        else { return }
        let price = Interval.milliseconds(price(ofDropping: placement)) / 8
        let dueAt = now + min(price, settings.priceDelayLimit)
        placements.update(model) {
            $0.dueAt = min($0.dueAt, dueAt)
            $0.isUrged = true
        }
    }

    /// The shell has these layers ready.
    public mutating func held(
        model: Digest, layers: LayerRange, layerMicroseconds: Int = 0, at now: Instant
    ) {
        placements.update(model) { placement in
            placement.ready = layers
            placement.layerMicroseconds = layerMicroseconds
            placement.failures = 0
            placement.failed = nil
            if placement.chosen == nil { placement.chosen = layers }
        }
    }

    /// The shell could not get ready what was chosen: what it had before stays.
    public mutating func loadFailed(model: Digest, at now: Instant) {
        guard let placement = placements[model] else { return }
        var wait = settings.retryTime
        for _ in 0..<min(placement.failures, 8) { wait = wait * 2 }
        let dueAt = now + random.jittered(min(wait, settings.retryLimit))
        placements.update(model) {
            $0.failed = $0.chosen
            $0.chosen = $0.ready
            $0.noticeUntil = nil
            $0.yieldsUntil = nil
            $0.failures += 1
            $0.dueAt = dueAt
        }
    }

    // MARK: coverage

    func coverage(of placement: ModelPlacement) -> Coverage {
        coverage(of: placement, by: neighbors)
    }

    func coverage(of placement: ModelPlacement, by neighbors: [Neighbor]) -> Coverage {
        Coverage(
            of: placement.model, by: neighbors, domain: domain, ready: placement.ready,
            demand: placement.demand,
            farLayers: isNarrow(placement) ? placement.farLayers : [], settings: settings)
    }

    /// Whether the neighbourhood, this node included, has no room for the whole model: then a layer
    /// that nobody near holds may well have holders far away.
    func isNarrow(_ placement: ModelPlacement) -> Bool {
        guard !neighbors.isEmpty else { return false }
        let model = placement.model
        var rooms: [LayerRoom] = []
        // Without a choice of its own this node does not count; `room` needs no coverage then.
        if placement.chosen?.isEmpty == false { rooms.append(room(for: placement)) }
        var place = rooms.first.map { model.end(ofWindowFrom: 0, in: $0) } ?? 0
        for neighbor in neighbors where neighbor.presence == .idle {
            let room = neighbor.room(for: model)
            place = model.end(ofWindowFrom: place, in: room)
            if place == model.layerCount { return false }
            rooms.append(room)
        }
        return model.order(of: rooms).reach < model.layerCount
    }
}

/// How one wanted model stands on this node.
struct ModelPlacement: Sendable {
    let model: WantedModel
    /// What this node is to hold: equal to `ready` once loaded, empty when the model is about to
    /// be given up.
    var chosen: LayerRange?
    /// What the shell has loaded.
    var ready: LayerRange?
    /// While it runs, the choice is announced and nothing is done yet.
    var noticeUntil: Instant?
    /// While it runs, nothing is fetched, for others fetch layers that nobody has ready.
    var yieldsUntil: Instant?
    /// Before this moment too little is known of others to begin.
    var fetchesFrom = Instant.origin
    /// Each layer that the choice drops must keep so many other holders.
    var stayingMinimum = 1
    /// The move is optional: neither forced by a smaller budget nor made for an uncovered layer.
    var isOptional = false
    /// It drops layers that nobody else holds, since others have no holder at all.
    var isForced = false
    /// A request waits for layers without a holder.
    var isUrged = false
    var chosenAt = Instant.origin
    var dueAt: Instant
    var hasWaited = false
    /// Since when some layer had no holder that anybody plans.
    var gapSince: Instant?
    var failures = 0
    /// A window that failed to load: the next choice is another, where there is one.
    var failed: LayerRange?
    var isOnDisk: [Bool]
    var farLayers: [Bool] = []
    var activeRequestCount = 0
    var demand = 0
    var layerMicroseconds = 0

    init(model: WantedModel, dueAt: Instant) {
        self.model = model
        self.dueAt = dueAt
        isOnDisk = Array(repeating: false, count: model.layerCount)
    }

    /// Layers that are ready and that holding `next` instead would drop.
    func dropped(by next: LayerRange) -> [Int] {
        (ready?.range ?? 0..<0).filter { !next.contains($0) }
    }
}
