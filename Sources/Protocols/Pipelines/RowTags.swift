internal import Identity
public import Primitives
internal import Wire

/// A client's names for the prefixes of one token sequence: a cache tag for each position.
///
/// Unlike prefix hashes, tags are the same for every layer, so a KV cache stays valid when the
/// layers are split differently. Without the client's key, they say nothing about the tokens.
public struct TagSequence: Sendable {
    private var link: Digest
    public private(set) var tags: [UInt64] = []

    public init(key: Digest) { link = key }

    /// - Parameter image: The digest of the image that the token belongs to, if any.
    public mutating func append(token: Int, image: Digest? = nil) {
        link = Digest.of(link, token, for: .prefix)
        if let image { link = Digest.of(link.bytes + image.bytes, for: .prefix) }
        tags.append(link.raw.first)
    }
}

/// The entry's message that gives a stage the cache tags of a request's positions.
public struct RowTags: Hashable, Sendable {
    public var request: RequestID
    var seat: Int
    /// The position of the first tag.
    public var position: Int
    /// The most positions that the stage should restore from its caches, or 0 if it is not asked.
    public var limit: Int
    public var tags: [UInt64]

    public init(_ request: RequestID, seat: Int, position: Int, limit: Int, tags: [UInt64]) {
        (self.request, self.seat, self.position) = (request, seat, position)
        (self.limit, self.tags) = (limit, tags)
    }

    init(from reader: inout ByteReader) throws(WireError) {
        request = try RequestID(from: &reader)
        seat = try reader.readCount(limit: Limits.seatNumber)
        position = try reader.readCount(limit: Limits.positionCount)
        limit = try reader.readCount(limit: Limits.positionCount)
        tags = []
        while reader.remaining > 0 { tags.append(try reader.readUInt64()) }
        guard limit <= position + tags.count else { throw .invalid }
    }

    public func encode() -> [UInt8] {
        var writer = ByteWriter(reserving: 60 + 8 * tags.count)
        writer.write(MessageKind.tagRows.rawValue)
        request.write(into: &writer)
        for number in [seat, position, limit] { writer.writeVarint(number) }
        for tag in tags { writer.write(tag) }
        return writer.bytes
    }
}
