public import Primitives

/// A correction of an invoice or a payout, which the next statement shows to both sides.
public struct Adjustment: Hashable, Sendable {
    public enum Party: Hashable, Sendable {
        case customer(CustomerID)
        case member(NodeID)
        /// An owner, who may have no machine left.
        case owner(String)
    }

    public static let reasonByteCountLimit = 1_024

    /// A random number, by which restored books recognize the adjustment.
    public var id: UInt64
    public var party: Party
    /// What is added to the invoice or payout, in millionths of the currency. It can be negative.
    public var micros: Int64
    public var reason: String

    public init(id: UInt64, party: Party, micros: Int64, reason: String) {
        (self.id, self.party, self.micros, self.reason) = (id, party, micros, reason)
    }

    init(from reader: inout ByteReader) throws(WireError) {
        id = try reader.readUInt64()
        switch try reader.readUInt8() {
        case 0: party = .customer(CustomerID(rawValue: try reader.readUInt64()))
        case 2: party = .owner(try reader.readString(limit: reader.remaining))
        default: party = .member(try reader.read32(NodeID.self))
        }
        micros = Int64(bitPattern: try reader.readUInt64())
        reason = try reader.readString(limit: Self.reasonByteCountLimit)
        guard reason.isPlain else { throw .invalid }
    }

    var owner: String? { if case .owner(let name) = party { name } else { nil } }

    var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(id)
        switch party {
        case .customer(let customer):
            writer.write(UInt8(0))
            writer.write(customer.rawValue)
        case .member(let member): writer.write([1] + member.bytes)
        case .owner(let name):
            writer.write(UInt8(2))
            writer.writeString(name)
        }
        writer.write(UInt64(bitPattern: micros))
        writer.writeString(reason)
        return writer.bytes
    }
}
