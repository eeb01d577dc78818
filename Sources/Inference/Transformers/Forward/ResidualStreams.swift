import Primitives
import Tensors

/// The arithmetic of hyper-connections, with its buffers, which are empty in other models.
struct ResidualStreams: ~Copyable {
    /// Each token's normalized streams and their gates, both (tokens, residualSize).
    var normed: FloatBuffer
    var gates: FloatBuffer
    /// For each token, the gates' inner values, followed by a weight for each stream.
    var narrow: FloatBuffer
    var product: ProductScratch
    private let count: Int
    private let width: Int
    private let rank: Int
    private let epsilon: Float

    init(shape: ModelShape, rowCountMaximum: Int) {
        let rowCount = shape.hyperConnections == nil ? 0 : rowCountMaximum
        (count, width) = (shape.streamCount, shape.hiddenSize)
        (rank, epsilon) = (shape.hyperConnections?.rank ?? 0, shape.norms.epsilon)
        normed = FloatBuffer(count: rowCount * shape.residualSize)
        gates = FloatBuffer(count: rowCount * shape.residualSize)
        narrow = FloatBuffer(count: rowCount * (rank + count))
        let widest = max(shape.residualSize, rank + count, shape.ngrams?.size ?? 0)
        product = ProductScratch(
            rowCount: rowCount, inputCount: widest,
            twoTermOutputCount: shape.termCount == 1 ? nil : widest)
    }

    /// The place in `narrow` of the weights with which a result is added to the streams.
    var weights: RowLayout { RowLayout(offset: rank, stride: rank + count) }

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
        let (all, weights) = (RowLayout(stride: count * width), weights)
        let inner = RowLayout(stride: weights.stride)
        normed.copy(hidden, count: rowCount * all.stride)
        norm(connection.norms, rowCount, kernels, pool)
        var offset = 0
        for matrix in connection.input {
            kernels.multiply(
                matrix, by: normed, rowCount: rowCount, into: &narrow,
                outputLayout: RowLayout(offset: offset, stride: inner.stride), scratch: &product,
                pool: pool)
            offset += matrix.outputCount
        }
        kernels.scale(&narrow, by: 1 / Float(count), count: rowCount * inner.stride)
        kernels.activate(.silu, rows: &narrow, layout: inner, rowCount: rowCount, width: rank)
        kernels.multiply(
            connection.up, by: narrow, inputLayout: inner, rowCount: rowCount, into: &gates,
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

    /// Adds a block's result to each token's streams.
    func add(
        _ result: borrowing FloatBuffer, _ rowCount: Int, to hidden: inout FloatBuffer,
        _ kernels: Kernels, _ pool: some ParallelFor
    ) {
        kernels.add(
            result, times: narrow, weights, toStreams: &hidden, streamCount: count, width: width,
            rowCount: rowCount, pool: pool)
    }

    /// Moves the weights of some tokens, when the tokens before them are dropped.
    mutating func moveRows(_ rows: Range<Int>, to place: Int) {
        guard narrow.count > 0 else { return }
        narrow.moveRows(rows, to: place, width: rank + count)
    }
}
