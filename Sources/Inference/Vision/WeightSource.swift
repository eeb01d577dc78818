import Checkpoints
import Primitives
import Tensors

/// The Hugging Face names of a vision encoder's modules, by the names that mmproj files give them.
struct VisionNames {
    /// The start of the names of a vision layer's tensors, up to the layer's number.
    let layerPrefix: String
    let layer: [String: String]
    /// The names of the modules or tensors outside a vision encoder's layers.
    let others: [String: String]

    /// Translates a vision encoder's tensor name from an mmproj file's to a Hugging Face
    /// directory's. A name that the tables lack is returned unchanged.
    func translated(_ name: String) -> String {
        if let whole = others[name] { return whole }
        let parts = name.split(separator: ".").map(String.init)
        let suffix = "." + parts[parts.count - 1]
        guard name.hasPrefix("v.blk.") else {
            return others[parts.dropLast().joined(separator: ".")].map { $0 + suffix } ?? name
        }
        let rest = layer[parts[3] + suffix] ?? layer[parts[3]].map { $0 + suffix }
        return rest.map { "\(layerPrefix)\(parts[2]).\($0)" } ?? name
    }
}

/// The place in a checkpoint of one of a vision encoder's weights.
struct WeightSource: Sendable {
    /// The tensors whose sum is a vision encoder's weight. Usually there is one.
    var names: [String]
    /// The dimensions that the tensors of a vision encoder's weight must have in their file.
    var dimensions: [Int]
    /// Maps a weight matrix's row, or a vector's element, to the one in the checkpoint's tensor.
    var row: @Sendable (Int) -> Int = { $0 }
    /// Maps a weight matrix's row and column to the tensor elements whose sum it holds. If this is
    /// nil, whole rows are copied, and so can stay quantized.
    var elements: (@Sendable (_ row: Int, _ column: Int) -> [Int])?
    /// A number that is added to each element of a weight vector.
    var addend: Float = 0

    /// Locates a weight of a vision encoder that has no special layout in its files.
    init(_ section: VisionSection, of shape: VisionShape, in files: VisionFiles) {
        names = [files.isGGUF ? section.name : shape.kind.family.names.translated(section.name)]
        dimensions = (section.rowCount.map { [$0] } ?? []) + [section.columnCount]
        guard section.name == "v.patch_embd.weight" else { return }
        dimensions = [shape.hiddenSize, 3, shape.patchSize, shape.patchSize]
        let width = section.columnCount
        elements = { [$0 * width + $1] }
    }

    /// Orders the columns of a matrix that merges a token's patches by patch first, as a piece has
    /// them. Checkpoints order them by channel.
    mutating func orderByPatch(_ shape: VisionShape) {
        let (width, count) = (shape.hiddenSize, shape.patchesPerToken)
        elements = { row, column in [(row * width + column % width) * count + column / width] }
    }

    /// Checks the tensors of a vision encoder's weight, and returns the format that a piece stores
    /// it in if it is a matrix.
    func format(in checkpoint: Checkpoint) throws(CheckpointError) -> WeightFormat {
        var format = WeightFormat.float16
        for name in names {
            let tensor = try checkpoint.tensor(name, shape: dimensions)
            try checkpoint.requireDecodable(tensor)
            guard elements == nil else { continue }
            format = WeightFormat(named: checkpoint.storage(of: tensor).rawValue) ?? .float16
        }
        return format
    }

    /// Reads one of a vision encoder's weights, and passes it to `sink` as a piece stores it.
    func write(
        _ section: VisionSection, from checkpoint: Checkpoint, to sink: ([UInt8]) throws -> Void
    ) throws {
        guard let rowCount = section.rowCount else {
            return try sink(vector(section, from: checkpoint))
        }
        let tensors = elements == nil ? [] : try names.map { try checkpoint.floats($0) }
        for first in stride(from: 0, to: rowCount, by: PanelMatrix.panelWidth) {
            let rows = first..<min(first + PanelMatrix.panelWidth, rowCount)
            var bytes = ByteWriter()
            for index in rows {
                guard let elements else {
                    let own = row(index)
                    bytes.write(try checkpoint.storedBytes(names[0], rows: own..<own + 1))
                    continue
                }
                for column in 0..<section.columnCount {
                    let places = elements(index, column)
                    let sum = tensors.reduce(0) { sum, all in places.reduce(sum) { $0 + all[$1] } }
                    guard abs(sum) <= 65_504 else { throw invalid(sum, in: checkpoint) }
                    bytes.write(Kernels.halfBits(sum))
                }
            }
            try sink(
                PanelMatrix.pack(
                    bytes: bytes.bytes, outputCount: rows.count, inputCount: section.columnCount,
                    format: section.format))
        }
    }

    private func vector(_ section: VisionSection, from checkpoint: Checkpoint)
        throws(CheckpointError) -> [UInt8]
    {
        let numbers = try checkpoint.floats(names[0])
        let isBound = VisionSection.bounds.contains(where: section.name.hasSuffix)
        var writer = ByteWriter(reserving: section.byteCount)
        for index in 0..<section.columnCount {
            let number = numbers[row(index)] + addend
            guard number.isFinite || isBound && number.isInfinite else {
                throw invalid(number, in: checkpoint)
            }
            writer.write(number.bitPattern)
        }
        return writer.bytes + repeatElement(0, count: section.byteCount - writer.count)
    }

    private func invalid(_ number: Float, in checkpoint: Checkpoint) -> CheckpointError {
        .tensor(
            file: checkpoint.fileName(of: names[0]), name: names[0],
            expected: "finite values within the range of their type", found: "\(number)")
    }
}
