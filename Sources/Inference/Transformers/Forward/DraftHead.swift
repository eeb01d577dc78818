import Primitives
public import Tensors

/// A few narrow layers that draft tokens for one target model, such as Gemma 4's assistant. Given
/// the target's hidden state at a position and the token that follows, they predict the next hidden
/// state and the token after that. They compute no keys and values, but attend to the target's.
public struct DraftHead: Sendable {
    let ends: EmbeddingAndHead
    let layers: [LayerWeights]
    /// The projection from the target's token embedding and hidden state, concatenated.
    let input: PanelMatrix
    /// The projection back to a hidden state of the target.
    let output: PanelMatrix

    public var shape: ModelShape { ends.shape }

    /// Loads a draft head from its first piece and one piece per layer. Throws if a piece does not
    /// match the shape.
    public init(shape: ModelShape, pieces: [WeightBytes]) throws(ModelError) {
        guard shape.isDraftHead, pieces.count == shape.layerCount + 1 else {
            throw .invalidShape("a draft head in \(pieces.count) pieces")
        }
        let view = try PieceView(pieces[0], index: 0, shape: shape)
        ends = EmbeddingAndHead(view, shape: shape)
        (input, output) = (view.matrix(.draftInput), view.matrix(.draftOutput))
        var layers: [LayerWeights] = []
        for layer in 0..<shape.layerCount {
            let view = try PieceView(pieces[1 + layer], index: 1 + layer, shape: shape)
            layers.append(LayerWeights(view, layer: layer, shape: shape))
        }
        self.layers = layers
    }
}

extension ModelError {
    static let draftHeadAlone = ModelError.unsupported("it only drafts tokens for another model")
}

/// The first positions of a target model's KV cache, as a draft head attends to them.
struct TargetCache {
    let cache: RequestKVCache
    let positionCount: Int
    /// For each of the draft head's layers, the target's layer that stores its keys and values.
    let layers: [Int]
}

/// One response's drafts on a draft head, with scratch buffers.
struct DraftHeadRun: ~Copyable {
    private let head: DraftHead
    let target: EmbeddingAndHead
    private var forward: Forward
    private let emptyCache: RequestKVCache
    /// The number of the target's positions that the drafts follow.
    private var positionCount = 0
    /// The target's last hidden state, or the prediction of it, after the final norm.
    private var state: FloatBuffer
    private var pair: FloatBuffer
    private var hidden: FloatBuffer
    private var product: ProductScratch
    private var scratch: ForwardScratch
    private var ends: HeadScratch

    /// Traps unless the draft head suits the target.
    init(_ head: DraftHead, for target: EmbeddingAndHead, kernels: Kernels) {
        precondition(head.shape.isDraftHead(of: target.shape))
        (self.head, self.target) = (head, target)
        let (shape, width) = (head.shape, target.shape.hiddenSize)
        let widest = max(2 * width, shape.hiddenSize)
        forward = Forward(shape: shape, kernels: kernels, positionCountMaximum: 1)
        emptyCache = RequestKVCache(shape: shape, layers: shape.layers, capacity: 1)
        state = FloatBuffer(count: width)
        pair = FloatBuffer(count: 2 * width)
        hidden = FloatBuffer(count: shape.hiddenSize)
        product = ProductScratch(
            rowCount: 1, inputCount: widest, twoTermOutputCount: shape.termCount == 1 ? nil : widest
        )
        scratch = ForwardScratch(shape: shape, rowCountMaximum: 1)
        ends = HeadScratch(shape: shape)
    }

    /// Starts over from the target's hidden state at `position`. All drafts that follow have the
    /// next position in RoPE.
    mutating func begin(with row: ArraySlice<Float>, at position: Int) {
        positionCount = position + 1
        forward.rotations = Rotations(head.shape, first: positionCount, positionCount: 1)
        pair.write(Array(row.prefix(state.count)))
        forward.kernels.norm(
            pair, target.finalNorm, epsilon: target.shape.norms.epsilon, rowCount: 1,
            width: state.count, into: &state, pool: SerialFor())
    }

    /// Runs the layers on the next token. Returns false if `cache` lacks what they attend to.
    mutating func append(id: Int, cache: RequestKVCache, pool: some ParallelFor) -> Bool {
        let (shape, kernels, model) = (head.shape, forward.kernels, target.shape)
        guard cache.positionCount >= positionCount, shape.findsKeys(in: cache.layers, of: model)
        else { return false }
        let layers = (0..<shape.layerCount).compactMap { shape.sourceLayer(ofLayer: $0, in: model) }
        var segment = Segment(cache: emptyCache, rowCount: 1)
        segment.target = TargetCache(
            cache: cache, positionCount: positionCount,
            layers: layers.map { model.cacheLayer(ofLayer: $0, in: cache.layers) })
        let width = state.count
        target.copyEmbedding(of: id, into: &pair, at: 0, kernels: kernels)
        pair.copyRows(
            of: state, RowLayout(stride: width), to: RowLayout(offset: width, stride: width),
            rowCount: 1, width: width)
        kernels.multiply(
            head.input, by: pair, rowCount: 1, into: &hidden, scratch: &product, pool: pool)
        emptyCache.truncate(to: 0)
        forward.run(head.layers, hidden: &hidden, batch: [segment], scratch: &scratch, pool: pool)
        forward.norm(hidden, head.ends.finalNorm, 1, into: &scratch.normed, pool)
        kernels.multiply(
            head.output, by: scratch.normed, rowCount: 1, into: &state, scratch: &product,
            pool: pool)
        return true
    }

    /// Provides the logits of the token after the last one that was appended.
    mutating func withLogits<Result>(pool: some ParallelFor, _ use: (Span<Float>) -> Result)
        -> Result
    {
        hidden.withSpan {
            head.ends.computeLogits(of: $0, scratch: &ends, kernels: forward.kernels, pool: pool)
        }
        return ends.logits.withSpan(use)
    }
}
