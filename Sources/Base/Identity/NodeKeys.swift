public import Primitives

/// A node's secret keys, and the public keys and ID derived from them. They are generated once,
/// when the node first starts.
public final class NodeKeys: Sendable {
    public let suite: CryptoSuite
    /// The seed of the Ed25519 key, which signs data for third parties to verify.
    public let signingSeed: Bytes32
    /// A node's X25519 secret for handshakes. It is separate from the signing key so that no key is
    /// used in two schemes.
    public let agreementSecret: Bytes32
    /// The nonce that solves the proof of work for a node's ID, which makes new IDs cost some
    /// computation.
    public let puzzleNonce: UInt64
    public let signingKey: PublicKey
    public let agreementKey: PublicKey
    public let id: NodeID

    /// Restores a node's keys from stored secrets. This does not verify that `puzzleNonce` is a
    /// valid proof of work. If it is not, peers reject the node's record.
    public init(
        signingSeed: Bytes32, agreementSecret: Bytes32, puzzleNonce: UInt64,
        suite: CryptoSuite = .sodium
    ) {
        self.suite = suite
        self.signingSeed = signingSeed
        self.agreementSecret = agreementSecret
        self.puzzleNonce = puzzleNonce
        signingKey = suite.signingPublicKey(seed: signingSeed)
        agreementKey = suite.agreementPublicKey(secret: agreementSecret)
        id = Puzzle.nodeID(of: signingKey, nonce: puzzleNonce)
    }

    /// Creates signing-only keys for a fleet, or for a member that is not a node. Neither performs
    /// handshakes, so no proof of work is needed.
    public convenience init(onlySigningWith seed: Bytes32, suite: CryptoSuite = .sodium) {
        self.init(signingSeed: seed, agreementSecret: .zero, puzzleNonce: 0, suite: suite)
    }

    /// Generates a node's keys from 64 bytes of entropy, and solves a proof of work of
    /// `puzzleBitCount` bits for its ID.
    public static func make(
        entropy: [UInt8], puzzleBitCount: Int = Limits.puzzleBitCount, suite: CryptoSuite = .sodium
    ) -> NodeKeys {
        precondition(entropy.count == 64)
        let seed = Bytes32(entropy[0..<32])
        let key = suite.signingPublicKey(seed: seed)
        return NodeKeys(
            signingSeed: seed, agreementSecret: Bytes32(entropy[32..<64]),
            puzzleNonce: Puzzle.solve(key, bitCount: puzzleBitCount), suite: suite)
    }

    /// Derives keys deterministically from a number, for simulated nodes and tests.
    public static func seeded(
        _ seed: UInt64, puzzleBitCount: Int = 0, suite: CryptoSuite = .sodium
    ) -> NodeKeys {
        var random = SeededRandom(seed: seed)
        let entropy = Bytes32(random: &random).bytes + Bytes32(random: &random).bytes
        return make(entropy: entropy, puzzleBitCount: puzzleBitCount, suite: suite)
    }

    public func sign(_ message: [UInt8]) -> Signature {
        suite.sign(message, seed: signingSeed, publicKey: signingKey)
    }
}

/// The proof of work behind a node ID (S/Kademlia section 4.1). `work = H(key, nonce)` must start
/// with zero bits and the ID is `H(work)`, so every new position in the key space costs a new
/// solution.
public enum Puzzle {
    public static func work(_ key: PublicKey, nonce: UInt64) -> Digest {
        var writer = ByteWriter(reserving: 40)
        writer.write(key)
        writer.write(nonce)
        return Digest.of(writer.bytes, for: .nodeWork)
    }

    public static func isSolved(_ key: PublicKey, nonce: UInt64, bitCount: Int) -> Bool {
        work(key, nonce: nonce).raw.leadingZeroBitCount >= bitCount
    }

    public static func nodeID(of key: PublicKey, nonce: UInt64) -> NodeID {
        NodeID(Digest.of(work(key, nonce: nonce).bytes, for: .nodeID).raw)
    }

    /// Returns the smallest nonce that solves the node ID proof of work for a public key, which
    /// takes 2^bitCount hashes on average.
    public static func solve(_ key: PublicKey, bitCount: Int) -> UInt64 {
        // Reuse the buffers and change only the nonce. Allocating on every attempt makes startup
        // ten times slower.
        var input = key.bytes + Array(repeating: 0, count: 8)
        var hash = RepeatedHash(for: .nodeWork)
        var nonce: UInt64 = 0
        while hash.leadingZeroBitCount(of: input) < bitCount {
            nonce += 1
            for index in 0..<8 {
                input[32 + index] = UInt8(truncatingIfNeeded: nonce >> UInt64(8 * index))
            }
        }
        return nonce
    }
}

/// Identifies the swarm that a node belongs to. Nodes in different swarms can't read each other's
/// first packet.
public struct SwarmKey: Hashable, Sendable {
    public let digest: Digest

    /// Derives the key that identifies a swarm by hashing its name. The name may be public, so the
    /// key separates swarms but provides no security.
    public init(name: String) { digest = Digest.of(Array(name.utf8), for: .swarm) }
}
