internal import Identity
public import Primitives
internal import Wire

/// One forward pass of new tokens through the chain. It carries one row of the residual stream per
/// token, as little-endian Float32.
public struct Step: Hashable, Sendable {
    public var request: RequestID
    /// The sender's seat, 0 for the entry. When handed to the shell, the seat that runs the step.
    public var seat: Int
    /// The step's number within the request, from 0. Each stage runs steps in this order. A replay
    /// has the index of the step that follows it.
    public var index: Int
    /// The position of the first row.
    public var position: Int
    public var rowCount: Int
    /// The number of trailing tokens whose results the entry needs. A result holds only these rows.
    /// If the count is 0, an empty result confirms that the tokens are in all KV caches.
    public var resultCount: Int
    /// The compute time of each stage so far, in chain order. Clients report it as compute time.
    public var stageMicroseconds: [UInt32]
    /// `rowCount` rows of `hiddenSize` floats. Empty in a hashed step, and in a result whose
    /// `resultCount` is 0.
    public var rows: [UInt8]
    /// Prefix hashes that replace the rows, for a stage that may have their outputs cached.
    public var hashes: [Digest] = []
    /// At the entry, each row's embedding in the model's storage format. May be empty.
    public var embeddings: [PackedRow] = []
    /// Whether another node has already run these tokens. A replay only rebuilds a KV cache, and
    /// its output is forwarded only to stages that are rebuilding too.
    public var isReplay: Bool
    /// When handed to the shell, whether the output goes to the entry.
    public var isLast = false

    /// Whether the step carries hashes instead of rows.
    public var isHashed: Bool { !hashes.isEmpty }

    /// A nil `resultCount` requests the results of all tokens.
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

    /// The most tokens that one step can carry, given the message size limit and the header.
    public static func rowCountMaximum(hiddenSize: Int) -> Int {
        let room = Limits.messageByteCount - Limits.stepHeaderByteCount
        return max(1, min(Limits.rowsPerStep, room / (4 * hiddenSize)))
    }

    /// Encodes the step for the next stage or, if `isDone`, as a result for the entry.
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

    /// A copy with `hashes` instead of rows.
    func hashed(_ hashes: [Digest]) -> Step {
        var step = self
        step.hashes = hashes
        step.rows = []
        return step
    }

    /// A copy without the rows before position `start`.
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

    /// The outgoing step that carries `output`: all tokens for the next stage, or only the
    /// requested ones for the entry.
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

    /// The number of trailing tokens for which the stage must produce output.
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

    /// Reads a step after its kind byte. The rest of the message is the rows or their hashes.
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

/// A stage's notice to the entry that a step will not complete.
struct StepFailure: Hashable, Sendable {
    var request: RequestID
    /// The stage's own seat; 0 if it does not know the request.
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

/// The prefix cache keys for a request's input to one layer. Each hash covers all rows up to and
/// including its position.
///
/// Equal hashes imply equal activations from the same entry, so a stage that cached an earlier
/// request needs only the hashes. Different entries never share a hash, so that response times
/// cannot reveal one client's prompt to another.
public struct PrefixHashes: Sendable {
    /// The seed of the hash chain.
    public let origin: Digest
    /// Indexed by position.
    public private(set) var digests: [Digest] = []

    /// Starts the hashes for the input to `layer`. The activation format is part of the seed,
    /// because the same embeddings give different results in different formats.
    public init(entry: NodeID, model: Digest, layer: Int, activations: ActivationFormat = .f32) {
        let format = activations == .f32 ? [] : [activations.rawValue]
        let scope = Digest.of(entry.bytes + model.bytes + format, for: .prefix)
        origin = Digest.of(scope, layer, for: .prefix)
    }

    /// Appends a step, by hashing its rows or adopting the hashes that it carries.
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
