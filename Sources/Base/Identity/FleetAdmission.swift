public import Primitives

/// A node's admission control in a fleet. It holds the pass that the node presents in each
/// handshake, and verifies the passes of peers.
///
/// Clients generate a new key for each run, so a pass consists of a certificate plus the member's
/// signature over the ID of the node that presents it.
public struct FleetAdmission: Sendable {
    /// A peer's pass whose signatures have been verified. Whether it admits the peer can change.
    public struct Pass: Hashable, Sendable {
        public var certificate: Certificate
        /// False if the certificate comes from a code that a household's member has signed.
        let isOfFleet: Bool
        let sponsorships: [Sponsorship]
    }

    /// The sizes of a pass whose certificate the fleet key signed, and of one from a delegate.
    private static let plainByteCounts = [0, Delegation.byteCount].map {
        Certificate.byteCount + $0 + proofByteCount
    }
    private static let sponsoredByteCounts = (0...Limits.sponsorshipCount).flatMap { count in
        plainByteCounts.map { $0 + count * Sponsorship.byteCount }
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
    /// Nil unless the fleet is one household's.
    public var members: MemberList?
    /// From the code with which this computer has joined.
    public var hints: MemberHints?
    /// Nil unless this computer has lost its member list. Then these are the nodes that it last
    /// knew as members, and the only ones from which it takes the list again.
    public var witnesses: [NodeID]?
    let isCertifiedByKey: Bool
    private let suite: CryptoSuite

    public init(
        _ fleet: Fleet, certificate: Certificate, member keys: NodeKeys, bearer: NodeID,
        calendarSeconds: UInt64
    ) {
        (self.fleet, self.calendarSeconds, suite) = (fleet, calendarSeconds, keys.suite)
        (member, self.certificate) = (keys, certificate)
        isCertifiedByKey = certificate.isOf(fleet, suite: suite)
        var writer = ByteWriter()
        writer.write(keys.signingKey)
        writer.write(keys.puzzleNonce)
        writer.write(keys.sign(Self.purpose + fleet.key.bytes + bearer.bytes).bytes)
        proof = writer.bytes
    }

    public var pass: [UInt8] { certificate.encoded + proof }

    /// The pass for a peer that keeps member lists.
    public var sponsoredPass: [UInt8] { pass + sponsorships.flatMap(\.encoded) }

    /// The sizes that a peer's pass may have.
    public var passByteCounts: [Int] {
        members == nil ? Self.plainByteCounts : Self.sponsoredByteCounts
    }

    /// Verifies the pass at the start of a handshake's payload, whichever size it has. Returns it
    /// and the rest of the payload if it admits the peer `bearer`.
    public func admits(payload: [UInt8], of bearer: NodeID) -> (Pass, rest: [UInt8])? {
        for count in Self.plainByteCounts {
            var reader = ByteReader(payload)
            guard let pass = readPass(&reader, plainByteCount: count, of: bearer) else { continue }
            // A computer that is out of a household lets nobody in.
            let isOut = members != nil && !isMember(member.id)
            guard holds(pass, for: bearer), !isOut || pass.certificate.member == member.id else {
                return nil
            }
            return (pass, reader.readRemaining())
        }
        return nil
    }

    /// Verifies the pass that the peer `bearer` presented, and returns it if it admits that peer.
    public func admits(_ pass: [UInt8], of bearer: NodeID) -> Pass? {
        admits(payload: pass, of: bearer).flatMap { $1.isEmpty ? $0 : nil }
    }

    /// Whether a pass is genuine, and of a computer that this member's household has revoked.
    public func isOfRevokedMember(_ pass: [UInt8], of bearer: NodeID) -> Bool {
        guard let members, isMember(member.id), !isNewcomer else { return false }
        return Self.plainByteCounts.contains { count in
            var reader = ByteReader(pass)
            let id = readPass(&reader, plainByteCount: count, of: bearer)?.certificate.member
            return id.flatMap(members.member)?.isRevoked == true
        }
    }

    private func readPass(_ reader: inout ByteReader, plainByteCount: Int, of bearer: NodeID)
        -> Pass?
    {
        guard
            let certificate = try? Certificate(
                decoding: reader.readBytes(plainByteCount - Self.proofByteCount)),
            let key = try? reader.read32(PublicKey.self), let nonce = try? reader.readUInt64(),
            let signature = try? Signature(reader.readBytes(64)),
            Puzzle.nodeID(of: key, nonce: nonce) == certificate.member,
            case let isOfFleet = certificate.isOf(fleet, suite: suite),
            isOfFleet || members != nil && certificate.isSignedByCode(suite: suite),
            suite.verify(signature, of: Self.purpose + fleet.key.bytes + bearer.bytes, by: key)
        else { return nil }
        var (sponsorships, rest) = ([Sponsorship](), reader)
        while members != nil, sponsorships.count < Limits.sponsorshipCount,
            let next = try? Sponsorship(from: &rest),
            next.isOf(sponsorships.last?.sponsor ?? certificate.member, in: fleet, suite: suite)
        {
            sponsorships.append(next)
            reader = rest
        }
        return Pass(certificate: certificate, isOfFleet: isOfFleet, sponsorships: sponsorships)
    }

    /// Whether a pass admits the peer `bearer` now.
    public func holds(_ pass: Pass, for bearer: NodeID) -> Bool {
        members.map { holds(pass, for: bearer, by: $0) } ?? holds(pass.certificate, for: bearer)
    }

    /// Whether this computer's own membership holds, as far as it knows.
    public func isMember(_ bearer: NodeID) -> Bool {
        calendarSeconds < certificate.until && !isRevoked(as: bearer)
    }

    /// Whether this computer is shut out, or has left its household.
    public func isRevoked(as bearer: NodeID) -> Bool {
        let isNamed = !revocations.members.isDisjoint(with: [member.id, bearer])
        return isNamed
            || members?.standing(of: member.id).map { $0 != .member }
                ?? !trusts(certificate.signature)
    }

    /// Whether a fleet membership certificate is unexpired, and neither its member, its issuer
    /// nor the node that presents it (`bearer`) is revoked.
    private func holds(_ certificate: Certificate, for bearer: NodeID) -> Bool {
        calendarSeconds < certificate.until && !revocations.members.contains(certificate.member)
            && !revocations.members.contains(bearer) && trusts(certificate.signature)
    }

    /// Whether a signature in a fleet's name comes from a key that has not been revoked.
    public func trusts(_ signature: FleetSignature) -> Bool {
        signature.delegation.map { !revocations.members.contains($0.id) } ?? true
    }

    /// Whether a certificate that a peer has passed on is genuine and in force.
    public func accepts(_ certificate: Certificate) -> Bool {
        holds(certificate, for: certificate.member) && trustsKey
            && certificate.isOf(fleet, suite: suite)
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
        revocations.lacks(list) && trustsKey && trusts(list.signature)
            && list.isOf(fleet, suite: suite)
            && revocations.add(list)
    }
}
