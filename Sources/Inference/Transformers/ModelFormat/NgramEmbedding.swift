import Checkpoints
import Primitives
import Tensors
import Tokenizers

extension ModelShape {
    /// The parameters of hashed n-gram embeddings (Qwen4, and Engram in DeepSeek V4.1). Each token
    /// and its predecessors select rows of a very large table, which a layer adds to the residual
    /// streams. The table is in the first piece, so token IDs stay with the client and stages need
    /// no memory for it.
    public struct Ngrams: Hashable, Sendable {
        /// The first layer that adds embeddings to its input, and any others.
        public var layer: Int
        public var laterLayers: [Int] = []
        /// For each of those layers, the hash multipliers of a token and of each predecessor,
        /// nearest first.
        public var multipliers: [UInt64]
        /// For each of those layers, the number of table rows of each head: first the heads for
        /// bigrams, then as many for each longer n-gram. All heads' rows follow each other.
        public var rowCounts: [Int]
        public var headSize: Int
        /// The number of tokens that the causal convolution spans, including the current one, or 0
        /// for Engram.
        public var convolutionRowCount: Int
        /// The token that stands in for missing predecessors. Except in Engram, n-grams do not
        /// reach across it.
        public var boundaryID: Int

        public init(
            layer: Int, multipliers: [UInt64], rowCounts: [Int], headSize: Int,
            convolutionRowCount: Int, boundaryID: Int
        ) {
            self.layer = layer
            self.multipliers = multipliers
            self.rowCounts = rowCounts
            self.headSize = headSize
            self.convolutionRowCount = convolutionRowCount
            self.boundaryID = boundaryID
        }

        /// The size of all of a token's heads.
        var size: Int { rowCounts.count &* headSize }
        var layers: [Int] { [layer] + laterLayers }
        /// The size of the heads that one layer adds.
        var layerSize: Int { size / (1 + laterLayers.count) }
        /// The length of the longest n-gram.
        var length: Int { multipliers.count / (1 + laterLayers.count) }
        /// Whether there is no convolution, and tokens with similar spellings are hashed alike.
        var isEngram: Bool { convolutionRowCount == 0 }
        var tableRowCount: Int { rowCounts.reduce(0, +) }
    }

    public var ngrams: Ngrams? { parts.ngrams }

    func validateNgrams() throws(ModelError) {
        guard let ngrams else { return }
        let layers = ngrams.layers
        try require(
            layers.count, in: 1...(ngrams.isEngram ? Limits.ngramLayerCount : 1), "n-gram layers")
        for layer in layers { try require(layer, in: 0...layerCount - 1, "n-gram layer") }
        try require(ngrams.length, in: 2...Limits.ngramLength, "n-gram length")
        try require(ngrams.rowCounts.count, in: 1...Limits.ngramHeadCount, "n-gram head count")
        try require(ngrams.headSize, in: 1...Limits.headSize, "n-gram head size")
        for count in ngrams.rowCounts {
            try require(count, in: 1...Limits.ngramWeightCount, "n-gram row count")
        }
        try require(
            ngrams.tableRowCount * ngrams.headSize, in: 1...Limits.ngramWeightCount,
            "n-gram table size")
        if ngrams.isEngram {
            try require(ngrams.boundaryID, in: 0...vocabularySize - 1, "n-gram padding token")
        } else {
            try require(
                ngrams.convolutionRowCount, in: 2...Limits.convolutionRowCount, "n-gram convolution"
            )
            try require(ngrams.boundaryID, in: 0...Limits.vocabularyCount, "n-gram boundary token")
        }
        try require(
            ngrams.rowCounts.count % (layers.count * (ngrams.length - 1)) == 0
                && ngrams.multipliers.count == layers.count * ngrams.length
                && zip(layers, ngrams.laterLayers).allSatisfy(<) && hyperConnections != nil
                && residualSize % 16 == 0, "n-gram embeddings")
    }
}

extension ShapeReader {
    mutating func readNgrams() throws(CheckpointError) {
        guard let layers = try metadata.integers("ple.layers"), !layers.isEmpty else { return }
        let isEngram = metadata.has("engram.pad_token_id")
        guard layers.count == 1 || isEngram else {
            throw metadata.wrong("ple.layers", "one layer", "\(layers)")
        }
        let length = try metadata.size("ple.ngram_size", most: Limits.ngramLength)
        let headCount = try layers.count * (length - 1) * metadata.size("ple.heads_per_ngram")
        func numbers(_ key: String, count: Int) throws(CheckpointError) -> [Int] {
            let numbers = try metadata.integers(key) ?? []
            guard numbers.count == count, numbers.allSatisfy({ $0 >= 0 }) else {
                throw metadata.wrong(key, "\(count) non-negative integers", "\(numbers.prefix(32))")
            }
            return numbers
        }
        let rowCounts = try numbers("ple.head_vocab_sizes", count: headCount)
        let offsets = try numbers("ple.head_offsets", count: headCount)
        guard offsets.indices.allSatisfy({ offsets[$0] == rowCounts[..<$0].reduce(0, &+) }) else {
            throw metadata.wrong("ple.head_offsets", "consecutive heads", "\(offsets)")
        }
        shape.ngrams = .init(
            layer: layers[0],
            multipliers: try numbers("ple.layer_multipliers", count: layers.count * length)
                .map { UInt64($0) },
            rowCounts: rowCounts, headSize: try metadata.size("embedding_length_per_layer_input"),
            convolutionRowCount: isEngram
                ? 0 : try (metadata.size("ple.conv_kernel") - 1) * length + 1,
            boundaryID: try numbers(
                isEngram ? "engram.pad_token_id" : "ple.eos_token_id", count: 1)[0])
        shape.ngrams?.laterLayers = Array(layers.dropFirst())
        // The map becomes a part of the first piece.
        if isEngram { _ = metadata["engram.token_map"] }
    }
}

extension PieceLayout {
    /// Adds the weights that apply n-gram embeddings, if `layer` does.
    mutating func addNgrams(_ layer: Int, _ shape: ModelShape) {
        guard let ngrams = shape.ngrams, ngrams.layers.contains(layer) else { return }
        if ngrams.isEngram {
            addStreamNorm(.ngramQueryNorm, shape)
        } else {
            for role in [Role.ngramKeyNorm, .ngramQueryNorm, .ngramConvolutionNorm] {
                addStreamNorm(role, shape)
            }
            addVector(.ngramConvolution, ngrams.convolutionRowCount * shape.residualSize)
        }
        addPanels(.ngramKey, rows: shape.residualSize, columns: ngrams.layerSize)
        addPanels(.ngramValue, rows: shape.hiddenSize, columns: ngrams.layerSize)
    }
}

extension TensorSources {
    /// Locates a section of the n-gram embeddings, or returns nil for any other section.
    func ngramSource(of section: PieceLayout.Section, _ prefix: String) -> TensorSource? {
        guard let ngrams = shape.ngrams else { return nil }
        func norm(_ name: String) -> TensorSource {
            streamNormSource(of: section, name: "\(prefix)ple_norm_\(name).weight")
        }
        let plain = [section.rowCount, section.columnCount]
        switch section.role {
        case .ngramQueryNorm where ngrams.isEngram:
            // GGUF files have the product of the weights for the query and for the key.
            var source = streamNormSource(of: section, name: prefix + "engram_gate.weight")
            if has(prefix + "engram_key_gate.weight") {
                source.multiplier = prefix + "engram_key_gate.weight"
            }
            return source
        case .ngramKey where ngrams.isEngram, .ngramValue where ngrams.isEngram:
            return TensorSource(
                name: prefix + "engram_kv.weight",
                shape: [shape.residualSize + shape.hiddenSize, section.columnCount],
                start: section.role == .ngramKey ? 0 : shape.residualSize)
        case .ngramKeyNorm: return norm("key")
        case .ngramQueryNorm: return norm("query")
        case .ngramConvolutionNorm: return norm("conv")
        case .ngramKey: return TensorSource(name: prefix + "ple_key.weight", shape: plain)
        case .ngramValue: return TensorSource(name: prefix + "ple_value.weight", shape: plain)
        case .ngramConvolution:
            let dilation = ngrams.length
            let tapCount = (ngrams.convolutionRowCount - 1) / dilation + 1
            return TensorSource(
                name: prefix + "ple_conv1d.weight", shape: [shape.residualSize, tapCount],
                dilation: dilation)
        case .ngramTable: return tableSource(of: section)
        default: return nil
        }
    }

    /// Locates the n-gram table, which may be split into numbered shards and end with padding.
    private func tableSource(of section: PieceLayout.Section) -> TensorSource {
        var parts: [TensorSource] = []
        var leftCount = section.rowCount
        let isWhole = !has("per_layer_token_embd.0.weight")
        while leftCount > 0 {
            let name = "per_layer_token_embd\(isWhole ? "" : ".\(parts.count)").weight"
            // A tensor that is missing or too short gets reported as having the wrong shape.
            let rowCount = max(checkpoint.tensor(name)?.rowCount ?? leftCount, 1)
            let usedCount = isWhole ? max(rowCount, leftCount) : rowCount
            parts.append(TensorSource(name: name, shape: [usedCount, section.columnCount]))
            leftCount -= usedCount
        }
        parts[0].continuations = Array(parts.dropFirst())
        return parts[0]
    }

    /// Returns the number by which Engram hashes each token. A GGUF file lists them, and otherwise
    /// they follow from the tokenizer.
    func tokenMap() throws(CheckpointError) -> [Float] {
        let metadata = MetadataReader(checkpoint)
        var map = try metadata.integers("engram.token_map") ?? []
        if let count = try metadata.integer("engram.class_count") {
            map = (try? Tokenizer(TokenizerModel(checkpoint)).spellingClasses()) ?? []
            guard map.max() == count - 1 else {
                throw .metadata(
                    file: metadata.file, key: "engram_compressed_vocab_size",
                    expected: "\((map.max() ?? -1) + 1), as the tokenizer implies",
                    found: "\(count)")
            }
        }
        guard map.count == shape.vocabularySize, map.allSatisfy(map.indices.contains) else {
            throw metadata.wrong(
                "engram.token_map", "a token ID for each of \(shape.vocabularySize) tokens",
                "\(map.count) values")
        }
        return map.map { Float($0) }
    }

    /// The tensors in which a Hugging Face checkpoint repeats the hash constants that follow from
    /// its `config.json`, each with the values that it must have.
    var ngramConstants: [(tensor: TensorEntry, values: [UInt64])] {
        guard let ngrams = shape.ngrams else { return [] }
        return [
            ("ple_multipliers", ngrams.multipliers),
            ("ple_head_vocab_sizes", ngrams.rowCounts.map { UInt64($0) }),
        ].compactMap { name, values in checkpoint.tensor(name).map { ($0, values) } }
    }

    /// Throws if a checkpoint's stored hash constants differ from the shape's, since every token
    /// would then get the wrong rows.
    func requireNgramConstants() throws(CheckpointError) {
        for (tensor, values) in ngramConstants {
            var writer = ByteWriter(reserving: 8 * values.count)
            for value in values { writer.write(value) }
            let file = checkpoint.files[tensor.fileIndex]
            guard tensor.byteRange.count == writer.count,
                file.region.bytes(in: tensor.byteRange) == writer.bytes
            else {
                throw .tensor(
                    file: file.name, name: tensor.name,
                    expected: "\(values), as config.json implies", found: "other values")
            }
        }
    }
}

/// The weights that add n-gram embeddings to the residual streams.
struct NgramWeights: Sendable {
    let keyNorms: [FloatVector]
    let queryNorms: [FloatVector]
    let convolutionNorms: [FloatVector]
    let convolution: FloatVector?
    /// The place of the layer's embeddings within each token's activations.
    let rows: RowLayout
    /// The projections of a token's embedding to a key for each stream, and to one value.
    let key: PanelMatrix
    let value: PanelMatrix

    init?(_ view: PieceView, layer: Int, shape: ModelShape) {
        guard let ngrams = shape.ngrams, let index = ngrams.layers.firstIndex(of: layer) else {
            return nil
        }
        let ones = NormConstants.weights(1, count: shape.hiddenSize).weight
        queryNorms = view.vectors(.ngramQueryNorm)
        keyNorms = ngrams.isEngram ? queryNorms.map { _ in ones } : view.vectors(.ngramKeyNorm)
        convolutionNorms = view.vectors(.ngramConvolutionNorm)
        convolution = view.optionalVector(.ngramConvolution)
        rows = RowLayout(
            offset: shape.ngramRows.offset + index * ngrams.layerSize, stride: shape.rowSize)
        key = view.matrix(.ngramKey)
        value = view.matrix(.ngramValue)
    }
}
