public import Primitives
internal import Wire

/// Layers of one model that share a topic, and so are searched together.
struct LayerBlock: Hashable, Sendable {
    var model: Digest
    var number: Int

    var topic: NodeID { Topic.layers(of: model, block: number) }
}

/// How many nodes hold the layers of a model, so that it can be seen what is about to be lost.
public struct ModelRisk: Sendable {
    public var model: Digest
    public var layerCount: Int
    /// For each block of layers the holders that can be reached of its rarest layer, up to
    /// `CensusSettings.holderGoal`; nil where the census had no time or bytes left to search.
    public var leastHolderCounts: [Int?]
    /// Holders that answered.
    public var holderCount: Int
}

/// Finds out which layers have few holders. A sample can't show that: what it lacks may be held
/// elsewhere. So each block of layers that the sample leaves in doubt is searched by its topic, and
/// who is named there is met.
struct HolderSearch: Sendable {
    private enum Progress: Sendable {
        case waiting, searched, found, done
        /// There were no bytes, or there was no time, for it.
        case skipped
    }

    private struct Model: Sendable {
        var layerCount: Int
        /// Layers of the nodes that answered.
        var holders = OrderedTable<NodeID, LayerRange>()
        /// Layers of those that others named, and of those of them that are being met.
        var named = OrderedTable<NodeID, LayerRange>()
        var asked = OrderedTable<NodeID, LayerRange>()
    }

    private var models = OrderedTable<Digest, Model>()
    private var blocks: [(block: LayerBlock, progress: Progress)] = []
    /// Nodes whose own word is known: their ads may be older.
    private var heard: Set<NodeID> = []
    private let goal: Int
    /// Searches at once.
    private let searchCount = 4

    /// With nothing to search.
    init() { goal = 0 }

    /// - Parameter states: of nodes that answered.
    init(_ states: [NodeState], settings: CensusSettings) {
        goal = settings.holderGoal
        heard = Set(states.map(\.id))
        var claims = OrderedTable<Digest, OrderedTable<Int, Int>>()
        for holding in states.flatMap(\.holdings) where holding.layerCount > 0 {
            var counts = claims[holding.model] ?? OrderedTable()
            counts[holding.layerCount] = (counts[holding.layerCount] ?? 0) + 1
            claims[holding.model] = counts
        }
        // Those that most nodes have; how many layers a model has is what most of them say.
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

    /// The search for a block has ended.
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

    /// A node that is being met answers, or does not.
    mutating func end(_ id: NodeID, isReached: Bool) {
        for index in models.keys.indices {
            models.update(at: index) { model in
                let layers = model.asked.remove(id)
                if isReached, let layers { model.holders[id] = layers }
            }
        }
    }

    /// What to ask now.
    mutating func next(maySearch: Bool, mayMeet: Bool) -> [Census.Question] {
        var questions: [Census.Question] = []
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
                questions += holders.map { .meeting($0) }
                if !isAwaited(block) { blocks[index].progress = .done }
            }
        }
        return questions
    }

    /// Of those that were named, as many as may bring every layer of a block to the goal.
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

    /// Of the block's rarest layer, up to the goal.
    private func leastHolderCount(of block: LayerBlock) -> Int {
        let holders = models[block.model]?.holders.values ?? []
        let counts = layers(of: block).map { layer in holders.count { $0.contains(layer) } }
        return min(counts.min() ?? 0, goal)
    }

    /// What is known of every model, the one that most nodes have first.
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
