public import Identity
public import Primitives
internal import Wire

/// A message of the task protocol (see "Tasks" in Protocol.md). A ticket is the client's number for
/// one attempt to have one worker run one task.
public enum TaskMessage: Hashable, Sendable {
    /// A worker's report on a task that has no result.
    public enum Status: Hashable, Sendable {
        /// The task is queued or running, or its result waits to be fetched.
        case held
        case refused(TaskRefusal)
        case gaveUp(String)
    }

    case askWorker(TaskProgram, ProgramSignature?)
    case workerStatus(TaskProgram, refusal: TaskRefusal?, slotCount: Int)
    case offerTask(ticket: UInt64, TaskDescription)
    case askTask(ticket: UInt64)
    case taskStatus(ticket: UInt64, Status)
    case taskDone(ticket: UInt64, TaskReceipt)
    case closeTask(ticket: UInt64)
    case askBlob(ticket: UInt64, Digest, offset: Int)
    case blobPart(ticket: UInt64, Digest, offset: Int, [UInt8])
    /// A worker's announcement that it understands the three messages below.
    case sharesBlobs
    /// Where a worker gets an input, and how many parts it asks for at a time. Without a referral,
    /// it asks the client.
    case blobSource(ticket: UInt64, Digest, window: Int, BlobReferral?)
    /// A client's permission to send an input to the peer that has this ticket.
    case shareBlob(ticket: UInt64, Digest, peer: NodeID)
    case blobProgress(ticket: UInt64, Digest, partCount: Int)

    private static let gaveUpCode: UInt8 = 255

    private var kind: MessageKind {
        switch self {
        case .askWorker: .askWorker
        case .workerStatus: .workerStatus
        case .offerTask: .offerTask
        case .askTask: .askTask
        case .taskStatus: .taskStatus
        case .taskDone: .taskDone
        case .closeTask: .closeTask
        case .askBlob: .askBlob
        case .blobPart: .blobPart
        case .sharesBlobs: .sharesBlobs
        case .blobSource: .blobSource
        case .shareBlob: .shareBlob
        case .blobProgress: .blobProgress
        }
    }

    public var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(kind.rawValue)
        switch self {
        case .askWorker(let program, let signature):
            program.write(into: &writer)
            signature?.write(into: &writer)
        case .workerStatus(let program, let refusal, let slotCount):
            program.write(into: &writer)
            writer.write(refusal?.rawValue ?? 0)
            writer.writeVarint(slotCount)
        case .offerTask(let ticket, let description):
            writer.write(ticket)
            writer.write(description.encoded)
        case .askTask(let ticket), .closeTask(let ticket): writer.write(ticket)
        case .taskStatus(let ticket, let status):
            writer.write(ticket)
            switch status {
            case .held: writer.write(UInt8(0))
            case .refused(let refusal): writer.write(refusal.rawValue)
            case .gaveUp(let reason):
                writer.write(Self.gaveUpCode)
                writer.writeBlob(Array(reason.utf8.prefix(Limits.taskReasonByteCount)))
            }
        case .taskDone(let ticket, let receipt):
            writer.write(ticket)
            receipt.write(into: &writer)
        case .askBlob(let ticket, let digest, let number),
            .blobPart(let ticket, let digest, let number, _),
            .blobSource(let ticket, let digest, let number, _),
            .blobProgress(let ticket, let digest, let number):
            writer.write(ticket)
            writer.write(digest)
            writer.writeVarint(number)
            if case .blobPart(_, _, _, let bytes) = self { writer.writeBlob(bytes) }
            if case .blobSource(_, _, _, let referral) = self { referral?.write(into: &writer) }
        case .sharesBlobs: break
        case .shareBlob(let ticket, let digest, let peer):
            writer.write(ticket)
            writer.write(digest)
            writer.write(peer)
        }
        return writer.bytes
    }

    public init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes)
        switch MessageKind(rawValue: try reader.readUInt8()) {
        case .askWorker:
            let program = try TaskProgram(from: &reader)
            self = .askWorker(program, reader.isAtEnd ? nil : try ProgramSignature(from: &reader))
        case .workerStatus:
            self = .workerStatus(
                try TaskProgram(from: &reader), refusal: TaskRefusal(code: try reader.readUInt8()),
                slotCount: try reader.readCount(limit: Limits.taskSlotCount))
        case .offerTask:
            self = .offerTask(ticket: try reader.readUInt64(), try TaskDescription(from: &reader))
        case .askTask: self = .askTask(ticket: try reader.readUInt64())
        case .taskStatus:
            self = .taskStatus(ticket: try reader.readUInt64(), try Self.readStatus(&reader))
        case .taskDone:
            self = .taskDone(ticket: try reader.readUInt64(), try TaskReceipt(from: &reader))
        case .closeTask: self = .closeTask(ticket: try reader.readUInt64())
        case .askBlob:
            self = .askBlob(
                ticket: try reader.readUInt64(), try reader.read32(Digest.self),
                offset: try reader.readCount(limit: TaskResult.byteCountMaximum))
        case .blobPart:
            self = .blobPart(
                ticket: try reader.readUInt64(), try reader.read32(Digest.self),
                offset: try reader.readCount(limit: TaskResult.byteCountMaximum),
                try reader.readBlob(limit: Limits.blobPartByteCount))
        case .sharesBlobs: self = .sharesBlobs
        case .blobSource:
            let (ticket, digest) = (try reader.readUInt64(), try reader.read32(Digest.self))
            let window = try reader.readCount(limit: Limits.blobWindowPartCount)
            guard window > 0 else { throw .invalid }
            let referral = reader.isAtEnd ? nil : try BlobReferral(from: &reader)
            self = .blobSource(ticket: ticket, digest, window: window, referral)
        case .shareBlob:
            self = .shareBlob(
                ticket: try reader.readUInt64(), try reader.read32(Digest.self),
                peer: try reader.read32(NodeID.self))
        case .blobProgress:
            self = .blobProgress(
                ticket: try reader.readUInt64(), try reader.read32(Digest.self),
                partCount: try reader.readCount(limit: BlobReferral.partCountMaximum))
        default: throw .invalid
        }
        try reader.finish()
    }

    private static func readStatus(_ reader: inout ByteReader) throws(WireError) -> Status {
        let code = try reader.readUInt8()
        guard code == gaveUpCode else {
            return TaskRefusal(code: code).map(Status.refused) ?? .held
        }
        // The text ends up on a terminal, so only printable ASCII is kept.
        let text = try reader.readBlob(limit: Limits.taskReasonByteCount)
        return .gaveUp(String(decoding: text.map { 32...126 ~= $0 ? $0 : 63 }, as: UTF8.self))
    }

    /// Addresses a task message to a peer. Inputs and results yield to all other traffic.
    func addressed(to peer: NodeID) -> OutgoingMessage {
        // A close must not overtake its offer.
        let isBulk = kind == .offerTask || kind == .closeTask || kind == .blobPart
        return OutgoingMessage(to: peer, priority: isBulk ? .bulk : .control, bytes: encoded)
    }
}

/// A worker from which another one can get an input, and the hashes that its parts must have.
public struct BlobReferral: Hashable, Sendable {
    fileprivate static let partCountMaximum = Limits.blobByteCount / Limits.blobPartByteCount

    public let source: NodeRecord
    public let partDigests: [Digest]

    public init(source: NodeRecord, partDigests: [Digest]) {
        (self.source, self.partDigests) = (source, partDigests)
    }

    fileprivate init(from reader: inout ByteReader) throws(WireError) {
        source = try reader.readRecord()
        var digests: [Digest] = []
        for _ in 0..<(try reader.readCount(limit: Self.partCountMaximum)) {
            digests.append(try reader.read32(Digest.self))
        }
        partDigests = digests
    }

    fileprivate func write(into writer: inout ByteWriter) {
        writer.write(source)
        writer.writeVarint(partDigests.count)
        for digest in partDigests { writer.write(digest) }
    }
}

/// A publisher's signature that lets one client run a program on the nodes that trust its key.
public struct ProgramSignature: Hashable, Sendable {
    private let publisher: PublicKey
    private let signature: Signature

    public init(of program: TaskProgram, for client: NodeID, by keys: NodeKeys) {
        publisher = keys.signingKey
        signature = keys.sign(Self.statement(program, client))
    }

    fileprivate init(from reader: inout ByteReader) throws(WireError) {
        publisher = try reader.read32(PublicKey.self)
        signature = Signature(try reader.readBytes(64))
    }

    fileprivate func write(into writer: inout ByteWriter) {
        writer.write(publisher)
        writer.write(signature.bytes)
    }

    /// The key that signed a program for a client, or nil if the signature is invalid.
    func signer(of program: TaskProgram, for client: NodeID, suite: CryptoSuite) -> PublicKey? {
        suite.verify(signature, of: Self.statement(program, client), by: publisher)
            ? publisher : nil
    }

    private static func statement(_ program: TaskProgram, _ client: NodeID) -> [UInt8] {
        var writer = ByteWriter()
        writer.write("bored program".utf8)
        writer.write(client)
        program.write(into: &writer)
        return writer.bytes
    }
}
