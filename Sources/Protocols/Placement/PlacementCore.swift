public import Primitives
internal import Wire

/// Decides which layers this node holds, without a leader. It fills the least covered layers,
/// announces its choice immediately, and moves only when that is worthwhile and uncovers nothing
/// (after Petals, Borzunov 2023, section 3.2; see Protocol.md).
///
/// `LayerChoice.swift` makes the choices, `LayerMove.swift` carries them out, and
/// `MemorySharing.swift` divides the memory among models. In a household, `Shares.swift` follows
/// a client's layout instead, and `StoredLayers.swift` has the rules for a node without a share.
public struct PlacementCore: ~Copyable {
    private let place = InMemory()
    public let id: NodeID
    public let settings: PlacementSettings
    /// The number of times that this node has chosen or changed the layers to hold.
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

    // MARK: queries

    /// The most layers that this node may hold of a model that has `layerCount` of them.
    public func layerLimit(of layerCount: Int) -> Int {
        let percent = settings.layerPercent
        return min(layerLimit ?? .max, percent < 100 ? (layerCount * percent + 99) / 100 : .max)
    }

    /// The memory that layers of a model take on this node, or nil if the model is not wanted.
    public func byteCount(of model: Digest, layers: LayerRange) -> UInt64? {
        placements[model]?.byteCount(of: layers)
    }

    /// The memory that the layers of all models, or of all but one, take on this node.
    public func byteCountTaken(besides model: Digest? = nil) -> UInt64 {
        zip(placements.keys, placements.values).reduce(0) {
            $0 + ($1.0 == model ? 0 : $1.1.takenByteCount)
        }
    }

    /// For each model, the layers that this node holds, and any that it is loading or about to
    /// release. A node with several models lists an empty plan for each that it holds nothing of.
    public var holdings: [PlacedLayers] {
        var placed: [PlacedLayers] = []
        for placement in placements.values {
            let model = placement.model.model
            if let ready = placement.ready {
                placed.append(PlacedLayers(model: model, layers: ready, isReady: true))
            }
            if let chosen = placement.chosen, chosen != placement.ready {
                placed.append(PlacedLayers(model: model, layers: chosen, isReady: false))
            } else if placement.chosen == nil, placements.count > 1 {
                placed.append(PlacedLayers(model: model, layers: LayerRange(0, 0), isReady: false))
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
            if let waiting = placements.values[index].waiting, waiting.until <= now {
                placements.update(at: index) { $0.waiting = nil }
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

    // MARK: calls from the node

    /// Sets this node's memory limit for the layers of all models together, and the most layers
    /// that it holds of each. They take effect when the placement timers next run.
    public mutating func setBudget(memoryByteCount: UInt64, layerLimit: Int?) {
        self.memoryByteCount = memoryByteCount
        self.layerLimit = layerLimit
        hasNewBudget = true
    }

    /// Sets this node's failure domain (owner, network and region), which is used to place each
    /// layer on nodes that are unlikely to fail together.
    public mutating func setDomain(_ domain: FailureDomain) { self.domain = domain }

    /// Makes this node help to host a model. Ignored beyond `Limits.modelsPerNode` models.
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

    /// Sets which of a model's layers are on this node's disk, and so need no download.
    public mutating func setOnDisk(_ model: Digest, layers: [Bool]) {
        placements.update(model) { placement in
            if layers.count == placement.model.layerCount { placement.isOnDisk = layers }
        }
    }

    /// Sets how many nodes should hold each layer of each model, whatever its load. `count` returns
    /// nil for a model whose number of holders follows its load.
    public mutating func setReplicaCounts(_ count: (Digest) -> Int?) {
        for model in placements.keys { placements.update(model) { $0.replicaCount = count(model) } }
    }

    /// Limits the layers of a model that this node chooses to those that fit its disk quota.
    public mutating func setDiskRoom(_ model: Digest, _ room: DiskRoom) {
        placements.update(model) { placement in
            if room.layerByteCounts.count == placement.model.layerCount { placement.disk = room }
        }
    }

    /// Sets the load on this node's layers of a model: the number of active requests, and its
    /// recent mean in tenths.
    public mutating func setDemand(_ model: Digest, activeRequestCount: Int, tenths: Int) {
        placements.update(model) {
            $0.activeRequestCount = activeRequestCount
            $0.demand = tenths
        }
    }

    /// Whether some model is too large for this node and its gossip neighbors together, so that
    /// distant nodes need to know which layers this node holds.
    public var isPartOfMore: Bool { placements.values.contains { isNarrow($0) } }

    /// The models that are too large for this node and its gossip neighbors together, each with the
    /// layers that none of them holds. The node looks up distant holders of those layers.
    public var farQuestions: [(model: Digest, layers: [Int])] {
        placements.values.compactMap { placement in
            guard placement.ready != nil, isNarrow(placement) else { return nil }
            let coverage = Coverage(
                of: placement.model, by: neighbors, domain: domain, ready: placement.ready,
                demand: placement.demand, farLayers: [], holderBounds: holderBounds(of: placement),
                settings: settings)
            let missing = coverage.intended.indices.filter { layer in
                coverage.intended[layer].count == 0 && !(placement.chosen?.contains(layer) ?? false)
            }
            return missing.isEmpty ? nil : (placement.model.model, missing)
        }
    }

    /// Sets which of a model's layers are known to be held by nodes outside this node's gossip
    /// neighborhood.
    public mutating func setFar(_ model: Digest, layers: [Bool]) {
        placements.update(model) { placement in
            if layers.count == placement.model.layerCount { placement.farLayers = layers }
        }
    }

    /// Updates layer placement after a change in the neighbors or their announced states.
    /// `neighbors` is the full list, not a delta.
    public mutating func neighborsChanged(_ neighbors: [Neighbor], at now: Instant) {
        self.neighbors = neighbors.filter { $0.id != id }
        noteNeighborsUse(at: now)
        noteServers(at: now)
        for index in placements.keys.indices {
            let placement = placements.values[index]
            guard placement.chosen != nil, placement.share == nil else { continue }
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

    /// Reconsiders early which of a model's layers this node holds, because a request is waiting
    /// for layers that no neighbor seems to have. The requester asks one node at a time, so this
    /// node need not wait for its turn; only its own active requests delay the move.
    public mutating func urge(_ model: Digest, at now: Instant) {
        guard let placement = placements[model], placement.noticeUntil == nil,
            placement.failures == 0
        else { return }
        // All nodes are asked at once to free memory for a model, so they must take turns.
        if placements.count > 1, placement.chosen == nil || lacksRoom(placement) { return }
        let price = Interval.milliseconds(price(ofDropping: placement)) / 8
        let dueAt = now + min(price, settings.priceDelayLimit)
        placements.update(model) {
            $0.dueAt = min($0.dueAt, dueAt)
            $0.isUrged = true
        }
    }

    /// Records that the driver has finished loading a range of a model's layers on this node.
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
        if let placement = placements[model], placement.isCeding, placement.chosen == layers {
            handOverMemory(of: model, at: now)
        }
    }

    /// Corrects this node's time per layer and token for a model. It counts from the next
    /// selection of layers on.
    public mutating func setLayerTime(microseconds: Int, of model: Digest) {
        placements.update(model) { $0.layerMicroseconds = microseconds }
    }

    /// Records that the driver could not load the layers that this node chose, and schedules a
    /// retry. The previous layers stay loaded.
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
            $0.isCeding = false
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
            farLayers: isNarrow(placement) ? placement.farLayers : [],
            holderBounds: holderBounds(of: placement), settings: settings)
    }

    /// The lowest and highest number of nodes that should hold each layer of a model.
    func holderBounds(of placement: ModelPlacement) -> ClosedRange<Int> {
        placement.replicaCount.map { $0...$0 } ?? settings.holderMinimum...settings.holderLimit
    }

    /// Whether a model is too large for this node and its gossip neighbors together. A layer that
    /// none of them holds may then well have distant holders.
    func isNarrow(_ placement: ModelPlacement) -> Bool {
        lacksRoom(placement) && !(placements.count > 1 && fitsAlone(placement))
    }

    /// Whether a model is too large for the memory that other models leave on this node and its
    /// gossip neighbors.
    func lacksRoom(_ placement: ModelPlacement) -> Bool {
        guard !neighbors.isEmpty else { return false }
        let model = placement.model
        var rooms: [LayerRoom] = []
        // This node counts only once it has chosen, which also keeps `room` from needing coverage.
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

/// This node's layer placement state for one model that it helps to host.
struct ModelPlacement: Sendable {
    let model: WantedModel
    /// Whether the owner has pinned the model, so that only another pinned model can replace it.
    var isPinned = false
    /// Whether it is only the model's pin that is `waiting` for it, and no request.
    var isOnlyClaimed = false
    /// The number of holders per layer that a fleet's policy sets for a model, if any.
    var replicaCount: Int?
    /// The layers that a household's layout assigns to this node.
    var share: LayerRange?
    /// The layers that this node intends to hold. Equal to `ready` once they are loaded, and empty
    /// if the model is about to be released.
    var chosen: LayerRange?
    /// The range of a model's layers that is currently loaded on this node, or nil if there is
    /// none.
    var ready: LayerRange?
    /// The end of the notice period, during which a move to other layers is announced to neighbors
    /// but not yet carried out.
    var noticeUntil: Instant?
    /// Until when this node defers downloading its chosen layers, while other nodes fetch layers
    /// that are not loaded anywhere.
    var yieldsUntil: Instant?
    /// The earliest time at which this node starts downloading its chosen layers. Before then, too
    /// little is known about other nodes' choices.
    var fetchesFrom = Instant.origin
    /// The number of other nodes that must keep each layer that this node's planned move drops.
    var stayingMinimum = 1
    /// Whether this node's planned move to other layers is optional: neither forced by a smaller
    /// memory budget nor made to cover a layer without a holder.
    var isOptional = false
    /// Whether this node's planned move drops the only copy of some layers, in order to cover
    /// others that have none.
    var isForced = false
    /// Whether a request is waiting for layers that no node holds, and this node was asked to load
    /// them.
    var isUrged = false
    var chosenAt = Instant.origin
    var dueAt: Instant
    var hasWaited = false
    /// Since when some layer of the model has had no node that holds it or plans to; nil if every
    /// layer has one.
    var gapSince: Instant?
    var failures = 0
    /// A range of layers that this node failed to load. Its next choice avoids that range if
    /// possible.
    var failed: LayerRange?
    var isOnDisk: [Bool]
    var isStoredElsewhere: [Bool]
    /// In a household, the other nodes that serve the model, and when they last changed.
    var servers = (ids: [NodeID](), since: Instant.origin)
    /// The disk space available for downloading a model's layers, or nil if there is no quota.
    var disk: DiskRoom?
    var farLayers: [Bool] = []
    var activeRequestCount = 0
    var demand = 0
    var layerMicroseconds = 0
    /// The exact number of requests that are running on this node's layers of a model.
    var stageCount = 0
    /// When a request last ran on this node's layers of a model, or nil if none has.
    var usedHereAt: Instant?
    /// When a request last ran on a model, on this node or a neighbor.
    var usedAt = Instant.origin
    /// The sum of the request loads that neighbors last announced for a model, in tenths.
    var neighborsDemand = 0
    /// Since when requests have been waiting for a model's layers, and until when that is assumed
    /// without another report.
    var waiting: (since: Instant, until: Instant)?
    /// Whether this node is dropping layers of a model to free memory for another model.
    var isCeding = false
    /// Whether a share has made way for another model, and stays unloaded until it is needed.
    var isEvicted = false
    /// Whether a model has given up memory for another, and so no longer has a share reserved.
    var hasCeded = false

    init(model: WantedModel, dueAt: Instant) {
        self.model = model
        self.dueAt = dueAt
        isOnDisk = Array(repeating: false, count: model.layerCount)
        isStoredElsewhere = isOnDisk
    }

    /// The memory that a model takes on this node: the larger of its loaded and its chosen layers.
    var takenByteCount: UInt64 { max(byteCount(of: chosen), byteCount(of: ready)) }

    func byteCount(of layers: LayerRange?) -> UInt64 {
        model.layerByteCounts[layers?.range ?? 0..<0].reduce(0, +)
    }

    /// Whether a range of a model's layers is on disk already, or fits this node's disk quota.
    func fitsDisk(_ layers: Range<Int>) -> Bool {
        guard let disk, isOnDisk[layers].contains(false) else { return true }
        return disk.layerByteCounts[layers].reduce(0, +) <= disk.byteCount
    }

    /// The loaded layers that this node would unload if it moved to the layer range `next`.
    func dropped(by next: LayerRange) -> [Int] {
        (ready?.range ?? 0..<0).filter { !next.contains($0) }
    }
}
