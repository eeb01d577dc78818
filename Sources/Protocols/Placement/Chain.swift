public import Primitives
public import Wire

/// A node that could serve as a stage, with its layers, speed and load.
public struct ChainCandidate: Sendable {
    public var id: NodeID
    public var holding: Holding
    /// A node's time to run one layer for one token, in microseconds; 0 if it has not been
    /// measured.
    public var layerMicroseconds: Int
    public var activeRequestCount: Int
    /// An additional cost of choosing this node as a stage, beyond its network and compute time, in
    /// microseconds amortized per step.
    public var extraMicroseconds = 0

    public init(
        id: NodeID, holding: Holding, layerMicroseconds: Int, activeRequestCount: Int
    ) {
        self.id = id
        self.holding = holding
        self.layerMicroseconds = layerMicroseconds
        self.activeRequestCount = activeRequestCount
    }
}

/// A node and the layers that it runs for one request: a subrange of those that it holds.
public struct ChainStage: Hashable, Sendable {
    public var id: NodeID
    public var layers: LayerRange

    public init(id: NodeID, layers: LayerRange) {
        self.id = id
        self.layers = layers
    }
}

/// A request's pipeline: the stages that together run every layer of a model once, in order.
public struct Chain: Hashable, Sendable {
    public var stages: [ChainStage]

    public init(stages: [ChainStage]) { self.stages = stages }
}

/// The result of searching for a request's fastest chain: a chain, or the layers that no chain
/// covers.
public enum ChainChoice: Hashable, Sendable {
    /// The fastest chain found for a request, with its estimated time per step (forward pass).
    case chain(Chain, estimatedMicroseconds: Int)
    /// No chain was found. Lists the layers that no usable node holds or, if every layer has a
    /// holder, those that no chain within the stage limit reaches.
    case missing([LayerRange])
}

/// The stage limit and cost assumptions of the search for a request's fastest chain.
public struct ChainSettings: Sendable {
    /// How many times its measured time counts for a node with slow prompts, beside nodes without.
    /// The measurement is of one token, but attention over a long context is this much worse still.
    public static let slowPromptFactor = 16
    /// With more candidates than the first number, only the second number per layer are combined.
    static let exhaustiveCount = 24
    static let shortlistCount = 5

    public var stageLimit = Limits.chainStageCount
    /// The fixed time that each stage adds to a step, in microseconds: serialization, encryption
    /// and a wake-up.
    public var stageMicroseconds = 200
    /// The time per layer and token, in microseconds, assumed for a node whose speed has not been
    /// measured.
    public var unknownLayerMicroseconds = 1_000

    public init() {}
}

/// The nodes before and after the part of a chain that is being chosen; nil means the request's
/// entry.
public struct ChainEnds: Hashable, Sendable {
    public var from: NodeID?
    public var to: NodeID?

    public init(from: NodeID? = nil, to: NodeID? = nil) {
        self.from = from
        self.to = to
    }
}

/// Finds the chain with the lowest estimated time per step. The estimate adds half a round trip and
/// the transfer time for each hop (from the entry, between stages and back), each stage's overhead,
/// and each layer's time multiplied by the node's active requests including this one.
///
/// A node appears at most once, and none is added only to shorten a route. Ties go to the chain
/// with fewer stages, then to lower IDs.
///
/// - Parameters:
///   - layers: The part of the model to cover; nil for all layers.
///   - ends: The stages on either side of that part.
///   - roundTripMicroseconds: The round trip between two nodes, where nil is the entry.
///   - transferMicroseconds: The time to send one step from the first node to the second.
///   - positionCount: The number of tokens per step, which scales the compute time.
public func chooseChain(
    layerCount: Int, candidates: [ChainCandidate], layers: LayerRange? = nil,
    ends: ChainEnds = ChainEnds(), roundTripMicroseconds: (NodeID?, NodeID?) -> Int,
    transferMicroseconds: (NodeID?, NodeID?) -> Int = { _, _ in 0 }, positionCount: Int = 1,
    excluded: [NodeID] = [], settings: ChainSettings = ChainSettings()
) -> ChainChoice {
    let part = layers ?? LayerRange(0, layerCount)
    var usable = candidates.filter {
        !$0.holding.layers.isEmpty && $0.holding.layerCount == layerCount
            && $0.holding.layers.upper <= layerCount && !excluded.contains($0.id)
    }
    // The search counts layers from the beginning of the part.
    usable = usable.compactMap { candidate in
        let held = candidate.holding.layers
        let (lower, upper) = (max(held.lower, part.lower), min(held.upper, part.upper))
        guard lower < upper else { return nil }
        var candidate = candidate
        candidate.holding.layers = LayerRange(lower - part.lower, upper - part.lower)
        return candidate
    }
    usable.sort { ($0.id, $0.holding.layers) < ($1.id, $1.holding.layers) }
    let gaps = missingLayers(part.count, usable)
    guard gaps.isEmpty, part.count > 0 else { return .missing(gaps.map { $0.moved(by: part) }) }
    func hop(_ from: NodeID?, _ to: NodeID?) -> Int {
        max(0, roundTripMicroseconds(from, to)) / 2 + transferMicroseconds(from, to)
    }
    func search(_ candidates: [ChainCandidate]) -> ChainChoice {
        ChainSearch(
            layerCount: part.count, candidates: candidates, ends: ends,
            positionCount: positionCount, settings: settings, hopMicroseconds: hop
        ).choose()
    }
    let best = shortlist(usable, layerCount: part.count) { candidate in
        let visit =
            Double(hop(ends.from, candidate.id)) + Double(hop(candidate.id, ends.to))
            + Double(candidate.extraMicroseconds)
        return Double(ChainSearch.layerCost(of: candidate, positionCount, settings))
            + visit / Double(candidate.holding.layers.count)
    }
    var choice = search(best)
    if case .missing = choice, best.count < usable.count { choice = search(usable) }
    switch choice {
    case .missing(let gaps): return .missing(gaps.map { $0.moved(by: part) })
    case .chain(let chain, let cost):
        let stages = chain.stages.map {
            ChainStage(id: $0.id, layers: $0.layers.moved(by: part))
        }
        return .chain(Chain(stages: stages), estimatedMicroseconds: cost)
    }
}

/// Of many candidates, keeps each layer's few cheapest, because the search's time grows with the
/// square of their number.
private func shortlist(
    _ candidates: [ChainCandidate], layerCount: Int, costPerLayer: (ChainCandidate) -> Double
) -> [ChainCandidate] {
    guard candidates.count > ChainSettings.exhaustiveCount else { return candidates }
    let costs = candidates.map(costPerLayer)
    var counts = Array(repeating: 0, count: layerCount)
    let kept = candidates.indices.sorted { (costs[$0], $0) < (costs[$1], $1) }.filter { index in
        let layers = candidates[index].holding.layers.range
        guard counts[layers].contains(where: { $0 < ChainSettings.shortlistCount }) else {
            return false
        }
        for layer in layers { counts[layer] += 1 }
        return true
    }
    return kept.sorted().map { candidates[$0] }
}

extension LayerRange {
    /// Converts a layer range that counts from the start of `part` into the model's absolute layer
    /// numbers.
    fileprivate func moved(by part: LayerRange) -> LayerRange {
        LayerRange(lower + part.lower, upper + part.lower)
    }
}

/// The layers that no candidate node for a chain holds, merged into contiguous ranges.
private func missingLayers(_ layerCount: Int, _ candidates: [ChainCandidate]) -> [LayerRange] {
    var isHeld = Array(repeating: false, count: layerCount)
    for candidate in candidates {
        for layer in candidate.holding.layers.range { isHeld[layer] = true }
    }
    var missing: [LayerRange] = []
    for layer in 0..<layerCount where !isHeld[layer] {
        if let last = missing.last, last.upper == layer {
            missing[missing.count - 1].upper = layer + 1
        } else {
            missing.append(LayerRange(layer, layer + 1))
        }
    }
    return missing
}

/// Finds a request's fastest chain by a layer-by-layer shortest-path search over (stage count,
/// node). Every edge advances one layer.
struct ChainSearch {
    let layerCount: Int
    let candidates: [ChainCandidate]
    let settings: ChainSettings
    /// The matrix of one-way network times, in microseconds, between the candidate nodes for a
    /// chain. The last two rows and columns are the nodes before and after the chain.
    private let hops: [[Int]]
    /// Each candidate node's estimated time to run one layer for one step, in microseconds, given
    /// its load.
    private let layerCosts: [Int]

    private static let infinite = Int.max / 4
    /// A cap on the layer and network times that the chain search accepts from nodes, so that their
    /// sum over all layers cannot overflow.
    private static let layerCostMaximum = infinite / (2 * Limits.layerCount)

    /// The cheapest known partial chain that reaches a given layer on a given node, in the
    /// shortest-path search for a chain.
    private struct Reach {
        var cost = ChainSearch.infinite
        var stageCount = 0
        /// The back pointer of the shortest-path search for a chain: the index of the preceding
        /// state among those of the previous layer, or -1 for none.
        var before = -1

        func isBetter(than other: Reach) -> Bool {
            (cost, stageCount) < (other.cost, other.stageCount)
        }
    }

    init(
        layerCount: Int, candidates: [ChainCandidate], ends: ChainEnds, positionCount: Int,
        settings: ChainSettings, hopMicroseconds: (NodeID?, NodeID?) -> Int
    ) {
        self.layerCount = layerCount
        self.candidates = candidates
        self.settings = settings
        let nodes: [NodeID?] = candidates.map(\.id) + [ends.from, ends.to]
        hops = nodes.map { one in
            nodes.map { one == $0 ? 0 : min(hopMicroseconds(one, $0), Self.layerCostMaximum) }
        }
        layerCosts = candidates.map { Self.layerCost(of: $0, positionCount, settings) }
    }

    static func layerCost(
        of candidate: ChainCandidate, _ positionCount: Int, _ settings: ChainSettings
    ) -> Int {
        let known = candidate.layerMicroseconds
        let single = known > 0 ? known : settings.unknownLayerMicroseconds
        return product(single, product(1 + max(0, candidate.activeRequestCount), positionCount))
    }

    private static func product(_ cost: Int, _ factor: Int) -> Int {
        let (product, isTooMuch) = cost.multipliedReportingOverflow(by: max(1, factor))
        return isTooMuch ? layerCostMaximum : min(product, layerCostMaximum)
    }

    private func stageCost(_ candidate: Int) -> Int {
        settings.stageMicroseconds + candidates[candidate].extraMicroseconds
    }

    /// Whether one candidate holds all of another's layers and runs them at least as fast.
    ///
    /// Next to it, the other would only be a detour. A detour can look faster than the direct hop,
    /// because the entry measures its own round trips, with a busy peer's delays, but predicts
    /// those between peers.
    private func supersedes(_ one: Int, _ other: Int) -> Bool {
        layerCosts[one] <= layerCosts[other]
            && candidates[one].holding.layers.contains(candidates[other].holding.layers)
    }

    func choose() -> ChainChoice {
        if let free = cheapest(stageLimit: nil, onlyOnward: false), isFit(free) {
            return .chain(chain(of: free), estimatedMicroseconds: cost(of: free))
        }
        // A node appeared twice, or there are too many stages. Search again with a stage limit, and
        // then also require each stage to reach farther than the previous one.
        let limit = settings.stageLimit
        var choices: [[Int]] = []
        if let path = cheapest(stageLimit: limit, onlyOnward: false) {
            let whole = withoutReturns(path)
            if isFit(whole) { choices.append(whole) }
        }
        if let path = cheapest(stageLimit: limit, onlyOnward: true), isFit(path) {
            choices.append(path)
        }
        let best = choices.min { cost(of: $0) < cost(of: $1) }
        guard let best else { return .missing([LayerRange(farthest(limit), layerCount)]) }
        return .chain(chain(of: best), estimatedMicroseconds: cost(of: best))
    }

    /// Finds the cheapest chain, as the index of the candidate node that runs each layer. Stages
    /// are counted only if there is a limit. With `onlyOnward`, each stage's node must hold later
    /// layers than the previous one's.
    private func cheapest(stageLimit: Int?, onlyOnward: Bool) -> [Int]? {
        let depth = stageLimit ?? 1
        let width = candidates.count
        var layers: [[Reach]] = []
        for layer in 0..<layerCount {
            var row = Array(repeating: Reach(), count: depth * width)
            for next in 0..<width where candidates[next].holding.layers.contains(layer) {
                for stage in 0..<depth {
                    row[stage * width + next] = reach(
                        layer, next, stage, isCounted: stageLimit != nil, onlyOnward: onlyOnward,
                        from: layers.last)
                }
            }
            layers.append(row)
        }
        return path(through: layers)
    }

    private func reach(
        _ layer: Int, _ next: Int, _ stage: Int, isCounted: Bool, onlyOnward: Bool,
        from row: [Reach]?
    ) -> Reach {
        let width = candidates.count
        let entering = stageCost(next) + layerCosts[next]
        guard let row else {
            guard stage == 0 else { return Reach() }
            return Reach(cost: hops[width][next] + entering, stageCount: 1, before: -1)
        }
        var best = Reach()
        let stay = row[stage * width + next]
        if stay.cost < Self.infinite {
            best = Reach(
                cost: stay.cost + layerCosts[next], stageCount: stay.stageCount,
                before: stage * width + next)
        }
        guard !isCounted || stage > 0 else { return best }
        let level = isCounted ? stage - 1 : stage
        for last in 0..<width where last != next {
            let old = row[level * width + last]
            guard old.cost < Self.infinite, candidates[last].id != candidates[next].id else {
                continue
            }
            let (upper, limit) = (
                candidates[next].holding.layers.upper, candidates[last].holding.layers.upper
            )
            if onlyOnward, upper <= limit { continue }
            if supersedes(last, next) || supersedes(next, last) { continue }
            let moved = Reach(
                cost: old.cost + hops[last][next] + entering, stageCount: old.stageCount + 1,
                before: level * width + last)
            if moved.isBetter(than: best) { best = moved }
        }
        return best
    }

    private func path(through layers: [[Reach]]) -> [Int]? {
        let width = candidates.count
        guard let last = layers.last else { return nil }
        var end: (index: Int, reach: Reach)?
        for index in last.indices where last[index].cost < Self.infinite {
            var whole = last[index]
            whole.cost += hops[index % width][width + 1]
            if end.map({ whole.isBetter(than: $0.reach) }) ?? true { end = (index, whole) }
        }
        guard var index = end?.index else { return nil }
        var path = Array(repeating: 0, count: layerCount)
        for layer in stride(from: layerCount - 1, through: 0, by: -1) {
            path[layer] = index % width
            index = layers[layer][index].before
        }
        return path
    }

    /// Rewrites a chain that visits a node twice by giving that node the layers in between, if it
    /// holds them.
    private func withoutReturns(_ path: [Int]) -> [Int] {
        var path = path
        for layer in path.indices {
            guard
                let last = path.lastIndex(where: { candidates[$0].id == candidates[path[layer]].id }
                )
            else { continue }
            let isHolder = (layer...last).allSatisfy {
                candidates[path[layer]].holding.layers.contains($0)
            }
            if isHolder { for between in layer...last { path[between] = path[layer] } }
        }
        return path
    }

    private func isFit(_ path: [Int]) -> Bool {
        let stages = chain(of: path).stages
        let ids = stages.map(\.id).sorted()
        return stages.count <= settings.stageLimit
            && zip(ids, ids.dropFirst()).allSatisfy { $0 != $1 }
    }

    private func cost(of path: [Int]) -> Int {
        let width = candidates.count
        var cost = hops[path.last ?? width][width + 1]
        var last = width
        for candidate in path {
            if candidate != last { cost += hops[last][candidate] + stageCost(candidate) }
            cost += layerCosts[candidate]
            last = candidate
        }
        return cost
    }

    private func chain(of path: [Int]) -> Chain {
        var stages: [ChainStage] = []
        var last = -1
        for (layer, candidate) in path.enumerated() {
            if candidate == last {
                stages[stages.count - 1].layers.upper = layer + 1
            } else {
                let layers = LayerRange(layer, layer + 1)
                stages.append(ChainStage(id: candidates[candidate].id, layers: layers))
            }
            last = candidate
        }
        return Chain(stages: stages)
    }

    /// How far into a model, in layers, a chain of at most `stageLimit` stages can get with the
    /// candidate nodes.
    private func farthest(_ stageLimit: Int) -> Int {
        var place = 0
        for _ in 0..<stageLimit {
            let uppers = candidates.filter { $0.holding.layers.contains(place) }
                .map(\.holding.layers.upper)
            place = max(place, uppers.max() ?? place)
        }
        return min(place, layerCount - 1)
    }
}
