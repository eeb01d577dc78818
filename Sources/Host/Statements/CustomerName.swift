import Database
public import Identity
public import Primitives

/// The name of an API server's customer, signed by that server's fleet member so that only
/// gateways decide what the invoices say.
public struct CustomerName: Hashable, Sendable {
    private static let purpose = Array("bored customer".utf8)

    public let customer: CustomerID
    public let name: String
    /// When a customer's name was signed, in Unix seconds. The newest name is used.
    public let seconds: UInt64
    /// The fleet member that signed a customer's name.
    public let gateway: NodeID
    public let encoded: [UInt8]
    private let gatewayKey: PublicKey

    public init(
        _ name: String, of customer: CustomerID, seconds: UInt64, fleet: Fleet,
        gateway keys: NodeKeys
    ) {
        (self.name, self.customer, self.seconds) = (name, customer, seconds)
        (gateway, gatewayKey) = (keys.id, keys.signingKey)
        var writer = ByteWriter()
        writer.write(keys.signingKey)
        writer.write(keys.puzzleNonce)
        writer.write(seconds)
        writer.write(customer.rawValue)
        writer.writeString(name)
        encoded = writer.bytes + keys.sign(Self.purpose + fleet.key.bytes + writer.bytes).bytes
    }

    /// Decodes a customer's signed name without verifying the signature.
    init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes)
        gatewayKey = try reader.read32(PublicKey.self)
        gateway = Puzzle.nodeID(of: gatewayKey, nonce: try reader.readUInt64())
        seconds = try reader.readUInt64()
        customer = CustomerID(rawValue: try reader.readUInt64())
        name = try reader.readString(limit: Limits.exportedNameByteCount)
        guard reader.remaining == 64 else { throw .invalid }
        encoded = bytes
    }

    func isSigned(in fleet: Fleet) -> Bool {
        CryptoSuite.sodium.verify(
            Signature(encoded.suffix(64)),
            of: Self.purpose + fleet.key.bytes + encoded.dropLast(64), by: gatewayKey)
    }
}

extension CustomerID {
    /// Reads a customer ID from an SQL integer with the same bit pattern.
    init(column: SQLValue) { self.init(rawValue: UInt64(bitPattern: column.integer)) }

    /// A customer ID as an SQL integer with the same bit pattern.
    var column: SQLValue { .integer(Int64(bitPattern: rawValue)) }
}
