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

/// A membership certificate signed by a fleet's key. It names the member, its region and an expiry
/// time.
public struct Certificate: Hashable, Sendable {
    public static let regionByteCount = 8
    public static let byteCount = 32 + regionByteCount + 8 + 64
    private static let purpose = Array("bored member".utf8)

    public let member: NodeID
    /// The region that a fleet's certificate assigns to its member, or empty if there is none.
    public let region: String
    /// The expiry time of a fleet membership certificate, in Unix seconds. The certificate is
    /// invalid from this second on.
    public let until: UInt64
    public let encoded: [UInt8]

    public init(member: NodeID, region: String, until: UInt64, fleet keys: NodeKeys) {
        precondition(region.utf8.count <= Self.regionByteCount)
        (self.member, self.region, self.until) = (member, region, until)
        var writer = ByteWriter()
        writer.write(member)
        writer.write(region.utf8)
        writer.write(repeatElement(UInt8(0), count: Self.regionByteCount - region.utf8.count))
        writer.write(until)
        encoded = writer.bytes + keys.sign(Self.purpose + writer.bytes).bytes
    }

    public init(decoding bytes: [UInt8]) throws(WireError) {
        guard bytes.count == Self.byteCount else { throw .invalid }
        var reader = ByteReader(bytes)
        member = try reader.read32(NodeID.self)
        let letters = try reader.readBytes(Self.regionByteCount).prefix { $0 != 0 }
        guard letters.allSatisfy({ (32..<127).contains($0) }) else { throw .invalid }
        region = String(decoding: letters, as: UTF8.self)
        until = try reader.readUInt64()
        encoded = bytes
    }

    public func isOf(_ fleet: Fleet, suite: CryptoSuite) -> Bool {
        suite.verify(
            Signature(encoded.suffix(64)), of: Self.purpose + encoded.dropLast(64), by: fleet.key)
    }
}

/// A fleet's signed list of members that were revoked before their certificates expired. It can
/// name node IDs as well as member IDs.
public struct Revocations: Hashable, Sendable {
    private static let purpose = Array("bored revoked".utf8)

    public let sequence: UInt64
    public let members: [NodeID]
    public let encoded: [UInt8]

    public init(sequence: UInt64, members: [NodeID], fleet keys: NodeKeys) {
        (self.sequence, self.members) = (sequence, members)
        var writer = ByteWriter()
        writer.write(sequence)
        writer.writeVarint(members.count)
        for member in members { writer.write(member) }
        encoded = writer.bytes + keys.sign(Self.purpose + writer.bytes).bytes
    }

    public init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes)
        sequence = try reader.readUInt64()
        var members: [NodeID] = []
        for _ in 0..<(try reader.readCount(limit: Limits.revokedMemberCount)) {
            members.append(try reader.read32(NodeID.self))
        }
        guard reader.remaining == 64 else { throw .invalid }
        (self.members, encoded) = (members, bytes)
    }

    public func isOf(_ fleet: Fleet, suite: CryptoSuite) -> Bool {
        suite.verify(
            Signature(encoded.suffix(64)), of: Self.purpose + encoded.dropLast(64), by: fleet.key)
    }
}

/// A node's admission control in a fleet. It holds the pass that the node presents in each
/// handshake, and verifies the passes of peers.
///
/// Clients generate a new key for each run, so a pass consists of a certificate plus the member's
/// signature over the ID of the node that presents it.
public struct FleetAdmission: Sendable {
    public static let passByteCount = Certificate.byteCount + 32 + 8 + 64
    private static let purpose = Array("bored bearer".utf8)

    public let fleet: Fleet
    public let pass: [UInt8]
    /// The keys of the fleet member as which this node or client has joined.
    public let member: NodeKeys
    public private(set) var revocations = RevocationHistory()
    /// The current time in Unix seconds, against which fleet certificates are checked for expiry.
    public var calendarSeconds: UInt64
    private let suite: CryptoSuite

    public init(
        _ fleet: Fleet, certificate: Certificate, member keys: NodeKeys, bearer: NodeID,
        calendarSeconds: UInt64
    ) {
        (self.fleet, self.calendarSeconds, suite) = (fleet, calendarSeconds, keys.suite)
        member = keys
        var writer = ByteWriter()
        writer.write(certificate.encoded)
        writer.write(keys.signingKey)
        writer.write(keys.puzzleNonce)
        writer.write(keys.sign(Self.purpose + fleet.key.bytes + bearer.bytes).bytes)
        pass = writer.bytes
    }

    /// Verifies the fleet credentials (`pass`) that the peer `bearer` presented in its handshake.
    /// Returns their membership certificate if they admit that peer, and nil otherwise.
    public func admits(_ pass: [UInt8], of bearer: NodeID) -> Certificate? {
        var reader = ByteReader(pass)
        guard pass.count == Self.passByteCount,
            let certificate = try? Certificate(decoding: reader.readBytes(Certificate.byteCount)),
            let key = try? reader.read32(PublicKey.self), let nonce = try? reader.readUInt64(),
            holds(certificate, for: bearer),
            Puzzle.nodeID(of: key, nonce: nonce) == certificate.member,
            certificate.isOf(fleet, suite: suite),
            suite.verify(
                Signature(reader.readRemaining()),
                of: Self.purpose + fleet.key.bytes + bearer.bytes, by: key)
        else { return nil }
        return certificate
    }

    /// Whether a fleet membership certificate is unexpired, and neither its member nor the node
    /// that presents it (`bearer`) is revoked.
    public func holds(_ certificate: Certificate, for bearer: NodeID) -> Bool {
        calendarSeconds < certificate.until && !revocations.members.contains(certificate.member)
            && !revocations.members.contains(bearer)
    }

    /// Adopts a list of revoked fleet members if the fleet signed it and it is the newest or
    /// revokes anyone new. Returns whether the list was adopted.
    @discardableResult
    public mutating func take(_ list: Revocations) -> Bool {
        revocations.lacks(list) && list.isOf(fleet, suite: suite) && revocations.add(list)
    }
}
