internal import Primitives
internal import Wire

/// How well other nodes cover each layer of a model, and each layer's redundancy score with and
/// without this node as a holder.
struct Coverage {
    /// For each layer of a model, the other nodes that will hold it once their announced moves are
    /// carried out.
    private(set) var intended: [Holders]
    /// For each layer of a model, the number of other nodes that hold it and plan to keep it.
    private(set) var staying: [Int]
    /// For each layer of a model, the combined speed of the other nodes that will hold it, in
    /// thousandths of a token per second.
    private(set) var strength: [Int]
    /// For each layer of a model, the number of nodes that should hold it given its request load,
    /// and at least the configured minimum.
    private(set) var target: [Int]
    /// Each layer's redundancy score (`Holders.worth`), without and with this node as a holder.
    private(set) var without: [Int]
    private(set) var with: [Int]

    /// Computes how well a node's neighbors cover each layer of a model. Only idle neighbors count,
    /// each at most once per layer.
    init(
        of model: WantedModel, by neighbors: [Neighbor], domain: FailureDomain,
        ready: LayerRange?, demand: Int, farLayers: [Bool], holderBounds: ClosedRange<Int>,
        settings: PlacementSettings
    ) {
        let none = Array(repeating: 0, count: model.layerCount)
        intended = Array(repeating: Holders(), count: model.layerCount)
        (staying, strength, target, without, with) = (none, none, none, none, none)
        var load = none
        if let ready { for layer in ready.range { load[layer] += demand } }
        for neighbor in neighbors where neighbor.presence == .idle {
            let plan = neighbor.plan(for: model)
            let time =
                neighbor.layerMicroseconds > 0
                ? neighbor.layerMicroseconds : settings.unknownLayerMicroseconds
            for layer in plan.intended?.range ?? 0..<0 {
                intended[layer].add(neighbor.domain)
                strength[layer] += 1_000_000_000 / time
            }
            for layer in plan.staying?.range ?? 0..<0 { staying[layer] += 1 }
            for layer in plan.ready?.range ?? 0..<0 { load[layer] += plan.demand }
        }
        // A distant holder is known only second-hand. It counts only for layers that no neighbor
        // has, and never as staying.
        for layer in farLayers.indices where farLayers[layer] && intended[layer].count == 0 {
            intended[layer].add(FailureDomain(owner: 0, prefix: 0, region: 0))
        }
        for layer in none.indices {
            let perHolder = settings.demandPerHolder
            let wanted = (load[layer] + perHolder - 1) / perHolder
            target[layer] = max(holderBounds.lowerBound, min(holderBounds.upperBound, wanted))
            without[layer] = intended[layer].worth(target: target[layer])
            var joined = intended[layer]
            joined.add(domain)
            with[layer] = joined.worth(target: target[layer])
        }
    }

    func worth(of layer: Int, with window: LayerRange?) -> Int {
        window?.contains(layer) ?? false ? with[layer] : without[layer]
    }

    func histogram(with window: LayerRange?) -> CoverageHistogram {
        var histogram = CoverageHistogram()
        for layer in without.indices { histogram.add(worth(of: layer, with: window)) }
        return histogram
    }

    /// Whether some layer of the model is outside `layers` and has no other node that holds it and
    /// plans to keep it.
    func lacksHolder(beside layers: LayerRange?) -> Bool {
        staying.indices.contains { staying[$0] == 0 && !(layers?.contains($0) ?? false) }
    }

    /// How much a model needs more holders: its layers' mean shortfall from their target redundancy
    /// scores, in sixteenths of a point. Failure domains are ignored.
    func need(with window: LayerRange?) -> Int {
        let missing = intended.indices.reduce(0) { sum, layer in
            let count = intended[layer].count + (window?.contains(layer) ?? false ? 1 : 0)
            guard count < target[layer] else { return sum }
            let reached = count < 2 ? 16 * count : 18 + count
            return sum + 18 + target[layer] - reached
        }
        return missing * 16 / intended.count
    }

    /// The throughput of a model's slowest layer, summed over its holders, if this node holds the
    /// layers in `window`.
    func bottleneck(with window: LayerRange?, strength own: Int) -> Int {
        strength.indices.reduce(Int.max) { least, layer in
            min(least, strength[layer] + (window?.contains(layer) ?? false ? own : 0))
        }
    }
}

/// The layers of a model that one neighbor holds and plans to hold.
struct NeighborPlan {
    var ready: LayerRange?
    /// The layers that a neighbor will hold once its announced move is carried out, or its current
    /// layers if it plans none.
    var intended: LayerRange?
    /// The layers that the neighbor holds now and will keep.
    var staying: LayerRange?
    var demand: Int
}

extension Neighbor {
    func plan(for model: WantedModel) -> NeighborPlan {
        let (ready, demand) = holding(of: model)
        guard let next = window(of: model, in: pending) else {
            return NeighborPlan(ready: ready, intended: ready, staying: ready, demand: demand)
        }
        let staying = ready.map { ready in
            let lower = max(ready.lower, next.lower)
            return LayerRange(lower, max(lower, min(ready.upper, next.upper)))
        }
        return NeighborPlan(
            ready: ready, intended: next.isEmpty ? nil : next, staying: staying, demand: demand)
    }

    /// The layers of a model that a neighbor has loaded, and their load in tenths of a concurrent
    /// request.
    private func holding(of model: WantedModel) -> (LayerRange?, Int) {
        for (index, holding) in holdings.enumerated() where holding.model == model.model {
            guard fits(holding, model), !holding.layers.isEmpty else { return (nil, 0) }
            return (holding.layers, index < demands.count ? demands[index] : 0)
        }
        return (nil, 0)
    }

    /// The range of a model's layers in a neighbor's announced list of ranges; nil if there is
    /// none, or it does not match the model's layer count.
    private func window(of model: WantedModel, in list: [Holding]) -> LayerRange? {
        guard let holding = list.first(where: { $0.model == model.model }), fits(holding, model)
        else { return nil }
        return holding.layers
    }

    private func fits(_ holding: Holding, _ model: WantedModel) -> Bool {
        holding.layerCount == model.layerCount && holding.layers.upper <= model.layerCount
    }
}

/// The number of a model's layers with each redundancy score, used to compare layer placements.
/// Histograms are in leximin order: the better one has fewer layers with score 0, then fewer with
/// the next score, and so on.
struct CoverageHistogram: Comparable {
    private var counts = Array(repeating: 0, count: 32)

    /// The number of a model's layers with this redundancy score. Index 31 includes all higher
    /// scores.
    subscript(worth: Int) -> Int { counts[worth] }

    mutating func add(_ worth: Int) { counts[min(31, worth)] += 1 }

    /// Whether the left layer placement covers a model worse: it has more layers at the lowest
    /// redundancy score where the two histograms differ.
    static func < (left: CoverageHistogram, right: CoverageHistogram) -> Bool {
        for index in left.counts.indices where left.counts[index] != right.counts[index] {
            return left.counts[index] > right.counts[index]
        }
        return false
    }
}

/// A summary of one layer's holders: their number and the diversity of their failure domains.
struct Holders: Sendable {
    private(set) var count = 0
    private var first = FailureDomain(owner: 0, prefix: 0, region: 0)
    private var isOfSeveralOwners = false
    private var isOfSeveralPrefixes = false
    private var isOfSeveralRegions = false

    mutating func add(_ domain: FailureDomain) {
        count += 1
        guard count > 1 else {
            first = domain
            return
        }
        if domain.owner != first.owner { isOfSeveralOwners = true }
        if domain.prefix != first.prefix { isOfSeveralPrefixes = true }
        if first.region == 0 {
            first.region = domain.region
        } else if domain.region != 0, domain.region != first.region {
            isOfSeveralRegions = true
        }
    }

    /// The layer's redundancy score: 0 without a holder, 16 with one, and 20 with two. Add one if
    /// two holders differ in both owner and address prefix, another if there is also a second
    /// region, and one for each holder from the third up to `target`. With a target of one, further
    /// holders add nothing.
    ///
    /// Several owners and several prefixes imply that some two holders differ in both, because
    /// pairs that all overlap share an element.
    func worth(target: Int) -> Int {
        guard count > 0 else { return 0 }
        guard count > 1, target > 1 else { return 16 }
        var worth = 20
        if isOfSeveralOwners, isOfSeveralPrefixes {
            worth += 1
            if isOfSeveralRegions { worth += 1 }
        }
        return worth + max(0, min(count, target) - 2)
    }
}
