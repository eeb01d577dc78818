import Checkpoints
public import Tensors
public import Transformers

/// Merges an adapter into a model's pieces, streaming each matrix in panels of 32 rows.
///
/// The result depends only on the base's pieces and the adapter's values. A changed matrix that was
/// quantized is stored as Q8_0, because fewer bits would drown the update. Others become Float16.
public struct AdapterMerge: Sendable {
    /// The merged model's shape, which is the base's unless the adapter unties the output head.
    public let shape: ModelShape
    /// The layouts of the merged model's first piece and its layers.
    public let layouts: [PieceLayout]
    public let untiesHead: Bool
    /// The number of changed tensors that belong to an encoder which the model doesn't include.
    public let unusedTensorCount: Int
    /// The encoded tokenizer that takes the place of the base's.
    private let tokenizer: [UInt8]?
    private let weights: Checkpoint
    private let baseLayouts: [PieceLayout]
    private let edits: [[PieceLayout.Role: SectionEdit]]
    /// The vision encoder's piece and its edits, if it has any.
    private let encoder: (index: Int, edits: EncoderEdits)?

    /// The index of the piece with a model's vision encoder, and a way to read it.
    public typealias Encoder = (index: Int, read: () throws(AdapterError) -> WeightBytes)

    /// Prepares a merge. Throws if the adapter doesn't fit the model, or changes a part of it that
    /// can't be merged.
    ///
    /// - Parameters:
    ///   - layouts: those of the base's first piece and its layers.
    ///   - encoder: the base's vision encoder, if it includes one.
    ///   - tokenizer: an encoded tokenizer to store instead of the base's.
    public init(
        _ adapter: AdapterFile, into base: ModelShape, layouts: [PieceLayout], encoder: Encoder?,
        tokenizer: [UInt8]? = nil
    ) throws(AdapterError) {
        precondition(layouts.count == base.layerCount + 1)
        guard base.folding == nil else {
            throw .unsupported("The base model has Hadamard-transformed weights")
        }
        let edits = try SectionEdits(adapter, shape: base, layouts: layouts, encoder: encoder?.read)
        guard let shape = edits.untiesHead ? try? base.withUntiedHead() : base else {
            throw .unsupported("The adapter unties an output head of this size")
        }
        self.layouts = layouts.enumerated().map { index, layout in
            var formats = layout.formats
            if index == 0, edits.untiesHead { formats[.head] = formats[.embedding] }
            for role in edits.pieces[index].keys where layout.source(of: role)?.format != .vector {
                formats[role] = formats[role].isQuantized ? .q8 : .float16
            }
            let byteCount = layout.section(.tokenizer).map { tokenizer?.count ?? $0.byteCount }
            return .piece(index, of: shape, tokenizerByteCount: byteCount ?? 0, formats: formats)
        }
        self.tokenizer = tokenizer
        self.encoder = encoder.flatMap { own in edits.encoderEdits.map { (own.index, $0) } }
        (self.shape, self.edits, weights, baseLayouts) = (
            shape, edits.pieces, adapter.weights, layouts
        )
        (untiesHead, unusedTensorCount) = (edits.untiesHead, edits.unusedCount)
    }

    /// Whether the merge changes one of the model's pieces.
    public func changes(_ index: Int) -> Bool {
        index < edits.count && !edits[index].isEmpty || index == 0 && replacesTokenizer
            || index == encoder?.index
    }

    public var replacesTokenizer: Bool { tokenizer != nil }

    /// The formats in which the changed tensors are stored, with nil for each vector.
    public var changedFormats: [WeightFormat?] {
        zip(layouts, edits).flatMap { layout, edits in
            layout.sections.filter { edits[$0.role] != nil }.map(\.format.weightFormat)
        } + (encoder?.edits.formats ?? [])
    }

    /// Streams the bytes of a merged piece to `take`. Throws if a weight does not fit in Float16.
    ///
    /// - Parameter base: streams the base's piece in parts of any size. It is called a second time
    ///   if an untied output head needs the embedding again.
    public func build(
        _ index: Int, base: @escaping (([UInt8]) -> Void) throws(ModelError) -> Void,
        _ take: ([UInt8]) -> Void
    ) throws(ModelError) {
        guard changes(index) else { return try base(take) }
        if let encoder, index == encoder.index {
            do { return try encoder.edits.build(weights: weights, shape: shape, take) } catch {
                throw .unsupported(error.description)
            }
        }
        let steps = steps(of: index)
        var merger: SectionMerger?
        var end = PieceLayout.headerByteCount
        func put(_ bytes: [UInt8], at offset: Int) {
            take([UInt8](repeating: 0, count: offset - end))
            take(bytes)
            end = offset + bytes.count
        }
        take(layouts[index].header)
        try Self.gather(steps.map(\.bytes), from: base) { number, stored throws(AdapterError) in
            let (step, section) = (steps[number], steps[number].section)
            let isFirst = step.bytes.lowerBound == step.source.offset
            if section.role == .tokenizer, let tokenizer {
                if isFirst { put(tokenizer, at: section.offset) }
                return
            }
            if isFirst {
                merger = nil
                if let edit = edits[index][section.role] {
                    merger = try SectionMerger(edit, weights: weights, shape: shape)
                }
            }
            put(try step.merged(stored, by: merger), at: isFirst ? section.offset : end)
        }
        put([], at: layouts[index].byteCount)
    }

    /// A vector, a panel or some raw bytes of a base piece, and the merged section that it becomes
    /// part of.
    private struct Step {
        let section: PieceLayout.Section
        let source: PieceLayout.Section
        let bytes: Range<Int>

        func merged(_ stored: [UInt8], by merger: SectionMerger?) throws(AdapterError) -> [UInt8] {
            guard let merger else { return stored }
            guard let from = source.format.weightFormat, let to = section.format.weightFormat else {
                return try merger.vector(stored)
            }
            let first = (bytes.lowerBound - source.offset) / bytes.count * PieceLayout.panelRowCount
            return try merger.panel(
                stored, rows: first..<min(first + PieceLayout.panelRowCount, section.rowCount),
                columnCount: section.columnCount, from: from, to: to)
        }
    }

    private func steps(of index: Int) -> [Step] {
        let base = baseLayouts[index]
        let isAligned = base.sections.count == layouts[index].sections.count
        return layouts[index].sections.enumerated().flatMap { number, section in
            guard let source = isAligned ? base.sections[number] : base.source(of: section.role)
            else { preconditionFailure("a merge adds no section but the output head") }
            let size =
                switch source.format {
                case .bytes: 1 << 20
                case .vector: source.byteCount
                case .panels(let format):
                    PanelMatrix.byteCount(
                        outputCount: 1, inputCount: source.columnCount, format: format)
                }
            let end = source.offset + source.byteCount
            return stride(from: source.offset, to: end, by: size).map {
                Step(section: section, source: source, bytes: $0..<min($0 + size, end))
            }
        }
    }

    /// Passes each of some byte ranges of a stream to `use`, with its index. The stream is read
    /// again for a range that lies before the previous one.
    private static func gather(
        _ ranges: [Range<Int>],
        from stream: @escaping (([UInt8]) -> Void) throws(ModelError) -> Void,
        use: (Int, [UInt8]) throws(AdapterError) -> Void
    ) throws(ModelError) {
        var next = 0
        var failure: AdapterError?
        while next < ranges.count {
            let first = next
            var (position, gathered) = (0, [UInt8]())
            try stream { part in
                defer { position += part.count }
                while failure == nil, next < ranges.count {
                    let start = ranges[next].lowerBound + gathered.count - position
                    guard part.indices.contains(start) else { return }
                    gathered += part[start...].prefix(ranges[next].count - gathered.count)
                    guard gathered.count == ranges[next].count else { return }
                    do throws(AdapterError) { try use(next, gathered) } catch { failure = error }
                    gathered.removeAll(keepingCapacity: true)
                    next += 1
                }
            }
            if let failure { throw .unsupported(failure.description) }
            guard next > first else {
                throw .wrongPieceSize(expected: ranges[next].upperBound, actual: position)
            }
        }
    }
}
