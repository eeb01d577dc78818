public import Primitives

/// Why an inviter hands nothing over.
public enum PairingRefusal: UInt8, Hashable, Sendable {
    /// The guess was wrong, and the offer is still open.
    case wrong = 1
    /// Too many wrong guesses have ended the offer.
    case locked = 2
    case used = 3
    case withdrawn = 4
}

/// A datagram of pairing (Protocol.md, "Pairing"). Nonces and cookies have 16 bytes.
public enum PairingPacket: Hashable, Sendable {
    case request(nonce: [UInt8], selector: UInt16)
    case offer(nonce: [UInt8], Offer)
    case proof(nonce: [UInt8], selector: UInt16, cookie: [UInt8], share: Bytes32, tag: Bytes32)
    case grant(cookie: [UInt8], sealed: [UInt8])
    /// `echo` is the nonce of a request, or the cookie of a proof.
    case refusal(echo: [UInt8], offerID: UInt64, PairingRefusal)

    /// The inviter's half of the key exchange.
    public struct Offer: Hashable, Sendable {
        /// Tells one computer with two addresses from two computers.
        public var id: UInt64
        /// The first 4 bytes of the swarm digest, which mDNS announces too.
        public var swarm: [UInt8]
        public var cookie: [UInt8]
        public var share: Bytes32
    }

    /// The kinds follow those of the sessions' packets, with which they share a port.
    private enum Kind: UInt8 {
        case request = 8
        case offer, proof, grant, refusal

        var header: [UInt8] { [rawValue, 1, 0, 0] }
    }

    static let nonceByteCount = 16
    static let swarmByteCount = 4
    /// Makes a request as long as an offer, so that a forged source address gains nothing.
    private static let padding = [UInt8](repeating: 0, count: 58)

    /// Whether a datagram belongs to pairing, and not to a session.
    public static func isKind(of bytes: Span<UInt8>) -> Bool {
        !bytes.isEmpty && (Kind.request.rawValue...Kind.refusal.rawValue).contains(bytes[0])
    }

    /// Nil if the datagram is malformed.
    public init?(decoding bytes: [UInt8]) {
        guard bytes.count <= Limits.datagramByteCount, let kind = bytes.first.flatMap(Kind.init),
            bytes.starts(with: kind.header)
        else { return nil }
        var reader = ByteReader(bytes.dropFirst(kind.header.count))
        guard let packet = try? Self.read(kind, from: &reader), reader.isAtEnd else { return nil }
        self = packet
    }

    private static func read(_ kind: Kind, from reader: inout ByteReader) throws(WireError) -> Self?
    {
        let first = try reader.readBytes(nonceByteCount)
        switch kind {
        case .request:
            let selector = try reader.readUInt16()
            return reader.readRemaining() == padding
                ? .request(nonce: first, selector: selector) : nil
        case .offer:
            let offer = Offer(
                id: try reader.readUInt64(), swarm: try reader.readBytes(swarmByteCount),
                cookie: try reader.readBytes(nonceByteCount),
                share: Bytes32(try reader.readBytes(32)))
            return .offer(nonce: first, offer)
        case .proof:
            return .proof(
                nonce: first, selector: try reader.readUInt16(),
                cookie: try reader.readBytes(nonceByteCount),
                share: Bytes32(try reader.readBytes(32)), tag: Bytes32(try reader.readBytes(32)))
        case .grant: return .grant(cookie: first, sealed: reader.readRemaining())
        case .refusal:
            let id = try reader.readUInt64()
            return PairingRefusal(rawValue: try reader.readUInt8()).map {
                .refusal(echo: first, offerID: id, $0)
            }
        }
    }

    public var encoded: [UInt8] {
        var writer = ByteWriter(reserving: 128)
        switch self {
        case .request(let nonce, let selector):
            writer.write(Kind.request.header + nonce)
            writer.write(selector)
            writer.write(Self.padding)
        case .offer(let nonce, let offer):
            writer.write(Kind.offer.header + nonce)
            writer.write(offer.id)
            writer.write(offer.swarm + offer.cookie + offer.share.bytes)
        case .proof(let nonce, let selector, let cookie, let share, let tag):
            writer.write(Kind.proof.header + nonce)
            writer.write(selector)
            writer.write(cookie + share.bytes + tag.bytes)
        case .grant(let cookie, let sealed): writer.write(Kind.grant.header + cookie + sealed)
        case .refusal(let echo, let id, let reason):
            writer.write(Kind.refusal.header + echo)
            writer.write(id)
            writer.write(reason.rawValue)
        }
        return writer.bytes
    }
}
