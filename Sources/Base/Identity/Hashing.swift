internal import CSodium
public import Primitives

/// A domain separation tag, which keeps the digests of different uses apart. The tag is BLAKE2b's
/// personalization string (RFC 7693 section 2.5), zero-padded to 16 bytes.
public enum HashPurpose: Int, Sendable, CaseIterable {
    case nodeWork
    case nodeID
    case swarm
    case manifest
    case piece
    case chunk
    case layerTopic
    case nameTopic
    case signature
    case token
    case handshakeMAC
    case cookieKey
    case entropy
    /// The hash domain for a request's activations up to a given position, whose digest is a key in
    /// the prefix cache.
    case prefix
    case simulated
    case tab
    case policy
    case apiKey
    case task
    case blob
    case rendezvous

    private var name: String {
        switch self {
        case .nodeWork: "bored work"
        case .nodeID: "bored node id"
        case .tab: "bored tab"
        case .policy: "bored policy"
        case .apiKey: "bored api key"
        case .task: "bored task"
        case .rendezvous: "bored rendezvous"
        case .blob: "bored blob"
        case .swarm: "bored swarm"
        case .manifest: "bored manifest"
        case .piece: "bored piece"
        case .chunk: "bored chunk"
        case .layerTopic: "bored layers"
        case .nameTopic: "bored name"
        case .signature: "bored signature"
        case .token: "bored token"
        case .handshakeMAC: "bored mac1"
        case .cookieKey: "bored cookie"
        case .entropy: "bored entropy"
        case .prefix: "bored prefix"
        case .simulated: "bored simulated"
        }
    }

    /// The zero-padded BLAKE2b personalization string of each hash purpose. They are precomputed
    /// because a node hashes every record that it reads.
    private static let personalisations = allCases.map { purpose in
        let name = Array(purpose.name.utf8)
        return name + Array(repeating: 0, count: 16 - name.count)
    }

    var personalisation: [UInt8] { Self.personalisations[rawValue] }
}

extension Digest {
    /// Returns the unkeyed BLAKE2b-256 of `bytes`, personalized by `purpose`.
    public static func of(_ bytes: [UInt8], for purpose: HashPurpose) -> Digest {
        of(bytes.span, for: purpose)
    }

    /// Returns the personalized BLAKE2b-256 of `bytes` without copying them.
    public static func of(_ bytes: Span<UInt8>, for purpose: HashPurpose) -> Digest {
        precondition(Sodium.isReady)
        var output = (UInt64(0), UInt64(0), UInt64(0), UInt64(0))
        // Each buffer is passed with its length, the output is 32 bytes, and a nil salt means all
        // zeros.
        let status = unsafe withUnsafeMutableBytes(of: &output) { output in
            guard let out = unsafe output.assumingMemoryBound(to: UInt8.self).baseAddress
            else { return Int32(-1) }
            return unsafe bytes.withUnsafeBufferPointer { bytes in
                unsafe crypto_generichash_blake2b_salt_personal(
                    out, 32, bytes.baseAddress, UInt64(bytes.count), nil, 0, nil,
                    purpose.personalisation)
            }
        }
        precondition(status == 0)
        return Digest(
            Bytes32(
                first: output.0.bigEndian, second: output.1.bigEndian,
                third: output.2.bigEndian, fourth: output.3.bigEndian))
    }

    /// Returns the BLAKE2b-256 of a digest followed by a number. The DHT topics of provider records
    /// are derived this way.
    public static func of(_ digest: Digest, _ number: Int, for purpose: HashPurpose) -> Digest {
        var writer = ByteWriter(reserving: 40)
        writer.write(digest)
        writer.write(UInt64(number))
        return of(writer.bytes, for: purpose)
    }
}

/// A BLAKE2b hasher that computes many digests without allocating, for solving a node ID's proof of
/// work.
struct RepeatedHash {
    private var output = [UInt8](repeating: 0, count: 32)
    private let salt = [UInt8](repeating: 0, count: 16)
    private let personalisation: [UInt8]

    init(for purpose: HashPurpose) {
        precondition(Sodium.isReady)
        personalisation = purpose.personalisation
    }

    /// Hashes `input` for a proof-of-work attempt, and returns the digest's number of leading zero
    /// bits, up to 64.
    mutating func leadingZeroBitCount(of input: [UInt8]) -> Int {
        // Each buffer is passed with its length.
        let status = unsafe crypto_generichash_blake2b_salt_personal(
            &output, 32, input, UInt64(input.count), nil, 0, salt, personalisation)
        precondition(status == 0)
        var word: UInt64 = 0
        for index in 0..<8 { word = word << 8 | UInt64(output[index]) }
        return word.leadingZeroBitCount
    }
}

/// Returns a 16-byte keyed BLAKE2b: a short MAC that only the key's owner verifies.
public func keyedHash16(key: [UInt8], _ bytes: [UInt8]) -> [UInt8] {
    precondition(Sodium.isReady && (16...64).contains(key.count))
    var output = [UInt8](repeating: 0, count: 16)
    // Both buffers are passed with their lengths.
    let status = unsafe crypto_generichash_blake2b(
        &output, 16, bytes, UInt64(bytes.count), key, key.count)
    precondition(status == 0)
    return output
}

/// SHA-256 (FIPS 180-4), and the HMAC and HKDF that Noise derives from it. Sessions use SHA-256
/// because libsodium 1.0.18 has no BLAKE2s. Everything else in the mesh uses BLAKE2b.
public enum SHA256 {
    public static func hash(_ bytes: [UInt8]) -> [UInt8] {
        precondition(Sodium.isReady)
        var output = [UInt8](repeating: 0, count: 32)
        // The output is 32 bytes, and the input is passed with its length.
        let status = unsafe crypto_hash_sha256(&output, bytes, UInt64(bytes.count))
        precondition(status == 0)
        return output
    }

    /// HMAC-SHA-256 (RFC 2104) with a key of any length.
    public static func authenticate(_ bytes: [UInt8], key: [UInt8]) -> [UInt8] {
        precondition(Sodium.isReady)
        var state = crypto_auth_hmacsha256_state()
        var output = [UInt8](repeating: 0, count: 32)
        // The state is libsodium's own struct, inputs are passed with their lengths, and the output
        // is 32 bytes.
        unsafe crypto_auth_hmacsha256_init(&state, key, key.count)
        unsafe crypto_auth_hmacsha256_update(&state, bytes, UInt64(bytes.count))
        unsafe crypto_auth_hmacsha256_final(&state, &output)
        return output
    }

    /// Noise's HKDF with two outputs (revision 34, section 4.3): RFC 5869 with the chaining key as
    /// salt and no info.
    public static func expand(chainingKey: [UInt8], _ material: [UInt8]) -> ([UInt8], [UInt8]) {
        let extracted = authenticate(material, key: chainingKey)
        let first = authenticate([1], key: extracted)
        return (first, authenticate(first + [2], key: extracted))
    }
}

/// Initializes libsodium, which must precede any other call. Initialization selects the fastest
/// code for this CPU. Without it the results are the same, but encryption takes twice as long.
enum Sodium {
    /// Initializes libsodium on first access. False if the system has no source of randomness.
    static let isReady: Bool = sodium_init() >= 0
}
