public import Identity
public import Primitives
internal import Wire

/// Identifies an inference request by its entry node and a number that the entry never reuses.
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
    /// A node refuses to run a stage because it does not have the requested layers loaded.
    case layersNotHeld = 1
    /// A node refuses or abandons a stage because it has reached its limit of requests or queued
    /// steps.
    case busy = 2
    /// A node refuses or abandons a stage because the request's KV cache does not fit in the memory
    /// that the computer's owner lends.
    case memory = 3
    /// A node refuses to run a stage because the entry's offer is inconsistent, or conflicts with
    /// the stage that it already runs for that request.
    case badOffer = 4
    /// A node refuses or abandons a stage because its computer is no longer idle, or it is shutting
    /// down.
    case leaving = 5
    /// A stage reports to the entry that it can't reach the next stage of the chain.
    case nextUnreachable = 6
    /// A stage abandons a request because running its layers on a step failed.
    case computeFailed = 7
    /// A stage got a step for a request that it does not know: it was freed or never opened.
    case unknownRequest = 8
    /// A stage can't replay its output to a replacement of the next stage, because it has evicted
    /// those activations from its buffer.
    case rowsNotKept = 9
    /// A node refuses to run a stage because its fleet serves only the gateways that pay. Older
    /// entries don't know this reason.
    case unpaid = 10
}

/// A node and the layers that it runs for a request.
public struct StageAssignment: Hashable, Sendable {
    public var record: NodeRecord
    public var layers: LayerRange
    public var terms = StageTerms()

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
    /// The number that an offered stage gets within its request (its seat), counted from 1 in the
    /// order of the entry's offers. If a node gets two offers for one request, the higher number
    /// wins.
    public var seat: Int
    /// The number of floats in each token's activation vector: the model's hidden size, plus any
    /// image values.
    public var hiddenSize: Int
    /// Whether each of a request's tokens carries values that tell layers about images, such as its
    /// coordinates. Only models with a vision encoder have such requests.
    public var hasImageValues = false
    /// The number of token positions that a stage's KV cache must be able to hold for a request.
    public var positionLimit: Int
    /// The index of the first step of a request that a newly joining stage will receive.
    public var resumeIndex: Int
    /// The token position at which a newly joining stage's first step starts. It rebuilds its KV
    /// cache for earlier positions from replayed activations.
    public var resumePosition: Int
    /// The node that sends a stage its input activations, and that node's stage number in the
    /// request. For the first stage, these are the entry and 0.
    public var previous: NodeID
    public var previousSeat: Int
    /// Where a stage sends its output activations: to the next stage, or back to the entry.
    public var next: StageHop
    /// For a migration, the node whose stage is being taken over. It transfers its KV cache, so no
    /// activations are replayed.
    public var source: NodeID?
    /// Whether the entry may send the same prompt prefix again, which makes it worthwhile for a
    /// stage to cache it.
    public var allowsPrefixCache: Bool
    public var precision = Precision.full
    /// The entry's customer whose prefix cache a request uses. Only stages with the record flag
    /// `separatesCaches` can read an offer that names anyone but the owner.
    public var customer = CustomerID.owner
    /// Only stages with the capability `stageTerms` can read an offer with any but the default.
    public var terms = StageTerms()
    /// The peer and network against whose quota a stage counts a request. The stage fills this in;
    /// it is not on the wire.
    public var party: Party?
    /// Whether the entry runs on the stage's computer. The stage fills this in too.
    public var isEntryLocal = false

    /// The most tokens that a stage accepts in one step of the request.
    var stepRowLimit: Int {
        guard hasImageValues else { return Limits.rowsPerStep }
        return Step.rowCountMaximum(hiddenSize: hiddenSize, hasImageValues: true)
    }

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
        var options: UInt8 = (source == nil ? 0 : 1) | (allowsPrefixCache ? 2 : 0)
        if hasImageValues { options |= 32 }
        if terms != StageTerms() { options |= 128 }
        options |= precision.activations.rawValue << 2 | precision.cache.rawValue << 6
        writer.write(options | (customer == .owner ? 0 : 16))
        if let source { writer.write(source) }
        if customer != .owner { writer.write(customer.rawValue) }
        if terms != StageTerms() { terms.write(into: &writer) }
        writer.write(keys.sign(writer.bytes).bytes)
        return writer.bytes
    }

    /// Parses an entry's offer to run a stage, starting after the message's kind byte. Use
    /// `isSigned` to verify the signature.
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
        guard let format = Precision(rawValue: options >> 2 & 3 | (options >> 6 & 1) << 2) else {
            throw .invalid
        }
        precision = format
        source = options & 1 == 0 ? nil : try reader.read32(NodeID.self)
        allowsPrefixCache = options & 2 != 0
        hasImageValues = options & 32 != 0
        if options & 16 != 0 {
            customer = CustomerID(rawValue: try reader.readUInt64())
            guard customer != .owner else { throw .invalid }
        }
        if options & 128 != 0 { terms = try StageTerms(from: &reader) }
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

/// A node's signed acceptance or refusal of an entry's offer to run a stage of a request.
struct StageAnswer: Hashable, Sendable {
    var number: UInt64
    var seat: Int
    /// The BLAKE2b-256 hash of an entry's offer to run a stage, which binds the node's signed
    /// answer to the offer's exact bytes.
    var offerDigest: Digest
    /// Why a node refuses to run a stage of a request; nil if it accepts.
    var refusal: RefusalReason?
    /// Whether a node that accepts a stage has prefix cache data from the same entry's earlier
    /// requests.
    var hasCachedRows = false
    /// The bytes that a first stage grants for caching token embeddings, so that the entry sends
    /// each only once. Nil unless the stage reads packed activations.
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

/// Where a stage sends its output activations, as the entry specifies at setup or in a failover.
///
/// Steps from `resumeIndex` on are sent as live steps. Positions below `replayPosition` are sent as
/// replays, from which the recipient rebuilds its KV cache. Nothing else is sent, because the
/// recipient already has it.
public struct StageHop: Hashable, Sendable {
    /// The node that receives a stage's output activations; nil for the last stage, whose results
    /// go to the entry.
    public var record: NodeRecord?
    /// The number, within a request, of the stage that receives another's output; 0 is the entry.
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

/// The entry's message that tells a stage about a new previous or next stage in its chain.
struct StageRelink: Hashable, Sendable {
    /// Which of a stage's neighbors in the chain has changed: the previous stage or the next.
    enum Side: Hashable, Sendable {
        /// Tells a stage that its input activations now come from this node and stage number. The
        /// stage confirms with `stageRelinked`.
        case previous(NodeID, seat: Int)
        /// Tells a stage to send its output activations to a new destination.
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

/// The shared layout of the pipeline's small control messages: a request, a stage's number within
/// it (its seat) and an optional value.
struct SeatMessage: Hashable, Sendable {
    var request: RequestID
    /// The number of the stage that a pipeline control message concerns: the recipient
    /// (`closeStage`, `cancel`, `halt`, `askStage`, `replayTaken`, `rowsWanted`) or the sender
    /// (`stageRelinked`, `rowsCached`, `prefixRestored`).
    var seat: Int
    /// The value in a pipeline control message: the new previous stage's number for
    /// `stageRelinked`, the token position reached for `replayTaken` and `cacheTaken`, the step
    /// index for `rowsWanted`, the number of tokens for `rowsCached` and `prefixRestored`, and 0
    /// otherwise.
    var number = 0

    func encode(_ kind: MessageKind) -> [UInt8] {
        var writer = ByteWriter(reserving: 52)
        writer.write(kind.rawValue)
        request.write(into: &writer)
        writer.writeVarint(seat)
        switch kind {
        case .stageRelinked, .replayTaken, .cacheTaken, .rowsWanted, .rowsCached, .prefixRestored:
            writer.writeVarint(number)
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
        case .replayTaken, .rowsCached, .prefixRestored:
            number = try reader.readCount(limit: Limits.positionCount)
        case .cacheTaken: number = try reader.readCount(limit: Limits.cachePartPosition)
        case .rowsWanted: number = try reader.readCount(limit: Limits.stepIndex)
        default: break
        }
        try reader.finish()
    }
}

/// A stage's reply to a status query from the entry.
struct StageStatus: Hashable, Sendable {
    /// What a stage is doing for a request, as reported to the entry. The raw values go on the
    /// wire.
    enum Phase: UInt8, Sendable {
        /// A queried node does not know the request, or now runs a different stage of it.
        case unknown = 0
        case opening = 1
        /// A replacement stage is still rebuilding its KV cache from replayed activations, or
        /// receiving it by migration.
        case rebuilding = 2
        case waiting = 3
        case computing = 4
    }

    var request: RequestID
    var seat: Int
    var phase: Phase
    /// The index of the next step (forward pass) that a stage will run for a request.
    var nextStepIndex: Int
    /// The number of token positions in a stage's KV cache for a request.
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
    /// A hash chain over all of a stage's output activations for a request: `link = H(link,
    /// output)`, starting from 32 zero bytes.
    public var outputChain: Digest
    public var precision = Precision.full
    /// A stage's receipt for its work on a request in wire format, including the signature.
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

    /// Adds a computed step to a stage's receipt, the signed summary of its work on a request.
    ///
    /// - Parameter transcript: The stage's input and output hash chains, up to and including this
    ///   step.
    mutating func add(_ step: Step, _ transcript: Transcript, microseconds: UInt32) {
        stepCount += 1
        positionCount += step.rowCount
        computeMicroseconds += UInt64(microseconds)
        outputChain = transcript.outputChain
    }

    mutating func add(_ steps: [CountedStep], _ transcript: Transcript) {
        stepCount += steps.count
        positionCount += steps.reduce(0) { $0 + $1.positions.count }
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
        if precision != .full { writer.write(precision.rawValue) }
        writer.write(keys.sign(writer.bytes).bytes)
        return writer.bytes
    }

    /// Reads a receipt that has been kept. Nil unless it was signed with this key.
    public init?(decoding bytes: [UInt8], signedBy key: PublicKey, suite: CryptoSuite) {
        var reader = ByteReader(bytes.dropFirst())
        guard bytes.first == MessageKind.stageReceipt.rawValue,
            isSigned(bytes, by: key, suite: suite), let receipt = try? StageReceipt(from: &reader)
        else { return nil }
        self = receipt
        encoded = bytes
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
            guard let format = Precision(rawValue: try reader.readUInt8()), format != .full
            else { throw .invalid }
            precision = format
        }
        guard reader.remaining == 64 else { throw .truncated }
    }
}

/// An entry's message that asks a node to load layers whose holders a running request has lost.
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
    /// How long a stage that is about to leave will keep a request's KV cache for migration.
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
    /// The index of a request's oldest step in flight when a stage migrates. The node that takes
    /// over also receives the stage's outputs from this step on.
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
    /// The number, within a request, of the stage that receives a part of a migrating KV cache.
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

/// The last message of a KV cache migration: the leaving stage has stopped, and the receiving node
/// takes over.
struct EndMigration: Hashable, Sendable {
    var request: RequestID
    /// The number, within a request, of the stage that takes over at the end of a KV cache
    /// migration.
    var seat: Int
    /// The number of token positions in a migrated KV cache once all its parts have arrived.
    var position: Int
    /// The index of the first step that a stage's new node runs after a KV cache migration.
    var nextStepIndex: Int
    /// A migrating stage's latest outputs, oldest first. They may not have been delivered, so the
    /// node that takes over can resend them.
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
            let rowCount = try reader.readCount(limit: 2 * Limits.rowsPerStep)
            let resultCount = try reader.readCount(limit: rowCount)
            var times: [UInt32] = []
            for _ in 0..<(try reader.readCount(limit: Limits.chainStageCount)) {
                times.append(try reader.readUInt32())
            }
            let rows = try reader.readBlob(limit: Limits.messageByteCount)
            guard rowCount > 0, rows.count % rowCount == 0, !rows.isEmpty || resultCount == 0
            else { throw .invalid }
            // The steps must be consecutive and end at the successor's first step. Positions can
            // have gaps, because results for the entry omit tokens that it did not ask for, and can
            // overlap, because of rejected drafts.
            if let last = results.last, index != last.index + 1 { throw .invalid }
            results.append(
                Step(
                    request: request, seat: seat, index: index, position: start,
                    rowCount: rowCount, resultCount: resultCount, stageMicroseconds: times,
                    rows: rows))
        }
        try reader.finish()
        if let last = results.last {
            guard last.index + 1 == nextStepIndex, last.end >= position else { throw .invalid }
        }
    }
}
