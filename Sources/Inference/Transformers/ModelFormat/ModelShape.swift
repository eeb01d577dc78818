public import Checkpoints
public import Primitives
public import Tensors
public import Tokenizers

/// A model's validated hyperparameters: everything that defines its forward pass except the
/// weights.
///
/// This is the only description of a model. `ShapeReader` derives it from a checkpoint, the
/// manifest carries its encoding (`ShapeCoding.swift`), and the piece layouts and the forward pass
/// are driven by it. They test properties and never the architecture's name. The defaults are
/// Llama's: RMSNorm, grouped-query attention with RoPE, RMSNorm, and a SiLU-gated feed-forward
/// network. `UncheckedShape` documents each property.
///
/// Every instance is valid: counts are positive and within `Limits`, and every derived size fits in
/// an `Int`.
public final class ModelShape: Hashable, Sendable {
    let parts: UncheckedShape
    let rows: Rows

    /// Validates a model's hyperparameters. Throws if they are out of range or incompatible.
    public init(_ parts: UncheckedShape) throws(ModelError) {
        self.parts = parts
        rows = Self.rows(parts)
        try validate()
    }

    public static func == (a: ModelShape, b: ModelShape) -> Bool { a.parts == b.parts }
    public func hash(into hasher: inout Hasher) { hasher.combine(parts) }

    public var architecture: Architecture { parts.architecture }
    public var layerCount: Int { parts.layerCount }
    public var hiddenSize: Int { parts.hiddenSize }
    public var vocabularySize: Int { parts.vocabularySize }
    public var contextLength: Int { parts.contextLength }
    public var embeddingScale: Float { parts.embeddingScale }
    public var norms: Norms { parts.norms }
    public var attention: Attention { parts.attention }
    public var rotation: Rotation { parts.rotation }
    public var feedForward: FeedForward { parts.feedForward }
    public var isParallel: Bool { parts.isParallel }
    public var recurrence: Recurrence? { parts.recurrence }
    public var residualScale: Float { parts.residualScale }
    public var scalesLayers: Bool { parts.scalesLayers }
    public var layerInputSize: Int { parts.layerInputSize }
    public var head: OutputHead { parts.head }
    public var pooling: Pooling? { parts.pooling }
    public var encoder: EncoderParts { parts.encoder }
    public var usesTwoTerms: Bool { parts.usesTwoTerms }

    public var layers: LayerRange { LayerRange(0, layerCount) }
    public var isEncoder: Bool { parts.isEncoder }
    public var isReranker: Bool { parts.isReranker }
    /// Whether the model can produce embeddings, whether or not it also generates text.
    public var givesEmbeddings: Bool { pooling != nil && !isReranker }
    /// Whether the model can generate text, which encoders, rerankers and draft heads cannot.
    public var generatesText: Bool { !isEncoder && !isReranker && !isDraftHead }
    /// Whether the norms come after the residual additions, as in BERT.
    var normsSums: Bool { isEncoder && !encoder.normsFirst }
    /// Whether the model applies RoPE to queries and keys.
    var isRotated: Bool { !isEncoder || encoder.isRotated }
    /// The number of terms that represent each quantized matmul input and each cached key and
    /// value: 1, or 2 if the rounding error is stored too (`UncheckedShape.usesTwoTerms`).
    public var termCount: Int { usesTwoTerms ? 2 : 1 }
    /// The number of RoPE dimensions per head. They come first, except in latent attention, where
    /// they come last, as in compressed attention.
    public var rotatedSize: Int { rotation.size ?? attention.headSize }

    /// The kind of token mixer that a layer uses: attention or a recurrent alternative.
    public enum Mixer: Hashable, Sendable {
        case attention
        case latentAttention(Attention.Latent)
        case deltaNet(Recurrence.DeltaNet)
        case convolution
        case mamba(Kernels.StateSpace)
        case compressedAttention(Attention.Compressed)
        case relativeAttention(Attention.Relative)
    }

    public func mixer(ofLayer layer: Int) -> Mixer {
        if let recurrence, recurrence.layers[layer] {
            return recurrence.deltaNet.map { .deltaNet($0) } ?? recurrence.mamba.map { .mamba($0) }
                ?? .convolution
        }
        if let own = attention.compressed { return .compressedAttention(own) }
        if let own = attention.relative { return .relativeAttention(own) }
        return attention.latent.map { .latentAttention($0) } ?? .attention
    }
}

/// An error that makes a model unusable. The caller adds the model's name when reporting it.
public enum ModelError: Error, Hashable, Sendable {
    /// A model hyperparameter, or a combination of them, is invalid.
    case invalidShape(String)
    /// A model's serialized hyperparameters are truncated, too long or not canonical.
    case malformedShape(WireError)
    /// The model or the requested operation is not supported, with a human-readable reason.
    case unsupported(String)
    /// The model's checkpoint cannot be read or converted. The nested error says where and why.
    case checkpoint(CheckpointError)
    /// A model piece does not have the size that the model's hyperparameters imply.
    case wrongPieceSize(expected: Int, actual: Int)
    /// A model piece's header does not match the model's hyperparameters.
    case wrongPieceHeader
    /// The tokenizer in the model's first piece cannot be read.
    case tokenizer(TokenizerError)
}

// MARK: rows

/// The layout of a row, which is the data sent between stages for one token: its residual stream,
/// plus any extra data that later layers need (see docs/specs/model-format.md on the forward pass).
extension ModelShape {
    /// The size of one token's activations and the layers that share their keys and values,
    /// computed once per model.
    struct Rows: Hashable, Sendable {
        let size: Int
        let lendingLayers: [Int]
    }

    static func rows(_ parts: UncheckedShape) -> Rows {
        let (layerCount, attention) = (parts.layerCount, parts.attention)
        var lending: [Int] = []
        let ownCount = layerCount - attention.borrowingLayerCount
        // Validation rejects invalid sizes later.
        if attention.borrowingLayerCount > 0, ownCount > 0,
            attention.windowedLayers.isEmpty || attention.windowedLayers.count == layerCount
        {
            lending = [true, false].compactMap { hasWindow in
                (0..<ownCount).last { attention.hasWindow(layer: $0) == hasWindow }
            }
        }
        var size = parts.residualSize &+ layerCount &* parts.layerInputSize
        size = size &+ (parts.ngrams?.size ?? 0) &+ (attention.indexer?.carriedSize ?? 0)
        let experts = parts.feedForward.experts
        size = size &+ experts.hashedLayerCount &* experts.usedCount
        size = size &+ (parts.hyperConnections?.carriedSize ?? 0)
        size = size &+ (attention.compressed?.shared?.carriedSize(attention.headSize) ?? 0)
        for layer in lending {
            let heads = attention.heads(ofLayer: layer)
            size = size &+ 2 &* heads.cachedCount &* heads.size
        }
        return Rows(size: size, lendingLayers: lending)
    }

    /// The number of values passed between layers for each token.
    public var rowSize: Int { rows.size }

    /// The number of leading layers that receive more about a token than its hidden state, and
    /// from which the token can be looked up.
    public var tokenLayerCount: Int {
        if layerInputSize > 0 || attention.borrowingLayerCount > 0 || depthAttention != nil {
            return layerCount
        }
        return max(ngrams?.layers.last.map { $0 + 1 } ?? 0, feedForward.experts.hashedLayerCount)
    }

    /// The place of the n-gram embedding within each token's activations.
    var ngramRows: RowLayout { RowLayout(offset: residualSize, stride: rowSize) }

    /// The place of the weights with which the next layer reads a token's residual streams, in a
    /// model that computes them one block ahead. Anything about shared entries follows.
    var carriedWeightRows: RowLayout { hashedRows(ofLayer: feedForward.experts.hashedLayerCount) }

    /// The size and place of a token's selected positions, which end its activations if layers
    /// reuse them.
    var selectionSize: Int { attention.indexer?.carriedSize ?? 0 }
    var selectionRows: RowLayout { RowLayout(offset: rowSize - selectionSize, stride: rowSize) }

    /// The offset of a layer's per-layer embedding (Gemma 4 E) within one token's activations.
    func layerInputOffset(ofLayer layer: Int) -> Int { hiddenSize + layer * layerInputSize }

    /// The layers that share their keys and values with later layers. Among the layers that compute
    /// their own, these are the last sliding-window layer, if any, and the last full-attention
    /// layer.
    package var lendingLayers: [Int] { rows.lendingLayers }

    /// The offset, within one token's activations, of the keys that a layer shares with later
    /// layers. The shared values follow the keys.
    func lentOffset(ofLayer layer: Int) -> Int {
        var offset = hiddenSize + layerCount * layerInputSize
        for lender in lendingLayers {
            if lender == layer { return offset }
            offset += 2 * attention.heads(ofLayer: lender).cachedSize
        }
        preconditionFailure("the layer does not share its keys and values")
    }

    /// Returns the layer whose keys and values `layer` reuses, or nil if it computes its own.
    package func lender(ofLayer layer: Int) -> Int? {
        if let source = entrySource(ofLayer: layer) { return source == layer ? nil : source }
        guard layer >= layerCount - attention.borrowingLayerCount else { return nil }
        return lendingLayers.first {
            attention.hasWindow(layer: $0) == attention.hasWindow(layer: layer)
        }
    }

    /// Whether an attention layer computes keys and values of its own.
    func computesKeys(inLayer layer: Int) -> Bool { lender(ofLayer: layer) == nil && !isDraftHead }

    /// Returns the layer of this stage whose KV cache `layer` reads. If the source layer is on
    /// another stage, the first local layer that reuses its keys and values caches them.
    func cacheLayer(ofLayer layer: Int, in layers: LayerRange) -> Int {
        guard let lender = lender(ofLayer: layer), !layers.range.contains(lender) else {
            return lender(ofLayer: layer) ?? layer
        }
        return layers.range.first { self.lender(ofLayer: $0) == lender } ?? layer
    }
}

// MARK: validation

/// Validation of a model's hyperparameters: counts must be positive and within `Limits`, and
/// options must be compatible.
extension ModelShape {
    func validate() throws(ModelError) {
        try require(layerCount, in: 1...Limits.layerCount, "layer count")
        try require(hiddenSize, in: 1...Limits.hiddenSize, "hidden size")
        try require(vocabularySize, in: 1...Limits.vocabularyCount, "vocabulary size")
        try require(contextLength, in: 1...Limits.contextLength, "context length")
        try require((1e-3...1e6).contains(embeddingScale), "embedding scale")
        try require(norms.epsilon > 0 && norms.epsilon < 1, "norm epsilon")
        try validateAttention()
        try validateRotation()
        try validateFeedForward()
        try requireSoftCap(head.softCap, "final soft cap")
        try require(!isParallel || !norms.hasPostNorms, "post-norms in parallel layers")
        try require(norms.hasPostNorms || !norms.hasOnlyPostNorms, "layers without norms")
        if let epsilon = norms.postEpsilon {
            try require(epsilon > 0 && epsilon < 1 && norms.hasPostNorms, "post norm epsilon")
        }
        try require((1e-3...1e3).contains(residualScale), "residual scale")
        try require((1e-6...1e6).contains(head.scale), "logit scale")
        try require(layerInputSize, in: 0...Limits.hiddenSize, "per-layer embedding size")
        try require(rowSize, in: 1...Limits.hiddenSize, "activation size per token")
        try validateRecurrence()
        try validateEncoder()
        try validateReranker()
        try validateHyperConnections()
        try validateCompressedAttention()
        try validateRelativeAttention()
        try validateDepthAttention()
        try validateIndexer()
        try validateNgrams()
        try validateImages()
        try validateDraftHead()
        try validateFolding()
        try validatePieces()
    }

    private func validateReranker() throws(ModelError) {
        guard isReranker else { return }
        try require(
            isEncoder
                ? pooling == .firstRow && normsSums
                : pooling == .lastRow && head == OutputHead(isTied: true), "reranker options")
    }

    private func validateEncoder() throws(ModelError) {
        guard isEncoder else {
            return try require(encoder == EncoderParts(), "encoder options in a causal model")
        }
        try require(
            !isParallel && !head.isTied && !head.hasBias
                && SecondVersionParts(self).isSubset(of: .encoderParts), "encoder options")
        try require((attention.window ?? 1) % 2 == 1, "even window size in an encoder")
        try require(encoder.denseSize, in: 0...Limits.layerWidth, "dense size after pooling")
        guard !encoder.normsFirst else {
            return try require(encoder.isRotated, "pre-norm encoder without RoPE")
        }
        try require(
            norms.isLayerNorm && !norms.hasPostNorms && !encoder.hasPlainEmbedding
                && !encoder.skipsFirstNorm && encoder.denseSize == 0, "encoder norms")
    }

    private func validateAttention() throws(ModelError) {
        try require(attention.headCount, in: 1...Limits.headCount, "head count")
        try require(
            attention.keyValueHeadCount, in: 1...attention.headCount, "KV head count")
        try require(attention.headSize, in: 2...Limits.headSize, "head size")
        try require(
            attention.headCount % attention.keyValueHeadCount == 0,
            "head count not divisible by KV head count")
        try require(attention.headSize % 2 == 0, "odd head size")
        // At most 4,096 x 1,024, so the product cannot overflow.
        try require(attention.querySize, in: 1...Limits.layerWidth, "total query size")
        if let scale = attention.scale {
            try require(scale > 0 && scale <= 1e3, "attention scale")
        }
        try requireSoftCap(attention.softCap, "attention soft cap")
        if let window = attention.window {
            try require(window, in: 1...Limits.contextLength, "sliding window")
        }
        try require(
            attention.windowedLayers.count == (attention.window == nil ? 0 : layerCount),
            "sliding-window layers")
        try require(
            attention.unrotatedLayers.isEmpty || attention.unrotatedLayers.count == layerCount,
            "layers without RoPE")
        try require(!attention.normsRows || !attention.normsHeads, "conflicting QK norms")
        if let heads = attention.windowedHeads {
            try require(heads.count, in: 1...attention.headCount, "sliding-window KV head count")
            try require(heads.size, in: 2...Limits.headSize, "sliding-window head size")
            try require(
                attention.window != nil && attention.headCount % heads.count == 0
                    && heads.size % 2 == 0 && attention.latent == nil
                    && attention.headCount * heads.size <= Limits.layerWidth, "sliding-window heads"
            )
        }
        if let growth = attention.growth {
            try require((1e-3...10).contains(growth.weight), "query scaling weight")
            try require(growth.period, in: 1...Limits.contextLength, "query scaling period")
        }
        if let latent = attention.latent { try validate(latent) }
        if attention.borrowingLayerCount != 0 {
            try require(
                attention.borrowingLayerCount, in: 1...max(1, layerCount - 1),
                "shared KV layer count")
            let lenders = lendingLayers.map { attention.hasWindow(layer: $0) }
            try require(
                recurrence == nil && attention.latent == nil
                    && (0..<layerCount).allSatisfy {
                        lenders.contains(attention.hasWindow(layer: $0))
                    }, "shared KV layers")
        }
    }

    private func validate(_ latent: Attention.Latent) throws(ModelError) {
        try require(latent.queryRank, in: 0...Limits.hiddenSize, "query rank")
        try require(latent.rank, in: 1...Limits.hiddenSize, "latent rank")
        try require(latent.valueSize, in: 1...Limits.headSize, "value size")
        let width = latent.rank + rotatedSize
        try require(
            rotatedSize < attention.headSize && attention.keyValueHeadCount == 1
                && attention.headCount * max(width, latent.valueSize) <= Limits.layerWidth,
            "latent attention")
        let plain = Attention(
            headCount: attention.headCount, keyValueHeadCount: 1, headSize: attention.headSize)
        var own = attention
        (own.scale, own.latent, own.growth, own.indexer) = (nil, nil, nil, nil)
        try require(own == plain && !norms.isLayerNorm, "latent attention options")
    }

    private func validateRecurrence() throws(ModelError) {
        guard let recurrence else { return }
        try require(
            recurrence.rowCount, in: 2...Limits.convolutionRowCount, "convolution kernel size")
        try require(
            recurrence.layers.count == layerCount && recurrence.layers.contains(true),
            "recurrent layers")
        try require(!norms.isLayerNorm && !isParallel, "recurrent layer norms")
        if let space = recurrence.mamba { return try validate(space) }
        guard let net = recurrence.deltaNet else {
            return try require(hiddenSize % 16 == 0, "convolution width")
        }
        try require(net.keyHeadCount, in: 1...Limits.headCount, "DeltaNet key head count")
        try require(net.valueHeadCount, in: 1...Limits.headCount, "DeltaNet value head count")
        try require(net.headSize, in: 16...Limits.headSize, "DeltaNet head size")
        try require(
            net.headSize % 16 == 0 && net.valueHeadCount % net.keyHeadCount == 0
                && net.mixedSize <= Limits.layerWidth, "DeltaNet heads")
        if let bound = net.decayBound {
            try require(
                bound >= -100 && bound < 0 && net.keyHeadCount == net.valueHeadCount, "decay bound")
        }
    }

    private func validateRotation() throws(ModelError) {
        try require(rotation.base.isFinite && rotation.base >= 1, "RoPE base")
        if let size = rotation.size {
            try require(
                size % 2 == 0 && (0...attention.headSize).contains(size), "RoPE dimension count")
            try require(
                size > 0
                    || rotation == .absent && attention.windowedHeads == nil
                        && attention.indexer?.keys != .mean,
                "options without RoPE")
        }
        if let base = rotation.localBase {
            try require(base.isFinite && base >= 1, "sliding-window RoPE base")
        }
        try require((0.01...100).contains(rotation.scale), "RoPE scale")
        try require(
            rotation.divisors.isEmpty || rotation.divisors.count == rotatedSize / 2,
            "RoPE factor count")
        try require(
            rotation.longDivisors.isEmpty
                || rotation.longDivisors.count == rotation.divisors.count, "long RoPE factor count")
        // A pair whose divisor is beyond all reason stands still (Gemma 4).
        let still: Float = 1e30
        for divisor in rotation.divisors + rotation.longDivisors {
            try require((1e-3...1e6).contains(divisor) || divisor == still, "RoPE factor")
        }
        try require(
            rotation.longDivisors.isEmpty
                ? rotation.originalContextLength == 0
                : (1...Limits.contextLength).contains(rotation.originalContextLength),
            "original context length")
    }

    private func validateFeedForward() throws(ModelError) {
        let experts = feedForward.experts
        try require(feedForward.size, in: 1...Limits.layerWidth, "feed-forward size")
        try require(experts.count, in: 0...Limits.expertCount, "expert count")
        try require(
            experts.count == 0
                ? experts.usedCount == 0 : (1...experts.count).contains(experts.usedCount),
            "active expert count")
        if let limit = feedForward.limit {
            try require(limit > 0 && limit <= 1e6 && feedForward.isGated, "gate limit")
        }
        if let caps = feedForward.softCaps {
            for cap in [caps.gate, caps.up] { try requireSoftCap(cap, "activation soft cap") }
            try require(
                feedForward.isGated && feedForward.activation == .silu && feedForward.limit == nil
                    && attention.relative != nil, "soft-capped activation")
        }
        let absent = feedForward.absentLayers
        try require(
            absent.isEmpty
                || absent.count == layerCount && absent.contains(true)
                    && norms == Norms(epsilon: norms.epsilon) && !isParallel && !scalesLayers
                    && layerInputSize == 0 && hyperConnections == nil,
            "layers without a feed-forward network")
        try require(
            feedForward.sizes.isEmpty
                || feedForward.sizes.count == layerCount && experts.denseLayers.isEmpty,
            "feed-forward sizes")
        for size in feedForward.sizes {
            try require(size, in: 1...Limits.layerWidth, "feed-forward size")
        }
        try validate(experts)
        if experts.denseLayers.isEmpty {
            try require(experts.denseSize == 0, "dense layers")
        } else {
            try require(
                experts.count > 0 && experts.denseLayers.count == layerCount
                    && experts.denseLayers.contains(true) && experts.denseLayers.contains(false),
                "dense layers")
            try require(experts.denseSize, in: 1...Limits.layerWidth, "dense feed-forward size")
        }
    }

    private func validate(_ experts: Experts) throws(ModelError) {
        guard experts.count > 0 else {
            var plain = Experts()
            plain.areNormalised = experts.areNormalised
            return try require(experts == plain, "expert options in a dense model")
        }
        try require((1e-3...1e3).contains(experts.scale), "expert weight scale")
        try require(experts.groupCount, in: 1...experts.count, "expert groups")
        try require(experts.usedGroupCount, in: 1...experts.groupCount, "active expert groups")
        let groupSize = experts.count / experts.groupCount
        try require(
            experts.count % experts.groupCount == 0
                && (experts.groupCount == 1 || groupSize >= 2)
                && experts.usedGroupCount * groupSize >= experts.usedCount, "expert groups")
        try require(experts.sharedSize, in: 0...Limits.layerWidth, "shared expert size")
        try require(
            experts.sharedSize > 0 || !experts.isSharedGated && !experts.haveOwnNorms,
            "shared expert")
        try require(experts.latentSize, in: 0...hiddenSize, "latent size of the experts")
        try require(experts.hashedLayerCount, in: 0...layerCount, "hash-routed layer count")
        try require(
            (experts.latentSize == 0 || !feedForward.hasBias && !experts.haveOwnNorms)
                && (!experts.usesRootSoftplus || experts.areIndependent), "expert options")
        try require(
            experts.hashedLayerCount == 0
                || layerInputSize == 0 && attention.borrowingLayerCount == 0 && pooling == nil
                    && images == ImageParts() && experts.denseLayers.isEmpty
                    && feedForward.absentLayers.isEmpty,
            "options with hash routing")
    }

    /// Checks that none of a model's pieces exceeds the size limit. The sizes cannot overflow: the
    /// largest piece has 2^10 experts of 3 x 2^18 x 2^16 x 2 bytes, which is below 2^47. An n-gram
    /// table has a limit of its own.
    private func validatePieces() throws(ModelError) {
        for piece in [0] + distinctLayers.map({ 1 + $0 }) {
            let layout = PieceLayout.piece(piece, of: self)
            let byteCount = layout.byteCount - (layout.section(.ngramTable)?.byteCount ?? 0)
            try require(byteCount <= Limits.pieceByteCount, "piece larger than the limit")
        }
    }

    /// The first layer of each distinct structure in a model. Layers with the same structure have
    /// pieces of the same size, so only these need a size check.
    private var distinctLayers: [Int] {
        /// The properties that determine the size of a layer's piece.
        struct Kind: Hashable {
            var mixer: Mixer
            var heads: Heads
            var takesValuesFromKeys: Bool
            var isBorrowing: Bool
            var isFirst: Bool
            var hasIndexer: Bool
            var hasNgrams: Bool
            var size: Int
            var expertCount: Int
            var networkCount: Int
            var groupSize: Int?
            var traits: [Bool]
        }
        var seen: Set<Kind> = []
        return (0..<layerCount).filter { layer in
            let kind = Kind(
                mixer: mixer(ofLayer: layer), heads: attention.heads(ofLayer: layer),
                takesValuesFromKeys: attention.takesValuesFromKeys(layer: layer),
                isBorrowing: layer >= layerCount - attention.borrowingLayerCount,
                isFirst: encoder.skipsFirstNorm && layer == 0,
                hasIndexer: indexer(ofLayer: layer) != nil,
                hasNgrams: ngrams?.layers.contains(layer) == true,
                size: feedForward.size(ofLayer: layer),
                expertCount: feedForward.expertCount(ofLayer: layer),
                networkCount: feedForward.networkCount(ofLayer: layer),
                groupSize: attention.compressed?.groupSizes[layer],
                traits: [
                    attention.hasWindow(layer: layer), depthAttention?.pass(ofLayer: layer) != nil,
                    entrySource(ofLayer: layer) == layer,
                    attention.compressed?.shared?.selectingLayers[layer] == true,
                ])
            return seen.insert(kind).inserted
        }
    }

    private func requireSoftCap(_ cap: Float?, _ what: String) throws(ModelError) {
        if let cap { try require(cap > 0 && cap <= 1e6, what) }
    }

    func require(_ condition: Bool, _ what: String) throws(ModelError) {
        guard condition else { throw .invalidShape(what) }
    }

    func require(_ value: Int, in allowed: ClosedRange<Int>, _ what: String) throws(ModelError) {
        guard allowed.contains(value) else {
            throw .invalidShape(
                "\(what) is \(value), but must be \(allowed.lowerBound) to \(allowed.upperBound)")
        }
    }
}
