internal import CSodium
public import Primitives

/// An Ed25519 signature: 64 bytes.
public struct Signature: Hashable, Sendable {
    public var bytes: [UInt8]

    /// Wraps the bytes of an Ed25519 signature. Traps unless there are exactly 64.
    public init(_ bytes: [UInt8]) {
        precondition(bytes.count == 64)
        self.bytes = bytes
    }
}

/// The implementation of signatures and key agreement: libsodium's elliptic curves, or a keyed hash
/// for simulations of thousands of nodes, where curve arithmetic would dominate the run time.
///
/// The simulated suite provides no security, since anyone who knows a public key can sign with it,
/// and real nodes never use it. It only preserves sizes and control flow.
public enum CryptoSuite: Sendable {
    case sodium
    case simulated

    public func signingPublicKey(seed: Bytes32) -> PublicKey {
        guard self == .sodium else { return simulatedPublicKey(seed) }
        precondition(Sodium.isReady)
        var publicKey = [UInt8](repeating: 0, count: 32)
        var secretKey = [UInt8](repeating: 0, count: 64)
        // Ed25519 sizes: 32 bytes for the seed and the public key, 64 for the secret key.
        let status = unsafe crypto_sign_seed_keypair(&publicKey, &secretKey, seed.bytes)
        precondition(status == 0)
        return PublicKey(Bytes32(publicKey))
    }

    /// Returns an Ed25519 signature (RFC 8032) over BLAKE2b-256(message). Signing the digest keeps
    /// the input short and the cost constant.
    public func sign(_ message: [UInt8], seed: Bytes32, publicKey: PublicKey) -> Signature {
        let digest = Digest.of(message, for: .signature).bytes
        guard self == .sodium else { return simulatedSignature(digest, publicKey) }
        var signature = [UInt8](repeating: 0, count: 64)
        let secretKey = seed.bytes + publicKey.bytes
        // libsodium's secret key is the seed followed by the public key; the digest is 32 bytes.
        let status = unsafe crypto_sign_detached(&signature, nil, digest, 32, secretKey)
        precondition(status == 0)
        return Signature(signature)
    }

    public func verify(_ signature: Signature, of message: [UInt8], by publicKey: PublicKey) -> Bool
    {
        let digest = Digest.of(message, for: .signature).bytes
        guard self == .sodium else { return simulatedSignature(digest, publicKey) == signature }
        // The signature, digest and key are 64, 32 and 32 bytes by construction.
        return unsafe crypto_sign_verify_detached(signature.bytes, digest, 32, publicKey.bytes) == 0
    }

    public func agreementPublicKey(secret: Bytes32) -> PublicKey {
        guard self == .sodium else { return simulatedPublicKey(secret) }
        precondition(Sodium.isReady)
        var publicKey = [UInt8](repeating: 0, count: 32)
        // 32 bytes in, 32 bytes out.
        let status = unsafe crypto_scalarmult_base(&publicKey, secret.bytes)
        precondition(status == 0)
        return PublicKey(Bytes32(publicKey))
    }

    /// X25519 key agreement (RFC 7748). Returns nil if the peer's key is a small-order point.
    public func agree(secret: Bytes32, with publicKey: PublicKey) -> [UInt8]? {
        guard self == .sodium else {
            let own = simulatedPublicKey(secret)
            let pair = own < publicKey ? own.bytes + publicKey.bytes : publicKey.bytes + own.bytes
            return Digest.of(pair, for: .simulated).bytes
        }
        precondition(Sodium.isReady)
        var shared = [UInt8](repeating: 0, count: 32)
        // All three buffers are 32 bytes.
        let status = unsafe crypto_scalarmult(&shared, secret.bytes, publicKey.bytes)
        return status == 0 ? shared : nil
    }

    private func simulatedPublicKey(_ secret: Bytes32) -> PublicKey {
        PublicKey(Digest.of(secret.bytes, for: .simulated).raw)
    }

    private func simulatedSignature(_ digest: [UInt8], _ publicKey: PublicKey) -> Signature {
        let half = Digest.of(digest + publicKey.bytes, for: .simulated).bytes
        return Signature(half + half)
    }
}
