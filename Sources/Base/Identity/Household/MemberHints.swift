public import Primitives

/// What an invite code says of its fleet's member list, for a computer that does not have it yet.
/// A stolen computer could otherwise pose as the fleet.
public struct MemberHints: Hashable, Sendable {
    /// The most members, and the most revoked ones, that a code names.
    private static let count = 8
    private static let memberByteCount = 10
    private static let revokedByteCount = 4

    /// When the code stops admitting computers, in Unix seconds. Nil for a lasting one.
    public let expiresAt: UInt64?
    /// The beginnings of IDs.
    private var members: [[UInt8]] = []
    private var revoked: [[UInt8]] = []

    public init(of list: MemberList, from inviter: NodeID, expiresAt: UInt64?) {
        self.expiresAt = expiresAt
        let others = list.current.filter { $0.id != inviter && $0.flags.contains(.confirmed) }
        members = ([inviter] + others.sorted { $0.seenAt > $1.seenAt }.map(\.id))
            .prefix(Self.count).map { Array($0.bytes.prefix(Self.memberByteCount)) }
        revoked = list.members.filter(\.isRevoked).sorted { $0.revokedAt > $1.revokedAt }
            .prefix(Self.count).map { Array($0.id.bytes.prefix(Self.revokedByteCount)) }
    }

    public init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes)
        let end = try reader.readTime()
        expiresAt = end == MemberList.never ? nil : end
        for _ in 0..<(try reader.readCount(limit: Self.count)) {
            members.append(try reader.readBytes(Self.memberByteCount))
        }
        while !reader.isAtEnd { revoked.append(try reader.readBytes(Self.revokedByteCount)) }
    }

    public var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.writeVarint(expiresAt ?? MemberList.never)
        writer.writeVarint(members.count)
        return writer.bytes + (members + revoked).joined()
    }

    public func isMember(_ id: NodeID) -> Bool { members.contains { id.bytes.starts(with: $0) } }
    public func isRevoked(_ id: NodeID) -> Bool { revoked.contains { id.bytes.starts(with: $0) } }
}
