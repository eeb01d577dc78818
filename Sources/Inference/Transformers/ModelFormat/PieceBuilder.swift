public import Checkpoints
import Primitives
import Tensors
import Tokenizers

/// Converts a checkpoint into model pieces, streaming each matrix in panels of 32 rows.
///
/// The checkpoint's `StoragePolicy` decides which quantized matrices keep their format. The same
/// checkpoint and policy yield the same bytes on every machine (docs/specs/model-format.md).
public final class PieceBuilder: Sendable {
    public let shape: ModelShape
    private let checkpoint: Checkpoint
    private let sources: TensorSources
    /// Locates the multi-token prediction layer's tensors in the checkpoint, or nil if it has no
    /// complete one.
    private let mtpSources: TensorSources?
    private let tokenizerBytes: [UInt8]
    private let layouts: [PieceLayout]

    /// Prepares to convert a checkpoint into pieces, with `tokenizerBytes` stored verbatim in the
    /// first. Throws if the architecture or its variant is unsupported, or if a tensor is missing,
    /// has the wrong dimensions, has an unsupported type or is not recognized.
    public init(_ checkpoint: Checkpoint, tokenizerBytes: [UInt8]) throws(ModelError) {
        guard tokenizerBytes.count <= Limits.tokenizerByteCount else {
            throw .unsupported(
                "its tokenizer has \(tokenizerBytes.count) bytes, but at most "
                    + "\(Limits.tokenizerByteCount) are supported")
        }
        shape = try ModelShape(checkpoint)
        sources = TensorSources(
            checkpoint: checkpoint, shape: shape,
            answerIDs: try TensorSources.answerIDs(
                of: checkpoint, shape: shape, tokenizerBytes: tokenizerBytes))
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

    /// Prepares to convert a checkpoint into pieces, with the checkpoint's own tokenizer in the
    /// first.
    public convenience init(_ checkpoint: Checkpoint) throws(ModelError) {
        let tokenizer: TokenizerModel
        do throws(CheckpointError) {
            tokenizer = try TokenizerModel(checkpoint)
        } catch {
            throw .checkpoint(error)
        }
        try self.init(checkpoint, tokenizerBytes: tokenizer.encode())
    }

    /// The number of pieces: one for the embedding and output head, one per layer, and one for the
    /// MTP layer, if any.
    public var pieceCount: Int { layouts.count }

    /// The lowest manifest version that keeps the model, without a vision encoder, from nodes which
    /// could not run it.
    public var manifestVersion: UInt8 {
        let newest = layouts.flatMap(\.sections).compactMap(\.format.weightFormat?.rawValue).max()
        if shape.folding != nil || newest ?? 0 > WeightFormat.nvfp4.rawValue
            || shape.architecture.rawValue > Architecture.minimaxM3.rawValue
        {
            return 8
        }
        if shape.architecture == .minimaxM3 || shape.attention.indexer?.keys == .separate {
            return 7
        }
        if shape.textCodingVersion >= 4 || newest ?? 0 > WeightFormat.float8.rawValue { return 5 }
        let known: WeightFormat = sources.keepsMXFP4 ? .mxfp4 : .q6K
        return newest ?? 0 > known.rawValue ? 3 : shape.codingVersion
    }

    public func layout(of index: Int) -> PieceLayout { layouts[index] }

    /// The checkpoint tensors that building a model's piece `index` reads.
    public func tensors(of index: Int) -> [TensorEntry] {
        let (sources, piece) =
            index > shape.layerCount ? (mtpSources ?? sources, 1) : (sources, index)
        var seen: Set<String> = []
        let own = layout(of: index).sections.filter { $0.format != .bytes }.flatMap {
            sources.source(of: $0, piece: piece).parts
        }
        return own.compactMap { seen.insert($0.name).inserted ? checkpoint.tensor($0.name) : nil }
            + (index == 0 ? sources.ngramConstants.map(\.tensor) : [])
    }

    /// Builds a model's piece `index` from the checkpoint, in memory. Throws if a weight does not
    /// fit in Float16.
    public func build(_ index: Int) throws(ModelError) -> [UInt8] {
        var piece: [UInt8] = []
        piece.reserveCapacity(layout(of: index).byteCount)
        try build(index) { piece += $0 }
        return piece
    }

    /// Builds a model's piece `index` from the checkpoint and streams its bytes to `take`. Throws
    /// an error that names the tensor if a weight does not fit in Float16.
    public func build(_ index: Int, _ take: ([UInt8]) -> Void) throws(ModelError) {
        let (sources, piece) =
            index > shape.layerCount ? (mtpSources ?? sources, 1) : (sources, index)
        var matrix: TensorSource?
        do throws(CheckpointError) {
            if index == 0 { try sources.requireNgramConstants() }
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
                    if rows.lowerBound == 0 { matrix = sources.source(of: section, piece: piece) }
                    guard let matrix else { return [] }
                    return try storedRows(rows, of: matrix, keepsMXFP4: sources.keepsMXFP4)
                }, to: take)
        } catch {
            throw .checkpoint(error)
        }
    }

    private func storedRows(_ rows: Range<Int>, of matrix: TensorSource, keepsMXFP4: Bool)
        throws(CheckpointError) -> [UInt8]
    {
        var slices = matrix.slices(of: rows)
        if let right = matrix.rightHalf {
            slices = rows.flatMap { row in [matrix.name, right].map { ($0, row..<row + 1) } }
        }
        var bytes: [UInt8] = []
        for (name, rows) in slices {
            bytes += try checkpoint.storedBytes(name, rows: rows, keepsMXFP4: keepsMXFP4)
        }
        return bytes
    }

    private func vector(_ source: TensorSource, _ section: PieceLayout.Section)
        throws(CheckpointError) -> [Float]
    {
        var numbers = try storedVector(source, section)
        if source.factor != 1 { numbers = numbers.map { $0 * source.factor } }
        if [.convolution, .ngramConvolution, .distanceTable].contains(section.role) {
            // Transpose the checkpoint's (channels, taps) to (tokens, channels).
            let (width, tapCount) = (numbers.count / source.shape[1], source.shape[1])
            numbers = (0..<section.columnCount).map { index in
                let (tap, gap) = (index / width).quotientAndRemainder(dividingBy: source.dilation)
                return gap == 0 ? numbers[index % width * tapCount + tap] : 0
            }
        }
        for number in numbers where !number.isFinite {
            throw .tensor(
                file: checkpoint.fileName(of: source.name), name: source.name,
                expected: "finite numbers", found: "\(number)")
        }
        return numbers
    }

    /// Reads the checkpoint values that make up one of a piece's vectors.
    private func storedVector(_ source: TensorSource, _ section: PieceLayout.Section)
        throws(CheckpointError) -> [Float]
    {
        if let (index, subtracted) = source.row {
            let row = try checkpoint.floats(source.name, rows: index..<index + 1)
            guard let subtracted else { return row }
            let other = try checkpoint.floats(source.name, rows: subtracted..<subtracted + 1)
            return zip(row, other).map { $0 - $1 }
        }
        if section.role == .expertTable { return try sources.expertTable(source) }
        if section.role == .tokenMap { return try sources.tokenMap() }
        var all = try checkpoint.floats(source.name)
        for part in source.continuations { all += try checkpoint.floats(part.name) }
        if let name = source.multiplier { all = zip(all, try checkpoint.floats(name)).map(*) }
        guard section.role != .positionBias else { return PositionBias.expanded(all) }
        return Array(all[source.start...].prefix(section.columnCount))
    }
}

extension PieceLayout {
    /// Serializes a model piece and streams its bytes to `take`. The callbacks supply each tensor's
    /// contents in order, and matrices in groups of up to 32 rows, already in their stored format.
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
    /// Returns the layout of every piece, with each matrix in its tensor's storage format. Throws
    /// if a tensor is missing, has the wrong dimensions or has an unsupported type, or if a layer
    /// has an unrecognized tensor.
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

    /// Validates the checkpoint tensors that make up a piece, adds their names to `used`, and
    /// returns the storage formats of the piece's matrices.
    func formats(
        of plain: PieceLayout, piece: Int, _ used: inout Set<String>
    ) throws(CheckpointError) -> WeightFormats {
        var formats = WeightFormats.float16
        for section in plain.sections where ![.tokenizer, .tokenMap].contains(section.role) {
            let source = source(of: section, piece: piece)
            guard !isZero(source, section) else { continue }
            for (index, part) in source.parts.enumerated() {
                let tensor = try checkpoint.tensor(part.name, shape: allowed(part, section))
                used.insert(part.name)
                if section.role != .expertTable { try checkpoint.requireDecodable(tensor) }
                guard section.format != .vector else { continue }
                let storage = checkpoint.storage(of: tensor, keepsMXFP4: keepsMXFP4)
                let format = WeightFormat(named: storage.rawValue) ?? .float16
                if section.expert == 0, index == 0 {
                    formats[section.role] = format
                } else if formats[section.role] != format {
                    let others = index == 0 ? "experts" : "shards"
                    throw .tensor(
                        file: checkpoint.files[tensor.fileIndex].name, name: tensor.name,
                        expected: "type \(formats[section.role].name) like the other \(others)",
                        found: tensor.type.rawValue)
                }
            }
        }
        return formats
    }

    /// Whether a piece stores zeros in place of a tensor that the checkpoint may omit. DistilBERT
    /// and MPNet have no token type embeddings, and ModernBERT's norms and Qwen3-Reranker's
    /// classifier have no bias. Nor need a Mamba convolution.
    func isZero(_ source: TensorSource, _ section: PieceLayout.Section) -> Bool {
        let biases: [PieceLayout.Role] = [
            .attentionNormBias, .feedForwardNormBias, .embeddingNormBias, .finalNormBias,
        ]
        let mayBeAbsent =
            [.segment, .secondSegment, .convolutionBias].contains(section.role)
            || section.role == .classifierBias && !shape.isEncoder
            || shape.encoder.normsFirst && biases.contains(section.role)
        return mayBeAbsent && !has(source.name)
    }

    /// Returns the dimensions that a checkpoint tensor must have, allowing for variants such as a
    /// single-row matrix stored as a vector.
    private func allowed(_ source: TensorSource, _ section: PieceLayout.Section) -> [Int] {
        guard let tensor = checkpoint.tensor(source.name) else { return source.shape }
        switch section.role {
        // The token type table has one row per type, and only the first is used.
        case .segment where tensor.shape.count == 2 && tensor.columnCount == section.columnCount:
            return tensor.shape
        // The rows that pad the vocabulary are left out.
        case .embedding, .head:
            let isPadded =
                MetadataReader(checkpoint).has("vocab_size_unpadded") && tensor.shape.count == 2
                && tensor.rowCount > section.rowCount
            return isPadded ? [tensor.rowCount, section.columnCount] : source.shape
        // A single-row matrix may be stored as a vector.
        case .sharedRouter where tensor.shape == [section.columnCount]: return tensor.shape
        default:
            // Vectors come with extra dimensions of size 1.
            let isAlike = tensor.shape.filter { $0 != 1 } == source.shape.filter { $0 != 1 }
            return section.format == .vector && source.row == nil && isAlike
                ? tensor.shape : source.shape
        }
    }
}
