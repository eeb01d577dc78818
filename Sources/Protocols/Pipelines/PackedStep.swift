internal import Primitives
internal import Wire

/// A step, replay or result whose rows are packed (Protocol.md, "Packed steps").
struct PackedStep: Sendable {
    enum Row: Sendable {
        case literal(PackedRow)
        /// The receiver also keeps the row in this slot of its embedding table.
        case defined(slot: Int, PackedRow)
        case repeated(slot: Int)
    }

    /// Everything but the rows.
    var step: Step
    /// What it would be without packing: `step`, `replay` or `stepDone`.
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

    /// The step with its plain rows; nil while a slot that it repeats is still empty.
    func unpack(width: Int, slots: OrderedTable<Int, PackedRow> = OrderedTable())
        throws(WireError) -> Step?
    {
        // A few bytes must not expand to more than a plain step may have.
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
    /// Reads the message after its first kind byte.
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

/// The sending side of a hop: it packs rows, and sends each embedding only once.
struct RowPacker: Sendable {
    private let format: ActivationFormat
    /// What the receiver's embedding table still takes; nil if it has not said that it reads
    /// packed steps.
    private var tableRoom: Int?
    /// Only looked up: a dictionary's order would make runs differ.
    private var slots: [PackedRow: Int] = [:]
    private var slotCount = 0

    init(_ format: ActivationFormat) { self.format = format }

    /// A new first stage has accepted, and has granted a table of this size.
    mutating func beginTable(byteCount: Int?) {
        (tableRoom, slots, slotCount) = (byteCount, [:], 0)
    }

    /// Earlier messages may have been lost with their session. Their slots stay taken.
    mutating func forgetSentRows() { slots = [:] }

    mutating func encode(_ step: Step, isDone: Bool) -> [UInt8] {
        // Every node of a request with a smaller format reads packed steps.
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
        // Rows that do not pack, such as NaNs, would outgrow a message by their tags.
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

/// The receiving side of a hop: the embeddings that the entry has sent so far.
struct RowUnpacker: Sendable {
    /// The table size that this stage has granted; nil if its sender is no link-aware entry.
    let grantedByteCount: Int?
    private var slots = OrderedTable<Int, PackedRow>()
    private var usedByteCount = 0
    /// Steps that overtook the one that fills their slots, oldest first.
    private var early: [PackedStep] = []

    init(grantedByteCount: Int?) { self.grantedByteCount = grantedByteCount }

    var earlyByteCount: Int { early.reduce(0) { $0 + $1.byteCount } }

    /// Takes a packed step in, and returns the steps that can be unpacked now.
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
        // Steps whose slots were lost with a session never complete; the entry sends them again.
        early.removeFirst(max(0, early.count - 2 * Limits.stepsInFlight))
        return ready
    }
}
