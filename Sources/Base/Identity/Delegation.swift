public import Primitives

/// A fleet key's signed permission for another key to act for it, so that the fleet key can stay
/// offline. Revoking the delegate's ID withdraws the permission.
public struct Delegation: Hashable, Sendable {
    /// What a key may sign for a fleet. No delegate can delegate further.
    public enum Role: UInt8, Sendable {
        /// A delegate may sign certificates, revocations, policies and statements.
        case administrator = 1
        /// A delegate may sign only certificates, with which machines enroll themselves.
        case enrollment = 2
    }

    public static let byteCount = 32 + 1 + Certificate.regionByteCount + 8 + 64
    private static let purpose = Array("bored delegate".utf8)

    public let key: PublicKey
    public let role: Role
    /// The region of all certificates that an enrollment token issues. Empty for an administrator.
    public let region: String
    /// The Unix time by which all certificates that a delegate issues expire.
    public let until: UInt64
    /// The ID under which a fleet's delegate is listed and revoked.
    public let id: NodeID
    public let encoded: [UInt8]

    public init(to key: PublicKey, role: Role, region: String = "", until: UInt64, fleet: NodeKeys)
    {
        (self.key, self.role, self.region, self.until) = (key, role, region, until)
        id = Puzzle.nodeID(of: key, nonce: 0)
        var writer = ByteWriter()
        writer.write(key)
        writer.write(role.rawValue)
        writer.write(region: region)
        writer.write(until)
        encoded = writer.bytes + fleet.sign(Self.purpose + writer.bytes).bytes
    }

    /// Decodes a fleet's delegation without verifying its signature.
    public init(decoding bytes: [UInt8]) throws(WireError) {
        guard bytes.count == Self.byteCount else { throw .invalid }
        var reader = ByteReader(bytes)
        key = try reader.read32(PublicKey.self)
        guard let role = Role(rawValue: try reader.readUInt8()) else { throw .invalid }
        (self.role, region, until) = (role, try reader.readRegion(), try reader.readUInt64())
        (id, encoded) = (Puzzle.nodeID(of: key, nonce: 0), bytes)
    }

    public func isOf(_ fleet: Fleet, suite: CryptoSuite = .sodium) -> Bool {
        suite.verify(
            Signature(encoded.suffix(64)), of: Self.purpose + encoded.dropLast(64), by: fleet.key)
    }
}

/// A signature in a fleet's name, which ends a signed structure: either the fleet key's own, or a
/// delegation followed by the delegate's.
public struct FleetSignature: Hashable, Sendable {
    /// The permission of the key that made a fleet's signature, or nil for the fleet key itself.
    public let delegation: Delegation?
    fileprivate let signature: Signature

    fileprivate init(_ signature: Signature, under delegation: Delegation?) {
        (self.signature, self.delegation) = (signature, delegation)
    }

    /// Reads a fleet's signature from all remaining bytes, without verifying it.
    public init(from reader: inout ByteReader) throws(WireError) {
        delegation =
            reader.remaining == 64
            ? nil : try Delegation(decoding: try reader.readBytes(Delegation.byteCount))
        signature = Signature(try reader.readBytes(64))
        try reader.finish()
    }

    public var encoded: [UInt8] { (delegation?.encoded ?? []) + signature.bytes }

    /// Whether a message was signed by a fleet's key or by one of its delegates, whether or not
    /// that delegate has since been revoked.
    ///
    /// - Parameter role: The role that suffices besides that of an administrator.
    public func isValid(
        for message: [UInt8], in fleet: Fleet, role: Delegation.Role = .administrator,
        suite: CryptoSuite = .sodium
    ) -> Bool {
        guard let delegation else { return suite.verify(signature, of: message, by: fleet.key) }
        return (delegation.role == .administrator || delegation.role == role)
            && delegation.isOf(fleet, suite: suite)
            && isByDelegate(for: message, suite: suite)
    }

    func isByDelegate(for message: [UInt8], suite: CryptoSuite) -> Bool {
        delegation.map { suite.verify(signature, of: message + $0.encoded, by: $0.key) } ?? false
    }
}

/// The secret key of a fleet or of one of its delegates.
public protocol FleetSigner: Sendable {
    /// The permission of a key that signs for a fleet, or nil for the fleet key itself.
    var delegation: Delegation? { get }
    func signForFleet(_ message: [UInt8]) -> FleetSignature
}

extension NodeKeys: FleetSigner {
    public var delegation: Delegation? { nil }

    public func signForFleet(_ message: [UInt8]) -> FleetSignature {
        FleetSignature(sign(message), under: nil)
    }
}

/// The secret key of a fleet's administrator or enrollment token, with its permission.
public struct Delegate: FleetSigner {
    public let keys: NodeKeys
    private let permission: Delegation

    public init(_ keys: NodeKeys, _ delegation: Delegation) {
        (self.keys, permission) = (keys, delegation)
    }

    public var delegation: Delegation? { permission }

    public func signForFleet(_ message: [UInt8]) -> FleetSignature {
        FleetSignature(keys.sign(message + permission.encoded), under: permission)
    }
}
