public import Primitives
internal import Wire

/// The replication of a model's layers, which shows whether any are at risk of being lost.
public struct ModelRisk: Sendable {
    public var model: Digest
    public var layerCount: Int
    /// For each block of a model's layers, the number of reachable holders of its rarest layer,
    /// capped at `CensusSettings.holderGoal`. Nil if the search ran out of time or traffic.
    public var leastHolderCounts: [Int?]
    /// The number of holders of a model's layers that responded to a swarm-wide health check.
    public var holderCount: Int
}

/// Finds the layers that have few holders in a swarm. A sample of nodes can't show that, because
/// layers missing from it may be held elsewhere. Each block of layers that seems scarce is
/// therefore looked up in the DHT, and the holders listed there are contacted.
struct HolderSearch: Sendable {
    private enum Progress: Sendable {
        case waiting, searched, found, done
        /// The holders of a block of layers were not searched for, because the time or traffic
        /// budget ran out.
        case skipped
    }

    private struct Model: Sendable {
        var layerCount: Int
        /// The layers of a model that each node holds, for the nodes that have responded.
        var holders = OrderedTable<NodeID, LayerRange>()
        /// The layers of each holder that the DHT named but that has not been contacted yet.
        /// `asked` has the holders that are being contacted.
        var named = OrderedTable<NodeID, LayerRange>()
        var asked = OrderedTable<NodeID, LayerRange>()
    }

    private var models = OrderedTable<Digest, Model>()
    private var blocks: [(block: LayerBlock, progress: Progress)] = []
    /// Nodes whose own gossiped state is known, which supersedes their provider records in the DHT.
    private var heard: Set<NodeID> = []
    private let goal: Int
    /// The number of concurrent DHT lookups for the holders of layers.
    private let searchCount = 4

    /// Creates a search for scarce layers that has no models to examine.
    init() { goal = 0 }

    /// Starts a search for scarce layers in the most widespread models of a swarm.
    ///
    /// - Parameter states: The states of the sampled nodes that responded.
    init(_ states: [NodeState], settings: CensusSettings) {
        goal = settings.holderGoal
        heard = Set(states.map(\.id))
        var claims = OrderedTable<Digest, OrderedTable<Int, Int>>()
        for holding in states.flatMap(\.holdings) where holding.layerCount > 0 {
            var counts = claims[holding.model] ?? OrderedTable()
            counts[holding.layerCount] = (counts[holding.layerCount] ?? 0) + 1
            claims[holding.model] = counts
        }
        // Take the most widespread models, each with the layer count that most nodes claim.
        let ranked = claims.keys.sorted { one, other in
            let counts = [one, other].map { claims[$0]?.values.reduce(0, +) ?? 0 }
            return counts[0] != counts[1] ? counts[0] > counts[1] : one < other
        }
        for model in ranked.prefix(settings.modelCount) {
            let counts = claims[model] ?? OrderedTable()
            let most = counts.values.max() ?? 0
            let layerCount = counts.keys.first { counts[$0] == most } ?? 0
            var known = Model(layerCount: layerCount)
            for state in states {
                guard let layers = state.holding(of: model)?.layers, !layers.isEmpty else {
                    continue
                }
                known.holders[state.id] = layers
            }
            models[model] = known
            let blockCount = (layerCount + Topic.layersPerBlock - 1) / Topic.layersPerBlock
            for number in 0..<blockCount {
                blocks.append((LayerBlock(model: model, number: number), .waiting))
            }
        }
    }

    var isDone: Bool {
        blocks.allSatisfy { block in
            switch block.progress {
            case .done, .skipped: true
            case .waiting, .searched, .found: false
            }
        }
    }

    var searchedBlocks: [LayerBlock] {
        blocks.filter { $0.progress == .searched }.map(\.block)
    }

    /// Records the holders that a DHT lookup found for a block of layers.
    mutating func find(_ holdings: [(holder: NodeID, holding: Holding)], of block: LayerBlock) {
        for (holder, holding) in holdings where holding.model == block.model {
            guard !holding.layers.isEmpty, !heard.contains(holder) else { continue }
            models.update(block.model) { model in
                let isKnown = model.holders.contains(holder) || model.asked.contains(holder)
                if !isKnown { model.named[holder] = holding.layers }
            }
        }
        for index in blocks.indices where blocks[index].block == block {
            blocks[index].progress = .found
        }
    }

    /// Records whether a holder that the DHT named responded when it was contacted.
    mutating func end(_ id: NodeID, isReached: Bool) {
        for index in models.keys.indices {
            models.update(at: index) { model in
                let layers = model.asked.remove(id)
                if isReached, let layers { model.holders[id] = layers }
            }
        }
    }

    /// Returns the DHT lookups and handshakes that the search for scarce layers should start now.
    mutating func next(maySearch: Bool, mayMeet: Bool) -> [SurveyQuery] {
        var questions: [SurveyQuery] = []
        for index in blocks.indices {
            let block = blocks[index].block
            switch blocks[index].progress {
            case .done, .skipped, .searched: continue
            case .waiting:
                if leastHolderCount(of: block) >= goal {
                    blocks[index].progress = .done
                } else if !maySearch {
                    blocks[index].progress = .skipped
                } else if searchedBlocks.count < searchCount {
                    blocks[index].progress = .searched
                    questions.append(.holders(block))
                }
            case .found:
                let holders = mayMeet ? holdersToMeet(for: block) : []
                for holder in holders {
                    models.update(block.model) { $0.asked[holder] = $0.named.remove(holder) }
                }
                questions += holders.map { .connect($0) }
                if !isAwaited(block) { blocks[index].progress = .done }
            }
        }
        return questions
    }

    /// Chooses which of the holders named by the DHT to contact: just enough to confirm the wanted
    /// number of holders for every layer of a block.
    private func holdersToMeet(for block: LayerBlock) -> [NodeID] {
        guard let model = models[block.model] else { return [] }
        var chosen: [NodeID] = []
        for layer in layers(of: block) {
            let known = (model.holders.values + model.asked.values).count { $0.contains(layer) }
            var count = known + chosen.count { model.named[$0]?.contains(layer) ?? false }
            for (holder, layers) in zip(model.named.keys, model.named.values)
            where count < goal && layers.contains(layer) && !chosen.contains(holder) {
                chosen.append(holder)
                count += 1
            }
        }
        return chosen
    }

    private func isAwaited(_ block: LayerBlock) -> Bool {
        let asked = models[block.model]?.asked.values ?? []
        return layers(of: block).contains { layer in asked.contains { $0.contains(layer) } }
    }

    private func layers(of block: LayerBlock) -> Range<Int> {
        let first = block.number * Topic.layersPerBlock
        return first..<min(first + Topic.layersPerBlock, models[block.model]?.layerCount ?? first)
    }

    /// The number of confirmed holders of the rarest layer in a block of layers, capped at the
    /// number at which the search stops.
    private func leastHolderCount(of block: LayerBlock) -> Int {
        let holders = models[block.model]?.holders.values ?? []
        let counts = layers(of: block).map { layer in holders.count { $0.contains(layer) } }
        return min(counts.min() ?? 0, goal)
    }

    /// How well the layers of each examined model are replicated, starting with the most widespread
    /// model.
    var risks: [ModelRisk] {
        var risks: [ModelRisk] = []
        for (block, progress) in blocks {
            if risks.last?.model != block.model, let model = models[block.model] {
                risks.append(
                    ModelRisk(
                        model: block.model, layerCount: model.layerCount, leastHolderCounts: [],
                        holderCount: model.holders.count))
            }
            let isKnown = progress == .done || progress == .found
            risks[risks.count - 1].leastHolderCounts.append(
                isKnown ? leastHolderCount(of: block) : nil)
        }
        return risks
    }
}
