import Checkpoints
import Primitives
import Tensors
import Transformers

/// Computes the merged values of one vector or matrix.
///
/// A weight w becomes w + scale * (b[0] * a[0] + b[1] * a[1] + ...), summed from the left in
/// Float32 without fused multiply-add, so every computer gets the same bits.
struct SectionMerger {
    private typealias Lanes = SIMD16<Float>

    private let weights: Checkpoint
    private let shape: ModelShape
    private let edit: SectionEdit
    /// The update's right factor in groups of columns, each with one entry per rank.
    private var columns: [Lanes] = []
    private var magnitudes: [Float]?

    init(_ edit: SectionEdit, weights: Checkpoint, shape: ModelShape) throws(AdapterError) {
        (self.edit, self.weights, self.shape) = (edit, weights, shape)
        guard let update = edit.change.update else { return }
        if let name = update.magnitudes { magnitudes = try weights.values(name) }
        let (rank, count, width) = (update.rank, update.columnCount, Lanes.scalarCount)
        let values = try weights.values(update.columns)
        columns = Array(repeating: .zero, count: (count + width - 1) / width * rank)
        for column in 0..<count {
            let own = edit.rows.columnOrder?(column) ?? column
            for term in 0..<rank {
                let index = update.isOfEmbedding ? own * rank + term : term * count + own
                columns[column / width * rank + term][column % width] = values[index]
            }
        }
    }

    /// Returns the row of the adapter's tensors that belongs to a row of the section.
    private func tensorRow(_ row: Int) -> Int {
        let isRotated = [.query, .key, .queryBias, .keyBias].contains(edit.rows.role)
        return edit.rows.tensorRow(
            isRotated && weights.format != .gguf ? shape.huggingFaceRow(ofRotatedRow: row) : row)
    }

    // MARK: vectors

    /// Merges a bias or a norm's weights, given and returned as a piece stores them.
    func vector(_ stored: [UInt8]) throws(AdapterError) -> [UInt8] {
        let region = Region(stored)
        var values = (0..<edit.rows.count).map {
            Float(bitPattern: region.integer(UInt32.self, at: 4 * $0))
        }
        if let name = edit.change.replacement {
            let all = try weights.values(name)
            let isCentered =
                weights.format != .gguf && shape.huggingFaceCentersNorm(edit.rows.role)
            for row in values.indices { values[row] = all[tensorRow(row)] + (isCentered ? 1 : 0) }
        }
        if let (name, scale) = edit.change.addend {
            let all = try weights.values(name)
            for row in values.indices { values[row] += scale * all[tensorRow(row)] }
        }
        guard values.allSatisfy(\.isFinite) else { throw overflow }
        var writer = ByteWriter(reserving: stored.count)
        for value in values { writer.write(value.bitPattern) }
        return writer.bytes
    }

    // MARK: matrices

    /// Merges the panel of a matrix that holds `rows`, and packs it in another format.
    func panel(
        _ stored: [UInt8], rows: Range<Int>, columnCount: Int, from source: WeightFormat,
        to target: WeightFormat
    ) throws(AdapterError) -> [UInt8] {
        let kernels = Kernels(level: .detected)
        let matrix = PanelMatrix(
            bytes: WeightBytes(copying: stored), byteOffset: 0, outputCount: rows.count,
            inputCount: columnCount, format: source)
        var buffer = FloatBuffer(count: columnCount)
        var merged: [Float] = []
        merged.reserveCapacity(rows.count * columnCount)
        for row in rows {
            let own = tensorRow(row)
            var values: [Float]
            if let name = edit.change.replacement {
                values = try weights.values(name, rows: own..<own + 1)
                if let order = edit.rows.columnOrder {
                    values = values.indices.map { [values] in values[order($0)] }
                }
            } else {
                kernels.copyRow(row - rows.lowerBound, of: matrix, into: &buffer)
                values = buffer.array()
            }
            if let update = edit.change.update {
                add(try weights.values(update.rows, rows: own..<own + 1), update.scale, to: &values)
            }
            if let magnitudes { Self.scale(&values, toLength: magnitudes[own]) }
            merged += values
        }
        guard merged.allSatisfy({ $0.magnitude <= 65_504 }) else { throw overflow }
        guard target == .q8 else {
            return PanelMatrix.pack(
                rows: kernels.halfBits(merged), outputCount: rows.count, inputCount: columnCount)
        }
        return PanelMatrix.pack(
            bytes: DitheredQ8.blocks(of: merged, firstIndex: rows.lowerBound * columnCount),
            outputCount: rows.count, inputCount: columnCount, format: .q8)
    }

    /// Adds the product of one row of the left factor and the right factor to a row of weights.
    private func add(_ factors: [Float], _ scale: Float, to values: inout [Float]) {
        let (rank, width) = (factors.count, Lanes.scalarCount)
        for group in 0..<columns.count / rank {
            var sum = Lanes.zero
            for term in 0..<rank { sum += factors[term] * columns[group * rank + term] }
            sum *= scale
            for lane in 0..<min(width, values.count - group * width) {
                values[group * width + lane] += sum[lane]
            }
        }
    }

    private static func scale(_ values: inout [Float], toLength length: Float) {
        let square = values.reduce(0.0) { $0 + Double($1) * Double($1) }
        guard square > 0 else { return }
        let factor = Float(Double(length) / square.squareRoot())
        for index in values.indices { values[index] *= factor }
    }

    private var overflow: AdapterError {
        AdapterError(
            "merging '\(edit.change.name)' gives weights beyond Float16's range of ±65504. Check "
                + "the adapter's alpha, or use a checkpoint from before its training diverged.")
    }
}
