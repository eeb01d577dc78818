import Primitives
import Tensors

/// The arithmetic of attention over the depth, with its buffers, which are empty in other models.
struct DepthStreams: ~Copyable {
    /// The streams that a query reads, normalized, and their weights. A message's gates then take
    /// the place of the streams.
    private var normed: FloatBuffer
    private var weights: FloatBuffer
    private var message: FloatBuffer
    private var narrow: FloatBuffer
    private var product: ProductScratch
    private let ones: FloatVector
    private let all: RowLayout
    private var width: Int { ones.count }

    /// The epsilon of the weightless norms, whatever that of the model's others.
    private static var epsilon: Float { 1e-6 }

    init(shape: ModelShape, rowCountMaximum: Int) {
        let rowCount = shape.depthAttention == nil ? 0 : rowCountMaximum
        let width = rowCount == 0 ? 0 : shape.hiddenSize
        normed = FloatBuffer(count: rowCount * shape.residualSize)
        weights = FloatBuffer(count: rowCount * shape.streamCount)
        message = FloatBuffer(count: rowCount * width)
        narrow = FloatBuffer(count: rowCount * (shape.depthAttention?.loop?.rank ?? 0))
        product = ProductScratch(
            rowCount: rowCount, inputCount: 2 * shape.hiddenSize,
            twoTermOutputCount: shape.termCount == 1 ? nil : 2 * shape.hiddenSize)
        ones = NormConstants.weights(1, count: width).weight
        all = RowLayout(stride: shape.residualSize)
    }

    /// Writes the weighted sum of some of each token's normalized streams to `input`.
    mutating func read(
        _ streams: Range<Int>, of hidden: borrowing FloatBuffer, query: FloatVector,
        _ rowCount: Int, into input: inout FloatBuffer, _ kernels: Kernels, _ pool: some ParallelFor
    ) {
        weigh(streams, of: hidden, query: query, rowCount, kernels, pool)
        kernels.weigh(
            streams: normed, by: weights, RowLayout(stride: streams.count),
            streamCount: streams.count, sumCount: 1, width: width, rowCount: rowCount, into: &input,
            pool: pool)
    }

    /// Blends what the pass before has left in `streams` into each token's `input`.
    mutating func admit(
        _ own: DepthWeights.Message, from streams: Range<Int>, of hidden: borrowing FloatBuffer,
        _ rowCount: Int, to input: inout FloatBuffer, _ kernels: Kernels, _ pool: some ParallelFor
    ) {
        let (width, plain, pairs) = (width, RowLayout(stride: width), RowLayout(stride: 2 * width))
        weigh(streams, of: hidden, query: own.query, rowCount, kernels, pool)
        kernels.weigh(
            streams: normed, by: weights, RowLayout(stride: streams.count),
            streamCount: streams.count, sumCount: 1, width: width, rowCount: rowCount,
            into: &message, pool: pool)
        normed.copyRows(of: input, plain, to: pairs, rowCount: rowCount, width: width)
        normed.copyRows(
            of: message, plain, to: RowLayout(offset: width, stride: pairs.stride),
            rowCount: rowCount, width: width)
        norm(streamCount: 2, rowCount, kernels, pool)
        kernels.multiply(
            own.down, by: normed, rowCount: rowCount, into: &narrow, scratch: &product, pool: pool)
        kernels.multiply(
            own.gates, by: narrow, rowCount: rowCount, into: &normed, at: pairs, scratch: &product,
            pool: pool)
        kernels.softCap(&normed, cap: 1, count: rowCount * pairs.stride)
        for row in 0..<rowCount {
            for index in row * width..<(row + 1) * width {
                let (gain, forget) = (
                    normed[index + row * width], normed[index + (row + 1) * width]
                )
                input[index] = input[index] - forget * input[index] + gain * message[index]
            }
        }
    }

    private mutating func weigh(
        _ streams: Range<Int>, of hidden: borrowing FloatBuffer, query: FloatVector,
        _ rowCount: Int, _ kernels: Kernels, _ pool: some ParallelFor
    ) {
        let size = streams.count * width
        normed.copyRows(
            of: hidden, RowLayout(offset: streams.lowerBound * width, stride: all.stride),
            to: RowLayout(stride: size), rowCount: rowCount, width: size)
        norm(streamCount: streams.count, rowCount, kernels, pool)
        kernels.score(
            streams: normed, query: query, streamCount: streams.count, rowCount: rowCount,
            into: &weights)
    }

    private mutating func norm(
        streamCount: Int, _ rowCount: Int, _ kernels: Kernels, _ pool: some ParallelFor
    ) {
        let rows = RowLayout(stride: streamCount * width)
        kernels.norm(
            heads: &normed, layout: rows, rowCount: rowCount, headCount: streamCount, weight: ones,
            bias: nil, epsilon: Self.epsilon, pool: pool)
    }
}
