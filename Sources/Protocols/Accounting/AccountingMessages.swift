public import Identity
public import Primitives
public import Wire

/// A stage's signed statement of how much work it has done on a request so far.
public struct Claim: Hashable, Sendable {
    private static let purpose = Array("bored claim".utf8)

    /// The client's number for the request that a claim is about.
    public var number: UInt64
    /// The number that identifies the claiming stage within its request.
    public var seat: Int
    /// The index after that of the last step that a claim includes.
    public var nextStepIndex: Int
    public var milliunits: UInt64
    /// Whether the claiming stage has ended its part in the request, and will claim no more.
    public var isFinal: Bool

    public init(number: UInt64, seat: Int, nextStepIndex: Int, milliunits: UInt64, isFinal: Bool) {
        (self.number, self.seat, self.nextStepIndex) = (number, seat, nextStepIndex)
        (self.milliunits, self.isFinal) = (milliunits, isFinal)
    }

    /// Decodes a stage's claim without verifying its signature.
    public init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes.dropFirst().dropLast(64))
        number = try reader.readUInt64()
        seat = try reader.readCount(limit: Int(UInt32.max))
        nextStepIndex = try reader.readCount(limit: Limits.stepIndex + 1)
        milliunits = try reader.readVarint()
        isFinal = try reader.readUInt8() != 0
        try reader.finish()
    }

    public func encode(for client: NodeID, keys: NodeKeys) -> [UInt8] {
        var writer = ByteWriter(reserving: 96)
        writer.write(MessageKind.claim.rawValue)
        writer.write(number)
        writer.writeVarint(seat)
        writer.writeVarint(nextStepIndex)
        writer.writeVarint(milliunits)
        writer.write(UInt8(isFinal ? 1 : 0))
        return writer.bytes + keys.sign(Self.purpose + client.bytes + writer.bytes).bytes
    }

    static func isSigned(_ bytes: [UInt8], by key: PublicKey, for client: NodeKeys) -> Bool {
        client.suite.verify(
            Signature(bytes.suffix(64)), of: purpose + client.id.bytes + bytes.dropLast(64), by: key
        )
    }
}

/// The message in which a stage names its helpers, and the part of its work that each has done.
public struct GroupClaim: Hashable, Sendable {
    public var number: UInt64
    public var seat: Int
    public var status: GroupStatus
    /// The work on the request so far of each helper in `status`.
    public var milliunits: [UInt64]

    public init(number: UInt64, seat: Int, status: GroupStatus, milliunits: [UInt64]) {
        precondition(milliunits.count == status.helpers.count)
        (self.number, self.seat, self.status, self.milliunits) = (number, seat, status, milliunits)
    }

    public init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes.dropFirst())
        number = try reader.readUInt64()
        seat = try reader.readCount(limit: Int(UInt32.max))
        status = try GroupStatus(from: &reader)
        milliunits = []
        for _ in status.helpers { milliunits.append(try reader.readVarint()) }
        try reader.finish()
    }

    public var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(MessageKind.groupClaim.rawValue)
        writer.write(number)
        writer.writeVarint(seat)
        status.write(into: &writer)
        for count in milliunits { writer.writeVarint(count) }
        return writer.bytes
    }
}

/// The message in which a client sends a voucher to a stage, and says which work it is for.
public struct Payment: Hashable, Sendable {
    public var voucher: Voucher
    /// The request and the stage's number within it that a voucher pays for. Both are 0 if the
    /// voucher is for a task or a helper, or is only being sent again.
    public var number: UInt64
    public var seat: Int
    /// All that a client has signed for one stage of one request or for one task, in thousandths of
    /// a unit.
    public var milliunits: UInt64

    public init(_ voucher: Voucher, number: UInt64 = 0, seat: Int = 0, milliunits: UInt64 = 0) {
        (self.voucher, self.number, self.seat) = (voucher, number, seat)
        self.milliunits = milliunits
    }

    public init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes.dropFirst())
        voucher = try Voucher(decoding: try reader.readBytes(Voucher.byteCount))
        number = try reader.readUInt64()
        seat = try reader.readCount(limit: Int(UInt32.max))
        milliunits = try reader.readVarint()
        try reader.finish()
    }

    public var encoded: [UInt8] {
        var writer = ByteWriter(reserving: Voucher.byteCount + 24)
        writer.write(MessageKind.voucher.rawValue)
        writer.write(voucher.encoded)
        writer.write(number)
        writer.writeVarint(seat)
        writer.writeVarint(milliunits)
        return writer.bytes
    }
}
