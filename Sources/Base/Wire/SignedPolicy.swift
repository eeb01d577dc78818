public import Identity
public import Primitives

/// A fleet's policy as its key signed it: the terms of payment, and the rules for its nodes.
public struct SignedPolicy: Hashable, Sendable {
    public static let byteCountLimit = 64 << 10
    private static let purpose = Array("bored policy".utf8)

    /// The version number of a fleet's policy. A higher one replaces a lower one.
    public let sequence: UInt64
    /// What a fleet pays for work, or nil if it pays nothing.
    public let payment: PaymentTerms?
    /// The encoded settings that a fleet's policy gives its nodes, such as models and hours.
    public let rules: [UInt8]
    public let encoded: [UInt8]

    public init(sequence: UInt64, payment: PaymentTerms?, rules: [UInt8], fleet keys: NodeKeys) {
        (self.sequence, self.payment, self.rules) = (sequence, payment, rules)
        var writer = ByteWriter()
        writer.write(sequence)
        writer.write(UInt8(payment == nil ? 0 : 1))
        payment?.write(to: &writer)
        writer.writeBlob(rules)
        encoded = writer.bytes + keys.sign(Self.purpose + writer.bytes).bytes
    }

    /// Decodes a fleet's policy without verifying its signature. Bytes after the known fields are
    /// signed but ignored, so that later versions can add fields.
    public init(decoding bytes: [UInt8]) throws(WireError) {
        guard bytes.count <= Self.byteCountLimit else { throw .overLimit }
        var reader = ByteReader(bytes.dropLast(64))
        sequence = try reader.readUInt64()
        payment = try reader.readUInt8() == 0 ? nil : try PaymentTerms(from: &reader)
        rules = try reader.readBlob(limit: Self.byteCountLimit)
        encoded = bytes
    }

    public func isOf(_ fleet: Fleet, suite: CryptoSuite = .sodium) -> Bool {
        suite.verify(
            Signature(encoded.suffix(64)), of: Self.purpose + encoded.dropLast(64), by: fleet.key)
    }
}
