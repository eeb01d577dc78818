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

    func encode() -> [UInt8] {
        var writer = ByteWriter(reserving: step.rows.count / 2 + 80)
        writer.write(MessageKind.packedStep.rawValue)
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
    func unpack(width: Int, slots: OrderedTable<Int, PackedRow> = OrderedTable())
        throws(WireError) -> Step?
    {
        // A small message must not expand beyond the size limit of a plain step.
        guard step.rowCount <= Step.rowCountMaximum(hiddenSize: width) else { throw .overLimit }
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
        guard let kind = MessageKind(rawValue: try reader.readUInt8()),
            kind == .step || kind == .replay || kind == .stepDone
        else { throw .invalid }
        self.kind = kind
        step = try Step(header: &reader, kind)
        rows = []
        for _ in 0..<step.rowCount {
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
    /// The bytes free in the first stage's cache of token embeddings; nil if that stage has not
    /// announced support for packed activations.
    private var tableRoom: Int?
    /// The table slot of each token embedding that the first stage has cached. Never iterate over
    /// this: dictionary order would make runs nondeterministic.
    private var slots: [PackedRow: Int] = [:]
    private var slotCount = 0

    init(_ format: ActivationFormat) { self.format = format }

    /// Starts an empty table of the token embeddings cached at a new first stage, of the size that
    /// it granted.
    mutating func beginTable(byteCount: Int?) {
        (tableRoom, slots, slotCount) = (byteCount, [:], 0)
    }

    /// Forgets which token embeddings the first stage has cached, since they may have been lost
    /// with a session. Their table slots stay taken.
    mutating func forgetSentRows() { slots = [:] }

    mutating func encode(_ step: Step, isDone: Bool) -> [UInt8] {
        // If a request uses a smaller format, all of its nodes can read packed steps.
        let hasEmbeddings = !step.embeddings.isEmpty && tableRoom != nil
        guard !step.rows.isEmpty, hasEmbeddings || format != .f32 else {
            return step.encode(isDone: isDone)
        }
        let width = step.rows.count / step.rowCount
        var rows: [PackedStep.Row] = []
        for index in 0..<step.rowCount {
            if hasEmbeddings {
                rows.append(deduplicated(step.embeddings[index]))
            } else {
                let row = step.rows.span.extracting(index * width..<(index + 1) * width)
                rows.append(.literal(PackedRow(row, roundedTo: format)))
            }
        }
        let packed = PackedStep(step: step, kind: step.kind(isDone: isDone), rows: rows).encode()
        // If rows do not pack (NaNs, for example), their tags can push a message over the limit.
        return packed.count <= Limits.messageByteCount ? packed : step.encode(isDone: isDone)
    }

    private mutating func deduplicated(_ row: PackedRow) -> PackedStep.Row {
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

    init(grantedByteCount: Int?) { self.grantedByteCount = grantedByteCount }

    var earlyByteCount: Int { early.reduce(0) { $0 + $1.byteCount } }

    /// Takes a received step with compactly encoded activations, and returns all steps that can now
    /// be expanded because the embeddings they refer to have arrived.
    mutating func take(_ step: PackedStep, width: Int) throws(WireError) -> [Step] {
        for case .defined(let slot, let row) in step.rows {
            usedByteCount += row.bytes.count
            guard usedByteCount <= grantedByteCount ?? 0, !slots.contains(slot) else {
                throw .overLimit
            }
            slots[slot] = row
        }
        var ready: [Step] = []
        for candidate in exchange(&early, with: []) + [step] {
            if let plain = try candidate.unpack(width: width, slots: slots) {
                ready.append(plain)
            } else {
                early.append(candidate)
            }
        }
        // Steps whose slots were lost with a session never complete; the entry resends them.
        early.removeFirst(max(0, early.count - 2 * Limits.stepsInFlight))
        return ready
    }
}
