import Checkpoints
import Primitives
import Tensors

extension ModelShape {
    /// The parameters of compressed attention in which layers share entries (DeepSeek V4.1). A few
    /// layers compute entries, and a few more select among them. The layers after those use the
    /// results, which travel with each token's activations.
    public struct SharedEntries: Hashable, Sendable {
        /// Whether each layer computes entries, and whether it selects some.
        public var sourceLayers: [Bool]
        public var selectingLayers: [Bool]
        /// The number and size of the indexer's heads, and the number of entries that it selects.
        public var headCount: Int
        public var headSize: Int
        public var selectedCount: Int
        public var candidates: Candidates?

        /// One layer also selects `count` blocks of `size` entries, to which later ones keep.
        public struct Candidates: Hashable, Sendable {
            public var layer: Int
            public var count: Int
            public var size: Int

            public init(layer: Int, count: Int, size: Int) {
                (self.layer, self.count, self.size) = (layer, count, size)
            }
        }

        public init(
            sourceLayers: [Bool], selectingLayers: [Bool], headCount: Int, headSize: Int,
            selectedCount: Int, candidates: Candidates?
        ) {
            (self.sourceLayers, self.selectingLayers) = (sourceLayers, selectingLayers)
            (self.headCount, self.headSize) = (headCount, headSize)
            (self.selectedCount, self.candidates) = (selectedCount, candidates)
        }

        init(from reader: inout ByteReader, layerCount: Int) throws(WireError) {
            let sizes = try reader.readSizes(6)
            self.init(
                sourceLayers: try reader.readLayers(layerCount),
                selectingLayers: try reader.readLayers(layerCount), headCount: sizes[0],
                headSize: sizes[1], selectedCount: sizes[2],
                candidates: sizes[4] == 0
                    ? nil : Candidates(layer: sizes[3], count: sizes[4], size: sizes[5]))
        }

        var querySize: Int { headCount * headSize }

        /// The number of values that travel with a token: the entry that it completes, that entry's
        /// key for the indexer, its selection, and its candidates.
        func carriedSize(_ entrySize: Int) -> Int {
            entrySize &+ headSize &+ selectedCount &+ (candidates?.count ?? 0)
        }
    }

    var sharedEntries: SharedEntries? { attention.compressed?.shared }

    /// The layer that computes the shared entries which `layer` attends to, if there are any.
    func entrySource(ofLayer layer: Int) -> Int? {
        guard let own = sharedEntries, attention.compressed?.groupSizes[layer] != 0 else {
            return nil
        }
        return own.sourceLayers[...layer].lastIndex(of: true)
    }

    func validateSharedEntries() throws(ModelError) {
        guard let own = sharedEntries, let sizes = attention.compressed?.groupSizes else { return }
        try require(own.headCount, in: 1...Limits.indexerHeadCount, "indexer head count")
        try require(own.headSize, in: 1...PositionSelection.keySizeMaximum / 2, "indexer head size")
        try require(own.selectedCount, in: 1...Limits.indexerBudget, "indexer budget")
        try require(
            attention.indexer == nil && rotatedSize <= own.headSize && layerInputSize == 0
                && own.sourceLayers.count == layerCount && own.selectingLayers.count == layerCount,
            "options with shared entries")
        for (layer, size) in sizes.enumerated() {
            try require(
                size == 0
                    ? !own.sourceLayers[layer] && !own.selectingLayers[layer]
                    : entrySource(ofLayer: layer).map {
                        sizes[$0] == size && own.selectingLayers[$0]
                    } ?? false, "the source of layer \(layer)'s entries")
        }
        guard let candidates = own.candidates else { return }
        try require(candidates.layer, in: 0...layerCount - 1, "layer that selects candidates")
        try require(candidates.count, in: 2...Limits.indexerBudget, "candidate count")
        try require(candidates.size, in: 1...Limits.recentRowCount, "candidate size")
        try require(
            own.selectingLayers[candidates.layer]
                && (candidates.count - 1) * candidates.size >= own.selectedCount
                && sizes[candidates.layer...].allSatisfy {
                    [0, sizes[candidates.layer]].contains($0)
                },
            "candidates")
    }
}

extension ByteWriter {
    mutating func write(_ own: ModelShape.SharedEntries) {
        write(varints: [own.headCount, own.headSize, own.selectedCount])
        write(varints: own.candidates.map { [$0.layer, $0.count, $0.size] } ?? [0, 0, 0])
        write(layers: own.sourceLayers)
        write(layers: own.selectingLayers)
    }
}

extension ShapeReader {
    func readSharedEntries() throws(CheckpointError) -> ModelShape.SharedEntries? {
        let key = "attention.indexer."
        guard metadata.has("attention.kv_source_layers") else { return nil }
        func layers(_ key: String) throws(CheckpointError) -> [Bool] {
            let (listed, all) = (try metadata.integers(key) ?? [], 0..<shape.layerCount)
            guard listed.allSatisfy(all.contains) else {
                throw metadata.wrong(key, "layers below \(all.count)", "\(listed.prefix(32))")
            }
            return all.map(listed.contains)
        }
        var candidates: ModelShape.SharedEntries.Candidates?
        if let layer = try metadata.integer(key + "candidate_source_layer"), layer >= 0 {
            candidates = .init(
                layer: layer, count: try metadata.size(key + "candidate_top_k_blocks"),
                size: try metadata.size(key + "candidate_block_size"))
        }
        return .init(
            sourceLayers: try layers("attention.kv_source_layers"),
            selectingLayers: try layers(key + "source_layers"),
            headCount: try metadata.size(key + "head_count"),
            headSize: try metadata.size(key + "key_length"),
            selectedCount: try metadata.size(key + "top_k"), candidates: candidates)
    }
}

extension PieceLayout {
    /// Adds what a layer needs to compute shared entries, and to select among them.
    mutating func addSharedEntries(_ layer: Int, _ shape: ModelShape) {
        guard let own = shape.sharedEntries, own.selectingLayers[layer] else { return }
        let (hidden, size) = (shape.hiddenSize, shape.attention.headSize)
        addPanels(.indexerQuery, rows: own.querySize, columns: shape.queryRank ?? hidden)
        addPanels(.indexerWeights, rows: own.headCount, columns: hidden)
        guard own.sourceLayers[layer] else { return }
        addPanels(.value, rows: size, columns: hidden)
        if shape.entryPooling(ofLayer: layer) != nil {
            addPanels(.attentionGate, rows: size, columns: hidden)
        }
        addPanels(.indexerKey, rows: own.headSize, columns: size)
        addVector(.entryNorm, size)
        addVector(.indexerKeyNorm, own.headSize)
    }
}

/// The weights of a layer that selects among shared entries.
struct SharedEntryWeights: Sendable {
    let query: PanelMatrix
    /// The projections of the layer's input to the indexer's head weights and, if the layer
    /// computes entries, to their values and any logits.
    let input: [PanelMatrix]
    let source: Source?

    struct Source: Sendable {
        /// Nil if each position is an entry. The logits have no biases.
        let pooling: PoolingWeights?
        let norm: FloatVector
        /// The projection from an entry to its key for the indexer, and that key's norm.
        let key: PanelMatrix
        let keyNorm: FloatVector
    }

    init?(_ view: PieceView, layer: Int, shape: ModelShape) {
        guard let own = shape.sharedEntries, own.selectingLayers[layer] else { return nil }
        let roles: [PieceLayout.Role] = [.indexerWeights, .value, .attentionGate]
        query = view.matrix(.indexerQuery)
        input = view.products(roles.filter { view.layout.section($0) != nil })
        source = view.optionalVector(.entryNorm).map { norm in
            Source(
                pooling: shape.entryPooling(ofLayer: layer).map {
                    let zeros = NormConstants.weights(0, count: $0.groupSize * $0.valueCount)
                    return PoolingWeights(sizes: $0, biases: zeros.weight, norm: nil)
                }, norm: norm, key: view.matrix(.indexerKey), keyNorm: view.vector(.indexerKeyNorm))
        }
    }

    var matrices: [PanelMatrix] { [query] + input + (source.map { [$0.key] } ?? []) }
}
