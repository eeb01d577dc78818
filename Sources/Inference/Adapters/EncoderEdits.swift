import Checkpoints
import Tensors
import Transformers
import Vision

/// An adapter's changes to the matrices of a vision encoder's piece, which keep their formats.
struct EncoderEdits: Sendable {
    private let piece: WeightBytes
    private let matrices: [VisionMatrix]
    /// The changes by the index of their matrix.
    private var changes: [Int: TensorChange] = [:]

    init(_ piece: WeightBytes, adapter: Checkpoint) throws(AdapterError) {
        self.piece = piece
        do { matrices = try VisionMatrix.all(in: piece, for: adapter) } catch {
            throw AdapterError("Cannot read the model's vision encoder: \(error).")
        }
    }

    var formats: [WeightFormat] { changes.keys.sorted().map { matrices[$0].format } }

    /// Takes a change, or returns false if it is not one that can be merged.
    mutating func add(_ change: TensorChange, of weights: Checkpoint) -> Bool {
        // Versions of transformers differ in these parts of a name.
        func key(_ name: String) -> [Substring] {
            name.split(separator: ".").filter { $0 != "model" && $0 != "vision_model" }
        }
        let own = key(change.name)
        let found = matrices.indices.filter { key(matrices[$0].tensorName) == own }
        for index in found {
            let matrix = matrices[index]
            guard [.float16, .q8].contains(matrix.format), change.addend == nil,
                change.dimensions(in: weights).allSatisfy({ $0 == matrix.tensorDimensions }),
                changes.updateValue(change, forKey: index) == nil
            else { return false }
        }
        return !found.isEmpty
    }

    /// Streams the bytes of the merged piece to `take`.
    func build(weights: Checkpoint, shape: ModelShape, _ take: ([UInt8]) -> Void)
        throws(AdapterError)
    {
        var end = 0
        func copy(upTo limit: Int) {
            for part in (end..<limit).parts(of: 1 << 20) { take(piece.bytes(in: part)) }
        }
        for (index, change) in changes.sorted(by: { $0.key < $1.key }) {
            let matrix = matrices[index]
            copy(upTo: matrix.bytes.lowerBound)
            end = matrix.bytes.lowerBound
            // The role is one without special handling.
            let rows = SectionRows(
                role: .up, count: matrix.rowCount, rowOrder: matrix.tensorRow,
                columnOrder: matrix.tensorColumn)
            let merger = try SectionMerger(
                SectionEdit(change: change, rows: rows), weights: weights, shape: shape)
            let (columnCount, format) = (matrix.tensorDimensions[1], matrix.format)
            let size = PanelMatrix.byteCount(
                outputCount: 1, inputCount: columnCount, format: format)
            for rows in (0..<matrix.rowCount).parts(of: PieceLayout.panelRowCount) {
                take(
                    try merger.panel(
                        piece.bytes(in: end..<end + size), rows: rows, columnCount: columnCount,
                        from: format, to: format))
                end += size
            }
        }
        copy(upTo: piece.byteCount)
    }
}
