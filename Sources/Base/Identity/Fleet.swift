public import Primitives

/// A private swarm whose nodes accept only peers certified by the fleet's key. See the section on
/// fleets in Protocol.md.
public struct Fleet: Hashable, Sendable {
    private static let prefix = "fleet:"

    public let key: PublicKey

    public init(key: PublicKey) { self.key = key }

    /// Parses a fleet's swarm name: `fleet:` followed by the fleet's public key in hexadecimal.
    /// Returns nil for any other name.
    public init?(swarm name: String) {
        guard name.hasPrefix(Self.prefix),
            let bytes = Bytes32(hexadecimal: name.dropFirst(Self.prefix.count))
        else { return nil }
        key = PublicKey(bytes)
    }

    public var swarmName: String { Self.prefix + key.description }
}

/// A membership certificate signed in a fleet's name. It names the member, its region and an expiry
/// time.
public struct Certificate: Hashable, Sendable {
    public static let regionByteCount = 8
    /// The size of a certificate that the fleet key signed. A delegate's also has its delegation.
    public static let byteCount = bodyByteCount + 64
    private static let bodyByteCount = 32 + regionByteCount + 8
    private static let purpose = Array("bored member".utf8)

    public let member: NodeID
    /// The region that a fleet's certificate assigns to its member, or empty if there is none.
    public let region: String
    /// The expiry time of a fleet membership certificate, in Unix seconds. The certificate is
    /// invalid from this second on.
    public let until: UInt64
    public let signature: FleetSignature
    public let encoded: [UInt8]

    /// Issues a fleet certificate. A delegate's ends no later than its delegation.
    public init(member: NodeID, region: String, until: UInt64, fleet signer: any FleetSigner) {
        (self.member, self.region) = (member, region)
        self.until = min(until, signer.delegation?.until ?? .max)
        var writer = ByteWriter()
        writer.write(member)
        writer.write(region: region)
        writer.write(self.until)
        signature = signer.signForFleet(Self.purpose + writer.bytes)
        encoded = writer.bytes + signature.encoded
    }

    public init(decoding bytes: [UInt8]) throws(WireError) {
        guard [0, Delegation.byteCount].contains(bytes.count - Self.byteCount) else {
            throw .invalid
        }
        var reader = ByteReader(bytes)
        member = try reader.read32(NodeID.self)
        region = try reader.readRegion()
        until = try reader.readUInt64()
        signature = try FleetSignature(from: &reader)
        encoded = bytes
    }

    /// Whether a machine issued this fleet certificate to itself, with an enrollment token.
    public var isEnrolled: Bool { signature.delegation?.role == .enrollment }

    public func isOf(_ fleet: Fleet, suite: CryptoSuite) -> Bool {
        if let issuer = signature.delegation {
            guard until <= issuer.until, !isEnrolled || region == issuer.region else {
                return false
            }
        }
        return signature.isValid(
            for: Self.purpose + encoded.prefix(Self.bodyByteCount), in: fleet, role: .enrollment,
            suite: suite)
    }

    /// The ID of the enrollment token that has issued the certificate, if one has.
    public var code: NodeID? { isEnrolled ? signature.delegation?.id : nil }

    /// Whether an enrollment token has signed the certificate, whoever made that token.
    func isSignedByCode(suite: CryptoSuite) -> Bool {
        isEnrolled
            && signature.isByDelegate(
                for: Self.purpose + encoded.prefix(Self.bodyByteCount), suite: suite)
    }

    /// Whether this fleet certificate should replace another of the same member: it lasts longer,
    /// or the other came from an enrollment token. A token renews nothing.
    public func renews(_ other: Certificate) -> Bool {
        member == other.member && !isEnrolled && (until > other.until || other.isEnrolled)
    }
}

/// A fleet's signed list of members that were revoked before their certificates expired. It can
/// name node IDs and delegates as well as member IDs.
public struct Revocations: Hashable, Sendable {
    private static let purpose = Array("bored revoked".utf8)

    public let sequence: UInt64
    public let members: [NodeID]
    public let signature: FleetSignature
    public let encoded: [UInt8]

    public init(sequence: UInt64, members: [NodeID], fleet signer: any FleetSigner) {
        (self.sequence, self.members) = (sequence, members)
        var writer = ByteWriter()
        writer.write(sequence)
        writer.writeVarint(members.count)
        for member in members { writer.write(member) }
        signature = signer.signForFleet(Self.purpose + writer.bytes)
        encoded = writer.bytes + signature.encoded
    }

    public init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes)
        sequence = try reader.readUInt64()
        var members: [NodeID] = []
        for _ in 0..<(try reader.readCount(limit: Limits.revokedMemberCount)) {
            members.append(try reader.read32(NodeID.self))
        }
        signature = try FleetSignature(from: &reader)
        (self.members, encoded) = (members, bytes)
    }

    public func isOf(_ fleet: Fleet, suite: CryptoSuite) -> Bool {
        // The limit on a delegate's sequence leaves the fleet key higher ones to use.
        sequence <= signature.delegation?.until ?? .max
            && signature.isValid(
                for: Self.purpose + encoded.dropLast(signature.encoded.count), in: fleet,
                suite: suite)
    }
}

extension ByteWriter {
    /// Writes the region of a fleet certificate, padded with zeros. Traps if it is too long.
    mutating func write(region: String) {
        precondition(region.utf8.count <= Certificate.regionByteCount)
        write(region.utf8)
        write(repeatElement(UInt8(0), count: Certificate.regionByteCount - region.utf8.count))
    }
}

extension ByteReader {
    mutating func readRegion() throws(WireError) -> String {
        let letters = try readBytes(Certificate.regionByteCount).prefix { $0 != 0 }
        guard letters.allSatisfy({ (32..<127).contains($0) }) else { throw .invalid }
        return String(decoding: letters, as: UTF8.self)
    }
}
