public import Checkpoints
import Primitives
import Tensors
import Tokenizers

/// Turns a checkpoint into pieces, one at a time and a panel at a time.
///
/// Matrices stay in the quantised formats that products are known for, or go into one that holds
/// their numbers exactly; all others become Float16, rounded to nearest, ties to even. The same
/// source gives the same bytes on every machine (Protocol.md).
public struct PieceBuilder: Sendable {
    public let shape: ModelShape
    private let checkpoint: Checkpoint
    private let sources: TensorSources
    /// Of the MTP layer, where the checkpoint has a whole one.
    private let mtpSources: TensorSources?
    private let tokenizerBytes: [UInt8]
    private let layouts: [PieceLayout]

    /// `tokenizerBytes` are kept in the ends as they are. Throws where the checkpoint's
    /// architecture or a variant of it is not supported, and where a tensor is absent, has other
    /// dimensions, a type that can't be read, or no use that is known.
    public init(_ checkpoint: Checkpoint, tokenizerBytes: [UInt8]) throws(ModelError) {
        guard tokenizerBytes.count <= Limits.tokenizerByteCount else {
            throw .unsupported(
                "its tokenizer has \(tokenizerBytes.count) bytes, and at most "
                    + "\(Limits.tokenizerByteCount) are supported")
        }
        shape = try ModelShape(checkpoint)
        sources = TensorSources(checkpoint: checkpoint, shape: shape)
        let mtp = MTPLayer.sources(in: checkpoint, shape: shape)
        mtpSources = mtp?.sources
        do throws(CheckpointError) {
            let own = try sources.layouts(tokenizerByteCount: tokenizerBytes.count)
            layouts = own + (mtp.map { [$0.layout] } ?? [])
        } catch {
            throw .checkpoint(error)
        }
        self.checkpoint = checkpoint
        self.tokenizerBytes = tokenizerBytes
    }

    /// With the checkpoint's own tokenizer in the ends.
    public init(_ checkpoint: Checkpoint) throws(ModelError) {
        let tokenizer: TokenizerModel
        do throws(CheckpointError) {
            tokenizer = try TokenizerModel(checkpoint)
        } catch {
            throw .checkpoint(error)
        }
        try self.init(checkpoint, tokenizerBytes: tokenizer.encode())
    }

    /// The ends, each layer, and the MTP layer if there is one.
    public var pieceCount: Int { layouts.count }

    public func layout(of index: Int) -> PieceLayout { layouts[index] }

    /// All bytes of piece `index`; throws as the function below does.
    public func build(_ index: Int) throws(ModelError) -> [UInt8] {
        var piece: [UInt8] = []
        piece.reserveCapacity(layout(of: index).byteCount)
        try build(index) { piece += $0 }
        return piece
    }

    /// Gives the bytes of piece `index` to `take`, in order. Throws where a tensor holds a number
    /// that Float16 cannot: the error names it.
    public func build(_ index: Int, _ take: ([UInt8]) -> Void) throws(ModelError) {
        let (sources, piece) =
            index > shape.layerCount ? (mtpSources ?? sources, 1) : (sources, index)
        do throws(CheckpointError) {
            try layout(of: index).write(
                bytes: { tokenizerBytes },
                vector: { section throws(CheckpointError) in
                    let source = sources.source(of: section, piece: piece)
                    guard !sources.isZero(source, section) else {
                        return Array(repeating: 0, count: section.columnCount)
                    }
                    return try vector(source, section)
                },
                rows: { section, rows throws(CheckpointError) in
                    let source = sources.source(of: section, piece: piece)
                    var bytes: [UInt8] = []
                    for run in source.runs(of: rows) {
                        bytes += try checkpoint.storedBytes(
                            source.name, rows: run, keepsMXFP4: sources.keepsMXFP4)
                    }
                    return bytes
                }, to: take)
        } catch {
            throw .checkpoint(error)
        }
    }

    private func vector(_ source: TensorSource, _ section: PieceLayout.Section)
        throws(CheckpointError) -> [Float]
    {
        var numbers = try Array(
            checkpoint.floats(source.name)[source.start...].prefix(section.columnCount))
        if source.factor != 1 { numbers = numbers.map { $0 * source.factor } }
        if section.role == .convolution, let count = shape.recurrence?.rowCount {
            // By row seen, then by number; files have it the other way round.
            let width = numbers.count / count
            numbers = numbers.indices.map { numbers[$0 % width * count + $0 / width] }
        }
        for number in numbers where !number.isFinite {
            throw .tensor(
                file: checkpoint.fileName(of: source.name), name: source.name,
                expected: "finite numbers", found: "\(number)")
        }
        return numbers
    }
}

extension PieceLayout {
    /// Gives all bytes of a piece to `take`, in order. Each section's numbers are asked for in
    /// order: a matrix in groups of up to 32 rows, in the bytes of its format.
    func write<Failure: Error>(
        bytes: () -> [UInt8], vector: (Section) throws(Failure) -> [Float],
        rows: (Section, Range<Int>) throws(Failure) -> [UInt8], to take: ([UInt8]) -> Void
    ) throws(Failure) {
        var end = 0
        func put(_ bytes: [UInt8]) {
            take(bytes)
            end += bytes.count
        }
        put(header)
        for section in sections {
            precondition(section.offset >= end)
            put([UInt8](repeating: 0, count: section.offset - end))
            switch section.format {
            case .bytes: put(bytes())
            case .vector:
                var numbers = ByteWriter(reserving: section.byteCount)
                for number in try vector(section) { numbers.write(number.bitPattern) }
                put(numbers.bytes)
            case .panels(let format):
                let width = PieceLayout.panelRowCount
                for first in stride(from: 0, to: section.rowCount, by: width) {
                    let group = first..<min(first + width, section.rowCount)
                    put(
                        PanelMatrix.pack(
                            bytes: try rows(section, group), outputCount: group.count,
                            inputCount: section.columnCount, format: format))
                }
            }
        }
        precondition(end == byteCount)
    }
}

extension TensorSources {
    /// The layout of every piece, its matrices in the formats that their tensors keep. Throws where
    /// a tensor is absent, has other dimensions or a type that can't be read, and where one belongs
    /// to a layer and has no use that is known.
    func layouts(tokenizerByteCount: Int) throws(CheckpointError) -> [PieceLayout] {
        var used: Set<String> = []
        var layouts: [PieceLayout] = []
        for piece in 0...shape.layerCount {
            let plain = PieceLayout.piece(piece, of: shape, tokenizerByteCount: tokenizerByteCount)
            let formats = try formats(of: plain, piece: piece, &used)
            layouts.append(
                .piece(
                    piece, of: shape, tokenizerByteCount: tokenizerByteCount, formats: formats))
        }
        try requireUse(of: used)
        return layouts
    }

    /// How the tensors of a piece's matrices are stored; notes all of its tensors in `used`.
    func formats(
        of plain: PieceLayout, piece: Int, _ used: inout Set<String>
    ) throws(CheckpointError) -> WeightFormats {
        var formats = WeightFormats.float16
        for section in plain.sections where section.role != .tokenizer {
            let source = source(of: section, piece: piece)
            guard !isZero(source, section) else { continue }
            let tensor = try checkpoint.tensor(source.name, shape: allowed(source, section))
            used.insert(source.name)
            try checkpoint.requireDecodable(tensor)
            guard section.format != .vector else { continue }
            let format = WeightFormat(tensor.storage(keepsMXFP4: keepsMXFP4))
            if section.expert == 0 {
                formats[section.role] = format
            } else if formats[section.role] != format {
                throw .tensor(
                    file: checkpoint.files[tensor.fileIndex].name, name: tensor.name,
                    expected: "the type \(formats[section.role].name) of the other experts",
                    found: tensor.type.rawValue)
            }
        }
        return formats
    }

    /// What is added where nothing is: DistilBERT has no kinds of segments, and norms of ModernBERT
    /// have no bias.
    func isZero(_ source: TensorSource, _ section: PieceLayout.Section) -> Bool {
        let biases: [PieceLayout.Role] = [
            .attentionNormBias, .feedForwardNormBias, .embeddingNormBias, .finalNormBias,
        ]
        let mayBeAbsent =
            section.role == .segment || shape.encoder.normsFirst && biases.contains(section.role)
        return mayBeAbsent && !has(source.name)
    }

    /// The shape that a tensor must have, where several would do.
    private func allowed(_ source: TensorSource, _ section: PieceLayout.Section) -> [Int] {
        guard let tensor = checkpoint.tensor(source.name) else { return source.shape }
        switch section.role {
        // A table of segments has a row for each kind of segment, of which the first is used.
        case .segment where tensor.shape.count == 2 && tensor.columnCount == section.columnCount:
            return tensor.shape
        // A matrix of one row may be a vector.
        case .sharedRouter where tensor.shape == [section.columnCount]: return tensor.shape
        default: return source.shape
        }
    }

    /// Every tensor of a layer must have a place in a piece: what is left out would be missed.
    /// What a file has behind the last layer only drafts tokens.
    private func requireUse(of used: Set<String>) throws(CheckpointError) {
        for tensor in checkpoint.tensors where !used.contains(tensor.name) {
            let name = tensor.name
            let parts = name.split(separator: ".")
            if parts.count > 1, parts[0] == "blk", let layer = Int(parts[1]),
                layer >= shape.layerCount
            {
                continue
            }
            let isOfLayer =
                ["blk.", "layers.", "layer.", "encoder."].contains { name.contains($0) }
            guard isOfLayer,
                !name.hasSuffix("attn_rot_embd.weight"), !name.hasSuffix("rope_freqs.weight"),
                !name.contains(".indexer.")
            else { continue }
            throw .tensor(
                file: checkpoint.files[tensor.fileIndex].name, name: name,
                expected: "only tensors that the forward pass of \(shape.architecture.name) reads",
                found: "one more")
        }
    }
}

extension WeightFormat {
    /// The format for a matrix that is kept in this type (`ElementType.storage`).
    init(_ storage: ElementType) {
        switch storage {
        case .q8_0: self = .q8
        case .q4_0: self = .q4
        case .q4_K: self = .q4K
        case .q5_K: self = .q5K
        case .q6_K: self = .q6K
        case .mxfp4: self = .mxfp4
        default: self = .float16
        }
    }
}
