public import Identity
public import Platform
public import Primitives
public import Wire

/// What a fleet pays one member for a month, with the vouchers that it pays for. The fleet's key
/// signs it (Protocol.md, "Collection").
public struct OwnerStatement: Hashable, Sendable {
    /// The work on one tab that a member's statement pays for.
    public struct Line: Hashable, Sendable {
        public var voucher: Voucher
        /// The part of a voucher's total that earlier statements paid, in thousandths of a unit.
        public var earlier: UInt64
        /// What a member receives for a million units of a voucher, in millionths of the currency.
        public var payout: UInt64

        public init(_ voucher: Voucher, earlier: UInt64, payout: UInt64) {
            (self.voucher, self.earlier, self.payout) = (voucher, earlier, payout)
        }

        /// The work that one line of a statement pays for, in thousandths of a unit.
        public var milliunits: UInt64 { voucher.milliunits - earlier }
    }

    /// Only the second version has adjustments.
    private static let format = SignedFile(
        magic: "bored statement", versions: 1...2, name: "statement")

    public var member: NodeID
    public var month: BillingMonth
    /// Whether a statement's month is closed. A provisional statement is not to be paid.
    public var isFinal: Bool
    public var currency: String
    public var lines: [Line]
    public var adjustments: [Adjustment] = []

    public init(member: NodeID, month: BillingMonth, isFinal: Bool, currency: String, lines: [Line])
    {
        (self.member, self.month, self.isFinal) = (member, month, isFinal)
        (self.currency, self.lines) = (currency, lines)
    }

    /// The work that a member's statement pays for, in thousandths of a unit.
    public var milliunits: Int128 { lines.reduce(0) { $0 + Int128($1.milliunits) } }

    /// The exact amount that a member's statement pays for work.
    public var amount: Money {
        lines.reduce(into: Money()) { $0 += Money(milliunits: $1.milliunits, rate: $1.payout) }
    }

    /// What a member's statement pays with its adjustments, in millionths of the currency.
    public var totalMicros: Int128 {
        adjustments.reduce(Int128(amount.micros)) { $0 + Int128($1.micros) }
    }

    /// Encodes a member's statement as a file that is signed in its fleet's name.
    public func signed(by signer: any FleetSigner, of fleet: Fleet) -> [UInt8] {
        var writer = ByteWriter(reserving: 128 + lines.count * (Voucher.byteCount + 8))
        writer.write(member)
        writer.write(month.days.lowerBound)
        writer.write(UInt8(isFinal ? 1 : 0))
        writer.writeString(currency)
        writer.writeVarint(lines.count)
        for line in lines {
            writer.write(line.voucher.encoded)
            writer.writeVarint(line.earlier)
            writer.writeVarint(line.payout)
        }
        if !adjustments.isEmpty {
            writer.writeVarint(adjustments.count)
            writer.write(adjustments.flatMap(\.encoded))
        }
        return Self.format.signed(
            writer.bytes, version: adjustments.isEmpty ? 1 : 2, by: signer, of: fleet)
    }

    /// Reads a member's statement from a file, and throws unless it was signed for this fleet and
    /// its vouchers are valid.
    public init(at path: String, of fleet: Fleet) throws(DataError) {
        self = try Self.format.read(path, of: fleet) { reader, version throws(WireError) in
            try OwnerStatement(from: &reader, version: version, in: SwarmKey(name: fleet.swarmName))
        }
    }

    private init(from reader: inout ByteReader, version: UInt8, in swarm: SwarmKey)
        throws(WireError)
    {
        self.init(
            member: try reader.read32(NodeID.self),
            month: BillingMonth(containing: try reader.readDay()),
            isFinal: try reader.readUInt8() != 0, currency: try reader.readString(limit: 8),
            lines: [])
        for _ in 0..<(try reader.readCount(limit: reader.remaining)) {
            let voucher = try Voucher(decoding: try reader.readBytes(Voucher.byteCount))
            let line = Line(
                voucher, earlier: try reader.readVarint(), payout: try reader.readVarint())
            // No earlier statement can have paid for a day of this month.
            let paidLimit = voucher.tab.day < month.days.lowerBound ? voucher.milliunits : 0
            guard voucher.tab.payee == member, voucher.tab.day <= month.days.upperBound,
                line.earlier <= paidLimit, voucher.isSigned(in: swarm)
            else { throw .invalid }
            lines.append(line)
        }
        if version > 1 { adjustments = try reader.readList(Adjustment.init(from:)) }
        try reader.finish()
        guard currency.isPlain, adjustments.allSatisfy({ $0.party == .member(member) }) else {
            throw .invalid
        }
    }
}
