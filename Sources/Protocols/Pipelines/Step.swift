internal import Identity
public import Primitives
internal import Wire

/// One forward pass of new tokens through the chain. It carries one row of the residual stream per
/// token, as little-endian Float32.
public struct Step: Hashable, Sendable {
    public var request: RequestID
    /// The number, within a request, of the stage that sent a step, or 0 for the entry. When the
    /// step is handed to the driver, it is that of the stage that runs it.
    public var seat: Int
    /// A step's (forward pass's) number within its request, from 0. Each stage runs steps in this
    /// order. A failover replay has the number of the step that follows it.
    public var index: Int
    /// The position in the request's token sequence of the first token in a pipeline step.
    public var position: Int
    public var rowCount: Int
    /// The number of a step's trailing tokens whose output activations the entry needs. The last
    /// stage returns only these. If it is 0, an empty result confirms that the tokens are in all KV
    /// caches.
    public var resultCount: Int
    /// The time that each stage so far has spent computing a step, in chain order. Clients report
    /// it as compute time.
    public var stageMicroseconds: [UInt32]
    /// A step's activations: one vector of `hiddenSize` floats per token. Empty if the step carries
    /// prefix cache hashes instead, or is a result of which the entry needs no tokens.
    public var rows: [UInt8]
    /// Prefix cache hashes that a step carries instead of activations, for a stage that may have
    /// the outputs cached.
    public var hashes: [Digest] = []
    /// At the entry, the embedding of each token of a step in the model's storage format. May be
    /// empty.
    public var embeddings: [PackedRow] = []
    /// At the entry, a position below which no later step starts, if that is less than the step's
    /// own. The step is then tentative: it follows draft tokens that are not verified yet.
    public var settledPosition: Int?
    /// Whether a step is a failover replay of tokens that another node has already run. It only
    /// rebuilds a KV cache, and its output is forwarded only to stages that are rebuilding too.
    public var isReplay: Bool
    /// Whether the stage that computes a step is the last, so that its output goes to the entry.
    /// Set when the step is handed to the driver.
    public var isLast = false
    /// The number of the request's leading tokens that a stage took from its prefix cache. Set by
    /// the driver when it has run the step.
    public var cachedRowCount = 0

    /// Whether a step carries prefix cache hashes instead of activations.
    public var isHashed: Bool { !hashes.isEmpty }

    /// Creates a pipeline step from the activations of consecutive tokens. A nil `resultCount`
    /// requests the outputs of all its tokens.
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

    /// The most tokens whose activations fit in one pipeline step, given the message size limit.
    public static func rowCountMaximum(hiddenSize: Int) -> Int {
        let room = Limits.messageByteCount - Limits.stepHeaderByteCount
        return max(1, min(Limits.rowsPerStep, room / (4 * hiddenSize)))
    }

    /// The most tokens in one pipeline step. In a request with image values, a step may be sent in
    /// two halves, each of which leaves room for the tags of its packed rows.
    static func rowCountMaximum(hiddenSize: Int, hasImageValues: Bool) -> Int {
        let count = rowCountMaximum(hiddenSize: hiddenSize)
        return hasImageValues ? 2 * (count - 1) : count
    }

    /// Encodes a step's activations as a message for the next stage or, if `isDone`, as a result
    /// for the entry.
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

    /// A copy of a pipeline step that carries the given prefix cache hashes instead of activations.
    func hashed(_ hashes: [Digest]) -> Step {
        var step = self
        step.hashes = hashes
        step.rows = []
        return step
    }

    /// A copy of a pipeline step without the activations of the tokens before position `start`.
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

    /// The step that a stage sends on with its output activations: all tokens for the next stage,
    /// or only the requested ones for the entry.
    func result(_ output: [UInt8], microseconds: UInt32) -> Step {
        var result = self
        result.rows = output
        result.hashes = []
        result.cachedRowCount = 0
        result.stageMicroseconds.append(microseconds)
        guard outputCount > 0 else { return result }
        result.position = end - outputCount
        result.rowCount = outputCount
        return result
    }

    /// The number of a step's trailing tokens for which a stage must produce output activations.
    public var outputCount: Int { isLast ? resultCount : rowCount }

    var end: Int { position + rowCount }

    /// Parses a pipeline step's header: the fields between the message's kind byte and the
    /// activations.
    init(header reader: inout ByteReader, _ kind: MessageKind) throws(WireError) {
        isReplay = kind == .replay
        request = try RequestID(from: &reader)
        seat = try reader.readCount(limit: Limits.seatNumber)
        index = try reader.readCount(limit: Limits.stepIndex)
        position = try reader.readCount(limit: Limits.positionCount)
        // Only a step with an image may exceed `rowsPerStep`, which its receiver checks.
        rowCount = try reader.readCount(limit: 2 * Limits.rowsPerStep)
        resultCount = try reader.readCount(limit: rowCount)
        var times: [UInt32] = []
        for _ in 0..<(try reader.readCount(limit: Limits.chainStageCount)) {
            times.append(try reader.readUInt32())
        }
        stageMicroseconds = times
        rows = []
        guard rowCount > 0 else { throw .invalid }
    }

    /// Parses a pipeline step, starting after the message's kind byte. Its header is followed by
    /// the activations or their prefix cache hashes.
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
    /// The number, within a request, of the stage that reports a failure; 0 if it does not know the
    /// request.
    var seat: Int
    var reason: RefusalReason
    /// When a stage reports that it can't reach the next stage, that next stage's number in the
    /// request.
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

/// The prefix cache keys for a request's input to one layer. Each hash covers the activations of
/// all tokens up to and including its position.
///
/// Equal hashes imply equal activations from the same entry, so a stage that cached an earlier
/// request needs only the hashes. Different entries never share a hash, so that response times
/// cannot reveal one client's prompt to another.
public struct PrefixHashes: Sendable {
    /// The seed of the hash chain that gives a request's prefix cache keys. It depends on the
    /// entry, model, layer and precision.
    public let origin: Digest
    /// A request's prefix cache keys, one hash per token position.
    public private(set) var digests: [Digest] = []

    /// Starts the prefix cache keys for a request's input to `layer`. The precision is part of the
    /// seed, because the same embeddings give different results in different formats.
    public init(entry: NodeID, model: Digest, layer: Int, precision: Precision = .full) {
        let format = precision == .full ? [] : [precision.rawValue]
        let scope = Digest.of(entry.bytes + model.bytes + format, for: .prefix)
        origin = Digest.of(scope, layer, for: .prefix)
    }

    /// Extends a request's prefix cache keys by one step, by hashing its activations or adopting
    /// the hashes that it carries.
    public mutating func add(_ step: Step) {
        if step.isHashed {
            digests += step.hashes
        } else {
            add(rows: step.rows, rowCount: step.rowCount)
        }
    }

    /// Extends a request's prefix cache keys by hashing the activations of the next `rowCount`
    /// tokens.
    public mutating func add(rows: [UInt8], rowCount: Int) {
        let rowByteCount = rows.count / rowCount
        for row in 0..<rowCount {
            let bytes = rows[row * rowByteCount..<(row + 1) * rowByteCount]
            digests.append(Digest.of((digests.last ?? origin).bytes + bytes, for: .prefix))
        }
    }

    /// Drops a request's prefix cache keys from token position `position` on.
    public mutating func truncate(to position: Int) {
        digests.removeLast(max(0, digests.count - position))
    }
}
