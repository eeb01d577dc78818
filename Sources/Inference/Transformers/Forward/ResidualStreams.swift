import Primitives
import Tensors

/// The arithmetic of hyper-connections, with its buffers, which are empty in other models.
struct ResidualStreams: ~Copyable {
    /// Each token's normalized streams and their gates, both (tokens, residualSize).
    var normed: FloatBuffer
    var gates: FloatBuffer
    /// For each token, the gates' inner values, followed by a weight for each stream. In the
    /// balanced form, the weights that read the streams come first, and the mixing matrix last.
    var narrow: FloatBuffer
    var product: ProductScratch
    /// The buffers of the other kind of model that has several streams.
    var depth: DepthStreams
    /// The weights with which the next block reads each token's streams, if blocks compute them
    /// for the one after, and their place in the activations.
    private var delayed: FloatBuffer
    private let carried: RowLayout
    private let count: Int
    private let width: Int
    private let rank: Int
    private let epsilon: Float
    private let balancing: ModelShape.HyperConnections.Balancing?
    /// The weights of the balanced form's norm over all streams.
    private let ones: FloatVector
    /// The place in `narrow` of the weights with which a result is added to the streams.
    let weights: RowLayout

    init(shape: ModelShape, rowCountMaximum: Int) {
        let rowCount = shape.hyperConnections == nil ? 0 : rowCountMaximum
        (count, width) = (shape.streamCount, shape.hiddenSize)
        (rank, epsilon) = (shape.hyperConnections?.rank ?? 0, shape.norms.epsilon)
        normed = FloatBuffer(count: rowCount * shape.residualSize)
        gates = FloatBuffer(count: rowCount * shape.residualSize)
        balancing = shape.hyperConnections?.balancing
        ones = NormConstants.weights(1, count: balancing == nil ? 0 : shape.residualSize).weight
        weights =
            balancing == nil
            ? RowLayout(offset: rank, stride: rank + count)
            : RowLayout(offset: count, stride: (2 + count) * count)
        narrow = FloatBuffer(count: rowCount * weights.stride)
        depth = DepthStreams(shape: shape, rowCountMaximum: rowCountMaximum)
        delayed = FloatBuffer(count: rowCount * (shape.hyperConnections?.carriedSize ?? 0))
        carried = shape.carriedWeightRows
        let widest = max(shape.residualSize, weights.stride, shape.ngrams?.size ?? 0)
        product = ProductScratch(
            rowCount: rowCount, inputCount: widest,
            twoTermOutputCount: shape.termCount == 1 ? nil : widest)
    }

    /// Normalizes each stream in `normed` with its own weights.
    mutating func norm(
        _ norms: [FloatVector], _ rowCount: Int, _ kernels: Kernels, _ pool: some ParallelFor
    ) {
        for (stream, weight) in norms.enumerated() {
            kernels.norm(
                heads: &normed, layout: RowLayout(offset: stream * width, stride: count * width),
                rowCount: rowCount, headCount: 1, weight: weight, bias: nil, epsilon: epsilon,
                pool: pool)
        }
    }

    /// Combines each token's streams into the input of a block or of the output head, and prepares
    /// the weights for `add`.
    mutating func read(
        _ hidden: borrowing FloatBuffer, _ connection: ConnectionWeights, _ rowCount: Int,
        into input: inout FloatBuffer, _ kernels: Kernels, _ pool: some ParallelFor
    ) {
        let last: FloatVector
        switch connection {
        case .gated(let norms, let down, let up):
            return readGated(hidden, norms, down, up, rowCount, into: &input, kernels, pool)
        case .balanced(let matrix, let biases, let scales, let norm):
            kernels.rootMeanSquareNorm(
                hidden, weight: ones, epsilon: epsilon, rowCount: rowCount, width: count * width,
                into: &normed, pool: pool)
            kernels.multiply(
                matrix, by: normed, rowCount: rowCount, into: &narrow, scratch: &product, pool: pool
            )
            kernels.balance(
                &narrow, biases: biases, scales: scales, streamCount: count,
                roundCount: biases.count == count ? 0 : balancing?.roundCount ?? 0,
                epsilon: balancing?.epsilon ?? 0, rowCount: rowCount)
            for index in 0..<min(delayed.count, rowCount * count) {
                let place = index / count * biases.count + index % count
                (narrow[place], delayed[index]) = (delayed[index], narrow[place])
            }
            kernels.weigh(
                streams: hidden, by: narrow, RowLayout(stride: biases.count), streamCount: count,
                sumCount: 1, width: width, rowCount: rowCount, into: &input, pool: pool)
            last = norm
        case .mean(let norm):
            kernels.average(
                streams: hidden, streamCount: count, width: width, rowCount: rowCount, into: &input,
                pool: pool)
            last = norm
        }
        kernels.norm(
            heads: &input, layout: RowLayout(stride: width), rowCount: rowCount, headCount: 1,
            weight: last, bias: nil, epsilon: epsilon, pool: pool)
    }

    private mutating func readGated(
        _ hidden: borrowing FloatBuffer, _ norms: [FloatVector], _ down: [PanelMatrix],
        _ up: PanelMatrix, _ rowCount: Int, into input: inout FloatBuffer, _ kernels: Kernels,
        _ pool: some ParallelFor
    ) {
        let (all, weights) = (RowLayout(stride: count * width), weights)
        let inner = RowLayout(stride: weights.stride)
        normed.copy(hidden, count: rowCount * all.stride)
        norm(norms, rowCount, kernels, pool)
        kernels.multiply(
            down, by: normed, rowCount: rowCount, into: &narrow, at: inner, scratch: &product,
            pool: pool)
        kernels.scale(&narrow, by: 1 / Float(count), count: rowCount * inner.stride)
        kernels.activate(.silu, rows: &narrow, layout: inner, rowCount: rowCount, width: rank)
        kernels.multiply(
            up, by: narrow, inputLayout: inner, rowCount: rowCount, into: &gates,
            scratch: &product, pool: pool)
        kernels.gate(
            .sigmoid, rows: gates, layout: all, rowCount: rowCount, width: all.stride,
            times: &normed, outputLayout: all, pool: pool)
        kernels.average(
            streams: normed, streamCount: count, width: width, rowCount: rowCount, into: &input,
            pool: pool)
        // The weights are 2 sigmoid(x). Nothing reads the inner values any more.
        kernels.activate(.sigmoid, rows: &narrow, layout: weights, rowCount: rowCount, width: count)
        kernels.scale(&narrow, by: 2, count: rowCount * inner.stride)
    }

    /// Adds a block's result to each token's streams, after mixing them in the balanced form.
    mutating func add(
        _ result: borrowing FloatBuffer, _ rowCount: Int, to hidden: inout FloatBuffer,
        _ kernels: Kernels, _ pool: some ParallelFor
    ) {
        if balancing != nil {
            normed.copy(hidden, count: rowCount * count * width)
            kernels.weigh(
                streams: normed, by: narrow, RowLayout(offset: 2 * count, stride: weights.stride),
                streamCount: count, sumCount: count, width: width, rowCount: rowCount,
                into: &hidden, pool: pool)
        }
        kernels.add(
            result, times: narrow, weights, toStreams: &hidden, streamCount: count, width: width,
            rowCount: rowCount, pool: pool)
    }

    /// Takes the weights with which a layer's first block reads the streams from the activations,
    /// in a model whose blocks compute them for the one after.
    mutating func takeWeights(from rows: borrowing FloatBuffer, _ rowCount: Int) {
        guard delayed.count > 0 else { return }
        delayed.copyRows(
            of: rows, carried, to: RowLayout(stride: count), rowCount: rowCount, width: count)
    }

    func passWeights(to rows: inout FloatBuffer, _ rowCount: Int) {
        rows.copyRows(
            of: delayed, RowLayout(stride: count), to: carried, rowCount: rowCount, width: count)
    }

    /// Replaces every stream with the sum that the next block would read, for the output head.
    mutating func collapse(
        _ hidden: inout FloatBuffer, _ rowCount: Int, _ kernels: Kernels, _ pool: some ParallelFor
    ) {
        kernels.weigh(
            streams: hidden, by: delayed, RowLayout(stride: count), streamCount: count, sumCount: 1,
            width: width, rowCount: rowCount, into: &normed, pool: pool)
        for index in 0..<rowCount * count {
            hidden.copyRow(index / count, of: normed, to: index, width: width)
        }
    }

    /// Moves the weights of some tokens, when the tokens before them are dropped.
    mutating func moveRows(_ rows: Range<Int>, to place: Int) {
        guard narrow.count > 0 else { return }
        narrow.moveRows(rows, to: place, width: weights.stride)
    }
}
