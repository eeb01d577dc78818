import Identity
import Placement
import Primitives
import TestNetwork
import Wire

/// Simulated placement cores, with gossip delays and load times. Each processes its updates every
/// 25 ms.
final class PlacementNetwork: EventSimulation {
    /// A node's placement core and the state of its simulated shell.
    final class House {
        var core: PlacementCore
        /// By model.
        var ready = OrderedTable<Digest, LayerRange>()
        var loading = OrderedTable<Digest, (layers: LayerRange, until: Instant)>()
        var disk: [Set<Int>]
        var isAlive = true
        var domain: FailureDomain?
        var layerMicroseconds = 0
        /// The concurrent requests for each model, in tenths.
        var demands: [Int]
        var fetchedLayerCount = 0

        init(core: consuming PlacementCore, modelCount: Int) {
            self.core = core
            disk = Array(repeating: [], count: modelCount)
            demands = Array(repeating: 0, count: modelCount)
        }
    }

    static let layerByteCount: UInt64 = 1_000
    private static let interval = Interval.milliseconds(25)

    let models: [WantedModel]
    let ids: [NodeID]
    private(set) var houses: [House] = []
    /// Each node's latest view of every other node; nil for one that is gone.
    private var views: [[(sequence: Int, neighbor: Neighbor?)]]
    /// The nodes with updates that they have not processed yet.
    private var informed: Set<Int> = []
    private var sequence = 0
    private let delay: Interval
    /// Memory that each node lends.
    private let memories: [UInt64]
    /// For the nodes that start from now on.
    var settings = PlacementSettings()
    /// How long a load takes.
    var loadTime = (Interval.milliseconds(50), Interval.milliseconds(400))

    var model: WantedModel { models[0] }

    /// `capacities` gives each node's size in layers. If `isAwake` is false, nodes start only with
    /// `park`.
    convenience init(
        layerCount: Int, capacities: [Int], seed: UInt64, delay: Interval = .milliseconds(400),
        modelCount: Int = 1, layerByteCount: UInt64 = PlacementNetwork.layerByteCount,
        isAwake: Bool = true
    ) {
        self.init(
            layerByteCounts: Array(repeating: layerByteCount, count: layerCount),
            memories: capacities.map { UInt64($0) * layerByteCount + layerByteCount / 2 },
            seed: seed, delay: delay, modelCount: modelCount, isAwake: isAwake)
    }

    /// Creates a network with layers of different sizes. `memories` is in bytes.
    init(
        layerByteCounts: [UInt64], memories: [UInt64], seed: UInt64,
        delay: Interval = .milliseconds(400), modelCount: Int = 1, isAwake: Bool = true
    ) {
        var random = SeededRandom(seed: seed)
        models = (0..<modelCount).map { _ in
            WantedModel(
                model: Digest(Bytes32(random: &random)), layerCount: layerByteCounts.count,
                layerByteCounts: layerByteCounts, endsByteCount: 5_000)
        }
        ids = memories.map { _ in NodeID(Bytes32(random: &random)) }
        views = Array(
            repeating: Array(repeating: (0, nil), count: memories.count), count: memories.count)
        self.delay = delay
        self.memories = memories
        super.init(seed: seed, start: .origin)
        self.random = random
        for index in memories.indices {
            let core = PlacementCore(
                own: ids[index], settings: PlacementSettings(), seed: 0, at: now)
            houses.append(House(core: core, modelCount: modelCount))
            houses[index].isAlive = false
        }
        if isAwake {
            for index in houses.indices { park(index) }
        }
        schedule(after: Self.interval) { [unowned self] in look() }
    }

    /// Starts a node. Within a second it and all others know of each other.
    func park(_ index: Int) {
        let house = houses[index]
        house.core = PlacementCore(
            own: ids[index], settings: settings, seed: random.next(), at: now)
        house.isAlive = true
        house.core.setBudget(memoryByteCount: memories[index], layerLimit: nil)
        if let domain = house.domain { house.core.setDomain(domain) }
        for (number, model) in models.enumerated() {
            house.core.want(model, at: now)
            house.core.setOnDisk(
                model.model, layers: (0..<model.layerCount).map { house.disk[number].contains($0) })
            let others = houses.filter { $0 !== house && settings.isHome }
            let stored = Set(others.flatMap { $0.disk[number] })
            house.core.setStoredElsewhere(
                model.model, layers: (0..<model.layerCount).map(stored.contains))
        }
        announce(index, slowest: .seconds(1))
        for other in houses.indices where other != index && houses[other].isAlive {
            announce(other, to: index, slowest: .seconds(1))
        }
    }

    /// Removes a node. It disappears from all views in a moment if it leaves gracefully, and after
    /// 9 s otherwise.
    func leave(_ index: Int, isInOrder: Bool = true) {
        let house = houses[index]
        house.isAlive = false
        house.ready = OrderedTable()
        house.loading = OrderedTable()
        for other in houses.indices {
            views[index][other] = (0, nil)
            guard other != index else { continue }
            sequence += 1
            let wait = isInOrder ? random.interval(.milliseconds(2), delay) : .seconds(8)
            tell(other, of: index, nil, after: wait)
        }
    }

    func kill(_ index: Int) { leave(index, isInOrder: false) }

    private func state(of index: Int) -> Neighbor {
        let house = houses[index]
        var neighbor = Neighbor(
            id: ids[index], holdings: [], pending: [], presence: .idle, domain: house.domain,
            layerMicroseconds: house.layerMicroseconds, memoryByteCount: memories[index])
        for (model, layers) in zip(house.ready.keys, house.ready.values) {
            let number = models.firstIndex { $0.model == model } ?? 0
            neighbor.memoryUsedByteCount += models[number].layerByteCounts[layers.range]
                .reduce(0, +)
        }
        for placed in house.core.holdings {
            guard let number = models.firstIndex(where: { $0.model == placed.model }) else {
                continue
            }
            let holding = Holding(
                model: placed.model, layers: placed.layers,
                layerCount: models[number].layerCount, hasEnds: false)
            if placed.isReady {
                neighbor.holdings.append(holding)
                neighbor.demands.append(house.demands[number])
            } else {
                neighbor.pending.append(holding)
            }
        }
        return neighbor
    }

    private func announce(_ index: Int, to only: Int? = nil, slowest: Interval) {
        let neighbor = state(of: index)
        sequence += 1
        for other in houses.indices where other != index && houses[other].isAlive {
            guard only == nil || only == other else { continue }
            tell(
                other, of: index, neighbor,
                after: random.interval(.milliseconds(2), slowest))
        }
    }

    /// Delivers an update after a delay, unless a newer one has overtaken it.
    private func tell(_ index: Int, of other: Int, _ neighbor: Neighbor?, after time: Interval) {
        schedule(after: time) { [unowned self, sequence] in
            guard views[index][other].sequence < sequence else { return }
            views[index][other] = (sequence, neighbor)
            informed.insert(index)
        }
    }

    /// Sets a model's concurrent requests, in tenths, shared evenly by the holders of each layer.
    func setDemand(_ number: Int, tenths: Int) {
        let counts = holderCounts(of: number)
        for (index, house) in houses.enumerated() where house.isAlive {
            let layers = house.ready[models[number].model]
            let own = layers.map { tenths / max(1, counts[$0.lower]) } ?? 0
            guard house.demands[number] != own else { continue }
            house.demands[number] = own
            house.core.setDemand(models[number].model, activeRequestCount: 0, tenths: own)
            announce(index, slowest: delay)
        }
    }

    // MARK: time

    private func look() {
        for index in houses.indices where houses[index].isAlive {
            if informed.remove(index) != nil {
                houses[index].core.neighborsChanged(
                    views[index].compactMap(\.neighbor), at: now)
            }
            run(index)
        }
        schedule(after: Self.interval) { [unowned self] in look() }
    }

    private func run(_ index: Int) {
        let house = houses[index]
        var spoke = false
        for model in house.loading.keys {
            guard let loading = house.loading[model], loading.until <= now else { continue }
            house.loading[model] = nil
            house.ready[model] = loading.layers
            let number = models.firstIndex { $0.model == model } ?? 0
            house.disk[number].formUnion(loading.layers.range)
            house.core.setOnDisk(
                model,
                layers: (0..<models[number].layerCount).map { house.disk[number].contains($0) })
            house.core.held(
                model: model, layers: loading.layers,
                layerMicroseconds: house.layerMicroseconds, at: now)
            spoke = true
        }
        if house.core.nextDeadline <= now { house.core.fire(at: now) }
        while let event = house.core.nextEvent() {
            spoke = true
            take(event, house)
        }
        if spoke { announce(index, slowest: delay) }
    }

    private func take(_ event: PlacementEvent, _ house: House) {
        switch event {
        case .announce: break
        case .release(let model):
            house.ready[model] = nil
            house.loading[model] = nil
        case .hold(let model, let layers):
            house.loading[model] = nil
            guard layers != house.ready[model] else { return }
            let number = models.firstIndex { $0.model == model } ?? 0
            house.fetchedLayerCount += layers.range.count { !house.disk[number].contains($0) }
            house.loading[model] = (layers, now + random.interval(loadTime.0, loadTime.1))
        }
    }

    // MARK: inspection

    /// The nodes that have loaded a given layer of a model.
    func holders(of number: Int, layer: Int) -> [Int] {
        houses.indices.filter {
            houses[$0].isAlive && houses[$0].ready[models[number].model]?.contains(layer) ?? false
        }
    }

    func holderCounts(of number: Int) -> [Int] {
        (0..<models[number].layerCount).map { holders(of: number, layer: $0).count }
    }

    var holderCounts: [Int] { holderCounts(of: 0) }
    var fewest: Int { holderCounts.min() ?? 0 }
    var moveCount: Int { houses.reduce(0) { $0 + $1.core.moveCount } }
}
