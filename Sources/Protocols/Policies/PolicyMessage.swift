import Identity
public import Primitives
public import Wire

/// Identifies a fleet's policy, and orders policies the same way on every node: by sequence number,
/// then by digest.
public struct PolicyVersion: Hashable, Comparable, Sendable {
    public var sequence: UInt64
    public var digest: Digest

    /// The version of a signed policy. Without one, it is lower than that of any policy.
    public init(of policy: SignedPolicy?) {
        sequence = policy?.sequence ?? 0
        digest = policy.map { Digest.of($0.encoded, for: .policy) } ?? Digest(.zero)
    }

    public init(sequence: UInt64, digest: Digest) {
        (self.sequence, self.digest) = (sequence, digest)
    }

    public static func < (one: PolicyVersion, other: PolicyVersion) -> Bool {
        (one.sequence, one.digest) < (other.sequence, other.digest)
    }
}

/// A message between fleet members about the fleet's policy or a node's status. See "Policies" in
/// Protocol.md.
public enum PolicyMessage: Hashable, Sendable {
    case version(PolicyVersion)
    case askPolicy
    case policy(SignedPolicy)
    case askStatus
    case status(MemberStatus)

    public init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes)
        switch MessageKind(rawValue: try reader.readUInt8()) {
        case .policyVersion:
            let sequence = try reader.readUInt64()
            let digest = try reader.read32(Digest.self)
            self = .version(PolicyVersion(sequence: sequence, digest: digest))
        case .askPolicy: self = .askPolicy
        case .policy: self = .policy(try SignedPolicy(decoding: reader.readRemaining()))
        case .askStatus: self = .askStatus
        case .status: self = .status(try MemberStatus(decoding: reader.readRemaining()))
        default: throw .invalid
        }
        try reader.finish()
    }

    public var encoded: [UInt8] {
        switch self {
        case .version(let version):
            var writer = ByteWriter()
            writer.write(MessageKind.policyVersion.rawValue)
            writer.write(version.sequence)
            writer.write(version.digest)
            return writer.bytes
        case .askPolicy: return [MessageKind.askPolicy.rawValue]
        case .policy(let policy): return [MessageKind.policy.rawValue] + policy.encoded
        case .askStatus: return [MessageKind.askStatus.rawValue]
        case .status(let status): return [MessageKind.status.rawValue] + status.encoded
        }
    }
}
