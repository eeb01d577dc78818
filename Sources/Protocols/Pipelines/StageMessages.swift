public import Identity
public import Primitives
internal import Wire

/// Identifies a request by its entry and a number that the entry never reuses.
public struct RequestID: Hashable, Comparable, Sendable, CustomStringConvertible {
    public var entry: NodeID
    public var number: UInt64

    public init(entry: NodeID, number: UInt64) {
        self.entry = entry
        self.number = number
    }

    public static func < (left: RequestID, right: RequestID) -> Bool {
        left.entry != right.entry ? left.entry < right.entry : left.number < right.number
    }

    public var description: String { "\(entry.short)/\(number)" }

    init(from reader: inout ByteReader) throws(WireError) {
        self.init(entry: try reader.read32(NodeID.self), number: try reader.readUInt64())
    }

    func write(into writer: inout ByteWriter) {
        writer.write(entry)
        writer.write(number)
    }
}

/// The reason why a stage refuses or abandons a request. The raw values go on the wire.
public enum RefusalReason: UInt8, Sendable, CaseIterable {
    /// The layers are not loaded here.
    case layersNotHeld = 1
    /// The node has reached its limit of requests or queued steps.
    case busy = 2
    /// The KV cache does not fit in the memory that the owner lends.
    case memory = 3
    /// The offer is inconsistent, or conflicts with the existing request.
    case badOffer = 4
    /// The owner is back, or the node is shutting down.
    case leaving = 5
    /// The next stage can't be reached.
    case nextUnreachable = 6
    /// The layers could not be computed.
    case computeFailed = 7
    /// The stage does not know the request: it was freed or never opened.
    case unknownRequest = 8
    /// The activations needed for a resend have been evicted from the replay buffer.
    case rowsNotKept = 9
}

/// A node and the layers that it runs for a request.
public struct StageAssignment: Hashable, Sendable {
    public var record: NodeRecord
    public var layers: LayerRange

    public init(record: NodeRecord, layers: LayerRange) {
        self.record = record
        self.layers = layers
    }

    public var node: NodeID { record.id }
}

/// The entry's signed invitation to serve as a stage, with all parameters of the request.
public struct StageOffer: Hashable, Sendable {
    public var request: RequestID
    public var entryRecord: NodeRecord
    public var model: Digest
    public var layers: LayerRange
    /// The stage's number within the request. Seats are numbered from 1 in the order of their
    /// offers. If a node gets two offers for one request, the higher seat replaces the lower.
    public var seat: Int
    /// The number of floats per position.
    public var hiddenSize: Int
    /// The number of positions that the stage's KV cache must be able to hold.
    public var positionLimit: Int
    /// The index of the first step that the stage will receive.
    public var resumeIndex: Int
    /// The position at which that step starts. Earlier positions arrive as replays.
    public var resumePosition: Int
    /// The node that sends the steps, and its seat. For the first stage, the entry and seat 0.
    public var previous: NodeID
    public var previousSeat: Int
    /// Where the results go.
    public var next: StageHop
    /// For a migration, the stage being replaced. Its KV cache is transferred instead of replays.
    public var source: NodeID?
    /// Whether the entry may send the same prefix again, which makes caching it worthwhile.
    public var allowsPrefixCache: Bool
    public var activations = ActivationFormat.f32
    /// The party charged for the request. The stage fills this in; it is not on the wire.
    public var party: Party?

    func encode(keys: NodeKeys) -> [UInt8] {
        var writer = ByteWriter(reserving: 900)
        writer.write(MessageKind.openStage.rawValue)
        writer.write(entryRecord)
        writer.write(request.number)
        writer.write(model)
        writer.writeVarint(layers.lower)
        writer.writeVarint(layers.upper)
        writer.writeVarint(seat)
        writer.writeVarint(hiddenSize)
        writer.writeVarint(positionLimit)
        writer.writeVarint(resumeIndex)
        writer.writeVarint(resumePosition)
        writer.write(previous)
        writer.writeVarint(previousSeat)
        next.write(into: &writer)
        let options: UInt8 = (source == nil ? 0 : 1) | (allowsPrefixCache ? 2 : 0)
        writer.write(options | activations.rawValue << 2)
        if let source { writer.write(source) }
        writer.write(keys.sign(writer.bytes).bytes)
        return writer.bytes
    }

    /// Reads an offer after its kind byte. Use `isSigned` to verify the signature.
    init(from reader: inout ByteReader) throws(WireError) {
        entryRecord = try reader.readRecord()
        request = RequestID(entry: entryRecord.id, number: try reader.readUInt64())
        model = try reader.read32(Digest.self)
        let lower = try reader.readCount(limit: Limits.layerCount)
        let upper = try reader.readCount(limit: Limits.layerCount)
        guard lower < upper else { throw .invalid }
        layers = LayerRange(lower, upper)
        seat = try reader.readCount(limit: Limits.seatNumber)
        hiddenSize = try reader.readCount(limit: Limits.hiddenSize)
        positionLimit = try reader.readCount(limit: Limits.positionCount)
        resumeIndex = try reader.readCount(limit: Limits.stepIndex)
        resumePosition = try reader.readCount(limit: Limits.positionCount)
        previous = try reader.read32(NodeID.self)
        previousSeat = try reader.readCount(limit: Limits.seatNumber)
        next = try StageHop(from: &reader)
        let options = try reader.readUInt8()
        guard let format = ActivationFormat(rawValue: options >> 2) else { throw .invalid }
        activations = format
        source = options & 1 == 0 ? nil : try reader.read32(NodeID.self)
        allowsPrefixCache = options & 2 != 0
        guard hiddenSize > 0, positionLimit > 0, seat > 0 else { throw .invalid }
        guard resumePosition <= positionLimit, next.seat != seat, previousSeat != seat else {
            throw .invalid
        }
        guard previousSeat != 0 || previous == entryRecord.id else { throw .invalid }
        guard reader.remaining == 64 else { throw .truncated }
    }

    init(
        request: RequestID, entryRecord: NodeRecord, model: Digest, layers: LayerRange, seat: Int,
        hiddenSize: Int, positionLimit: Int, resumeIndex: Int = 0, resumePosition: Int = 0,
        previous: NodeID, previousSeat: Int, next: StageHop, source: NodeID? = nil,
        allowsPrefixCache: Bool
    ) {
        self.request = request
        self.entryRecord = entryRecord
        self.model = model
        self.layers = layers
        self.seat = seat
        self.hiddenSize = hiddenSize
        self.positionLimit = positionLimit
        self.resumeIndex = resumeIndex
        self.resumePosition = resumePosition
        self.previous = previous
        self.previousSeat = previousSeat
        self.next = next
        self.source = source
        self.allowsPrefixCache = allowsPrefixCache
    }
}

/// Whether `message` ends with a valid signature by `key` over the preceding bytes.
func isSigned(_ message: [UInt8], by key: PublicKey, suite: CryptoSuite) -> Bool {
    message.count > 64
        && suite.verify(
            Signature(Array(message.suffix(64))), of: Array(message.dropLast(64)), by: key)
}

/// A stage's signed answer to an offer.
struct StageAnswer: Hashable, Sendable {
    var number: UInt64
    var seat: Int
    /// The BLAKE2b-256 hash of the offer, which binds the answer to its exact bytes.
    var offerDigest: Digest
    /// Nil if the stage accepts.
    var refusal: RefusalReason?
    /// Whether the stage has prefix cache entries from this entry's earlier requests.
    var hasCachedRows = false
    /// The embedding table size granted by a first stage that reads packed steps.
    var tableByteCount: Int?

    static func digest(ofOffer bytes: [UInt8]) -> Digest { Digest.of(bytes, for: .token) }

    func encode(keys: NodeKeys) -> [UInt8] {
        var writer = ByteWriter(reserving: 128)
        let kind = refusal == nil ? MessageKind.stageOpened : .stageRefused
        writer.write(kind.rawValue)
        writer.write(number)
        writer.writeVarint(seat)
        writer.write(offerDigest)
        let table = tableByteCount.map { 2 | UInt8($0 / Limits.embeddingTableUnit) << 2 } ?? 0
        writer.write(refusal?.rawValue ?? (hasCachedRows ? 1 : 0) | table)
        writer.write(keys.sign(writer.bytes).bytes)
        return writer.bytes
    }

    init(
        number: UInt64, seat: Int, offerDigest: Digest, refusal: RefusalReason?,
        hasCachedRows: Bool = false, tableByteCount: Int? = nil
    ) {
        self.tableByteCount = tableByteCount
        self.hasCachedRows = hasCachedRows
        self.number = number
        self.seat = seat
        self.offerDigest = offerDigest
        self.refusal = refusal
    }

    init(from reader: inout ByteReader, isRefusal: Bool) throws(WireError) {
        number = try reader.readUInt64()
        seat = try reader.readCount(limit: Limits.seatNumber)
        offerDigest = try reader.read32(Digest.self)
        refusal = nil
        if isRefusal {
            guard let reason = RefusalReason(rawValue: try reader.readUInt8()) else {
                throw .invalid
            }
            refusal = reason
        } else {
            let flags = try reader.readUInt8()
            guard flags <= 1 || flags & 2 != 0 else { throw .invalid }
            hasCachedRows = flags & 1 != 0
            if flags & 2 != 0 { tableByteCount = Int(flags >> 2) * Limits.embeddingTableUnit }
        }
        guard reader.remaining == 64 else { throw .truncated }
    }
}

/// The destination of a stage's output, as given in an offer or a relink.
///
/// Steps from `resumeIndex` on are sent as steps. Positions below `replayPosition` are sent as
/// replays, from which the recipient rebuilds its KV cache. Nothing else is sent, because the
/// recipient already has it.
public struct StageHop: Hashable, Sendable {
    /// The recipient; nil for the last stage, whose results go to the entry.
    public var record: NodeRecord?
    /// The recipient's seat; 0 is the entry.
    public var seat: Int
    public var resumeIndex: Int
    public var replayPosition: Int

    public init(record: NodeRecord?, seat: Int, resumeIndex: Int = 0, replayPosition: Int = 0) {
        self.record = record
        self.seat = seat
        self.resumeIndex = resumeIndex
        self.replayPosition = replayPosition
    }

    init(from reader: inout ByteReader) throws(WireError) {
        let bytes = try reader.readBlob(limit: Limits.recordByteCount)
        record = bytes.isEmpty ? nil : try NodeRecord(decoding: bytes)
        seat = try reader.readCount(limit: Limits.seatNumber)
        resumeIndex = try reader.readCount(limit: Limits.stepIndex)
        replayPosition = try reader.readCount(limit: Limits.positionCount)
        guard (record == nil) == (seat == 0) else { throw .invalid }
        guard record != nil || replayPosition == 0 else { throw .invalid }
    }

    func write(into writer: inout ByteWriter) {
        writer.writeBlob(record?.encoded ?? [])
        writer.writeVarint(seat)
        writer.writeVarint(resumeIndex)
        writer.writeVarint(replayPosition)
    }
}

/// The entry's message that tells a stage about a new neighbor.
struct StageRelink: Hashable, Sendable {
    /// The neighbor that has changed.
    enum Side: Hashable, Sendable {
        /// Steps now come from this node and seat. The stage confirms with `stageRelinked`.
        case previous(NodeID, seat: Int)
        /// Results now go to this hop.
        case next(StageHop)
    }

    var request: RequestID
    var seat: Int
    var side: Side

    func encode() -> [UInt8] {
        var writer = ByteWriter(reserving: 420)
        writer.write(MessageKind.relinkStage.rawValue)
        request.write(into: &writer)
        writer.writeVarint(seat)
        switch side {
        case .previous(let node, let previousSeat):
            writer.write(UInt8(0))
            writer.write(node)
            writer.writeVarint(previousSeat)
        case .next(let hop):
            writer.write(UInt8(1))
            hop.write(into: &writer)
        }
        return writer.bytes
    }
}

extension StageRelink {
    init(from reader: inout ByteReader) throws(WireError) {
        request = try RequestID(from: &reader)
        seat = try reader.readCount(limit: Limits.seatNumber)
        switch try reader.readUInt8() {
        case 0:
            let node = try reader.read32(NodeID.self)
            side = .previous(node, seat: try reader.readCount(limit: Limits.seatNumber))
        case 1: side = .next(try StageHop(from: &reader))
        default: throw .invalid
        }
        try reader.finish()
    }
}

/// The shared layout of small control messages: a request, a seat and an optional number.
struct SeatMessage: Hashable, Sendable {
    var request: RequestID
    /// The recipient's seat (`closeStage`, `cancel`, `askStage`, `replayTaken`, `rowsWanted`) or
    /// the sender's (`stageRelinked`).
    var seat: Int
    /// The new previous seat for `stageRelinked`, the position reached for `replayTaken` and
    /// `cacheTaken`, the step index for `rowsWanted`, and 0 otherwise.
    var number = 0

    func encode(_ kind: MessageKind) -> [UInt8] {
        var writer = ByteWriter(reserving: 52)
        writer.write(kind.rawValue)
        request.write(into: &writer)
        writer.writeVarint(seat)
        switch kind {
        case .stageRelinked, .replayTaken, .cacheTaken, .rowsWanted: writer.writeVarint(number)
        default: break
        }
        return writer.bytes
    }

    init(_ request: RequestID, seat: Int, number: Int = 0) {
        self.request = request
        self.seat = seat
        self.number = number
    }

    init(from reader: inout ByteReader, _ kind: MessageKind) throws(WireError) {
        request = try RequestID(from: &reader)
        seat = try reader.readCount(limit: Limits.seatNumber)
        switch kind {
        case .stageRelinked: number = try reader.readCount(limit: Limits.seatNumber)
        case .replayTaken: number = try reader.readCount(limit: Limits.positionCount)
        case .cacheTaken: number = try reader.readCount(limit: Limits.cachePartPosition)
        case .rowsWanted: number = try reader.readCount(limit: Limits.stepIndex)
        default: break
        }
        try reader.finish()
    }
}

/// A stage's reply to a status query from the entry.
struct StageStatus: Hashable, Sendable {
    /// The stage's current activity. The raw values go on the wire.
    enum Phase: UInt8, Sendable {
        /// The stage does not know the request, or now holds a different seat in it.
        case unknown = 0
        case opening = 1
        /// The KV cache is still being rebuilt from replays or migrated.
        case rebuilding = 2
        case waiting = 3
        case computing = 4
    }

    var request: RequestID
    var seat: Int
    var phase: Phase
    /// The next step that the stage will run.
    var nextStepIndex: Int
    /// The number of positions in the stage's KV cache.
    var position: Int

    func encode() -> [UInt8] {
        var writer = ByteWriter(reserving: 60)
        writer.write(MessageKind.stageStatus.rawValue)
        request.write(into: &writer)
        writer.writeVarint(seat)
        writer.write(phase.rawValue)
        writer.writeVarint(nextStepIndex)
        writer.writeVarint(position)
        return writer.bytes
    }
}

extension StageStatus {
    init(from reader: inout ByteReader) throws(WireError) {
        request = try RequestID(from: &reader)
        seat = try reader.readCount(limit: Limits.seatNumber)
        guard let phase = Phase(rawValue: try reader.readUInt8()) else { throw .invalid }
        self.phase = phase
        nextStepIndex = try reader.readCount(limit: Limits.stepIndex)
        position = try reader.readCount(limit: Limits.positionCount)
        try reader.finish()
    }
}

/// A stage's signed summary of the work that it did for a request.
public struct StageReceipt: Hashable, Sendable {
    public var request: RequestID
    public var model: Digest
    public var layers: LayerRange
    public var seat: Int
    public var stepCount: Int
    public var positionCount: Int
    public var computeMicroseconds: UInt64
    /// A hash chain over all outputs: `link = H(link, output rows)`, starting from 32 zero bytes.
    public var outputChain: Digest
    public var activations = ActivationFormat.f32
    /// The wire encoding, including the signature.
    public var encoded: [UInt8] = []

    init(request: RequestID, model: Digest, layers: LayerRange, seat: Int) {
        self.request = request
        self.model = model
        self.layers = layers
        self.seat = seat
        stepCount = 0
        positionCount = 0
        computeMicroseconds = 0
        outputChain = Digest(.zero)
    }

    /// - Parameter transcript: The transcript up to and including this step.
    mutating func add(_ step: Step, _ transcript: Transcript, microseconds: UInt32) {
        stepCount += 1
        positionCount += step.rowCount
        computeMicroseconds += UInt64(microseconds)
        outputChain = transcript.outputChain
    }

    func encode(keys: NodeKeys) -> [UInt8] {
        var writer = ByteWriter(reserving: 256)
        writer.write(MessageKind.stageReceipt.rawValue)
        request.write(into: &writer)
        writer.write(model)
        writer.writeVarint(layers.lower)
        writer.writeVarint(layers.upper)
        writer.writeVarint(seat)
        writer.writeVarint(stepCount)
        writer.writeVarint(positionCount)
        writer.writeVarint(computeMicroseconds)
        writer.write(outputChain)
        if activations != .f32 { writer.write(activations.rawValue) }
        writer.write(keys.sign(writer.bytes).bytes)
        return writer.bytes
    }

    init(from reader: inout ByteReader) throws(WireError) {
        let request = try RequestID(from: &reader)
        let model = try reader.read32(Digest.self)
        let lower = try reader.readCount(limit: Limits.layerCount)
        let upper = try reader.readCount(limit: Limits.layerCount)
        guard lower < upper else { throw .invalid }
        let seat = try reader.readCount(limit: Limits.seatNumber)
        self.init(
            request: request, model: model, layers: LayerRange(lower, upper), seat: seat)
        stepCount = try reader.readCount(limit: Limits.stepIndex)
        positionCount = try reader.readCount(limit: 1 << 40)
        computeMicroseconds = try reader.readVarint()
        outputChain = try reader.read32(Digest.self)
        if reader.remaining > 64 {
            guard let format = ActivationFormat(rawValue: try reader.readUInt8()), format != .f32
            else { throw .invalid }
            activations = format
        }
        guard reader.remaining == 64 else { throw .truncated }
    }
}

/// An entry's plea that a node load layers whose holders a running request has lost.
struct LayersWanted: Hashable, Sendable {
    var model: Digest
    var layers: LayerRange

    func encode() -> [UInt8] {
        var writer = ByteWriter(reserving: 40)
        writer.write(MessageKind.layersWanted.rawValue)
        writer.write(model)
        writer.writeVarint(layers.lower)
        writer.writeVarint(layers.upper)
        return writer.bytes
    }
}

extension LayersWanted {
    init(from reader: inout ByteReader) throws(WireError) {
        model = try reader.read32(Digest.self)
        let lower = try reader.readCount(limit: Limits.layerCount)
        let upper = try reader.readCount(limit: Limits.layerCount)
        guard lower < upper else { throw .invalid }
        layers = LayerRange(lower, upper)
        try reader.finish()
    }
}

/// A stage's notice to the entry that it is about to leave.
struct StageLeaving: Hashable, Sendable {
    var request: RequestID
    var seat: Int
    /// How long the stage will keep the request's state.
    var milliseconds: Int

    func encode() -> [UInt8] {
        var writer = ByteWriter(reserving: 60)
        writer.write(MessageKind.stageLeaving.rawValue)
        request.write(into: &writer)
        writer.writeVarint(seat)
        writer.writeVarint(milliseconds)
        return writer.bytes
    }
}

extension StageLeaving {
    init(from reader: inout ByteReader) throws(WireError) {
        request = try RequestID(from: &reader)
        seat = try reader.readCount(limit: Limits.seatNumber)
        milliseconds = try reader.readCount(limit: Limits.migrationMilliseconds)
        try reader.finish()
    }
}

/// The entry's instruction to a leaving stage to send its KV cache to a successor.
struct BeginMigration: Hashable, Sendable {
    var request: RequestID
    var seat: Int
    var successor: NodeRecord
    var successorSeat: Int
    /// The oldest step in flight. The successor also receives the results from this step on.
    var resumeIndex: Int

    func encode() -> [UInt8] {
        var writer = ByteWriter(reserving: 420)
        writer.write(MessageKind.beginMigration.rawValue)
        request.write(into: &writer)
        writer.writeVarint(seat)
        writer.write(successor)
        writer.writeVarint(successorSeat)
        writer.writeVarint(resumeIndex)
        return writer.bytes
    }
}

extension BeginMigration {
    init(from reader: inout ByteReader) throws(WireError) {
        request = try RequestID(from: &reader)
        seat = try reader.readCount(limit: Limits.seatNumber)
        successor = try reader.readRecord()
        successorSeat = try reader.readCount(limit: Limits.seatNumber)
        resumeIndex = try reader.readCount(limit: Limits.stepIndex)
        try reader.finish()
    }
}

/// A range of a KV cache, sent from a leaving stage to its successor.
struct CachePart: Hashable, Sendable {
    var request: RequestID
    /// The successor's seat.
    var seat: Int
    var position: Int
    var bytes: [UInt8]

    func encode() -> [UInt8] {
        var writer = ByteWriter(reserving: bytes.count + 60)
        writer.write(MessageKind.cachePart.rawValue)
        request.write(into: &writer)
        writer.writeVarint(seat)
        writer.writeVarint(position)
        writer.write(bytes)
        return writer.bytes
    }
}

extension CachePart {
    init(from reader: inout ByteReader) throws(WireError) {
        request = try RequestID(from: &reader)
        seat = try reader.readCount(limit: Limits.seatNumber)
        position = try reader.readCount(limit: Limits.cachePartPosition)
        bytes = reader.readRemaining()
        guard !bytes.isEmpty else { throw .truncated }
    }
}

/// The last message of a migration: the leaving stage has stopped, and the successor takes over.
struct EndMigration: Hashable, Sendable {
    var request: RequestID
    /// The successor's seat.
    var seat: Int
    /// The number of positions that the successor has once all parts have arrived.
    var position: Int
    /// The first step that the successor runs.
    var nextStepIndex: Int
    /// Results that may have been lost with the leaving stage, oldest first.
    var results: [Step]

    func encode() -> [UInt8] {
        let rowBytes = results.reduce(0) { $0 + $1.rows.count + 400 }
        var writer = ByteWriter(reserving: rowBytes + 80)
        writer.write(MessageKind.endMigration.rawValue)
        request.write(into: &writer)
        writer.writeVarint(seat)
        writer.writeVarint(position)
        writer.writeVarint(nextStepIndex)
        writer.writeVarint(results.count)
        for step in results {
            writer.writeVarint(step.index)
            writer.writeVarint(step.position)
            writer.writeVarint(step.rowCount)
            writer.writeVarint(step.resultCount)
            writer.writeVarint(step.stageMicroseconds.count)
            for time in step.stageMicroseconds { writer.write(time) }
            writer.writeBlob(step.rows)
        }
        return writer.bytes
    }
}

extension EndMigration {
    init(from reader: inout ByteReader) throws(WireError) {
        request = try RequestID(from: &reader)
        seat = try reader.readCount(limit: Limits.seatNumber)
        position = try reader.readCount(limit: Limits.positionCount)
        nextStepIndex = try reader.readCount(limit: Limits.stepIndex)
        results = []
        for _ in 0..<(try reader.readCount(limit: Limits.stepsInFlight)) {
            let index = try reader.readCount(limit: Limits.stepIndex)
            let start = try reader.readCount(limit: Limits.positionCount)
            let rowCount = try reader.readCount(limit: Limits.rowsPerStep)
            let resultCount = try reader.readCount(limit: rowCount)
            var times: [UInt32] = []
            for _ in 0..<(try reader.readCount(limit: Limits.chainStageCount)) {
                times.append(try reader.readUInt32())
            }
            let rows = try reader.readBlob(limit: Limits.messageByteCount)
            guard rowCount > 0, rows.count % rowCount == 0, !rows.isEmpty || resultCount == 0
            else { throw .invalid }
            // The steps must be consecutive and end at the successor's first step. Positions can
            // have gaps, because results for the entry omit tokens that it did not ask for.
            if let last = results.last {
                guard index == last.index + 1, start >= last.end else { throw .invalid }
            }
            results.append(
                Step(
                    request: request, seat: seat, index: index, position: start,
                    rowCount: rowCount, resultCount: resultCount, stageMicroseconds: times,
                    rows: rows))
        }
        try reader.finish()
        if let last = results.last {
            guard last.index + 1 == nextStepIndex, last.end == position else { throw .invalid }
        }
    }
}
