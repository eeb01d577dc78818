import Checkpoints
import Primitives
public import Tensors

/// The extra layer that some models have for multi-token prediction (MTP, DeepSeek-AI 2024). Given
/// a position's hidden state and the token that follows it, the layer predicts the next position's
/// hidden state, and therefore the token after that.
///
/// The layer only drafts tokens. The model's output is the same without it.
public final class MTPLayer: Sendable {
    let ends: EmbeddingAndHead
    /// The hyperparameters of the multi-token prediction layer, described as a one-layer model.
    let shape: ModelShape
    let layer: LayerWeights
    /// The norms of the layer's two inputs: the next token's embedding, and each residual stream.
    let embeddingNorm: FloatVector
    let rowNorms: [FloatVector]
    /// The projection from a token's embedding and one stream, concatenated, to that stream of the
    /// layer's input, (hiddenSize, 2 * hiddenSize).
    let input: PanelMatrix
    /// What the layer's result passes through in place of the model's final norm.
    let headInput: HeadInput

    /// Loads a multi-token prediction layer as views into its piece. Throws unless the piece's size
    /// and header match the model's shape.
    public init(_ bytes: WeightBytes, ends: EmbeddingAndHead) throws(ModelError) {
        shape = try ends.shape.mtpShape()
        let view = try PieceView(bytes, index: 2, shape: shape)
        self.ends = ends
        layer = LayerWeights(view, layer: 0, shape: shape)
        embeddingNorm = view.vector(.mtpEmbeddingNorm)
        let norms = view.vectors(.mtpRowNorm)
        rowNorms = (0..<shape.streamCount).map { norms[$0 % norms.count] }
        input = view.matrix(.mtpInput)
        let last = view.optionalVector(.mtpFinalNorm) ?? view.vector(.finalNorm)
        headInput = HeadInput(view, norm: NormWeights(weight: last, bias: nil), shape: shape)
    }
}

/// One sequence running on an MTP layer, with its KV cache and scratch buffers.
struct MTPRun: ~Copyable {
    /// The maximum number of tokens that the multi-token prediction layer processes per step.
    static var rowCountMaximum: Int { 2 * Limits.shortStepRowCount }

    let layer: MTPLayer
    private let forward: Forward
    private let cache: RequestKVCache
    /// The number of leading positions that are not drafts, and any recurrent state after them.
    private(set) var confirmedCount = 0
    private var confirmedState: FloatBuffer
    /// The hidden states that the next step reads.
    private var rows: FloatBuffer
    /// The layer's input before projection: a token's embedding beside each of its streams.
    private var pairs: FloatBuffer
    private var hidden: FloatBuffer
    private var streams: ResidualStreams
    private var product: ProductScratch
    private var scratch: ForwardScratch
    private var ends: HeadScratch

    init(_ layer: MTPLayer, kernels: Kernels) {
        self.layer = layer
        let (shape, count) = (layer.shape, Self.rowCountMaximum)
        forward = Forward(
            shape: shape, kernels: kernels, positionCountMaximum: Limits.mtpPositionCount)
        let cache = RequestKVCache(
            shape: shape, layers: shape.layers, capacity: forward.positionCountMaximum)
        self.cache = cache
        confirmedState = FloatBuffer(count: cache.states?.layout.count ?? 0)
        rows = FloatBuffer(count: count * shape.residualSize)
        pairs = FloatBuffer(count: count * 2 * shape.residualSize)
        hidden = FloatBuffer(count: count * layer.ends.shape.rowSize)
        streams = ResidualStreams(shape: layer.ends.shape, rowCountMaximum: count)
        product = ProductScratch(
            rowCount: count * shape.streamCount, inputCount: 2 * shape.hiddenSize,
            twoTermOutputCount: shape.termCount == 1 ? nil : shape.hiddenSize)
        scratch = ForwardScratch(shape: shape, rowCountMaximum: count)
        ends = HeadScratch(shape: layer.ends.shape)
    }

    var positionCount: Int { cache.positionCount }
    var positionCountMaximum: Int { forward.positionCountMaximum }

    /// Drops the drafts, and the confirmed positions from `count` on. Returns false and changes
    /// nothing if a recurrent state cannot roll back that far.
    @discardableResult mutating func truncate(to count: Int) -> Bool {
        if count == confirmedCount {
            cache.states?.truncate(to: count, from: confirmedState)
        } else if count == 0 {
            confirmedState.clear(count: confirmedState.count)
        } else if cache.hasStates {
            return false
        }
        cache.truncate(to: count)
        confirmedCount = count
        return true
    }

    /// Runs the multi-token prediction layer on the main model's hidden states for consecutive
    /// positions, each with the token that followed it. Afterward, `withLogits` provides the logits
    /// for the next token.
    mutating func append(_ newRows: [Float], with ids: ArraySlice<Int>, pool: some ParallelFor) {
        let model = layer.ends.shape
        hidden.write(newRows)
        if model.rowSize > model.residualSize {
            hidden.copyRows(
                RowLayout(stride: model.rowSize), to: RowLayout(stride: model.residualSize),
                rowCount: ids.count, width: model.residualSize)
        }
        run(ids, after: layer.ends.headInput, pool)
        confirmedCount = positionCount
        if let states = cache.states {
            confirmedState.copy(states.current, count: states.layout.count)
        }
    }

    /// Runs the multi-token prediction layer on one more draft token, together with the hidden
    /// state that the layer last predicted.
    mutating func append(id: Int, pool: some ParallelFor) {
        run([id], after: layer.headInput, pool)
    }

    mutating func withLogits<Result>(pool: some ParallelFor, _ use: (Span<Float>) -> Result)
        -> Result
    {
        hidden.withSpan { hidden in
            layer.ends.computeLogits(
                of: hidden.extracting(0..<layer.ends.shape.rowSize), behind: layer.headInput,
                scratch: &ends, kernels: forward.kernels, pool: pool)
        }
        return ends.logits.withSpan(use)
    }

    /// Runs the layer on the hidden states in `hidden`. One with hyper-connections reads them as
    /// they are, and any other as the output head would.
    private mutating func run(
        _ ids: ArraySlice<Int>, after headInput: HeadInput, _ pool: some ParallelFor
    ) {
        let (shape, kernels) = (layer.shape, forward.kernels)
        let (width, count) = (shape.hiddenSize, ids.count * shape.streamCount)
        if shape.hyperConnections == nil {
            headInput.read(hidden, ids.count, into: &rows, &streams, kernels, pool)
        } else {
            rows.copy(hidden, count: count * width)
        }
        pairs.copyRows(
            of: rows, RowLayout(stride: width), to: RowLayout(offset: width, stride: 2 * width),
            rowCount: count, width: width)
        for (stream, rowNorm) in layer.rowNorms.enumerated() {
            let (first, stride) = (2 * stream * width, 2 * shape.residualSize)
            for (row, id) in ids.enumerated() {
                layer.ends.copyEmbedding(
                    of: id, into: &pairs, at: first + row * stride, kernels: kernels)
            }
            for (offset, norm) in [(first, layer.embeddingNorm), (first + width, rowNorm)] {
                kernels.norm(
                    heads: &pairs, layout: RowLayout(offset: offset, stride: stride),
                    rowCount: ids.count, headCount: 1, weight: norm, bias: nil,
                    epsilon: shape.norms.epsilon)
            }
        }
        kernels.multiply(
            layer.input, by: pairs, rowCount: count, into: &hidden, scratch: &product, pool: pool)
        forward.run(
            [layer.layer], hidden: &hidden, startPosition: positionCount, rowCount: ids.count,
            outputRowCount: 1, cache: cache, scratch: &scratch, pool: pool)
    }
}
