public import Primitives

/// The form of a member list in messages and on disk.
extension MemberList {
    public var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.writeVarint(members.count)
        for member in members {
            writer.write(member.id)
            writer.write(member.flags.rawValue)
            let numbers = [
                member.joinedAt, member.leftAt, member.revokedAt, member.seenAt, member.revision,
            ]
            for number in numbers { writer.writeVarint(min(number, Self.never)) }
            writer.writeString(member.name)
            writer.writeBlob(member.node?.bytes ?? [])
            writer.writeBlob(member.code?.bytes ?? [])
            writer.writeBlob(member.sponsorship?.encoded ?? [])
        }
        writer.writeVarint(codes.count)
        for code in codes {
            writer.write(code.id)
            writer.writeVarint(code.expiresAt)
            writer.writeVarint(code.revokedAt)
            writer.writeString(code.name)
            writer.writeBlob(code.inviter?.bytes ?? [])
        }
        writer.writeVarint(min(rendezvousRevision, Self.never))
        writer.writeBlob(rendezvousSecret?.bytes ?? [])
        writeReceipts(into: &writer)
        return writer.bytes
    }

    /// Trailing bytes are ignored, so that later versions can add fields.
    public init(decoding bytes: [UInt8]) throws(WireError) {
        var reader = ByteReader(bytes)
        for _ in 0..<(try reader.readCount(limit: Limits.listedMemberCount)) {
            var member = Member(try reader.read32(NodeID.self))
            member.flags = Flags(rawValue: try reader.readUInt8())
            (member.joinedAt, member.leftAt) = (try reader.readTime(), try reader.readTime())
            (member.revokedAt, member.seenAt) = (try reader.readTime(), try reader.readTime())
            (member.revision, member.name) = (try reader.readTime(), try reader.readName())
            (member.node, member.code) = (try reader.readOptionalID(), try reader.readOptionalID())
            var rest = ByteReader(try reader.readBlob(limit: Sponsorship.byteCount))
            if !rest.isAtEnd { member.sponsorship = try Sponsorship(from: &rest) }
            merge(member)
        }
        for _ in 0..<(try reader.readCount(limit: Limits.listedCodeCount)) {
            var code = Code(try reader.read32(NodeID.self))
            (code.expiresAt, code.revokedAt) = (try reader.readTime(), try reader.readTime())
            (code.name, code.inviter) = (try reader.readName(), try reader.readOptionalID())
            merge(code)
        }
        rendezvousRevision = try reader.readTime()
        rendezvousSecret = try reader.readOptionalID()?.raw
        if !reader.isAtEnd { try readReceipts(from: &reader) }
    }
}

extension ByteReader {
    mutating func readTime() throws(WireError) -> UInt64 {
        let time = try readVarint()
        guard time <= MemberList.never else { throw .overLimit }
        return time
    }

    fileprivate mutating func readName() throws(WireError) -> String {
        let name = try readString(limit: Limits.listedNameByteCount)
        guard name.isPlain else { throw .invalid }
        return name
    }

    fileprivate mutating func readOptionalID() throws(WireError) -> NodeID? {
        let bytes = try readBlob(limit: 32)
        guard bytes.isEmpty || bytes.count == 32 else { throw .invalid }
        return bytes.isEmpty ? nil : NodeID(Bytes32(bytes))
    }
}
