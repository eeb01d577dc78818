public import Identity
public import Primitives

/// A policy that was signed in a fleet's name: the terms of payment, and the rules for its nodes.
public struct SignedPolicy: Hashable, Sendable {
    public static let byteCountLimit = 64 << 10
    private static let purpose = Array("bored policy".utf8)

    /// The version number of a fleet's policy. A higher one replaces a lower one.
    public let sequence: UInt64
    /// What a fleet pays for work, or nil if it pays nothing.
    public let payment: PaymentTerms?
    /// The encoded settings that a fleet's policy gives its nodes, such as models and hours.
    public let rules: [UInt8]
    public let signature: FleetSignature
    public let encoded: [UInt8]

    public init(
        sequence: UInt64, payment: PaymentTerms?, rules: [UInt8], fleet signer: any FleetSigner
    ) {
        (self.sequence, self.payment, self.rules) = (sequence, payment, rules)
        var writer = ByteWriter()
        writer.write(sequence)
        writer.write(UInt8(payment == nil ? 0 : 1))
        payment?.write(to: &writer)
        writer.writeBlob(rules)
        signature = signer.signForFleet(Self.purpose + writer.bytes)
        encoded = writer.bytes + signature.encoded
    }

    /// Decodes a fleet's policy without verifying its signature.
    public init(decoding bytes: [UInt8]) throws(WireError) {
        guard bytes.count <= Self.byteCountLimit else { throw .overLimit }
        var reader = ByteReader(bytes)
        sequence = try reader.readUInt64()
        payment = try reader.readUInt8() == 0 ? nil : try PaymentTerms(from: &reader)
        rules = try reader.readBlob(limit: Self.byteCountLimit)
        signature = try FleetSignature(from: &reader)
        encoded = bytes
    }

    public func isOf(_ fleet: Fleet, suite: CryptoSuite = .sodium) -> Bool {
        // The limit on a delegate's sequence leaves the fleet key higher ones to use.
        sequence <= signature.delegation?.until ?? .max
            && signature.isValid(
                for: Self.purpose + encoded.dropLast(signature.encoded.count), in: fleet,
                suite: suite)
    }
}
