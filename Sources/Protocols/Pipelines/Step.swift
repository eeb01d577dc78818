internal import Identity
public import Primitives
internal import Wire

/// One pass of new positions through the chain: rows of the residual stream, Float32 little-endian.
public struct Step: Hashable, Sendable {
    public var request: RequestID
    /// The seat it comes from, 0 for the entry; in the hands of a shell, the seat that runs it.
    public var seat: Int
    /// Counts the steps of a request from 0; each stage runs them in this order. A replay has the
    /// index of the step that follows it.
    public var index: Int
    /// The position of the first row.
    public var position: Int
    public var rowCount: Int
    /// Of those the last ones, whose results the entry wants. A result has no others; where none is
    /// wanted, it says without a row that all are in the KV caches.
    public var resultCount: Int
    /// Time each stage took so far, first stage first: what a client sees as compute.
    public var stageMicroseconds: [UInt32]
    /// `rowCount` rows of `hiddenSize` floats; none where it has hashes, or is a result of which
    /// none is wanted.
    public var rows: [UInt8]
    /// In place of rows: their hashes, for a stage that may have kept what it computed of them.
    public var hashes: [Digest] = []
    /// At the entry: each row in the form in which the model stores its embedding; or empty.
    public var embeddings: [PackedRow] = []
    /// Rows that another node ran before: they fill a KV cache, and what comes of them goes no
    /// farther than to seats that rebuild theirs.
    public var isReplay: Bool
    /// In the hands of a shell: whether what comes of it goes to the entry.
    public var isLast = false

    /// Whether it has hashes in place of rows.
    public var isHashed: Bool { !hashes.isEmpty }

    /// The results of all rows are wanted where `resultCount` is nil.
    public init(
        request: RequestID, seat: Int = 0, index: Int, position: Int, rowCount: Int,
        resultCount: Int? = nil, stageMicroseconds: [UInt32] = [], rows: [UInt8],
        isReplay: Bool = false
    ) {
        self.request = request
        self.seat = seat
        self.isReplay = isReplay
        self.index = index
        self.position = position
        self.rowCount = rowCount
        self.resultCount = resultCount ?? rowCount
        self.stageMicroseconds = stageMicroseconds
        self.rows = rows
    }

    /// Rows that one step may have: those of a message, beside the step's other fields.
    public static func rowCountMaximum(hiddenSize: Int) -> Int {
        let room = Limits.messageByteCount - Limits.stepHeaderByteCount
        return max(1, min(Limits.rowsPerStep, room / (4 * hiddenSize)))
    }

    /// To the next stage, or, where `isDone`, from the last one back to the entry.
    func encode(isDone: Bool) -> [UInt8] {
        var writer = ByteWriter(reserving: rows.count + 64)
        writeHeader(kind(isDone: isDone), into: &writer)
        for hash in hashes { writer.write(hash) }
        writer.write(rows)
        return writer.bytes
    }

    func kind(isDone: Bool) -> MessageKind {
        isReplay ? .replay : isDone ? .stepDone : isHashed ? .hashedStep : .step
    }

    func writeHeader(_ kind: MessageKind, into writer: inout ByteWriter) {
        writer.write(kind.rawValue)
        request.write(into: &writer)
        writer.writeVarint(seat)
        writer.writeVarint(index)
        writer.writeVarint(position)
        writer.writeVarint(rowCount)
        writer.writeVarint(resultCount)
        writer.writeVarint(stageMicroseconds.count)
        for time in stageMicroseconds { writer.write(time) }
    }

    /// The same step, with hashes in place of its rows.
    func hashed(_ hashes: [Digest]) -> Step {
        var step = self
        step.hashes = hashes
        step.rows = []
        return step
    }

    /// The rows from a position inside the step on.
    func dropping(below start: Int) -> Step {
        guard start > position else { return self }
        var rest = self
        let rowByteCount = rows.count / rowCount
        rest.rows.removeFirst((start - position) * rowByteCount)
        rest.rowCount = position + rowCount - start
        rest.resultCount = min(resultCount, rest.rowCount)
        rest.position = start
        return rest
    }

    /// What came of its last rows, as a step on its way: all outputs, or those that are wanted.
    func result(_ output: [UInt8], microseconds: UInt32) -> Step {
        var result = self
        result.rows = output
        result.hashes = []
        result.stageMicroseconds.append(microseconds)
        guard outputCount > 0 else { return result }
        result.position = end - outputCount
        result.rowCount = outputCount
        return result
    }

    /// Rows at its end whose output is to be given.
    public var outputCount: Int { isLast ? resultCount : rowCount }

    var end: Int { position + rowCount }

    /// Reads the fields between the kind byte and the rows.
    init(header reader: inout ByteReader, _ kind: MessageKind) throws(WireError) {
        isReplay = kind == .replay
        request = try RequestID(from: &reader)
        seat = try reader.readCount(limit: Limits.seatNumber)
        index = try reader.readCount(limit: Limits.stepIndex)
        position = try reader.readCount(limit: Limits.positionCount)
        rowCount = try reader.readCount(limit: Limits.rowsPerStep)
        resultCount = try reader.readCount(limit: rowCount)
        var times: [UInt32] = []
        for _ in 0..<(try reader.readCount(limit: Limits.chainStageCount)) {
            times.append(try reader.readUInt32())
        }
        stageMicroseconds = times
        rows = []
        guard rowCount > 0 else { throw .invalid }
    }

    /// Reads a step behind its kind byte; the rows, or their hashes, are what remains.
    init(from reader: inout ByteReader, _ kind: MessageKind) throws(WireError) {
        try self.init(header: &reader, kind)
        if kind == .hashedStep {
            for _ in 0..<rowCount { hashes.append(try reader.read32(Digest.self)) }
            try reader.finish()
            return
        }
        rows = reader.readRemaining()
        let mayBeEmpty = kind == .stepDone && resultCount == 0
        guard mayBeEmpty || !rows.isEmpty, rows.count % rowCount == 0 else { throw .invalid }
    }
}

/// A stage tells the entry that a step will not come back.
struct StepFailure: Hashable, Sendable {
    var request: RequestID
    /// The stage's own seat; 0 where it knows nothing of the request.
    var seat: Int
    var reason: RefusalReason
    /// For `nextUnreachable`, the seat that can't be reached.
    var nextSeat = 0

    func encode() -> [UInt8] {
        var writer = ByteWriter(reserving: 60)
        writer.write(MessageKind.stepFailed.rawValue)
        request.write(into: &writer)
        writer.writeVarint(seat)
        writer.write(reason.rawValue)
        writer.writeVarint(nextSeat)
        return writer.bytes
    }

    init(_ request: RequestID, seat: Int, reason: RefusalReason, nextSeat: Int = 0) {
        self.request = request
        self.seat = seat
        self.reason = reason
        self.nextSeat = nextSeat
    }

    init(from reader: inout ByteReader) throws(WireError) {
        request = try RequestID(from: &reader)
        seat = try reader.readCount(limit: Limits.seatNumber)
        guard let reason = RefusalReason(rawValue: try reader.readUInt8()) else { throw .invalid }
        self.reason = reason
        nextSeat = try reader.readCount(limit: Limits.seatNumber)
        try reader.finish()
    }
}

/// Hashes of a request's rows in front of a layer: each is a digest of all rows up to that one.
///
/// Equal hashes are equal rows of one entry, so a stage that has kept what it computed for an
/// earlier request needs the hashes alone. Requests of different entries never share a hash: how
/// long an answer takes must not tell one client what another asked.
public struct PrefixHashes: Sendable {
    /// What the first row's hash begins with.
    public let origin: Digest
    /// By position.
    public private(set) var digests: [Digest] = []

    /// Of rows that layer `layer` gets. Equal embeddings lead to other results in another
    /// activation format, so the format is hashed too.
    public init(entry: NodeID, model: Digest, layer: Int, activations: ActivationFormat = .f32) {
        let format = activations == .f32 ? [] : [activations.rawValue]
        let scope = Digest.of(entry.bytes + model.bytes + format, for: .prefix)
        origin = Digest.of(scope, layer, for: .prefix)
    }

    /// Takes a step's rows for the next ones, or the hashes that somebody else computed.
    public mutating func add(_ step: Step) {
        if step.isHashed {
            digests += step.hashes
        } else {
            add(rows: step.rows, rowCount: step.rowCount)
        }
    }

    /// Hashes the next rows.
    public mutating func add(rows: [UInt8], rowCount: Int) {
        let rowByteCount = rows.count / rowCount
        for row in 0..<rowCount {
            let bytes = rows[row * rowByteCount..<(row + 1) * rowByteCount]
            digests.append(Digest.of((digests.last ?? origin).bytes + bytes, for: .prefix))
        }
    }

    /// Forgets the rows from `position` on.
    public mutating func truncate(to position: Int) {
        digests.removeLast(max(0, digests.count - position))
    }
}
