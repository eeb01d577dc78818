import Primitives
import Tensors

/// Intermediate rows of a forward pass, allocated once and used by every request.
public struct ForwardScratch: ~Copyable {
    public let rowCountMaximum: Int
    /// (rows, hiddenSize)
    var normed: FloatBuffer
    /// What a layer's first products give: queries, keys and values, or gate and up. In two terms,
    /// behind the first of these the same once more, twice as wide.
    var wide: FloatBuffer
    /// What its last product reads.
    var inner: FloatBuffer
    /// Of latent attention and of recurrent layers: what all heads give, otherwise empty.
    var heads: FloatBuffer
    /// Of models whose rows carry more than the residual stream: (rows, rowSize), otherwise empty.
    var rows: FloatBuffer
    /// Of a delta net: two numbers for each head of a row.
    var rates: FloatBuffer
    var attention = FloatBuffer(count: 0)
    var product: ProductScratch
    /// Products of a row's experts, or of its heads.
    var products: ProductList
    /// (rows, hiddenSize): what attention or feed-forward adds to the residual stream.
    var branch: FloatBuffer
    /// Of experts, otherwise empty: (rows, expertCount), then twice (rows, hiddenSize), which take
    /// turns with `normed` and `branch`.
    var routed: FloatBuffer
    var kept: FloatBuffer
    var mixed: FloatBuffer
    /// Of the network beside them: (rows, hiddenSize), as above, and the share of each row.
    var shared: FloatBuffer
    var shares: FloatBuffer
    var routing: ExpertRouting
    /// Rows that experts compute together: a row counts once for each of its experts.
    let expertRowCount: Int

    public init(shape: ModelShape, rowCountMaximum: Int) {
        precondition(rowCountMaximum > 0)
        self.rowCountMaximum = rowCountMaximum
        let widths = Widths(shape)
        let experts = shape.feedForward.experts
        let hasExperts = experts.count > 0
        // A few rows are computed with all of their experts at once.
        expertRowCount =
            hasExperts
            ? max(rowCountMaximum, min(rowCountMaximum * experts.usedCount, Limits.expertRowCount))
            : 0
        let rowCount = max(rowCountMaximum, expertRowCount)
        normed = FloatBuffer(count: rowCount * shape.hiddenSize)
        branch = FloatBuffer(count: rowCount * shape.hiddenSize)
        wide = FloatBuffer(count: rowCount * widths.wide + widths.slack)
        inner = FloatBuffer(count: rowCount * widths.inner)
        heads = FloatBuffer(count: rowCountMaximum * widths.heads)
        rows = FloatBuffer(
            count: shape.rowSize > shape.hiddenSize ? rowCountMaximum * shape.rowSize : 0)
        rates = FloatBuffer(count: rowCountMaximum * widths.rates)
        routed = FloatBuffer(count: rowCountMaximum * experts.count)
        kept = FloatBuffer(count: expertRowCount * shape.hiddenSize)
        mixed = FloatBuffer(count: expertRowCount * shape.hiddenSize)
        shared = FloatBuffer(count: experts.sharedSize == 0 ? 0 : rowCount * shape.hiddenSize)
        shares = FloatBuffer(count: rowCountMaximum)
        routing = ExpertRouting(experts, rowCountMaximum: hasExperts ? rowCountMaximum : 0)
        product = ProductScratch(
            rowCount: rowCount, inputCount: max(shape.hiddenSize, widths.inputs),
            twoTermOutputCount: shape.termCount == 1
                ? nil : max(shape.hiddenSize, widths.wide, widths.heads, experts.count))
        // Gate and up of each expert may be two.
        products = ProductList(capacity: max(2 * experts.count, shape.attention.headCount))
    }

    mutating func reserve(for cache: borrowing KeyValueCache, shape: ModelShape) {
        let count = Kernels.attentionScratchCount(
            queryHeadCount: shape.attention.headCount, cache: cache)
        if attention.count < count { attention = FloatBuffer(count: count) }
    }
}

/// Numbers of a row in each buffer, as the widest layer needs them.
private struct Widths {
    var wide = 0
    var inner = 0
    var heads = 0
    var rates = 0
    /// Inputs of the widest product of `inner` or `heads`.
    var inputs = 0
    /// Behind the last row of `wide`: heads are looked at from their middle on.
    var slack = 0

    init(_ shape: ModelShape) {
        let feedForward = shape.feedForward
        let sizes = [
            feedForward.size, feedForward.experts.denseSize, feedForward.experts.sharedSize,
        ]
        let innerSize = (sizes + feedForward.sizes + [shape.layerInputSize]).max() ?? 0
        (wide, inner, inputs) = (2 * innerSize, innerSize, innerSize)
        // In two terms, rows lie there plain and in pairs.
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
                inner = max(inner, net.valueSize)
                heads = max(heads, net.valueSize)
                rates = max(rates, 2 * net.valueHeadCount)
                inputs = max(inputs, net.valueSize)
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
        // Heads are rounded side by side.
        for size in [sizes.plain, sizes.rank] {
            inputs = max(
                inputs, ProductScratch.inputCount(ofRows: sizes.headCount, inputCount: size))
        }
        slack = sizes.keySize
    }
}
