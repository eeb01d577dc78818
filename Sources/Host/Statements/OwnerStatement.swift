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

    private static let magic = Array("bored statement".utf8)
    private static let version: UInt8 = 1

    public var member: NodeID
    public var month: BillingMonth
    /// Whether a statement's month is closed. A provisional statement is not to be paid.
    public var isFinal: Bool
    public var currency: String
    public var lines: [Line]

    public init(member: NodeID, month: BillingMonth, isFinal: Bool, currency: String, lines: [Line])
    {
        (self.member, self.month, self.isFinal) = (member, month, isFinal)
        (self.currency, self.lines) = (currency, lines)
    }

    /// The work that a member's statement pays for, in thousandths of a unit.
    public var milliunits: Int128 { lines.reduce(0) { $0 + Int128($1.milliunits) } }

    /// The exact amount that a member's statement pays.
    public var amount: Money {
        lines.reduce(into: Money()) { $0 += Money(milliunits: $1.milliunits, rate: $1.payout) }
    }

    /// Encodes a member's statement as a file that is signed in its fleet's name.
    public func signed(by signer: any FleetSigner, of fleet: Fleet) -> [UInt8] {
        var writer = ByteWriter(reserving: 128 + lines.count * (Voucher.byteCount + 8))
        writer.write(Self.magic + [Self.version])
        writer.write(fleet.key)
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
        return writer.bytes + signer.signForFleet(writer.bytes).encoded
    }

    /// Reads a member's statement from a file, and throws unless it was signed for this fleet and
    /// its vouchers are valid.
    public init(at path: String, of fleet: Fleet) throws(DataError) {
        let bytes = try FileBytes.read(path, limit: Limits.statementByteCount)
        guard bytes.starts(with: Self.magic) else {
            throw DataError(
                "\(path) is not a statement. Use the .statement file from the fleet's operator.")
        }
        let damaged = DataError("\(path) is damaged or was altered. Ask the operator for it again.")
        var header = ByteReader(bytes.dropFirst(Self.magic.count))
        guard let version = try? header.readUInt8(), let key = try? header.read32(PublicKey.self),
            let signed = Self.signedPart(of: bytes, by: Fleet(key: key))
        else { throw damaged }
        var reader = ByteReader(signed.dropFirst(Self.magic.count + header.index))
        guard key == fleet.key else {
            throw DataError(
                "\(path) is from fleet \(key.short), but this computer is in \(fleet.key.short).")
        }
        guard version == Self.version else {
            throw DataError("\(path) was written by a newer version. Upgrade bored.")
        }
        do { try self.init(from: &reader, in: SwarmKey(name: fleet.swarmName)) } catch {
            throw damaged
        }
    }

    /// The bytes of a statement file before its signature, or nil if that signature is invalid.
    private static func signedPart(of bytes: [UInt8], by fleet: Fleet) -> [UInt8]? {
        [64, 64 + Delegation.byteCount].lazy.compactMap { count in
            var reader = ByteReader(bytes.suffix(count))
            let (body, signature) = (
                Array(bytes.dropLast(count)), try? FleetSignature(from: &reader)
            )
            return signature?.isValid(for: body, in: fleet) == true ? body : nil
        }.first
    }

    private init(from reader: inout ByteReader, in swarm: SwarmKey) throws(WireError) {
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
        try reader.finish()
        guard currency.isPlain else { throw .invalid }
    }
}
