public import Identity
public import Primitives
public import Wire

/// A place in a ledger, whose vouchers are ordered by day and then by tab ID.
public struct VoucherPosition: Hashable, Comparable, Sendable {
    public var day: CalendarDay
    public var tab: Digest

    /// The place in a ledger before the first voucher of a day.
    public init(startOf day: CalendarDay) { (self.day, tab) = (day, Digest(.zero)) }

    public init(of voucher: Voucher) { (day, tab) = (voucher.tab.day, voucher.tabID) }

    fileprivate init(from reader: inout ByteReader) throws(WireError) {
        (day, tab) = (try reader.readDay(), try reader.read32(Digest.self))
    }

    fileprivate func message(_ kind: MessageKind) -> ByteWriter {
        var writer = ByteWriter()
        writer.write(kind.rawValue)
        writer.write(day)
        writer.write(tab)
        return writer
    }

    public static func < (one: VoucherPosition, other: VoucherPosition) -> Bool {
        (one.day, one.tab) < (other.day, other.tab)
    }
}

/// A fleet's signature that lets one client read the fleet's vouchers and verdicts. It is
/// useless to anyone else, because sessions authenticate the client's ID.
public struct CollectionPermit: Hashable, Sendable {
    private static let purpose = Array("bored collect".utf8)

    private let signature: FleetSignature

    public init(for collector: NodeID, fleet signer: any FleetSigner) {
        signature = signer.signForFleet(Self.purpose + collector.bytes)
    }

    init(from reader: inout ByteReader) throws(WireError) {
        signature = try FleetSignature(from: &reader)
    }

    var encoded: [UInt8] { signature.encoded }

    func admits(_ collector: NodeID, under admission: FleetAdmission, suite: CryptoSuite) -> Bool {
        admission.trusts(signature)
            && signature.isValid(
                for: Self.purpose + collector.bytes, in: admission.fleet, suite: suite)
    }
}

/// The message `askVouchers`, with which a fleet's administrator asks a node for the vouchers that
/// follow a position in its ledger.
public struct VoucherQuery: Hashable, Sendable {
    public var position: VoucherPosition
    public var permit: CollectionPermit

    public init(after position: VoucherPosition, permit: CollectionPermit) {
        (self.position, self.permit) = (position, permit)
    }

    public init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes.dropFirst())
        position = try VoucherPosition(from: &reader)
        permit = try CollectionPermit(from: &reader)
    }

    public var encoded: [UInt8] { position.message(.askVouchers).bytes + permit.encoded }
}

/// The message `vouchers`, in which a node sends part of its ledger to the fleet's administrator.
public struct VoucherPage: Hashable, Sendable {
    /// Whether more of a node's ledger follows a page of vouchers.
    public enum Status: UInt8, Sendable {
        case last, more
        /// A node cannot read its ledger, so the collection of its vouchers is incomplete.
        case unreadable
    }

    /// The most vouchers in one message, which makes it about 50 kB.
    public static let countLimit = 256

    /// The position in a ledger that a page of vouchers follows, as the request gave it.
    public var position: VoucherPosition
    public var status: Status
    public var vouchers: [Voucher]

    public init(after position: VoucherPosition, status: Status, vouchers: [Voucher] = []) {
        (self.position, self.status, self.vouchers) = (position, status, vouchers)
    }

    /// Decodes a page of vouchers without verifying their signatures.
    public init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes.dropFirst())
        let position = try VoucherPosition(from: &reader)
        guard let status = Status(rawValue: try reader.readUInt8()) else { throw .invalid }
        self.init(after: position, status: status)
        for _ in 0..<(try reader.readCount(limit: Self.countLimit)) {
            vouchers.append(try Voucher(decoding: try reader.readBytes(Voucher.byteCount)))
        }
        try reader.finish()
    }

    public var encoded: [UInt8] {
        var writer = position.message(.vouchers)
        writer.write(status.rawValue)
        writer.writeVarint(vouchers.count)
        for voucher in vouchers { writer.write(voucher.encoded) }
        return writer.bytes
    }
}
