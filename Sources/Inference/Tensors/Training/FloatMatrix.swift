/// A view of a row-major Float32 matrix. Views of the same allocation share its elements, and every
/// view lies inside its allocation.
@safe package struct FloatMatrix {
    final class Storage {
        var buffer: FloatBuffer

        init(count: Int) { buffer = FloatBuffer(count: count) }
    }

    let storage: Storage
    let layout: RowLayout
    package let rowCount: Int
    package let columnCount: Int

    /// Allocates a matrix of zeros.
    package init(_ rowCount: Int, _ columnCount: Int) {
        self.init(
            Storage(count: rowCount * columnCount), RowLayout(stride: columnCount), rowCount,
            columnCount)
    }

    /// Creates a matrix of one row.
    package init(_ numbers: [Float]) {
        self.init(1, numbers.count)
        unsafe row(0).update(from: numbers, count: numbers.count)
    }

    private init(_ storage: Storage, _ layout: RowLayout, _ rowCount: Int, _ columnCount: Int) {
        self.storage = storage
        self.layout = layout
        self.rowCount = rowCount
        self.columnCount = columnCount
    }

    var stride: Int { layout.stride }

    package func rows(_ rows: Range<Int>) -> FloatMatrix {
        precondition(rows.lowerBound >= 0 && rows.upperBound <= rowCount)
        return FloatMatrix(storage, layout.advanced(by: rows.lowerBound), rows.count, columnCount)
    }

    package func columns(_ columns: Range<Int>) -> FloatMatrix {
        precondition(columns.lowerBound >= 0 && columns.upperBound <= columnCount)
        let start = RowLayout(offset: layout.offset + columns.lowerBound, stride: stride)
        return FloatMatrix(storage, start, rowCount, columns.count)
    }

    package func row(_ index: Int, columns: Range<Int>) -> FloatMatrix {
        rows(index..<index + 1).columns(columns)
    }

    /// The columns of one of several parts of equal width, such as an attention head.
    package func part(_ index: Int, width: Int) -> FloatMatrix {
        columns(index * width..<(index + 1) * width)
    }

    /// Views a single row as a matrix with `rowCount` rows.
    package func folded(rowCount: Int) -> FloatMatrix {
        precondition(self.rowCount == 1 && columnCount % rowCount == 0)
        let width = columnCount / rowCount
        return FloatMatrix(
            storage, RowLayout(offset: layout.offset, stride: width), rowCount, width)
    }

    /// The start of a row, which is valid for `columnCount` elements while the matrix lives.
    func row(_ index: Int) -> UnsafeMutablePointer<Float> {
        precondition(index >= 0 && index < rowCount)
        return unsafe storage.buffer.base + layout.offset + index * stride
    }

    package subscript(row: Int, column: Int) -> Float {
        get { storage.buffer[index(row, column)] }
        nonmutating set { storage.buffer[index(row, column)] = newValue }
    }

    private func index(_ row: Int, _ column: Int) -> Int {
        precondition(row >= 0 && row < rowCount && column >= 0 && column < columnCount)
        return layout.offset + row * stride + column
    }

    func hasSize(of other: FloatMatrix) -> Bool {
        rowCount == other.rowCount && columnCount == other.columnCount
    }

    package func clear() {
        for index in 0..<rowCount { unsafe row(index).update(repeating: 0, count: columnCount) }
    }

    /// The elements of a matrix of one row.
    package var numbers: [Float] {
        precondition(rowCount == 1)
        return storage.buffer.array(layout.offset..<layout.offset + columnCount)
    }

    package func copy(_ other: FloatMatrix) {
        precondition(hasSize(of: other))
        for index in 0..<rowCount {
            unsafe row(index).update(from: other.row(index), count: columnCount)
        }
    }
}

extension Range<Int> {
    /// Cuts a range into consecutive parts of `size` elements. The last may be smaller.
    package func parts(of size: Int) -> some Sequence<Range<Int>> {
        Swift.stride(from: lowerBound, to: upperBound, by: size).lazy.map {
            $0..<Swift.min($0 + size, upperBound)
        }
    }
}
