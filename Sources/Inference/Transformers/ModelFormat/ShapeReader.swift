public import Checkpoints
import Primitives
import Tensors

extension ModelShape {
    /// Derives a model's hyperparameters from a checkpoint: sizes from its metadata, and biases,
    /// norms and experts from the tensors present. Throws if the architecture or its variant is
    /// unsupported, or if a value is missing or invalid.
    public convenience init(_ checkpoint: Checkpoint) throws(ModelError) {
        let reader: ShapeReader
        do throws(CheckpointError) {
            reader = try ShapeReader(checkpoint)
        } catch {
            throw .checkpoint(error)
        }
        try self.init(reader.shape)
    }
}

/// Reads a model's hyperparameters from a checkpoint, checking the bounds of each value. Built-in
/// defaults for the architecture supply whatever the metadata omits.
struct ShapeReader {
    /// The largest hidden size for which a model is imported in two-term mode, which adds precision
    /// by keeping rounding errors. The extra work is affordable because such models' steps take
    /// less time than their network messages (docs/decisions/0015).
    static let twoTermHiddenSize = 512

    let metadata: MetadataReader
    let checkpoint: Checkpoint
    let traits: ArchitectureTraits
    var shape: UncheckedShape
    /// The context length that the model was trained for. The supported length may be shorter.
    private(set) var contextLength = 0
    /// The number of MTP layers, which checkpoints include in their block count.
    private(set) var mtpLayerCount = 0

    init(_ checkpoint: Checkpoint) throws(CheckpointError) {
        // A directory with only tokenizer files also loads as a checkpoint.
        if checkpoint.format == .safetensors, checkpoint.tensors.isEmpty {
            throw checkpoint.missingWeights
        }
        self.checkpoint = checkpoint
        metadata = MetadataReader(checkpoint)
        let (name, traits) = checkpoint.traits
        self.traits = traits
        guard let architecture = Architecture(name: name) else {
            throw metadata.unsupported(
                "architecture", checkpoint.architecture, Architecture.allCases.map(\.name))
        }
        shape = UncheckedShape(architecture: architecture)
        try readReranker()
        try requireOutputHead()
        try readSizes()
        try readPooling()
        try readNorms()
        try readEncoder()
        try readRecurrence()
        try readAttention()
        try readIndexer()
        try readRotation()
        try readFeedForward()
        try readHead()
        try readHyperConnections()
        try readDepthAttention()
        try readNgrams()
        try readScales()
        try readImageParts()
        try readFolding()
        shape.isParallel =
            !shape.isEncoder && shape.hyperConnections == nil && !firstLayerHas("ffn_norm.weight")
            && !firstLayerHas("post_attention_norm.weight") && !traits.hasSingleBlocks
        // A draft head reads its target's KV cache, and so needs the same number of terms.
        let size = shape.targetHiddenSize > 0 ? shape.targetHiddenSize : shape.hiddenSize
        shape.usesTwoTerms = size <= Self.twoTermHiddenSize
        try requireUseOfKeys()
    }

    private mutating func readSizes() throws(CheckpointError) {
        shape.hiddenSize = try metadata.size("embedding_length")
        shape.targetHiddenSize = targetHiddenSize
        let blockCount = try metadata.size("block_count", most: Limits.layerCount)
        mtpLayerCount = try metadata.integer("nextn_predict_layers") ?? 0
        guard (0..<blockCount).contains(mtpLayerCount) else {
            throw metadata.wrong(
                "nextn_predict_layers", "fewer than all blocks", "\(mtpLayerCount)")
        }
        shape.layerCount = blockCount - mtpLayerCount
        contextLength = try metadata.size("context_length", most: 1 << 31)
        // Users often enable YaRN in a model's config without raising the context length. A context
        // shorter than the original, however, is deliberate.
        let original = try readOriginalContext()
        if try metadata.string("rope.scaling.type") == "yarn", original <= contextLength {
            let factor = try metadata.number("rope.scaling.factor", in: 0...1e6, absent: 1)
            let stretched = Double(original) * factor
            contextLength = max(contextLength, Int(min(stretched, Double(Limits.contextLength))))
        }
        shape.contextLength = contextLength
        shape.vocabularySize = try readVocabularySize()
    }

    private mutating func readScales() throws(CheckpointError) {
        // Computed in Float32 to match other implementations.
        if traits.scalesEmbedding {
            shape.embeddingScale = Float(shape.hiddenSize).squareRoot()
        } else {
            shape.embeddingScale = Float(
                try metadata.number("embedding_scale", in: 1e-3...1e6, absent: 1))
        }
        shape.residualScale = Float(
            try metadata.number("residual_scale", in: 1e-3...1e3, absent: 1))
        shape.scalesLayers = firstLayerHas("layer_output_scale.weight")
        // With n-gram embeddings, this key holds their head size.
        if shape.ngrams == nil {
            shape.layerInputSize = try metadata.integer("embedding_length_per_layer_input") ?? 0
        }
        let sharingCount = try metadata.integer("attention.shared_kv_layers") ?? 0
        shape.attention.borrowingLayerCount = targetHiddenSize > 0 ? 0 : sharingCount
    }

    func has(_ tensor: String) -> Bool { checkpoint.tensor(tensor) != nil }

    /// Whether the checkpoint's first layer has a tensor. This detects optional biases and norms.
    func firstLayerHas(_ tensor: String) -> Bool { has("blk.0." + tensor) }

    /// Whether attention is bidirectional, in which case the model produces embeddings instead of
    /// text.
    private func isEncoder() throws(CheckpointError) -> Bool {
        try metadata.bool("attention.causal") == false || traits.isEncoder
    }

    private func requireOutputHead() throws(CheckpointError) {
        let isTied = try metadata.bool("tied_embeddings") ?? true
        let isEncoder = try isEncoder()
        guard isTied || isEncoder || hasClassifier || has("output.weight") else {
            throw .tensor(
                file: metadata.file, name: "lm_head.weight",
                expected: "the output matrix of an untied model",
                found: "no such tensor")
        }
    }

    /// Returns the vocabulary size: the row count of the checkpoint's embedding matrix, less any
    /// declared padding. The matrix must have `hiddenSize` columns.
    private func readVocabularySize() throws(CheckpointError) -> Int {
        guard let embedding = checkpoint.tensor("token_embd.weight") else {
            throw .tensor(
                file: metadata.file, name: "token_embd.weight", expected: "the embedding matrix",
                found: "no such tensor")
        }
        guard embedding.shape.count == 2, embedding.columnCount == shape.hiddenSize else {
            throw .tensor(
                file: checkpoint.files[embedding.fileIndex].name, name: embedding.name,
                expected: "two dimensions with \(shape.hiddenSize) columns",
                found: "\(embedding.shape)")
        }
        guard metadata.has("vocab_size_unpadded") else { return embedding.rowCount }
        return try metadata.size("vocab_size_unpadded", most: embedding.rowCount)
    }

    private mutating func readPooling() throws(CheckpointError) {
        if shape.isReranker {
            shape.pooling = try isEncoder() ? .firstRow : .lastRow
            return
        }
        guard try isEncoder() else {
            // Causal models support only last-token pooling.
            if metadata["pooling_type"] == .integer(3) { shape.pooling = .lastRow }
            return
        }
        guard let kind = try metadata.integer("pooling_type") ?? (traits.isEncoder ? 1 : nil) else {
            throw metadata.unsupported(
                "attention type", "bidirectional",
                ["causal", "bidirectional with a pooling_type"])
        }
        switch kind {
        case 1: shape.pooling = .mean
        case 2: shape.pooling = .firstRow
        default:
            throw metadata.wrong(
                "pooling_type", "1 (mean) or 2 (CLS)",
                try metadata.string("pooling_name") ?? "\(kind)")
        }
    }

    private mutating func readNorms() throws(CheckpointError) {
        let rms = "attention.layer_norm_rms_epsilon"
        let key = metadata.has(rms) ? rms : "attention.layer_norm_epsilon"
        shape.norms = ModelShape.Norms(epsilon: Float(try metadata.number(key, in: 0...1)))
        shape.norms.isLayerNorm =
            traits.hasLayerNorm || firstLayerHas("attn_norm.bias")
            || firstLayerHas("attn_output_norm.bias")
        shape.norms.hasPostNorms = firstLayerHas("post_ffw_norm.weight")
        shape.norms.hasOnlyPostNorms =
            shape.norms.hasPostNorms && !firstLayerHas("attn_norm.weight")
        shape.norms.normsEmbedding = traits.normsEmbedding
        guard let usual = traits.postEpsilon else { return }
        shape.norms.postEpsilon = Float(
            try metadata.number("post_norm_epsilon", in: 0...1, absent: Double(usual)))
    }

    /// Detects from a checkpoint how an encoder's structure differs from BERT's: RoPE, the
    /// placement of its norms, and dense layers after pooling.
    private mutating func readEncoder() throws(CheckpointError) {
        guard shape.isEncoder else { return }
        shape.encoder.isRotated = !traits.learnsPositions
        shape.encoder.hasPositionBias = traits.hasPositionBias
        guard !traits.normsSums else { return }
        shape.encoder.normsFirst = true
        shape.encoder.hasPlainEmbedding = !has("token_embd_norm.weight")
        shape.encoder.skipsFirstNorm =
            !firstLayerHas("attn_norm.weight") && !shape.norms.hasOnlyPostNorms
        if let dense = checkpoint.tensor("dense_2.weight") {
            shape.encoder.denseSize = dense.rowCount
        }
    }

    private mutating func readHead() throws(CheckpointError) {
        // A causal reranker's piece has a classifier in place of the output head.
        shape.head.isTied = !shape.isEncoder && (shape.isReranker || !has("output.weight"))
        shape.head.hasBias = has("output.bias")
        shape.head.softCap = try readSoftCap("final_logit_softcapping", absent: traits.logitCap)
        let scale = try metadata.number("logit_scale", in: 1e-6...1e6, absent: 1)
        shape.head.scale = Float(traits.dividesLogits ? 1 / scale : scale)
    }

    /// Reads the soft cap for attention scores or logits from a checkpoint's metadata. Returns nil
    /// if there is no cap.
    func readSoftCap(_ key: String, absent: Double) throws(CheckpointError) -> Float? {
        let cap = Float(try metadata.number(key, in: 0...1e6, absent: absent))
        return cap > 0 ? cap : nil
    }
}

// MARK: attention

extension ShapeReader {
    mutating func readAttention() throws(CheckpointError) {
        if metadata.has("attention.relative_length") { return try readRelativeAttention() }
        let headCount = try metadata.size("attention.head_count")
        if metadata.has("attention.output_lora_rank") {
            return try readCompressedAttention(headCount)
        }
        if metadata.has("attention.kv_lora_rank") { return try readLatentAttention(headCount) }
        let byLayer = try metadata.integers("attention.head_count_kv") ?? []
        let keyHeadCount =
            byLayer.count > 1
            ? try keyHeadCounts(byLayer).full
            : traits.normsSums
                ? headCount : try metadata.size("attention.head_count_kv", absent: headCount)
        let headSize = try metadata.size(
            "attention.key_length", absent: shape.hiddenSize / headCount)
        guard headCount % keyHeadCount == 0 else {
            throw metadata.wrong(
                "attention.head_count_kv", "a divisor of the \(headCount) heads",
                "\(keyHeadCount)")
        }
        let valueSize = try metadata.size("attention.value_length", absent: headSize)
        guard valueSize == headSize else {
            throw metadata.wrong(
                "attention.value_length", "the key length \(headSize)", "\(valueSize)")
        }
        shape.attention = ModelShape.Attention(
            headCount: headCount, keyValueHeadCount: keyHeadCount, headSize: headSize)
        let prefix = "blk.\(firstAttentionLayer)."
        shape.attention.hasInputBias = has(prefix + "attn_q.bias") || has(prefix + "attn_qkv.bias")
        shape.attention.hasOutputBias = has(prefix + "attn_output.bias")
        if let norm = checkpoint.tensor(prefix + "attn_q_norm.weight") {
            shape.attention.normsRows = headCount > 1 && norm.columnCount == headCount * headSize
            shape.attention.normsHeads = !shape.attention.normsRows
        }
        shape.attention.hasSinks = has(prefix + "attn_sinks.weight")
        shape.attention.isGated =
            has(prefix + "attn_gate.weight")
            || checkpoint.tensor(prefix + "attn_q.weight")?.rowCount == 2 * headCount * headSize
        shape.attention.normsValues = traits.normsValues
        shape.attention.softCap = try readSoftCap(
            "attn_logit_softcapping", absent: traits.attentionCap)
        shape.attention.scale = try readAttentionScale()
        try readWindow()
        try readWindowedHeads(byLayer)
        try readUnrotatedLayers()
        try readGrowth()
    }

    /// Reads the multi-head latent attention parameters from GGUF metadata. The head size comes
    /// from the `_mla` keys, because the ordinary key length is the size of a KV cache entry.
    private mutating func readLatentAttention(_ headCount: Int) throws(CheckpointError) {
        guard metadata.has("attention.key_length_mla") else {
            throw metadata.unsupported(
                "latent attention layout",
                "unsplit attn_kv_b, as in files from Ollama or from early 2025",
                ["attn_k_b and attn_v_b"])
        }
        shape.attention = ModelShape.Attention(
            headCount: headCount, keyValueHeadCount: 1,
            headSize: try metadata.size("attention.key_length_mla"))
        let hasQueryRank = has("blk.\(firstAttentionLayer).attn_q_a.weight")
        shape.attention.latent = .init(
            queryRank: hasQueryRank ? try metadata.size("attention.q_lora_rank") : 0,
            rank: try metadata.size("attention.kv_lora_rank"),
            valueSize: try metadata.size("attention.value_length_mla"))
        try readGrowth()
    }

    /// Reduces per-layer KV head counts to one count for full-attention layers and one for
    /// sliding-window layers. Layers without attention have a count of 0.
    private func keyHeadCounts(_ byLayer: [Int]) throws(CheckpointError)
        -> (full: Int, windowed: Int?)
    {
        let key = "attention.head_count_kv"
        guard byLayer.count == shape.layerCount || byLayer.count == shape.layerCount + mtpLayerCount
        else {
            throw metadata.wrong(key, "\(shape.layerCount) values", "\(byLayer.count)")
        }
        let windowed =
            try metadata[("attention.sliding_window_pattern")] == nil
            ? Array(repeating: false, count: shape.layerCount) : readWindowedLayers()
        var (full, narrow): (Set<Int>, Set<Int>) = ([], [])
        for layer in 0..<shape.layerCount where byLayer[layer] > 0 {
            if windowed[layer] {
                narrow.insert(byLayer[layer])
            } else {
                full.insert(byLayer[layer])
            }
        }
        guard full.count <= 1, narrow.count <= 1, let count = full.first ?? narrow.first else {
            throw metadata.wrong(key, "one value per layer type", "\(byLayer)")
        }
        return (count, narrow.first)
    }

    private mutating func readWindowedHeads(_ byLayer: [Int]) throws(CheckpointError) {
        guard shape.attention.window != nil else { return }
        let plain = ModelShape.KeyValueHeads(
            count: shape.attention.keyValueHeadCount, size: shape.attention.headSize)
        let own = ModelShape.KeyValueHeads(
            count: byLayer.count > 1
                ? try keyHeadCounts(byLayer).windowed ?? plain.count : plain.count,
            size: try metadata.size("attention.key_length_swa", absent: plain.size))
        if own != plain { shape.attention.windowedHeads = own }
        let full = shape.attention.windowedLayers.firstIndex(of: false)
        shape.attention.takesValuesFromKeys =
            full.map { has("blk.\($0).attn_k.weight") && !has("blk.\($0).attn_v.weight") } ?? false
    }

    /// Finds the layers without RoPE, from a list in the checkpoint's metadata or else from the
    /// architecture's defaults.
    private mutating func readUnrotatedLayers() throws(CheckpointError) {
        let key = "attention.rope_pattern"
        var rotated: [Bool]?
        if let layers = try metadata.flags(key) {
            guard layers.count == shape.layerCount else {
                throw metadata.wrong(key, "\(shape.layerCount) values", "\(layers.count)")
            }
            rotated = layers
        } else if traits.unrotatedPeriod > 0 {
            let period = traits.unrotatedPeriod
            rotated = (0..<shape.layerCount).map { $0 % period != period - 1 }
        } else if traits.rotatesOnlyInWindows {
            rotated = shape.attention.windowedLayers
        }
        if let rotated, rotated.contains(false) {
            shape.attention.unrotatedLayers = rotated.map { !$0 }
        }
    }

    /// Reads Ministral 3's query scaling, which increases in steps with the position, from a
    /// checkpoint. The scaling is omitted if the context ends before the first increase.
    private mutating func readGrowth() throws(CheckpointError) {
        let weight = try metadata.number("attention.temperature_scale", in: -1e3...1e3, absent: 0)
        let usual = try readOriginalContext()
        let period = try metadata.size(
            "attention.temperature_length", absent: usual, most: 1 << 31)
        guard weight != 0, period < contextLength else { return }
        shape.attention.growth = .init(weight: Float(weight), period: period)
    }

    /// The index of the model's first layer that uses attention rather than recurrence.
    private var firstAttentionLayer: Int { shape.recurrence?.layers.firstIndex(of: false) ?? 0 }

    /// Reads the parameters of a checkpoint's recurrent layers. Its metadata either lists those
    /// layers or makes all but every n-th layer recurrent.
    mutating func readRecurrence() throws(CheckpointError) {
        if traits.hasShortConvolutions {
            let counts = try metadata.integers("attention.head_count_kv") ?? []
            shape.recurrence = .init(
                rowCount: try metadata.size("shortconv.l_cache", most: Limits.convolutionRowCount),
                layers: counts.map { $0 == 0 }, deltaNet: nil)
            return
        }
        shape.recurrence = try readMamba()
        if shape.recurrence == nil { shape.recurrence = try readKimiDelta() }
        guard shape.recurrence == nil, metadata.has("ssm.conv_kernel"), !traits.mayHaveMamba else {
            return
        }
        let key = "attention.recurrent_layers"
        var layers: [Bool] = []
        if let own = try metadata.flags(key) {
            layers = Array(own.prefix(shape.layerCount))
        } else if let counts = try metadata.integers("attention.head_count_kv"), counts.contains(0)
        {
            layers = counts.prefix(shape.layerCount).map { $0 == 0 }
        } else {
            let interval = try metadata.size("full_attention_interval", absent: 4)
            layers = (0..<shape.layerCount).map { ($0 + 1) % interval != 0 }
        }
        let heads = try metadata.size("ssm.time_step_rank")
        shape.recurrence = .init(
            rowCount: try metadata.size("ssm.conv_kernel", most: Limits.convolutionRowCount),
            layers: layers,
            deltaNet: .init(
                keyHeadCount: try metadata.size("ssm.group_count"), valueHeadCount: heads,
                headSize: try metadata.size("ssm.state_size"),
                takesKeysInTurn: traits.takesKeysInTurn))
        let isSigmoid = try metadata.bool("ssm.sigmoid_gate") ?? traits.gatesWithSigmoid
        shape.recurrence?.deltaNet?.gatesWithSigmoid = isSigmoid
        guard
            try metadata.size("ssm.inner_size") == heads
                * (shape.recurrence?.deltaNet?.headSize ?? 0)
        else {
            throw metadata.wrong("ssm.inner_size", "head count times head size", "another value")
        }
    }

    /// Reads the factor for attention scores from a checkpoint. Returns nil for the default, 1 /
    /// sqrt(headSize), so that equivalent models have equal hyperparameters.
    private func readAttentionScale() throws(CheckpointError) -> Float? {
        if let scale = traits.attentionScale { return Float(scale) }
        let width =
            shape.layerCount == traits.largestLayerCount
            ? shape.hiddenSize / shape.attention.headCount : shape.attention.headSize
        let absent = 1 / Double(width).squareRoot()
        let scale = Float(try metadata.number("attention.scale", in: 1e-6...1e3, absent: absent))
        let usual = Float(1 / Double(shape.attention.headSize).squareRoot())
        return scale == usual ? nil : scale
    }

    private mutating func readWindow() throws(CheckpointError) {
        var window = try metadata.integer("attention.sliding_window") ?? traits.window
        guard (0...(1 << 31)).contains(window) else {
            throw metadata.wrong("attention.sliding_window", "a number of positions", "\(window)")
        }
        guard window > 0 else { return }
        // An encoder's window extends equally far on both sides of a position.
        if shape.isEncoder { window = window / 2 * 2 + 1 }
        let layers = try readWindowedLayers()
        // A window that spans the whole context has no effect, unless its layers have their own
        // RoPE base.
        guard layers.contains(true), window < contextLength || hasLocalBase else { return }
        shape.attention.window = shape.isEncoder ? window : min(window, contextLength)
        shape.attention.windowedLayers = layers
    }

    /// Finds a checkpoint's sliding-window layers, from a list or from a repeating pattern with one
    /// full-attention layer per period. The period comes from the metadata or else from the
    /// architecture's defaults.
    func readWindowedLayers() throws(CheckpointError) -> [Bool] {
        let key = "attention.sliding_window_pattern"
        var period = traits.windowPeriod
        switch metadata[key] {
        case .bools(let layers):
            guard layers.count == shape.layerCount else {
                throw metadata.wrong(key, "\(shape.layerCount) values", "\(layers.count)")
            }
            return layers
        case nil: break
        default: period = try metadata.size(key, most: Limits.layerCount)
        }
        let full = traits.beginsWithoutWindow ? 0 : period - 1
        return (0..<shape.layerCount).map { period == 0 || $0 % period != full }
    }
}

// MARK: RoPE

extension ShapeReader {
    /// Whether sliding-window layers have their own RoPE base.
    var hasLocalBase: Bool {
        traits.hasLocalBase || metadata.has("rope.freq_base_swa")
    }

    /// Reads the RoPE parameters, expressing RoPE scaling as a divisor for each frequency.
    mutating func readRotation() throws(CheckpointError) {
        // GGUF files of Granite's hybrids misuse this key to say whether there is RoPE.
        let isHybridWithout =
            shape.recurrence?.mamba != nil && metadata["rope.scaling.finetuned"] == .bool(false)
        if !traits.isRotated || isHybridWithout || metadata["rope.dimension_count"] == .integer(0) {
            shape.rotation = .absent
            return
        }
        let size = try metadata.size("rope.dimension_count", absent: shape.attention.headSize)
        guard size % 2 == 0, size <= shape.attention.headSize else {
            throw metadata.wrong(
                "rope.dimension_count",
                "an even number up to the head size \(shape.attention.headSize)", "\(size)")
        }
        let bases = 1...0x1p100
        let usual = try metadata.number("rope.freq_base", in: bases, absent: 10_000)
        let base = try metadata.number(
            "attention.compress_rope_freq_base", in: bases, absent: usual)
        shape.rotation = ModelShape.Rotation(base: Float(base))
        if shape.attention.compressed != nil { shape.rotation.localBase = Float(usual) }
        // llama.cpp has multi-axis RoPE only for halves, so its converter reorders the heads.
        let isReordered = traits.hasConsecutiveAxes && metadata.has("rope.dimension_sections")
        shape.rotation.style =
            traits.rotatesNeighbours && !isReordered ? .neighbouringPairs : .halves
        if size != shape.attention.headSize { shape.rotation.size = size }
        if hasLocalBase {
            let base = try metadata.number("rope.freq_base_swa", in: bases, absent: 10_000)
            if shape.attention.window != nil { shape.rotation.localBase = Float(base) }
        }
        let localSize = shape.attention.windowedHeads?.size ?? size
        if shape.attention.window != nil,
            let given = try metadata.integer("rope.dimension_count_swa"), given != localSize
        {
            throw metadata.wrong("rope.dimension_count_swa", "\(localSize)", "\(given)")
        }
        try readStretching(base: base, size: size)
    }

    private mutating func readStretching(base: Double, size: Int) throws(CheckpointError) {
        if has("rope_factors_short.weight") {
            shape.rotation.divisors = try readDivisors("rope_factors_short.weight", size / 2)
            shape.rotation.longDivisors = try readDivisors("rope_factors_long.weight", size / 2)
            shape.rotation.originalContextLength = try readOriginalContext()
            shape.rotation.scale = Float(
                try metadata.number("rope.scaling.attn_factor", in: 0.01...100, absent: 1))
            return
        }
        var scale = try metadata.number("rope.scaling.attn_factor", in: 0.01...100, absent: 1)
        // As in llama.cpp, a factor without a type means linear scaling, and a factor of 0 means
        // none.
        let old = try metadata.number("rope.scale_linear", in: 0...1e6, absent: 0)
        let factor = try metadata.number("rope.scaling.factor", in: 0...1e6, absent: old)
        let type = try metadata.string("rope.scaling.type") ?? "linear"
        switch type {
        case "none": break
        case "linear":
            guard factor != 0 else { break }
            shape.rotation.divisors = Array(repeating: Float(factor), count: size / 2)
        case "yarn": scale *= try readYarn(base: base, size: size)
        default: throw metadata.unsupported("RoPE scaling", type, ["none", "linear", "yarn"])
        }
        shape.rotation.scale = Float(scale)
        guard has("rope_freqs.weight") else { return }
        let own = try readDivisors("rope_freqs.weight", size / 2)
        shape.rotation.divisors =
            shape.rotation.divisors.isEmpty
            ? own : zip(own, shape.rotation.divisors).map { $0 * $1 }
    }

    /// Reads the model's original context length, before RoPE scaling, from a checkpoint's
    /// metadata.
    func readOriginalContext() throws(CheckpointError) -> Int {
        try metadata.size(
            "rope.scaling.original_context_length", absent: contextLength, most: 1 << 31)
    }

    /// Reads a checkpoint's YaRN parameters, sets the RoPE frequency divisors, and returns the
    /// attention factor for queries and keys.
    private mutating func readYarn(base: Double, size: Int) throws(CheckpointError) -> Double {
        let given = try metadata.number("rope.scaling.factor", in: 0...1e6, absent: 1)
        let factor = given == 0 ? 1 : given
        shape.rotation.divisors = yarnDivisors(
            base: base, dimension: size, factor: factor,
            originalContextLength: Double(try readOriginalContext()),
            fastRotations: try metadata.number(
                "rope.scaling.yarn_beta_fast", in: 1e-3...1e6, absent: 32),
            slowRotations: try metadata.number(
                "rope.scaling.yarn_beta_slow", in: 1e-3...1e6, absent: 1),
            truncates: try metadata.bool("rope.scaling.yarn_truncate") ?? true)
        func growth(_ weight: Double) -> Double {
            factor <= 1 ? 1 : 0.1 * weight * ExactMath.logarithm(factor) + 1
        }
        let weight = try metadata.number(
            "rope.scaling.yarn_log_multiplier", in: 0...1e3, absent: 0)
        if shape.attention.latent != nil {
            // Latent attention scales the scores instead, and GGUF stores a tenth of the actual
            // multiplier.
            let growth = growth(10 * weight)
            shape.attention.scale = Float(
                growth * growth / Double(shape.attention.headSize).squareRoot())
            return 1
        }
        guard shape.attention.compressed == nil else { return 1 }
        let usual = growth(1) / (weight == 0 ? 1 : growth(weight))
        return try metadata.number("rope.scaling.yarn_attn_factor", in: 0.01...100, absent: usual)
    }

    /// Reads the RoPE frequency divisors from a tensor.
    private func readDivisors(_ name: String, _ count: Int) throws(CheckpointError) -> [Float] {
        _ = try checkpoint.tensor(name, shape: [count])
        let divisors = try checkpoint.floats(name)
        guard divisors.allSatisfy({ $0 > 0 && $0.isFinite }) else {
            throw .tensor(
                file: metadata.file, name: name, expected: "positive numbers", found: "other values"
            )
        }
        return divisors
    }
}

/// Computes the YaRN divisors (Peng et al. 2023; `_compute_yarn_parameters` in transformers). Short
/// wavelengths are unchanged, and long ones are stretched by `factor`.
private func yarnDivisors(
    base: Double, dimension: Int, factor: Double, originalContextLength: Double,
    fastRotations: Double, slowRotations: Double, truncates: Bool
) -> [Float] {
    /// Returns the index of the RoPE dimension pair that completes `count` rotations within the
    /// model's original context length.
    func pair(turning count: Double) -> Double {
        Double(dimension) * ExactMath.logarithm(originalContextLength / (count * 2 * Double.pi))
            / (2 * ExactMath.logarithm(base))
    }
    var low = pair(turning: fastRotations)
    var high = pair(turning: slowRotations)
    if truncates {
        low = low.rounded(.down)
        high = high.rounded(.up)
    }
    low = max(low, 0)
    high = min(high, Double(dimension - 1))
    if low == high { high += 0.001 }
    return (0..<dimension / 2).map { pair in
        let ramp = min(max((Double(pair) - low) / (high - low), 0), 1)
        return Float(1 / (ramp / factor + (1 - ramp)))
    }
}

// MARK: metadata

/// Reads a checkpoint's metadata keys, prefixed with the architecture's name, and records which.
final class MetadataReader {
    let file: String
    private let metadata: Metadata
    private let prefix: String
    private var readKeys: Set<String> = []

    init(_ checkpoint: Checkpoint, prefix: String? = nil) {
        metadata = checkpoint.metadata
        file = checkpoint.metadata.file
        self.prefix = prefix ?? checkpoint.architecture + "."
    }

    /// The architecture's keys whose values nothing has asked for.
    var unreadKeys: [String] {
        metadata.keys.filter { $0.hasPrefix(prefix) }.map { String($0.dropFirst(prefix.count)) }
            .filter { !readKeys.contains($0) }
    }

    private func reading(_ key: String) -> String {
        readKeys.insert(key)
        return prefix + key
    }

    subscript(key: String) -> MetadataValue? { metadata[reading(key)] }
    func has(_ key: String) -> Bool { metadata[prefix + key] != nil }

    func integer(_ key: String) throws(CheckpointError) -> Int? {
        try metadata.integer(reading(key))
    }
    func integers(_ key: String) throws(CheckpointError) -> [Int]? {
        try metadata.integers(reading(key))?.map { Int($0) }
    }
    func string(_ key: String) throws(CheckpointError) -> String? {
        try metadata.string(reading(key))
    }
    func bool(_ key: String) throws(CheckpointError) -> Bool? { try metadata.bool(reading(key)) }
    /// Reads a list of booleans, which some converters store as integers.
    func flags(_ key: String) throws(CheckpointError) -> [Bool]? {
        if case .bools(let all) = self[key] { return all }
        return try integers(key)?.map { $0 != 0 }
    }

    /// Reads a model dimension from a checkpoint's metadata, and requires it to be 1 to `most`. The
    /// limit keeps the product of three dimensions far from overflow.
    func size(_ key: String, absent: Int? = nil, most: Int = 1 << 20) throws(CheckpointError) -> Int
    {
        guard let value = try integer(key) ?? absent else {
            throw wrong(key, "an integer", "no such key")
        }
        guard value >= 1, value <= most else {
            throw wrong(key, "an integer from 1 to \(most)", "\(value)")
        }
        return value
    }

    func number(_ key: String, in range: ClosedRange<Double>, absent: Double? = nil)
        throws(CheckpointError) -> Double
    {
        guard let value = try metadata.double(reading(key)) ?? absent else {
            throw wrong(key, "a number", "no such key")
        }
        guard range.contains(value) else {
            throw wrong(key, "a number from \(range.lowerBound) to \(range.upperBound)", "\(value)")
        }
        return value
    }

    func wrong(_ key: String, _ expected: String, _ found: String) -> CheckpointError {
        .metadata(file: file, key: prefix + key, expected: expected, found: found)
    }

    func unsupported(_ what: String, _ found: String, _ supported: [String]) -> CheckpointError {
        .unsupported(file: file, what: what, found: found, supported: supported)
    }
}
