public import Identity
public import Primitives

/// The reason why a text is not a valid invite code.
public enum InvitationError: Error, Hashable, Sendable {
    /// The text contains nothing that looks like an invite code.
    case absent
    /// The invite code is truncated.
    case short
    /// The invite code has a wrong or missing character.
    case damaged
    /// The invite code uses an unsupported format version.
    case unknownVersion
}

/// An invite code: everything needed to join a swarm, as one word that survives shells, chat apps
/// and paper. It is `bored` followed by unpadded Base32 (RFC 4648), and is case-insensitive.
///
///     1   version (1)
///     1…  length of the fields, as a varint
///     fields, each a kind byte, a varint length and the value:
///         1  the swarm's name in UTF-8; omitted for the public swarm
///         2  a node's address: 4 or 16 bytes, then the port, both in network byte order
///         3  a fleet's key, instead of a name
///         4  a certificate issued by that fleet
///         5  the seed of the member's signing key, if the member is not a node yet
///         6  the 16-byte secret of the inviting node's circle, outside a fleet
///         7  the fleet member's name in UTF-8
///         8  a fleet's delegation to the key in field 5, instead of a certificate
///         9  nothing; the fleet is one household's
///        10  the fleet's rendezvous secret
///        11  nothing; the key in field 3 is a curator's, and anyone may join
///        12  a curated swarm's node as `host:port`, in ASCII
///        13  hints about the members of a household's fleet
///         unknown kinds are skipped
///     4   the first bytes of the BLAKE2b-256 hash of everything before
public struct Invitation: Hashable, Sendable {
    /// What a code grants, which its fields determine.
    public enum Kind: Hashable, Sendable {
        /// It names a swarm, and grants nothing.
        case guest
        case circle
        case curated(CuratedSwarm)
        /// It has one member's certificate.
        case member(Fleet)
        /// Any number of computers can issue themselves a certificate with it.
        case enrollment(Fleet)
        case administrator(Fleet)
    }

    /// The most host names in a code. Two of any length fit beside 16 addresses.
    public static let hostLimit = 2

    public var swarm: Swarm
    /// The addresses in an invite code at which to dial the inviting node, the most likely to work
    /// first.
    public var addresses: [PeerAddress]
    /// A curated swarm's nodes that have a DNS name, as `host:port`.
    public var hosts: [String] = []
    /// The membership certificate that an invite code gives its recipient, if the swarm is a
    /// private fleet.
    public var certificate: Certificate?
    /// The seed of the new fleet member's signing key, if the invite code carries one. Anyone who
    /// has it can act as that member.
    public var secret: Bytes32?
    /// The secret that makes the recipient part of the inviter's circle, whose members share names
    /// and models. A fleet needs none.
    public var circleSecret: [UInt8]?
    /// The name under which the recipient was admitted to a fleet, if it has one.
    public var memberName: String?
    /// A fleet's permission for the key in `secret`, if the code is an enrollment token or appoints
    /// an administrator.
    public var delegation: Delegation?
    /// Whether the fleet is one household's. Its nodes serve each other at any time by default.
    public var isHome = false
    public var rendezvousSecret: RendezvousSecret?
    public var hints: MemberHints?

    public var kind: Kind {
        switch (swarm, delegation?.role) {
        case (.open, _): circleSecret == nil ? .guest : .circle
        case (.curated(let swarm), _): .curated(swarm)
        case (.fleet(let fleet), .enrollment): .enrollment(fleet)
        case (.fleet(let fleet), .administrator): .administrator(fleet)
        case (.fleet(let fleet), nil): certificate == nil ? .guest : .member(fleet)
        }
    }

    /// Whether an invite code lets its recipient join a fleet, with a certificate or by enrolling.
    public var admitsToFleet: Bool {
        switch kind {
        case .member, .enrollment: true
        case .guest, .circle, .curated, .administrator: false
        }
    }

    public var curatedSwarm: CuratedSwarm? { swarm.curated }

    /// The key and permission in an enrollment token or an administrator's code.
    public var delegate: Delegate? {
        guard let secret, let delegation else { return nil }
        return Delegate(NodeKeys(onlySigningWith: secret), delegation)
    }

    public init(swarm: Swarm, addresses: [PeerAddress]) {
        self.swarm = swarm
        self.addresses = addresses
    }

    /// The code's host names and addresses, as `--peer` takes them.
    public var peers: [String] { hosts + addresses.map(\.description) }

    /// Whether a text is a fully qualified DNS name in lowercase, followed by a port.
    public static func isHost(_ text: String) -> Bool {
        let parts = text.split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count == 2, parts[0].utf8.count <= 253, let port = UInt16(parts[1]), port > 0,
            parts[1] == String(port)
        else { return false }
        let labels = parts[0].split(separator: ".", omittingEmptySubsequences: false)
        return labels.count > 1 && labels.last?.first?.isLetter == true
            && labels.allSatisfy { label in
                (1...63).contains(label.count)
                    && label.allSatisfy {
                        $0.isASCII && ($0.isLowercase || $0.isNumber || $0 == "-")
                    }
            }
    }

    private static let prefix = Array("bored".utf8)
    private static let version: UInt8 = 1
    private static let checksumByteCount = 4

    /// The type tag of a field in an invite code's binary encoding.
    private enum Field: UInt8 {
        case swarm = 1
        case address = 2
        case fleet = 3
        case certificate = 4
        case secret = 5
        case circleSecret = 6
        case memberName = 7
        case delegation = 8
        case home = 9
        case rendezvous = 10
        case curated = 11
        case host = 12
        case hints = 13
    }

    // MARK: writing

    public var text: String { String(decoding: Self.prefix, as: UTF8.self) + Base32.text(encoded) }

    /// The bytes that the text spells out.
    public var encoded: [UInt8] {
        var fields = ByteWriter()
        let fleet = swarm.fleet ?? curatedSwarm?.signer
        let credentials = [
            (Field.fleet, fleet?.key.bytes), (.certificate, certificate?.encoded),
            (.secret, secret?.bytes), (.circleSecret, circleSecret),
            (.memberName, memberName.map { Array($0.utf8) }), (.delegation, delegation?.encoded),
            (.home, isHome ? [] : nil), (.rendezvous, rendezvousSecret?.encoded),
            (.curated, curatedSwarm == nil ? nil : []), (.hints, hints?.encoded),
        ]
        for case (let field, let bytes?) in credentials {
            fields.write(field.rawValue)
            fields.writeBlob(bytes)
        }
        for host in hosts {
            fields.write(Field.host.rawValue)
            fields.writeString(host)
        }
        if swarm != .public, fleet == nil {
            fields.write(Field.swarm.rawValue)
            fields.writeString(swarm.name)
        }
        for address in addresses {
            fields.write(Field.address.rawValue)
            var bytes: [UInt8] = []
            let words = address.isIPv4 ? [address.low << 32] : [address.high, address.low]
            for word in words {
                let count = address.isIPv4 ? 4 : 8
                bytes += (0..<count).map { UInt8(truncatingIfNeeded: word >> UInt64(56 - 8 * $0)) }
            }
            bytes += [UInt8(address.port >> 8), UInt8(truncatingIfNeeded: address.port)]
            fields.writeBlob(bytes)
        }
        var writer = ByteWriter()
        writer.write(Self.version)
        writer.writeBlob(fields.bytes)
        writer.write(Self.checksum(writer.bytes))
        return writer.bytes
    }

    private static func checksum(_ bytes: [UInt8]) -> ArraySlice<UInt8> {
        Digest.of(bytes, for: .token).bytes.prefix(checksumByteCount)
    }

    // MARK: reading

    /// Extracts the invite code from a text. The code may contain spaces, quotes, line breaks and
    /// email quote markers, and may be surrounded by other words.
    public init(in text: String) throws(InvitationError) {
        let letters = text.utf8.prefix(Limits.invitationCharacterCount).compactMap { byte in
            switch byte {
            // People who copy a code by hand mistake these letters for digits.
            case UInt8(ascii: "0"): UInt8(ascii: "o")
            case UInt8(ascii: "1"): UInt8(ascii: "l")
            case UInt8(ascii: "8"): UInt8(ascii: "b")
            case UInt8(ascii: "A")...UInt8(ascii: "Z"): byte | 0x20
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "0")...UInt8(ascii: "9"): byte
            default: nil
            }
        }
        // The word "bored" may also appear before the code, as in a full command line.
        var failure = InvitationError.absent
        for start in letters.indices where letters[start...].starts(with: Self.prefix) {
            do throws(InvitationError) {
                try self.init(decoding: Base32.bytes(letters[(start + Self.prefix.count)...]))
                return
            } catch {
                // Keep the last error, since the code itself comes last.
                if error != .absent { failure = error }
            }
        }
        throw failure
    }

    public init(decoding bytes: [UInt8]) throws(InvitationError) {
        guard let version = bytes.first else { throw .absent }
        guard version == Self.version else { throw .unknownVersion }
        var reader = ByteReader(bytes)
        guard (try? reader.readUInt8()) != nil,
            let count = try? reader.readCount(limit: Limits.invitationByteCount)
        else { throw bytes.count < 3 ? .short : .damaged }
        guard reader.remaining >= count + Self.checksumByteCount else { throw .short }
        let end = reader.index + count
        guard bytes[end...].starts(with: Self.checksum(Array(bytes[..<end]))) else {
            throw .damaged
        }
        do { try self.init(fields: ByteReader(bytes[reader.index..<end])) } catch {
            throw .damaged
        }
    }

    private init(fields: ByteReader) throws(WireError) {
        var reader = fields
        self.init(swarm: .public, addresses: [])
        var (isCurated, names) = (false, [String]())
        while !reader.isAtEnd {
            let kind = try reader.readUInt8()
            let bytes = try reader.readBlob(limit: Limits.invitationByteCount)
            switch Field(rawValue: kind) {
            case .swarm:
                guard let name = String(validating: bytes, as: UTF8.self), !name.isEmpty else {
                    throw .invalid
                }
                swarm = Swarm(name: name)
            case .address:
                guard bytes.count == 6 || bytes.count == 18 else { throw .invalid }
                let word = { (part: ArraySlice<UInt8>) in
                    part.reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
                }
                let isIPv4 = bytes.count == 6
                let port = UInt16(word(bytes.suffix(2)))
                addresses.append(
                    isIPv4
                        ? PeerAddress(bytes[0], bytes[1], bytes[2], bytes[3], port: port)
                        : PeerAddress(high: word(bytes[..<8]), low: word(bytes[8..<16]), port: port)
                )
            case .fleet where bytes.count == 32:
                swarm = .fleet(Fleet(key: PublicKey(Bytes32(bytes))))
            case .secret where bytes.count == 32: secret = Bytes32(bytes)
            case .circleSecret where bytes.count == 16: circleSecret = bytes
            case .fleet, .secret, .circleSecret: throw .invalid
            case .memberName:
                memberName = String(validating: bytes, as: UTF8.self).flatMap {
                    $0.isPlain ? $0 : nil
                }
            case .certificate: certificate = try Certificate(decoding: bytes)
            case .delegation: delegation = try Delegation(decoding: bytes)
            case .home: isHome = true
            case .rendezvous: rendezvousSecret = try RendezvousSecret(decoding: bytes)
            case .curated: isCurated = true
            case .hints: hints = try MemberHints(decoding: bytes)
            case .host: names.append(String(decoding: bytes, as: UTF8.self))
            case nil: continue
            }
        }
        if isCurated {
            guard let key = swarm.fleet?.key else { throw .invalid }
            swarm = .curated(CuratedSwarm(curator: key))
        }
        guard curatedSwarm != nil else { return }
        // A stranger's code must not make anyone a member of a circle.
        self = Invitation(swarm: swarm, addresses: addresses)
        hosts = Array(names.filter(Self.isHost).prefix(Self.hostLimit))
    }
}

/// Base32 (RFC 4648 section 6), in lowercase and without padding.
private enum Base32 {
    private static let letters = Array("abcdefghijklmnopqrstuvwxyz234567".utf8)

    static func text(_ bytes: [UInt8]) -> String {
        var (result, buffer, bitCount): ([UInt8], UInt64, Int) = ([], 0, 0)
        for byte in bytes {
            buffer = (buffer << 8 | UInt64(byte)) & 0xFFFF
            bitCount += 8
            while bitCount >= 5 {
                bitCount -= 5
                result.append(letters[Int(buffer >> UInt64(bitCount)) & 31])
            }
        }
        if bitCount > 0 { result.append(letters[Int(buffer << UInt64(5 - bitCount)) & 31]) }
        return String(decoding: result, as: UTF8.self)
    }

    /// Decodes Base32 text up to the first character that is not in the alphabet.
    static func bytes(_ text: ArraySlice<UInt8>) -> [UInt8] {
        var (result, buffer, bitCount): ([UInt8], UInt64, Int) = ([], 0, 0)
        for letter in text {
            let value: UInt8
            switch letter {
            case UInt8(ascii: "a")...UInt8(ascii: "z"): value = letter - UInt8(ascii: "a")
            case UInt8(ascii: "2")...UInt8(ascii: "7"): value = letter - UInt8(ascii: "2") + 26
            default: return result
            }
            buffer = (buffer << 5 | UInt64(value)) & 0xFFFF
            bitCount += 5
            if bitCount >= 8 {
                bitCount -= 8
                result.append(UInt8(truncatingIfNeeded: buffer >> UInt64(bitCount)))
            }
        }
        return result
    }
}
