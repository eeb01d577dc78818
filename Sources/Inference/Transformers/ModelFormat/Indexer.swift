import Checkpoints
import Primitives
public import Tensors

extension ModelShape.Attention {
    /// The parameters of sparse attention (DeepSeek-AI 2025). A few small heads, the indexer, score
    /// all earlier positions, and a token attends only to the best.
    public struct Indexer: Hashable, Sendable {
        public var headCount: Int
        public var headSize: Int
        /// The number of positions that a token selects, a multiple of `groupSize`.
        public var budget: Int
        /// The number of consecutive positions that share a key and are selected together. A token
        /// also attends to its own group while that is incomplete.
        public var groupSize = 1
        public var style = RotaryStyle.halves
        /// Whether each layer has no indexer and reuses the selection of the layer before it. Empty
        /// if none does (GLM-5.2).
        public var reusingLayers: [Bool] = []
        public var keys = Keys.mean
        /// With separate keys, whether each layer has no indexer and attends to all positions.
        public var fullLayers: [Bool] = []

        /// How the keys of a group's positions become the group's key.
        public enum Keys: Hashable, Sendable {
            case mean
            /// Pooled by gates, after the norm and without RoPE (GLM-5.3-Flash).
            case gated
            /// Pooled by gates together with the group before, as compressed attention's entries.
            case overlapping
            /// Not pooled: a group scores as its best position. Each head selects for one KV head,
            /// and a token always attends to its own group (MiniMax M3).
            case separate
        }

        public init(headCount: Int, headSize: Int, budget: Int) {
            self.headCount = headCount
            self.headSize = headSize
            self.budget = budget
        }

        var querySize: Int { headCount * headSize }

        var pooling: GroupPooling? {
            guard keys == .gated || keys == .overlapping else { return nil }
            return GroupPooling(
                groupSize: groupSize, size: headSize, overlaps: keys == .overlapping)
        }

        /// The number of values that a token contributes to its group's key.
        var keyInputSize: Int { pooling.map { 2 * $0.valueCount } ?? headSize }

        /// The number of values that carry a token's selection from layer to layer.
        var carriedSize: Int { reusingLayers.isEmpty ? 0 : budget }

        func isReused(byLayer layer: Int) -> Bool {
            layer < reusingLayers.count && reusingLayers[layer]
        }
    }
}

extension ModelShape {
    /// Returns the indexer of a layer that selects positions itself, and nil for any other layer.
    func indexer(ofLayer layer: Int) -> Attention.Indexer? {
        guard let indexer = attention.indexer, !indexer.isReused(byLayer: layer),
            recurrence?.layers[layer] != true, !attendsFully(layer: layer),
            attention.compressed.map({ $0.groupSizes[layer] == indexer.groupSize }) ?? true
        else { return nil }
        return indexer
    }

    /// Whether a layer keeps ordinary attention in a model whose other layers select positions.
    func attendsFully(layer: Int) -> Bool {
        attention.indexer.map { !$0.fullLayers.isEmpty && $0.fullLayers[layer] } ?? false
    }

    /// Whether a token's keys and values are gathered from the cache before it attends to them.
    var gathersPositions: Bool { attention.indexer != nil || attention.compressed != nil }

    /// The size of the compressed query, from which an indexer's queries then derive.
    var queryRank: Int? { attention.latent?.queryRank ?? attention.compressed?.queryRank }

    func validateIndexer() throws(ModelError) {
        guard let indexer = attention.indexer else { return }
        try require(indexer.headCount, in: 1...Limits.indexerHeadCount, "indexer head count")
        try require(
            indexer.headSize, in: 1...PositionSelection.keySizeMaximum / 2, "indexer head size")
        try require(indexer.budget, in: 1...Limits.indexerBudget, "indexer budget")
        try require(indexer.groupSize, in: 1...indexer.budget, "indexer group size")
        try require(
            indexer.budget % indexer.groupSize == 0 && rotatedSize <= indexer.headSize, "indexer")
        try require(
            pooling == nil && attention.window == nil && attention.unrotatedLayers.isEmpty
                && attention.hasSinks == (attention.compressed != nil)
                && attention.borrowingLayerCount == 0
                && attention.latent?.queryRank != 0 && images.attention == .causal,
            "sparse attention options")
        try require(
            (indexer.keys == .overlapping) == (attention.compressed != nil)
                && (indexer.keys != .gated || attention.latent != nil && rotatedSize == 0)
                && (indexer.keys == .mean
                    || (2...Limits.recentRowCount).contains(indexer.groupSize)),
            "indexer keys")
        try require(
            indexer.keys == .separate
                ? indexer.fullLayers.count == layerCount && indexer.fullLayers.contains(false)
                    && indexer.headCount == attention.keyValueHeadCount && rotatedSize > 0
                    && attention.latent == nil && recurrence == nil
                : indexer.fullLayers.isEmpty, "selection by head")
        let reusing = indexer.reusingLayers
        try require(
            reusing.isEmpty
                || reusing.count == layerCount && !reusing[0] && reusing.contains(true)
                    && indexer.groupSize == 1 && recurrence == nil,
            "layers that reuse a selection")
    }
}

extension ShapeReader {
    /// Reads the indexer of sparse attention. Within its budget, sparse attention equals full
    /// attention. A latent model can therefore do without one, at the price of a context that ends
    /// there: if its files lack the weights, or if older nodes must be able to run it.
    mutating func readIndexer() throws(CheckpointError) {
        let key = "attention.indexer."
        guard metadata.has(key + "top_k") else { return }
        if let own = shape.attention.compressed {
            shape.attention.indexer = try readIndexer(of: own)
            return
        }
        if shape.architecture == .minimaxM3 { return try readIndexerByHead(key) }
        let budget = try metadata.size(key + "top_k", most: 1 << 31)
        let isOptional = shape.attention.latent != nil && !metadata.has(key + "kpool")
        let isWanted =
            checkpoint.includesIndexer && checkpoint.storagePolicy != .compatible
            && shape.pooling == nil
        if isOptional,
            !isWanted || budget >= contextLength || !firstLayerHas("indexer.attn_q_b.weight")
        {
            shape.contextLength = min(contextLength, budget)
            return
        }
        var indexer = ModelShape.Attention.Indexer(
            headCount: try metadata.size(key + "head_count"),
            headSize: try metadata.size(key + "key_length"), budget: budget)
        indexer.groupSize =
            try metadata.integers("attention.compress_ratios")?.first { $0 > 0 }
            ?? traits.indexerGroupSize
        indexer.style = traits.indexerRotatesNeighbours ? .neighbouringPairs : .halves
        if metadata.has(key + "kpool") {
            (indexer.groupSize, indexer.keys) = (try metadata.size(key + "kpool"), .gated)
            guard try metadata.bool(key + "kpool_select_tail") != false else {
                throw metadata.wrong(key + "kpool_select_tail", "true", "false")
            }
        }
        if isOptional {
            indexer.reusingLayers = try readReusingLayers(key + "types")
        } else if let selecting = try metadata.flags(key + "types"),
            zip(selecting, shape.recurrence?.layers ?? []).contains(where: { !$0 && !$1 })
        {
            throw metadata.wrong(key + "types", "an indexer in each attention layer", "shared ones")
        }
        shape.attention.indexer = indexer
    }

    /// Reads an indexer with separate keys, whose `top_k` counts groups, including a token's own.
    private mutating func readIndexerByHead(_ key: String) throws(CheckpointError) {
        _ = try metadata.size(key + "local_blocks", most: 1)
        let size = try metadata.size(key + "block_size")
        var indexer = ModelShape.Attention.Indexer(
            headCount: try metadata.size(key + "head_count"),
            headSize: try metadata.size(key + "key_length"),
            budget: try (metadata.size(key + "top_k") - 1) * size)
        (indexer.groupSize, indexer.keys) = (size, .separate)
        indexer.fullLayers = (0..<shape.layerCount).map { !has("blk.\($0).indexer.q_proj.weight") }
        if let selecting = try metadata.flags(key + "types") {
            indexer.fullLayers = selecting.prefix(shape.layerCount).map { !$0 }
        }
        if indexer.fullLayers.contains(false) { shape.attention.indexer = indexer }
    }

    private func readReusingLayers(_ key: String) throws(CheckpointError) -> [Bool] {
        let layers = 0..<max(0, shape.layerCount)
        var reusing = layers.map { !has("blk.\($0).indexer.attn_q_b.weight") }
        if let selecting = try metadata.flags(key) {
            guard selecting.count >= layers.count else {
                throw metadata.wrong(key, "\(layers.count) values", "\(selecting.count)")
            }
            reusing = layers.map { !selecting[$0] }
        } else if let pattern = traits.unstatedReuse, checkpoint.format == .gguf,
            contextLength >= pattern.contextLength
        {
            reusing = layers.map {
                $0 > pattern.first && ($0 - pattern.first) % pattern.period != 0
            }
        }
        return reusing.contains(true) ? reusing : []
    }
}

extension PieceLayout {
    /// Adds a layer's indexer, if it has one. If the layer has a compressed query, the queries
    /// derive from that and each head has a weight. Otherwise the queries are normalized.
    mutating func addIndexer(_ layer: Int, _ shape: ModelShape) {
        guard let indexer = shape.indexer(ofLayer: layer) else { return }
        let (rank, hidden, pooling) = (shape.queryRank, shape.hiddenSize, indexer.pooling)
        addVector(.indexerKeyNorm, indexer.headSize)
        if rank == nil { addVector(.indexerQueryNorm, indexer.headSize) }
        if shape.attention.latent != nil { addVector(.indexerKeyNormBias, indexer.headSize) }
        if let pooling { addVector(.indexerBias, pooling.groupSize * pooling.valueCount) }
        addPanels(.indexerQuery, rows: indexer.querySize, columns: rank ?? hidden)
        addPanels(.indexerKey, rows: pooling?.valueCount ?? indexer.headSize, columns: hidden)
        if let pooling { addPanels(.indexerGate, rows: pooling.valueCount, columns: hidden) }
        if rank != nil { addPanels(.indexerWeights, rows: indexer.headCount, columns: hidden) }
    }
}

extension TensorSources {
    /// Returns the name of an indexer's tensor, or nil for any other role.
    func indexerName(of role: PieceLayout.Role) -> String? {
        let (isLatent, isCompressed) = (shape.queryRank != nil, shape.attention.compressed != nil)
        return switch role {
        case .indexerKeyNorm where isCompressed: "indexer_compressor_norm.weight"
        case .indexerKey where isCompressed: "indexer_compressor_kv.weight"
        case .indexerGate: "indexer_compressor_gate.weight"
        case .indexerKeyNorm: "indexer.k_norm.weight"
        case .indexerKeyNormBias: "indexer.k_norm.bias"
        case .indexerQueryNorm: "indexer.q_norm.weight"
        case .indexerQuery: isLatent ? "indexer.attn_q_b.weight" : "indexer.q_proj.weight"
        case .indexerKey: isLatent ? "indexer.attn_k.weight" : "indexer.k_proj.weight"
        case .indexerWeights: "indexer.proj.weight"
        default: nil
        }
    }
}

/// The weights of a layer's indexer.
struct IndexerWeights: Sendable {
    let keyNorm: NormWeights
    let queryNorm: FloatVector?
    let query: PanelMatrix
    /// The projections of the layer's input to the key, to any gates, and to any head weights.
    let input: [PanelMatrix]
    let pooling: PoolingWeights?

    init?(_ view: PieceView, shape: ModelShape) {
        guard shape.attention.indexer != nil,
            let norm = view.norm(.indexerKeyNorm, .indexerKeyNormBias)
        else { return nil }
        keyNorm = norm
        queryNorm = view.optionalVector(.indexerQueryNorm)
        query = view.matrix(.indexerQuery)
        let roles: [PieceLayout.Role] = [.indexerKey, .indexerGate, .indexerWeights]
        input = view.products(roles.filter { view.layout.section($0) != nil })
        pooling = shape.attention.indexer?.pooling.map {
            PoolingWeights(
                sizes: $0, biases: view.vector(.indexerBias), norm: $0.overlaps ? norm.weight : nil)
        }
    }
}
