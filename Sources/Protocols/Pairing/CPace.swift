internal import CSodium
public import Primitives

/// One party's side of CPace, a password-authenticated key exchange (draft-irtf-cfrg-cpace), with
/// the suite CPACE-RISTR255-SHA512 in the initiator-responder setting.
///
/// It is Diffie-Hellman over a generator that is derived from the password. A share is a uniformly
/// random element whatever the password, so a recording allows no guessing, and an active party can
/// test only the one password from which it derived its own share.
public struct CPace: Sendable {
    public enum Role: Sendable {
        case initiator
        case responder
    }

    /// What a party sends: a group element, and associated data that the key authenticates.
    public struct Message: Hashable, Sendable {
        public var share: Bytes32
        public var associatedData: [UInt8]

        public init(share: Bytes32, associatedData: [UInt8]) {
            (self.share, self.associatedData) = (share, associatedData)
        }

        var encoded: [UInt8] { lengthPrefixed(share.bytes, associatedData) }
    }

    private static let domain = Array("CPaceRistretto255".utf8)
    private static let hashBlockByteCount = 128
    private static let isReady = sodium_init() >= 0

    public let message: Message
    private let role: Role
    private let session: [UInt8]
    private let scalar: Bytes32

    /// - Parameter randomness: Secret, uniformly random, and never used for another exchange.
    public init(
        _ role: Role, password: [UInt8], channel: [UInt8], session: [UInt8],
        associatedData: [UInt8], randomness: Bytes32
    ) {
        var bytes = randomness.bytes
        // A scalar has 252 bits, in little-endian order.
        bytes[31] &= 0x0F
        (self.role, self.session, scalar) = (role, session, Bytes32(bytes))
        let generator = Self.generator(password: password, channel: channel, session: session)
        // The product is the identity with a probability of 2^-251. The peer then aborts.
        let share = Self.multiply(generator, by: scalar) ?? .zero
        message = Message(share: share, associatedData: associatedData)
    }

    /// The 64-byte intermediate session key, which the peer shares only if it had the same inputs.
    /// Nil if the peer's share is invalid.
    public func key(with peer: Message) -> [UInt8]? {
        guard let secret = Self.multiply(peer.share, by: scalar) else { return nil }
        let (first, second) = role == .initiator ? (message, peer) : (peer, message)
        return Self.hash(
            lengthPrefixed(Self.domain + "_ISK".utf8, session, secret.bytes) + first.encoded
                + second.encoded)
    }

    /// The draft's `calculate_generator`.
    public static func generator(password: [UInt8], channel: [UInt8], session: [UInt8]) -> Bytes32 {
        // The padding and its length fill the hash's first block.
        let paddingByteCount = hashBlockByteCount - lengthPrefixed(domain, password).count - 1
        let padding = [UInt8](repeating: 0, count: max(0, paddingByteCount))
        let digest = hash(lengthPrefixed(domain, password, padding, channel, session))
        var element = [UInt8](repeating: 0, count: 32)
        // The output has 32 bytes and the input 64, as the function requires.
        let status = unsafe crypto_core_ristretto255_from_hash(&element, digest)
        precondition(status == 0)
        return Bytes32(element)
    }

    /// The draft's `scalar_mult_vfy`. Nil if the encoding is invalid or the product is the identity.
    public static func multiply(_ element: Bytes32, by scalar: Bytes32) -> Bytes32? {
        precondition(isReady)
        // RFC 9496 rejects an encoding with this bit, which libsodium 1.0.18 ignores.
        guard element.bytes[31] & 0x80 == 0 else { return nil }
        var product = [UInt8](repeating: 0, count: 32)
        // All three arrays have 32 bytes.
        let status = unsafe crypto_scalarmult_ristretto255(&product, scalar.bytes, element.bytes)
        return status == 0 ? Bytes32(product) : nil
    }

    /// SHA-512.
    static func hash(_ bytes: [UInt8]) -> [UInt8] {
        precondition(isReady)
        var output = [UInt8](repeating: 0, count: 64)
        // The output has 64 bytes, and the input is passed with its length.
        let status = unsafe crypto_hash_sha512(&output, bytes, UInt64(bytes.count))
        precondition(status == 0)
        return output
    }
}

/// The draft's `lv_cat`: each part after its length in LEB128.
private func lengthPrefixed(_ parts: [UInt8]...) -> [UInt8] {
    var writer = ByteWriter()
    for part in parts { writer.writeBlob(part) }
    return writer.bytes
}
