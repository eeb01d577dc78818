public import Primitives
internal import Wire

/// A node's count of consecutive passed checks, as one gateway tells it to another.
public struct PassedChecks: Hashable, Sendable {
    public var node: NodeID
    public var count: Int
    /// The seconds since the count last changed.
    public var age: UInt64
}

/// The messages between a fleet's gateways and administrators. See "Verdicts" in Protocol.md.
enum VerdictMessage: Hashable, Sendable {
    /// Asks for what has changed in so many seconds. Only an administrator has a permit.
    case askVerdicts(age: UInt64, permit: [UInt8])
    case verdicts([Conviction], [PassedChecks])
    case askProof(node: NodeID, proof: Digest, offset: Int)
    /// No bytes mean that the sender does not have the proof.
    case proofPart(proof: Digest, byteCount: Int, offset: Int, bytes: [UInt8])

    /// - Parameter seconds: The Unix time, which no conviction can be later than.
    init(decoding bytes: [UInt8], at seconds: UInt64) throws(WireError) {
        var reader = ByteReader(bytes)
        switch MessageKind(rawValue: try reader.readUInt8()) {
        case .askVerdicts:
            self = .askVerdicts(age: try reader.readVarint(), permit: reader.readRemaining())
        case .verdicts:
            var (convictions, counts) = ([Conviction](), [PassedChecks]())
            for _ in 0..<(try reader.readCount(limit: Limits.reputationCount)) {
                convictions.append(try Conviction(reportedIn: &reader, at: seconds))
            }
            for _ in 0..<(try reader.readCount(limit: Limits.reputationCount)) {
                counts.append(
                    PassedChecks(
                        node: try reader.read32(NodeID.self),
                        count: try reader.readCount(limit: Reputation.countMaximum),
                        age: try reader.readVarint()))
            }
            self = .verdicts(convictions, counts)
        case .askProof:
            self = .askProof(
                node: try reader.read32(NodeID.self), proof: try reader.read32(Digest.self),
                offset: try reader.readCount(limit: Limits.proofByteCount))
        case .proofPart:
            self = .proofPart(
                proof: try reader.read32(Digest.self),
                byteCount: try reader.readCount(limit: Limits.proofByteCount),
                offset: try reader.readCount(limit: Limits.proofByteCount),
                bytes: try reader.readBlob(limit: Limits.proofPartByteCount))
        default: throw .invalid
        }
        try reader.finish()
    }

    var encoded: [UInt8] {
        var writer = ByteWriter()
        switch self {
        case .askVerdicts(let age, let permit):
            writer.write(MessageKind.askVerdicts.rawValue)
            writer.writeVarint(age)
            writer.write(permit)
        case .verdicts(let convictions, let counts):
            writer.write(MessageKind.verdicts.rawValue)
            writer.writeVarint(convictions.count)
            for conviction in convictions { conviction.writeReport(into: &writer) }
            writer.writeVarint(counts.count)
            for passed in counts {
                writer.write(passed.node)
                writer.writeVarint(passed.count)
                writer.writeVarint(passed.age)
            }
        case .askProof(let node, let proof, let offset):
            writer.write(MessageKind.askProof.rawValue)
            writer.write(node)
            writer.write(proof)
            writer.writeVarint(offset)
        case .proofPart(let proof, let byteCount, let offset, let bytes):
            writer.write(MessageKind.proofPart.rawValue)
            writer.write(proof)
            writer.writeVarint(byteCount)
            writer.writeVarint(offset)
            writer.writeBlob(bytes)
        }
        return writer.bytes
    }
}

extension Limits {
    /// The size of the largest proof that gateways exchange, and of the parts in which it travels.
    public static let proofByteCount = 512 << 20
    public static let proofPartByteCount = 256 << 10
}
