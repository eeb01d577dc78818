public import Primitives

/// The secret with which a fleet's nodes find each other on the mainline DHT, as an invite code
/// passes it on.
public struct RendezvousSecret: Hashable, Sendable {
    public var value: Bytes32
    /// The sequence number of a policy that has the secret. That policy and later ones overrule it.
    public var policySequence: UInt64

    public init(_ value: Bytes32, policySequence: UInt64) {
        (self.value, self.policySequence) = (value, policySequence)
    }

    public init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes)
        self.init(Bytes32(try reader.readBytes(32)), policySequence: try reader.readUInt64())
        try reader.finish()
    }

    public var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(value.bytes)
        writer.write(policySequence)
        return writer.bytes
    }
}
