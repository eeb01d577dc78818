public import Primitives

/// One member's signed word that another is on the member list. With it, a computer that was off
/// recognizes those that have joined meanwhile.
public struct Sponsorship: Hashable, Sendable {
    public static let byteCount = 32 + 8 + 8 + 64
    private static let purpose = Array("bored sponsor".utf8)

    /// When the sponsored member joined.
    public let joinedAt: UInt64
    private let key: PublicKey
    private let nonce: UInt64
    private let signature: Signature

    public init(of member: NodeID, joinedAt: UInt64, in fleet: Fleet, by sponsor: NodeKeys) {
        (self.joinedAt, key, nonce) = (joinedAt, sponsor.signingKey, sponsor.puzzleNonce)
        signature = sponsor.sign(Self.message(fleet, member, joinedAt))
    }

    init(from reader: inout ByteReader) throws(WireError) {
        key = try reader.read32(PublicKey.self)
        (nonce, joinedAt) = (try reader.readUInt64(), try reader.readUInt64())
        signature = Signature(try reader.readBytes(64))
    }

    public var sponsor: NodeID { Puzzle.nodeID(of: key, nonce: nonce) }

    public var encoded: [UInt8] {
        var writer = ByteWriter(reserving: Self.byteCount)
        writer.write(key)
        writer.write(nonce)
        writer.write(joinedAt)
        return writer.bytes + signature.bytes
    }

    func isOf(_ member: NodeID, in fleet: Fleet, suite: CryptoSuite) -> Bool {
        suite.verify(signature, of: Self.message(fleet, member, joinedAt), by: key)
    }

    private static func message(_ fleet: Fleet, _ member: NodeID, _ joinedAt: UInt64) -> [UInt8] {
        var writer = ByteWriter()
        writer.write(purpose + fleet.key.bytes + member.bytes)
        writer.write(joinedAt)
        return writer.bytes
    }
}
