public import Primitives
public import Tensors

/// What layers must know about consecutive tokens of a request with images: their coordinates in
/// multi-axis RoPE, which of them attend to each other, and their DeepStack features. Between
/// stages, each token's values follow its activations.
///
/// The values may come from peers, so every bit pattern has a meaning.
public struct ImageValues: Sendable {
    private let shape: ModelShape
    /// The number of image values per token.
    private let width: Int
    /// The image values of each token, (tokens, width).
    private var values: [Float]

    /// Creates the image values of `rowCount` tokens of plain text.
    init(rowCount: Int, shape: ModelShape) {
        (self.shape, width) = (shape, shape.imageValueCount)
        values = Array(repeating: 0, count: rowCount * width)
    }

    /// Takes the image values out of tokens in wire format, and writes the rest, their activations,
    /// to `hidden` from element `offset` on.
    public init(
        splitting rows: ArraySlice<UInt8>, into hidden: inout FloatBuffer, at offset: Int,
        shape: ModelShape
    ) {
        self.init(rowCount: 0, shape: shape)
        var whole = FloatBuffer(count: rows.count / 4)
        whole.write(littleEndian: rows)
        let stride = shape.rowSize + width
        hidden.copyRows(
            of: whole, RowLayout(stride: stride),
            to: RowLayout(offset: offset, stride: shape.rowSize), rowCount: whole.count / stride,
            width: shape.rowSize)
        for row in 0..<whole.count / stride {
            values += whole.array(row * stride + shape.rowSize..<(row + 1) * stride)
        }
    }

    /// Returns the last tokens in wire format, given their activations as elements of `hidden`. The
    /// DeepStack features of the layers that they have passed are zeroed, and so take no bandwidth.
    public func joined(
        to hidden: borrowing FloatBuffer, _ elements: Range<Int>, after layers: LayerRange? = nil
    ) -> [UInt8] {
        let (rowCount, stride) = (elements.count / shape.rowSize, shape.rowSize + width)
        var whole = FloatBuffer(count: rowCount * stride)
        whole.copyRows(
            of: hidden, RowLayout(offset: elements.lowerBound, stride: shape.rowSize),
            to: RowLayout(stride: stride), rowCount: rowCount, width: shape.rowSize)
        let addedCount = min(layers?.upper ?? 0, shape.images.featureLayerCount)
        let features = shape.imageFeatureOffset(ofLayer: addedCount)..<width
        for row in 0..<rowCount {
            let source = values.count - (rowCount - row) * width
            for kept in [0..<shape.imageFeatureOffset(ofLayer: 0), features] {
                whole.write(
                    Array(values[source + kept.lowerBound..<source + kept.upperBound]),
                    at: row * stride + shape.rowSize + kept.lowerBound)
            }
        }
        return whole.littleEndianBytes(numberCount: whole.count)
    }

    // MARK: multi-axis RoPE

    /// Records by how much a token's time, height and width coordinates are below its position.
    mutating func setLags(_ lags: [Int], ofRow row: Int) {
        for (axis, lag) in lags.enumerated() { values[row * width + axis] = Float(lag) }
    }

    /// Returns the RoPE table of tokens that start at `firstPosition`, with an entry for each at
    /// its coordinates, or nil without multi-axis RoPE. Coordinates never leave 0 ... position.
    func rotations(from table: RotaryTable, firstPosition: Int) -> RotaryTable? {
        guard let axes = shape.images.axes else { return nil }
        return RotaryTable(table, rowCount: values.count / width) { row, pair in
            let lag = values[row * width + axes.axis(ofPair: pair)]
            let position = firstPosition + row
            return lag > 0 ? position - Int(min(lag, Float(position))) : position
        }
    }

    // MARK: attention within an image

    /// Records that the token after `row` belongs to the same image, so that they see each other.
    mutating func joinToNext(row: Int) { values[row * width + shape.imageJoinOffset] = 1 }

    /// Whether a token attends to the next one, because both belong to the same image.
    func isJoinedToNext(row: Int) -> Bool {
        shape.images.attention != .causal
            && values[row * width + shape.imageJoinOffset].bitPattern != 0
    }

    /// Returns, for each token in wire format, whether it attends to the next one.
    public static func joins(in rows: [UInt8], shape: ModelShape) -> [Bool] {
        let first = 4 * (shape.rowSize + shape.imageJoinOffset)
        return stride(from: first, to: rows.count, by: 4 * (shape.rowSize + shape.imageValueCount))
            .map { rows[$0..<$0 + 4].contains { $0 != 0 } }
    }

    // MARK: DeepStack

    /// Records the features that the leading layers add to an image token, in layer order.
    mutating func setFeatures(_ features: ArraySlice<Float>, ofRow row: Int) {
        let end = (row + 1) * width
        values.replaceSubrange(end - features.count..<end, with: features)
    }

    /// Adds a layer's DeepStack features of some tokens to the residual stream, which holds the
    /// first of them as row `place`.
    func addFeatures(
        ofLayer layer: Int, rows: Range<Int>, to hidden: inout FloatBuffer, at place: Int
    ) {
        let (size, offset) = (shape.hiddenSize, shape.imageFeatureOffset(ofLayer: layer))
        hidden.withMutableSpan { hidden in
            for (index, row) in rows.enumerated() {
                let (source, target) = (row * width + offset, (place + index) * size)
                for column in 0..<size { hidden[target + column] += values[source + column] }
            }
        }
    }
}
