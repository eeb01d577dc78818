internal import Primitives
internal import Wire

/// A pipeline message (a step, a failover replay or a result) whose activations are in a compact,
/// lossless encoding (see packed steps in Protocol.md).
struct PackedStep: Sendable {
    /// One token's activations in a compactly encoded step: either inline, or a reference to an
    /// embedding that the receiving stage has cached.
    enum Row: Sendable {
        case literal(PackedRow)
        /// A token's embedding sent inline, which the receiving stage also caches in the given
        /// table slot so that repeats need only a reference.
        case defined(slot: Int, PackedRow)
        case repeated(slot: Int)
    }

    /// The header of a compactly encoded pipeline step: all its fields except the activations.
    var step: Step
    /// The kind of pipeline message that a compactly encoded step stands for: `step`, `replay` or
    /// `stepDone`.
    var kind: MessageKind
    var rows: [Row]
    /// Which of a step's tokens a message carries, if the step is too large for one message.
    var half: Half?

    /// One of the two messages that carry a large step. The raw value is its byte on the wire.
    enum Half: UInt8 {
        case first, second

        func rows(of rowCount: Int) -> Range<Int> {
            self == .first ? 0..<rowCount / 2 : rowCount / 2..<rowCount
        }
    }

    func encode() -> [UInt8] {
        var writer = ByteWriter(reserving: step.rows.count / 2 + 80)
        writer.write(MessageKind.packedStep.rawValue)
        if let half { writer.write([MessageKind.packedStep.rawValue, half.rawValue]) }
        step.writeHeader(kind, into: &writer)
        for row in rows {
            switch row {
            case .literal(let packed):
                writer.writeVarint(0)
                writer.writeBlob(packed.bytes)
            case .defined(let slot, let packed):
                writer.writeVarint(2 * slot + 1)
                writer.writeBlob(packed.bytes)
            case .repeated(let slot): writer.writeVarint(2 * slot + 2)
            }
        }
        return writer.bytes
    }

    /// Expands a step's compactly encoded activations to Float32. Returns nil while a cached
    /// embedding that it refers to has not arrived.
    fileprivate func unpack(width: Int, rowLimit: Int, slots: OrderedTable<Int, PackedRow>)
        throws(WireError) -> Step?
    {
        // A small message must not expand beyond the size limit of a step.
        guard step.rowCount <= rowLimit else { throw .overLimit }
        var packed: [PackedRow] = []
        for row in rows {
            switch row {
            case .literal(let row), .defined(_, let row): packed.append(row)
            case .repeated(let slot):
                guard let row = slots[slot] else { return nil }
                packed.append(row)
            }
        }
        var plain = step
        plain.rows.reserveCapacity(4 * width * packed.count)
        for row in packed { plain.rows += try row.unpack(width: width) }
        return plain
    }

    var byteCount: Int {
        rows.reduce(0) { sum, row in
            switch row {
            case .literal(let packed), .defined(_, let packed): sum + packed.bytes.count
            case .repeated: sum
            }
        }
    }
}

extension PackedStep {
    /// Parses a pipeline step with compactly encoded activations, starting after the message's kind
    /// byte.
    init(from reader: inout ByteReader) throws(WireError) {
        var byte = try reader.readUInt8()
        if byte == MessageKind.packedStep.rawValue {
            guard let half = Half(rawValue: try reader.readUInt8()) else { throw .invalid }
            self.half = half
            byte = try reader.readUInt8()
        }
        guard let kind = MessageKind(rawValue: byte),
            kind == .step || kind == .replay || kind == .stepDone
        else { throw .invalid }
        self.kind = kind
        step = try Step(header: &reader, kind)
        rows = []
        for _ in half?.rows(of: step.rowCount) ?? 0..<step.rowCount {
            let tag = try reader.readCount(limit: 2 * Limits.embeddingSlotCount)
            guard tag == 0 || tag % 2 == 1 else {
                rows.append(.repeated(slot: tag / 2 - 1))
                continue
            }
            let packed = PackedRow(unchecked: try reader.readBlob(limit: Limits.messageByteCount))
            rows.append(tag == 0 ? .literal(packed) : .defined(slot: tag / 2, packed))
        }
        try reader.finish()
    }
}

/// Compactly encodes the activations that a node sends along a chain, and replaces repeated token
/// embeddings with references.
struct RowPacker: Sendable {
    private let format: ActivationFormat
    /// Whether a request's tokens carry image values, so that all of its nodes can read activations
    /// without trailing zeros, and steps in halves.
    private let hasImageValues: Bool
    /// The bytes free in the first stage's cache of token embeddings; nil if that stage has not
    /// announced support for packed activations.
    private var tableRoom: Int?
    /// The table slot of each token embedding that the first stage has cached. Never iterate over
    /// this: dictionary order would make runs nondeterministic.
    private var slots: [PackedRow: Int] = [:]
    private var slotCount = 0

    init(_ format: ActivationFormat, hasImageValues: Bool) {
        (self.format, self.hasImageValues) = (format, hasImageValues)
    }

    /// Starts an empty table of the token embeddings cached at a new first stage, of the size that
    /// it granted.
    mutating func beginTable(byteCount: Int?) {
        (tableRoom, slots, slotCount) = (byteCount, [:], 0)
    }

    /// Forgets which token embeddings the first stage has cached, since they may have been lost
    /// with a session. Their table slots stay taken.
    mutating func forgetSentRows() { slots = [:] }

    /// Encodes a step as one message, or as two if it has an image that is too large for one.
    mutating func encode(_ step: Step, isDone: Bool) -> [[UInt8]] {
        // If a request uses a smaller format, all of its nodes can read packed steps.
        let hasEmbeddings = !step.embeddings.isEmpty && tableRoom != nil
        guard !step.rows.isEmpty, hasEmbeddings || format != .f32 || hasImageValues else {
            return [step.encode(isDone: isDone)]
        }
        let width = step.rows.count / step.rowCount
        var rows: [PackedStep.Row] = []
        for index in 0..<step.rowCount {
            if hasEmbeddings {
                rows.append(deduplicated(step.embeddings[index]))
            } else {
                let row = step.rows.span.extracting(index * width..<(index + 1) * width)
                rows.append(.literal(pack(row)))
            }
        }
        let kind = step.kind(isDone: isDone)
        let packed = PackedStep(step: step, kind: kind, rows: rows).encode()
        guard packed.count > Limits.messageByteCount else { return [packed] }
        // If rows do not pack (NaNs, for example), their tags can push a message over the limit.
        guard hasImageValues else { return [step.encode(isDone: isDone)] }
        return [PackedStep.Half.first, .second].map { half in
            let own = Array(rows[half.rows(of: step.rowCount)])
            return PackedStep(step: step, kind: kind, rows: own, half: half).encode()
        }
    }

    private func pack(_ row: Span<UInt8>) -> PackedRow {
        guard hasImageValues else { return PackedRow(row, roundedTo: format) }
        return PackedRow(trimming: row) { PackedRow($0, roundedTo: format) }
    }

    private mutating func deduplicated(_ row: PackedRow) -> PackedStep.Row {
        // An image's tokens never repeat, and would fill the table.
        guard row.isStoredEmbedding else { return .literal(row) }
        if let slot = slots[row] { return .repeated(slot: slot) }
        guard let room = tableRoom, row.bytes.count <= room, slotCount < Limits.embeddingSlotCount
        else { return .literal(row) }
        tableRoom = room - row.bytes.count
        slots[row] = slotCount
        slotCount += 1
        return .defined(slot: slotCount - 1, row)
    }
}

/// Expands the compactly encoded activations that a stage receives, and caches the entry's token
/// embeddings so that repeats can be sent as references.
struct RowUnpacker: Sendable {
    /// The bytes that this stage has granted for caching the entry's token embeddings; nil unless
    /// its steps come directly from an entry that supports this.
    let grantedByteCount: Int?
    private var slots = OrderedTable<Int, PackedRow>()
    private var usedByteCount = 0
    /// Steps that refer to a cached token embedding but overtook the step that carries it, oldest
    /// first.
    private var early: [PackedStep] = []
    /// Halves of large steps whose other half has not arrived yet, oldest first.
    private var halves: [PackedStep] = []
    let hasImageValues: Bool

    init(grantedByteCount: Int?, hasImageValues: Bool) {
        (self.grantedByteCount, self.hasImageValues) = (grantedByteCount, hasImageValues)
    }

    var earlyByteCount: Int {
        early.reduce(0) { $0 + $1.byteCount } + halves.reduce(0) { $0 + $1.byteCount }
    }

    /// Joins a received half of a step to its other half, or keeps it and returns nil until that
    /// arrives. A whole step is returned as it is.
    private mutating func whole(_ part: PackedStep) throws(WireError) -> PackedStep? {
        guard let half = part.half else { return part }
        guard hasImageValues else { throw .invalid }
        let index = halves.firstIndex { $0.step == part.step && $0.kind == part.kind }
        guard let other = index.map({ halves.remove(at: $0) }), other.half != half else {
            // A half whose other half was lost with a session never completes; both are resent.
            halves = halves.suffix(PipelineSettings.waitingHalfCount - 1) + [part]
            return nil
        }
        let rows = half == .first ? part.rows + other.rows : other.rows + part.rows
        return PackedStep(step: part.step, kind: part.kind, rows: rows)
    }

    /// Takes a received step with compactly encoded activations, and returns all steps that can now
    /// be expanded because the embeddings they refer to have arrived.
    mutating func take(_ part: PackedStep, width: Int) throws(WireError) -> [Step] {
        guard let step = try whole(part) else { return [] }
        let rowLimit = Step.rowCountMaximum(hiddenSize: width, hasImageValues: hasImageValues)
        for case .defined(let slot, let row) in step.rows {
            usedByteCount += row.bytes.count
            guard usedByteCount <= grantedByteCount ?? 0, !slots.contains(slot) else {
                throw .overLimit
            }
            slots[slot] = row
        }
        var ready: [Step] = []
        for candidate in exchange(&early, with: []) + [step] {
            if let plain = try candidate.unpack(width: width, rowLimit: rowLimit, slots: slots) {
                ready.append(plain)
            } else {
                early.append(candidate)
            }
        }
        // Steps whose slots were lost with a session never complete; the entry resends them.
        early.removeFirst(max(0, early.count - Limits.stepsQueued))
        return ready
    }
}
