package import Checkpoints
package import Tensors

/// A matrix in a vision encoder's piece that consists of rows of a Hugging Face tensor, so that an
/// adapter can change it.
package struct VisionMatrix: Sendable {
    package let tensorName: String
    package let tensorDimensions: [Int]
    /// Map the matrix's rows and columns to the tensor's.
    package let tensorRow: @Sendable (Int) -> Int
    package let tensorColumn: @Sendable (Int) -> Int
    package let bytes: Range<Int>
    package let rowCount: Int
    package let format: WeightFormat

    /// Lists the matrices of a piece in their order.
    ///
    /// - Parameter adapter: The safetensors file whose tensors will change them.
    package static func all(in piece: WeightBytes, for adapter: Checkpoint) throws -> [VisionMatrix]
    {
        let (layout, files) = (
            try VisionLayout(of: piece), try VisionFiles(adapter, projector: nil)
        )
        var end = layout.header.count
        return layout.sections.compactMap { section in
            let usual = WeightSource(section, of: layout.family.shape, in: files)
            let source = layout.family.source(of: section, usual: usual, in: files)
            defer { end += section.byteCount }
            guard let rowCount = section.rowCount, source.dimensions.count == 2,
                // This rules out a transposed tensor.
                source.elements?(1, 0)[0] ?? section.columnCount >= section.columnCount
            else { return nil }
            return VisionMatrix(
                tensorName: source.names[0], tensorDimensions: source.dimensions,
                tensorRow: source.row, tensorColumn: { source.elements?(0, $0)[0] ?? $0 },
                bytes: end..<end + section.byteCount, rowCount: rowCount,
                format: section.format)
        }
    }
}
