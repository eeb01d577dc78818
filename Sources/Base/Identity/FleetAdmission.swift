public import Primitives

/// A node's admission control in a fleet. It holds the pass that the node presents in each
/// handshake, and verifies the passes of peers.
///
/// Clients generate a new key for each run, so a pass consists of a certificate plus the member's
/// signature over the ID of the node that presents it.
public struct FleetAdmission: Sendable {
    /// The sizes of a pass whose certificate the fleet key signed, and of one from a delegate.
    public static let passByteCounts = [0, Delegation.byteCount].map {
        Certificate.byteCount + $0 + proofByteCount
    }
    private static let proofByteCount = 32 + 8 + 64
    private static let purpose = Array("bored bearer".utf8)

    public let fleet: Fleet
    public private(set) var certificate: Certificate
    /// The part of a pass after the certificate, in which the member names the node that presents
    /// it.
    private let proof: [UInt8]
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
        (member, self.certificate) = (keys, certificate)
        var writer = ByteWriter()
        writer.write(keys.signingKey)
        writer.write(keys.puzzleNonce)
        writer.write(keys.sign(Self.purpose + fleet.key.bytes + bearer.bytes).bytes)
        proof = writer.bytes
    }

    public var pass: [UInt8] { certificate.encoded + proof }

    /// Verifies the pass at the start of a handshake's payload, whichever size it has. Returns its
    /// certificate and the rest of the payload if it admits the peer `bearer`.
    public func admits(payload: [UInt8], of bearer: NodeID) -> (Certificate, rest: [UInt8])? {
        for count in Self.passByteCounts {
            guard let certificate = admits(Array(payload.prefix(count)), of: bearer) else {
                continue
            }
            return (certificate, Array(payload.dropFirst(count)))
        }
        return nil
    }

    /// Verifies the fleet credentials (`pass`) that the peer `bearer` presented in its handshake.
    /// Returns their membership certificate if they admit that peer, and nil otherwise.
    public func admits(_ pass: [UInt8], of bearer: NodeID) -> Certificate? {
        var reader = ByteReader(pass)
        guard Self.passByteCounts.contains(pass.count),
            let certificate = try? Certificate(
                decoding: reader.readBytes(pass.count - Self.proofByteCount)),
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

    /// Whether a fleet membership certificate is unexpired, and neither its member, its issuer
    /// nor the node that presents it (`bearer`) is revoked.
    public func holds(_ certificate: Certificate, for bearer: NodeID) -> Bool {
        calendarSeconds < certificate.until && !revocations.members.contains(certificate.member)
            && !revocations.members.contains(bearer) && trusts(certificate.signature)
    }

    /// Whether a signature in a fleet's name comes from a key that has not been revoked.
    public func trusts(_ signature: FleetSignature) -> Bool {
        signature.delegation.map { !revocations.members.contains($0.id) } ?? true
    }

    /// Whether a certificate that a peer has passed on is genuine and in force.
    public func accepts(_ certificate: Certificate) -> Bool {
        holds(certificate, for: certificate.member) && certificate.isOf(fleet, suite: suite)
    }

    /// Presents a renewed fleet certificate from now on. Returns false, and changes nothing, if it
    /// is not a valid renewal for this member.
    @discardableResult
    public mutating func renew(_ renewed: Certificate) -> Bool {
        guard renewed.renews(certificate), accepts(renewed) else { return false }
        certificate = renewed
        return true
    }

    /// Adopts a list of revoked fleet members if the fleet signed it and it is the newest or
    /// revokes anyone new. Returns whether the list was adopted.
    @discardableResult
    public mutating func take(_ list: Revocations) -> Bool {
        revocations.lacks(list) && trusts(list.signature) && list.isOf(fleet, suite: suite)
            && revocations.add(list)
    }
}
