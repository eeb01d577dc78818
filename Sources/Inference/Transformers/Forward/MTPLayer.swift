import Checkpoints
import Primitives
public import Tensors

/// The extra layer that some models have for multi-token prediction (MTP, DeepSeek-AI 2024). Given
/// a position's hidden state and the token that follows it, the layer predicts the next position's
/// hidden state, and therefore the token after that.
///
/// The layer only drafts tokens. The model's output is the same without it.
public struct MTPLayer: Sendable {
    let ends: EmbeddingAndHead
    /// The hyperparameters of the multi-token prediction layer, described as a one-layer model.
    let shape: ModelShape
    let layer: LayerWeights
    /// The norms for the multi-token prediction layer's two inputs: the next token's embedding and
    /// the hidden state.
    let embeddingNorm: NormWeights
    let rowNorm: NormWeights
    /// The projection from a concatenated token embedding and hidden state to the multi-token
    /// prediction layer's input, (hiddenSize, 2 * hiddenSize).
    let input: PanelMatrix
    /// The norm that multi-token prediction applies before the output head, in place of the model's
    /// final norm.
    let finalNorm: NormWeights

    /// Loads a multi-token prediction layer as views into its piece. Throws unless the piece's size
    /// and header match the model's shape.
    public init(_ bytes: WeightBytes, ends: EmbeddingAndHead) throws(ModelError) {
        shape = try ends.shape.mtpShape()
        let view = try PieceView(bytes, index: 2, shape: shape)
        self.ends = ends
        layer = LayerWeights(view, layer: 0, shape: shape)
        embeddingNorm = NormWeights(weight: view.vector(.mtpEmbeddingNorm), bias: nil)
        rowNorm = NormWeights(weight: view.vector(.mtpRowNorm), bias: nil)
        input = view.matrix(.mtpInput)
        finalNorm = NormWeights(weight: view.vector(.mtpFinalNorm), bias: nil)
    }
}

/// One sequence running on an MTP layer, with its KV cache and scratch buffers.
struct MTPRun: ~Copyable {
    /// The maximum number of tokens that the multi-token prediction layer processes per step.
    static var rowCountMaximum: Int { 2 * Limits.shortStepRowCount }

    let layer: MTPLayer
    private let forward: Forward
    private let cache: RequestKVCache
    private var rows: FloatBuffer
    private var normed: FloatBuffer
    /// The multi-token prediction layer's input before projection: each token's embedding
    /// concatenated with a hidden state.
    private var pairs: FloatBuffer
    private var hidden: FloatBuffer
    private var product: ProductScratch
    private var scratch: ForwardScratch
    private var ends: HeadScratch

    init(_ layer: MTPLayer, kernels: Kernels) {
        self.layer = layer
        let (shape, count) = (layer.shape, Self.rowCountMaximum)
        forward = Forward(
            shape: shape, kernels: kernels, positionCountMaximum: Limits.mtpPositionCount)
        cache = RequestKVCache(
            shape: shape, layers: shape.layers, capacity: forward.positionCountMaximum)
        rows = FloatBuffer(count: count * shape.hiddenSize)
        normed = FloatBuffer(count: count * shape.hiddenSize)
        pairs = FloatBuffer(count: count * 2 * shape.hiddenSize)
        hidden = FloatBuffer(count: count * layer.ends.shape.rowSize)
        product = ProductScratch(
            rowCount: count, inputCount: 2 * shape.hiddenSize,
            twoTermOutputCount: shape.termCount == 1 ? nil : shape.hiddenSize)
        scratch = ForwardScratch(shape: shape, rowCountMaximum: count)
        ends = HeadScratch(shape: layer.ends.shape)
    }

    var positionCount: Int { cache.positionCount }
    var positionCountMaximum: Int { forward.positionCountMaximum }

    func truncate(to count: Int) { if count < positionCount { cache.truncate(to: count) } }

    /// Runs the multi-token prediction layer on the main model's hidden states for consecutive
    /// positions, each with the token that followed it. Afterward, `withLogits` provides the logits
    /// for the next token.
    mutating func append(_ newRows: [Float], with ids: ArraySlice<Int>, pool: some ParallelFor) {
        hidden.write(newRows)
        dropExtras(rowCount: ids.count)
        forward.kernels.norm(
            hidden, layer.ends.finalNorm, epsilon: layer.shape.norms.epsilon, rowCount: ids.count,
            width: layer.shape.hiddenSize, into: &rows, pool: pool)
        run(ids, pool)
    }

    /// Runs the multi-token prediction layer on one more draft token, together with the hidden
    /// state that the layer last predicted.
    mutating func append(id: Int, pool: some ParallelFor) {
        forward.kernels.norm(
            hidden, layer.finalNorm, epsilon: layer.shape.norms.epsilon, rowCount: 1,
            width: layer.shape.hiddenSize, into: &rows, pool: pool)
        run([id], pool)
    }

    mutating func withLogits<Result>(pool: some ParallelFor, _ use: (Span<Float>) -> Result)
        -> Result
    {
        hidden.withSpan { hidden in
            layer.ends.computeLogits(
                of: hidden.extracting(0..<layer.ends.shape.rowSize), behind: layer.finalNorm,
                scratch: &ends, kernels: forward.kernels, pool: pool)
        }
        return ends.logits.withSpan(use)
    }

    private mutating func run(_ ids: ArraySlice<Int>, _ pool: some ParallelFor) {
        let (width, epsilon) = (layer.shape.hiddenSize, layer.shape.norms.epsilon)
        let (narrow, kernels) = (RowLayout(stride: width), forward.kernels)
        layer.ends.embed(ids, into: &hidden, kernels: kernels)
        dropExtras(rowCount: ids.count)
        kernels.norm(
            hidden, layer.embeddingNorm, epsilon: epsilon, rowCount: ids.count, width: width,
            into: &normed, pool: pool)
        pairs.copyRows(
            of: normed, narrow, to: RowLayout(stride: 2 * width), rowCount: ids.count, width: width)
        kernels.norm(
            rows, layer.rowNorm, epsilon: epsilon, rowCount: ids.count, width: width,
            into: &normed, pool: pool)
        pairs.copyRows(
            of: normed, narrow, to: RowLayout(offset: width, stride: 2 * width),
            rowCount: ids.count, width: width)
        kernels.multiply(
            layer.input, by: pairs, rowCount: ids.count, into: &hidden, scratch: &product,
            pool: pool)
        forward.run(
            [layer.layer], hidden: &hidden, startPosition: positionCount, rowCount: ids.count,
            outputRowCount: 1, cache: cache, scratch: &scratch, pool: pool)
    }

    /// Reduces the main model's rows in `hidden` to their hidden states.
    private mutating func dropExtras(rowCount: Int) {
        let (width, stride) = (layer.shape.hiddenSize, layer.ends.shape.rowSize)
        guard stride > width else { return }
        hidden.copyRows(
            RowLayout(stride: stride), to: RowLayout(stride: width), rowCount: rowCount,
            width: width)
    }
}
