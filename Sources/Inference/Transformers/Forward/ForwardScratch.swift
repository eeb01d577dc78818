import Primitives
import Tensors

/// The buffers for a forward pass's intermediate activations, allocated once and shared by all
/// requests.
public struct ForwardScratch: ~Copyable {
    public let rowCountMaximum: Int
    /// The normalized input of an attention or feed-forward block, (tokens, hiddenSize).
    var normed: FloatBuffer
    /// The output of a block's input projections: queries, keys and values, or gate and up. In
    /// two-term mode, which keeps each value's rounding error, a double-width copy follows the
    /// queries, keys and values.
    var wide: FloatBuffer
    /// The input of an attention or feed-forward block's output projection.
    var inner: FloatBuffer
    /// The per-head results of latent attention and recurrent layers. Empty in other models.
    var heads: FloatBuffer
    /// Each token's activations together with whatever else travels with them, such as per-layer
    /// embeddings, (tokens, rowSize). Empty in models that pass only the residual stream between
    /// layers.
    var rows: FloatBuffer
    /// A recurrent layer's decays, and its update strengths or step sizes, for each token.
    var rates: FloatBuffer
    var attention = FloatBuffer(count: 0)
    var attentions: AttentionList
    var product: ProductScratch
    /// A reusable list of small matmuls, one per expert or attention head, that run as one batch.
    var products: ProductList
    /// What an attention or feed-forward block adds to the residual stream, (tokens, hiddenSize).
    var branch: FloatBuffer
    /// Mixture-of-experts buffers, empty in dense models: the router logits, (tokens, expertCount),
    /// then the experts' input and their weighted sum, both (tokens, hiddenSize). The last two are
    /// swapped with `normed` and `branch`.
    var routed: FloatBuffer
    var kept: FloatBuffer
    var mixed: FloatBuffer
    /// The shared expert's output, (rows, hiddenSize), and its gate for each token.
    var shared: FloatBuffer
    var shares: FloatBuffer
    var routing: ExpertRouting
    var streams: ResidualStreams
    var sparse: SparseScratch
    var biases: TokenBiases
    /// The maximum number of token-expert pairs that are computed together.
    let expertRowCount: Int

    public init(shape: ModelShape, rowCountMaximum: Int) {
        precondition(rowCountMaximum > 0)
        self.rowCountMaximum = rowCountMaximum
        let widths = Widths(shape)
        let experts = shape.feedForward.experts
        let hasExperts = experts.count > 0
        // A small batch is computed with all of its experts at once.
        expertRowCount =
            hasExperts
            ? max(rowCountMaximum, min(rowCountMaximum * experts.usedCount, Limits.expertRowCount))
            : 0
        let rowCount = max(rowCountMaximum, expertRowCount)
        normed = FloatBuffer(count: rowCount * shape.hiddenSize)
        branch = FloatBuffer(count: rowCount * shape.hiddenSize)
        wide = FloatBuffer(count: rowCount * widths.wide)
        inner = FloatBuffer(count: rowCount * widths.inner)
        heads = FloatBuffer(count: rowCountMaximum * widths.heads)
        rows = FloatBuffer(
            count: shape.rowSize > shape.residualSize ? rowCountMaximum * shape.rowSize : 0)
        rates = FloatBuffer(count: rowCountMaximum * widths.rates)
        routed = FloatBuffer(count: rowCountMaximum * experts.count)
        kept = FloatBuffer(count: expertRowCount * shape.hiddenSize)
        mixed = FloatBuffer(count: expertRowCount * shape.hiddenSize)
        shared = FloatBuffer(count: experts.sharedSize == 0 ? 0 : rowCount * shape.hiddenSize)
        shares = FloatBuffer(count: rowCountMaximum)
        routing = ExpertRouting(experts, rowCountMaximum: hasExperts ? rowCountMaximum : 0)
        streams = ResidualStreams(shape: shape, rowCountMaximum: rowCountMaximum)
        sparse = SparseScratch(shape: shape, rowCountMaximum: rowCountMaximum)
        let relative = shape.attention.relative
        biases = TokenBiases(
            headCount: shape.attention.headCount,
            reachMaximum: relative.map { max($0.reach, shape.attention.window ?? 0) } ?? 0)
        let widest = max(widths.wide, widths.heads, widths.inner, shape.indexerRowWidth)
        product = ProductScratch(
            rowCount: rowCount, inputCount: max(shape.hiddenSize, widths.inputs),
            twoTermOutputCount: shape.termCount == 1
                ? nil : max(shape.hiddenSize, widest, experts.count))
        attentions = AttentionList(capacity: rowCountMaximum)
        // Each expert may need separate gate and up matmuls.
        products = ProductList(capacity: max(2 * experts.count, shape.attention.headCount))
    }

    mutating func reserve(for cache: borrowing KeyValueCache, shape: ModelShape) {
        let (headCount, isSparse) = (shape.attention.headCount, shape.gathersPositions)
        if isSparse {
            let count = (0..<shape.layerCount).reduce(0) {
                max($0, shape.compressedCount(positionCount: cache.capacity, layer: $1))
            }
            sparse.selection.reserve(positionCount: cache.capacity, gatheredCount: count)
            if shape.sharedEntries != nil { sparse.ranking.reserve(entryCount: cache.capacity) }
        }
        var count = 0
        if !isSparse || shape.attention.indexer?.keys == .separate {
            count = Kernels.attentionScratchCount(queryHeadCount: headCount, cache: cache)
        }
        if isSparse {
            let gathered = Kernels.attentionScratchCount(
                queryHeadCount: headCount, cache: sparse.selection.gathered)
            count = max(count, gathered)
        }
        if attention.count < count { attention = FloatBuffer(count: count) }
    }
}

/// The per-token width of each scratch buffer in the forward pass, sized for the widest layer.
private struct Widths {
    var wide = 0
    var inner = 0
    var heads = 0
    var rates = 0
    /// The largest input size of any matmul that reads intermediate activations rather than the
    /// residual stream.
    var inputs = 0

    init(_ shape: ModelShape) {
        let feedForward = shape.feedForward
        let sizes = [
            feedForward.size, feedForward.experts.denseSize, feedForward.experts.sharedSize,
        ]
        let innerSize = (sizes + feedForward.sizes + [shape.layerInputSize]).max() ?? 0
        (wide, inner, inputs) = (2 * innerSize, innerSize, innerSize)
        // Two-term mode stores each row both plain and at double width.
        let copies = shape.termCount == 1 ? 1 : 3
        for layer in 0..<shape.layerCount {
            switch shape.mixer(ofLayer: layer) {
            case .attention:
                let row = Forward.WideRow(shape, layer: layer)
                wide = max(wide, copies * row.width)
                inner = max(inner, copies * row.heads.querySize)
                inputs = max(inputs, row.heads.querySize)
            case .latentAttention(let latent):
                add(Forward.LatentSizes(shape, latent), latent, copies)
            case .deltaNet(let net):
                wide = max(wide, net.mixedSize + net.valueSize)
                inner = max(inner, net.valueSize, 2 * net.headSize + net.valueHeadCount)
                heads = max(heads, net.valueSize)
                rates = max(rates, net.rateCount)
                inputs = max(inputs, net.valueSize)
            case .mamba(let space):
                (wide, rates) = (max(wide, space.inputSize), 2 * space.headCount)
                (inner, heads) = (max(inner, space.innerSize), max(heads, space.innerSize))
                inputs = max(inputs, space.innerSize)
            case .compressedAttention(let own):
                let (size, count) = (shape.attention.querySize, own.outputGroupCount)
                let narrow = own.queryRank + 5 * shape.attention.headSize
                (wide, heads) = (max(wide, copies * size), max(heads, copies * size))
                inner = max(inner, narrow, own.outputSize)
                inputs = max(
                    inputs, own.queryRank, own.outputSize, shape.attention.headSize,
                    ProductScratch.inputCount(ofRows: count, inputCount: size / count))
            case .relativeAttention:
                wide = max(wide, copies * Forward.RelativeRow(shape, layer: layer).width)
                inner = max(inner, copies * shape.attention.querySize)
                inputs = max(inputs, shape.attention.querySize)
            case .convolution:
                wide = max(wide, 3 * shape.hiddenSize)
                inner = max(inner, shape.hiddenSize)
            }
        }
    }

    private mutating func add(
        _ sizes: Forward.LatentSizes, _ latent: ModelShape.Attention.Latent, _ copies: Int
    ) {
        wide = max(wide, copies * sizes.wideWidth + (copies > 1 ? 2 * sizes.rank : 0))
        let resultSize = sizes.headCount * latent.valueSize
        inner = max(inner, sizes.narrowWidth, resultSize)
        heads = max(heads, sizes.queryWidth, copies * sizes.resultWidth)
        inputs = max(inputs, resultSize, sizes.narrowWidth, sizes.queryWidth)
        // The inputs of all heads are quantized side by side.
        for size in [sizes.plain, sizes.rank] {
            inputs = max(
                inputs, ProductScratch.inputCount(ofRows: sizes.headCount, inputCount: size))
        }
    }
}
