import Checkpoints
import Primitives
import Tensors

extension ModelShape.Attention {
    /// The parameters of compressed attention (DeepSeek V4). All heads share one vector per
    /// position, which is both key and value. A token attends to a short window of those, and to
    /// entries that each pool a group of earlier positions.
    public struct Compressed: Hashable, Sendable {
        public var queryRank: Int
        /// The number of recent positions that a token attends to, including its own.
        public var window: Int
        /// The heads' results pass through `outputGroupCount` projections of `outputRank` outputs
        /// each, and then through the output projection.
        public var outputGroupCount: Int
        public var outputRank: Int
        /// Each layer's group size, or 0 if it has only the window. Layers with the indexer's group
        /// size attend to the entries that it selects, and the others to all.
        public var groupSizes: [Int]
        /// How layers share entries and selections, which replaces the indexer (DeepSeek V4.1).
        public var shared: ModelShape.SharedEntries?

        public init(
            queryRank: Int, window: Int, outputGroupCount: Int, outputRank: Int, groupSizes: [Int]
        ) {
            (self.queryRank, self.window, self.groupSizes) = (queryRank, window, groupSizes)
            (self.outputGroupCount, self.outputRank) = (outputGroupCount, outputRank)
        }

        var outputSize: Int { outputGroupCount * outputRank }
    }
}

extension ModelShape {
    /// How a layer with compressed attention pools its entries, or nil if it pools none.
    func entryPooling(ofLayer layer: Int) -> GroupPooling? {
        guard let size = attention.compressed?.groupSizes[layer], size > 0 else { return nil }
        guard sharedEntries == nil || entrySource(ofLayer: layer) == layer && size > 1 else {
            return nil
        }
        return GroupPooling(
            groupSize: size, size: attention.headSize, overlaps: indexer(ofLayer: layer) != nil)
    }

    /// The most entries and window positions that a token among the first `positionCount` attends
    /// to, or 0 without compressed attention.
    public func compressedCount(positionCount: Int, layer: Int) -> Int {
        guard let own = attention.compressed else { return 0 }
        let seenCount = min(positionCount, indexer(ofLayer: layer)?.budget ?? .max)
        let size = own.groupSizes[layer]
        let entryCount = min(size > 0 ? seenCount / size : 0, own.shared?.selectedCount ?? .max)
        return min(own.window, positionCount) + entryCount
    }

    func validateCompressedAttention() throws(ModelError) {
        guard let own = attention.compressed else { return }
        try require(own.queryRank, in: 1...Limits.hiddenSize, "query rank")
        let sizes = 2...Limits.recentRowCount
        try require(own.window, in: sizes, "sliding window")
        try require(own.outputGroupCount, in: 1...attention.headCount, "output group count")
        try require(own.outputRank, in: 1...Limits.layerWidth / own.outputGroupCount, "output rank")
        try require(
            own.groupSizes.count == layerCount
                && own.groupSizes.allSatisfy {
                    $0 == 0 || sizes.contains($0) || $0 == 1 && own.shared != nil
                },
            "compression ratios")
        var plain = Attention(
            headCount: attention.headCount, keyValueHeadCount: 1, headSize: attention.headSize)
        (plain.hasSinks, plain.compressed, plain.indexer) = (true, own, attention.indexer)
        try require(
            attention == plain && attention.headCount % own.outputGroupCount == 0
                && recurrence == nil && !norms.isLayerNorm && pooling == nil
                && images == ImageParts() && rotation.style == .neighbouringPairs
                && rotation.longDivisors.isEmpty, "compressed attention options")
        try validateSharedEntries()
    }
}

extension ShapeReader {
    mutating func readCompressedAttention(_ headCount: Int) throws(CheckpointError) {
        shape.attention = ModelShape.Attention(
            headCount: headCount, keyValueHeadCount: 1,
            headSize: try metadata.size("attention.key_length"))
        shape.attention.hasSinks = true
        let ratios = try metadata.integers("attention.compress_ratios") ?? []
        shape.attention.compressed = .init(
            queryRank: try metadata.size("attention.q_lora_rank"),
            window: try metadata.size("attention.sliding_window"),
            outputGroupCount: try metadata.size("attention.output_group_count"),
            outputRank: try metadata.size("attention.output_lora_rank"),
            groupSizes: Array(ratios.prefix(max(0, shape.layerCount))))
        let shared = try readSharedEntries()
        shape.attention.compressed?.shared = shared
    }

    /// Reads the indexer of compressed attention, whose `top_k` counts entries.
    func readIndexer(of own: ModelShape.Attention.Compressed) throws(CheckpointError)
        -> ModelShape.Attention.Indexer?
    {
        guard own.shared == nil else { return nil }
        let key = "attention.indexer."
        let first = own.groupSizes.indices.first { has("blk.\($0).indexer.attn_q_b.weight") }
        guard let size = first.map({ own.groupSizes[$0] }), (1...1 << 20).contains(size) else {
            return nil
        }
        var indexer = ModelShape.Attention.Indexer(
            headCount: try metadata.size(key + "head_count"),
            headSize: try metadata.size(key + "key_length"),
            budget: try metadata.size(key + "top_k") * size)
        (indexer.groupSize, indexer.style, indexer.keys) = (size, .neighbouringPairs, .overlapping)
        return indexer
    }
}

extension PieceLayout {
    mutating func addVectors(
        of own: ModelShape.Attention.Compressed, _ layer: Int, _ shape: ModelShape
    ) {
        addVector(.queryNorm, own.queryRank)
        addVector(.keyNorm, shape.attention.headSize)
        addVector(.sinks, shape.attention.headCount)
        guard own.shared == nil, let pooling = shape.entryPooling(ofLayer: layer) else { return }
        addVector(.entryBias, pooling.groupSize * pooling.valueCount)
        addVector(.entryNorm, pooling.size)
    }

    mutating func addMatrices(
        of own: ModelShape.Attention.Compressed, _ layer: Int, _ shape: ModelShape
    ) {
        let (attention, hidden) = (shape.attention, shape.hiddenSize)
        addPanels(.queryDown, rows: own.queryRank, columns: hidden)
        addPanels(.key, rows: attention.headSize, columns: hidden)
        if own.shared == nil, let pooling = shape.entryPooling(ofLayer: layer) {
            addPanels(.value, rows: pooling.valueCount, columns: hidden)
            addPanels(.attentionGate, rows: pooling.valueCount, columns: hidden)
        }
        addPanels(.query, rows: attention.querySize, columns: own.queryRank)
        for group in 0..<own.outputGroupCount {
            addPanels(
                .outputDown, rows: own.outputRank,
                columns: attention.querySize / own.outputGroupCount, expert: group)
        }
        addPanels(.output, rows: hidden, columns: own.outputSize)
        addSharedEntries(layer, shape)
    }
}

extension TensorSources {
    func compressedSource(
        of section: PieceLayout.Section, _ own: ModelShape.Attention.Compressed, layer: Int,
        _ prefix: String
    ) -> TensorSource? {
        switch section.role {
        case .indexerKey where own.shared != nil:
            return TensorSource(prefix + "indexer.attn_k.weight", section)
        case .indexerKeyNorm where own.shared != nil:
            return TensorSource(prefix + "indexer.k_norm.weight", section)
        case .outputDown:
            return part(section, of: prefix + "attn_output_a.weight", count: own.outputGroupCount)
        case .entryBias:
            let size = own.groupSizes[layer]
            return TensorSource(
                name: prefix + "attn_compressor_ape.weight",
                shape: [size, section.columnCount / size])
        default:
            let names: [PieceLayout.Role: String] = [
                .queryNorm: "attn_q_a_norm", .keyNorm: "attn_kv_a_norm", .queryDown: "attn_q_a",
                .entryNorm: "attn_compressor_norm", .key: "attn_kv", .value: "attn_compressor_kv",
                .attentionGate: "attn_compressor_gate", .query: "attn_q_b",
                .output: "attn_output_b",
            ]
            return names[section.role].map { TensorSource(prefix + $0 + ".weight", section) }
        }
    }
}

/// The weights of compressed attention, except for the indexer and the output projection.
struct CompressedWeights: Sendable {
    let queryNorm: FloatVector
    let keyNorm: FloatVector
    let sinks: FloatVector
    /// The projections to the compressed query, to the key and, if the layer has entries, to the
    /// values and logits that they pool.
    let input: [PanelMatrix]
    let query: PanelMatrix
    /// The projection of each group of heads' results.
    let outputDown: [PanelMatrix]
    let entries: PoolingWeights?
    let shared: SharedEntryWeights?

    init(_ view: PieceView, _ own: ModelShape.Attention.Compressed, layer: Int, shape: ModelShape) {
        (queryNorm, keyNorm) = (view.vector(.queryNorm), view.vector(.keyNorm))
        sinks = view.vector(.sinks)
        shared = SharedEntryWeights(view, layer: layer, shape: shape)
        entries = (own.shared == nil ? shape.entryPooling(ofLayer: layer) : nil).map {
            PoolingWeights(
                sizes: $0, biases: view.vector(.entryBias), norm: view.vector(.entryNorm))
        }
        input = view.products(
            [.queryDown, .key] + (entries == nil ? [] : [.value, .attentionGate]))
        query = view.matrix(.query)
        outputDown = (0..<own.outputGroupCount).map { view.matrix(.outputDown, expert: $0) }
    }
}

/// The weights that pool groups of positions.
struct PoolingWeights: Sendable {
    let sizes: GroupPooling
    let biases: FloatVector
    /// The norm of a pooled vector, which then also gets RoPE. Nil if it is cached as it is.
    let norm: FloatVector?
}
