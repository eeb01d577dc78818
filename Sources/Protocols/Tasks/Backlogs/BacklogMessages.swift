internal import Identity
public import Primitives
internal import Wire

/// A client's changes to its backlog on a worker, which also renews the lease. See "Backlogs" in
/// Protocol.md.
public struct BacklogFill: Hashable, Sendable {
    public struct Offer: Hashable, Sendable {
        public var ticket: UInt64
        /// Whether the task goes before those that are waiting.
        public var isUrgent: Bool
        public var parameters: [UInt8]
        /// What an earlier worker has generated. The worker trusts it no more than a draft.
        public var hint: [Int]
    }

    /// The secret name of the backlog. Whoever knows it is the backlog's client.
    public var backlog: Digest
    public var model: Digest
    /// Counts the client's fills from 1.
    public var number = 1
    public var allowsPrefixCache = true
    /// Whether the worker should forget the backlog, and not reply.
    public var isLast = false
    /// The XOR of the tickets that the backlog should have after these changes.
    public var checksum: UInt64 = 0
    public var closed: [UInt64] = []
    public var offers: [Offer] = []

    init(backlog: Digest, model: Digest) { (self.backlog, self.model) = (backlog, model) }

    public init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes)
        guard try reader.readUInt8() == MessageKind.fillBacklog.rawValue else { throw .invalid }
        (backlog, model) = (try reader.read32(Digest.self), try reader.read32(Digest.self))
        number = try reader.readCount(limit: .max)
        let flags = try reader.readUInt8()
        (allowsPrefixCache, isLast) = (flags & 1 != 0, flags & 2 != 0)
        checksum = try reader.readUInt64()
        closed = try reader.readTickets()
        for _ in 0..<(try reader.readCount(limit: Limits.backlogTaskCount)) {
            offers.append(
                Offer(
                    ticket: try reader.readUInt64(), isUrgent: try reader.readUInt8() & 1 != 0,
                    parameters: try reader.readBlob(limit: Limits.taskParameterByteCount),
                    hint: try reader.readTokens(limit: Limits.positionCount)))
        }
        try reader.finish()
        guard number > 0 else { throw .invalid }
    }

    public var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(MessageKind.fillBacklog.rawValue)
        writer.write(backlog)
        writer.write(model)
        writer.writeVarint(number)
        writer.write(UInt8(allowsPrefixCache ? 1 : 0) | (isLast ? 2 : 0))
        writer.write(checksum)
        writer.write(tickets: closed)
        writer.writeVarint(offers.count)
        for offer in offers {
            writer.write(offer.ticket)
            writer.write(UInt8(offer.isUrgent ? 1 : 0))
            writer.writeBlob(offer.parameters)
            writer.write(tokens: offer.hint)
        }
        return writer.bytes
    }
}

/// How a generation task has ended on a worker.
public enum BacklogOutcome: Hashable, Sendable {
    /// `cachedCount` tokens of the prompt came from the prefix cache. The receipt omits that.
    case finished(tokens: [Int], cachedCount: Int, TaskReceipt)
    /// The task is malformed, or too large for the worker.
    case gaveUp

    init(from reader: inout ByteReader) throws(WireError) {
        let tokens = try reader.readTokens(limit: Limits.positionCount)
        guard !tokens.isEmpty else {
            self = .gaveUp
            return
        }
        self = .finished(
            tokens: tokens, cachedCount: try reader.readCount(limit: Limits.positionCount),
            try TaskReceipt(from: &reader))
    }

    func write(into writer: inout ByteWriter) {
        guard case .finished(let tokens, let cachedCount, let receipt) = self else {
            return writer.write(tokens: [])
        }
        writer.write(tokens: tokens)
        writer.writeVarint(cachedCount)
        receipt.write(into: &writer)
    }

    /// At least its size on the wire.
    var byteCount: Int {
        if case .finished(let tokens, _, _) = self { 120 + 3 * tokens.count } else { 16 }
    }
}

/// A worker's report on a backlog, in reply to a fill or when it has news.
public struct BacklogStatus: Hashable, Sendable {
    public struct Result: Hashable, Sendable {
        public var ticket: UInt64
        public var outcome: BacklogOutcome
    }

    /// Tokens of an unfinished response, which follow `offset` earlier ones.
    public struct Progress: Hashable, Sendable {
        public var ticket: UInt64
        public var offset: Int
        public var tokens: [Int]
    }

    public var backlog: Digest
    /// The number of the fill that this answers, or 0.
    public var number: Int
    /// Why the worker neither takes nor runs tasks at present.
    public var refusal: TaskRefusal?
    /// The number of unfinished tasks that the worker wants to have.
    public var capacity = 0
    public var runningCount = 0
    /// All of the backlog's tickets, if they don't match the fill's checksum.
    public var inventory: [UInt64]?
    public var results: [Result] = []
    public var progress: [Progress] = []

    init(backlog: Digest, number: Int, refusal: TaskRefusal?) {
        (self.backlog, self.number, self.refusal) = (backlog, number, refusal)
    }

    public init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes)
        guard try reader.readUInt8() == MessageKind.backlogStatus.rawValue else { throw .invalid }
        (backlog, number) = (try reader.read32(Digest.self), try reader.readCount(limit: .max))
        refusal = TaskRefusal(code: try reader.readUInt8())
        capacity = try reader.readCount(limit: Limits.backlogTaskCount)
        runningCount = try reader.readCount(limit: Limits.backlogTaskCount)
        if try reader.readUInt8() & 1 != 0 { inventory = try reader.readTickets() }
        for _ in 0..<(try reader.readCount(limit: Limits.backlogTaskCount)) {
            results.append(
                Result(ticket: try reader.readUInt64(), outcome: try .init(from: &reader)))
        }
        for _ in 0..<(try reader.readCount(limit: Limits.backlogTaskCount)) {
            progress.append(
                Progress(
                    ticket: try reader.readUInt64(),
                    offset: try reader.readCount(limit: Limits.positionCount),
                    tokens: try reader.readTokens(limit: Limits.positionCount)))
        }
        try reader.finish()
    }

    public var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(MessageKind.backlogStatus.rawValue)
        writer.write(backlog)
        writer.writeVarint(number)
        writer.write(refusal?.rawValue ?? 0)
        writer.writeVarint(capacity)
        writer.writeVarint(runningCount)
        writer.write(UInt8(inventory == nil ? 0 : 1))
        if let inventory { writer.write(tickets: inventory) }
        writer.writeVarint(results.count)
        for result in results {
            writer.write(result.ticket)
            result.outcome.write(into: &writer)
        }
        writer.writeVarint(progress.count)
        for part in progress {
            writer.write(part.ticket)
            writer.writeVarint(part.offset)
            writer.write(tokens: part.tokens)
        }
        return writer.bytes
    }
}

extension ByteReader {
    fileprivate mutating func readTickets() throws(WireError) -> [UInt64] {
        var tickets: [UInt64] = []
        for _ in 0..<(try readCount(limit: Limits.backlogTaskCount)) {
            tickets.append(try readUInt64())
        }
        return tickets
    }
}

extension ByteWriter {
    fileprivate mutating func write(tickets: [UInt64]) {
        writeVarint(tickets.count)
        for ticket in tickets { write(ticket) }
    }
}

extension TaskOutput {
    mutating func send(backlogMessage bytes: [UInt8], to peer: NodeID) {
        emit(.send(OutgoingMessage(to: peer, priority: .control, bytes: bytes)))
    }
}
