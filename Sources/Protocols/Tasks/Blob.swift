internal import Identity
public import Primitives

/// The hash and size that identify a task's input or result.
public struct BlobReference: Hashable, Sendable {
    public let digest: Digest
    public let byteCount: Int

    /// The number of parts in which a blob travels. An empty blob has one.
    var partCount: Int { max(0, byteCount - 1) / Limits.blobPartByteCount + 1 }

    func range(ofPart index: Int) -> Range<Int> {
        index * Limits.blobPartByteCount..<min(byteCount, (index + 1) * Limits.blobPartByteCount)
    }

    func write(into writer: inout ByteWriter) {
        writer.write(digest)
        writer.writeVarint(byteCount)
    }
}

extension BlobReference {
    init(from reader: inout ByteReader, limit: Int) throws(WireError) {
        digest = try reader.read32(Digest.self)
        byteCount = try reader.readCount(limit: limit)
    }
}

/// Content-addressed bytes that a task reads or produces.
public struct Blob: Hashable, Sendable {
    public let reference: BlobReference
    public let bytes: [UInt8]

    /// Hashes the bytes. Tasks that share an input should share one `Blob`.
    public init(_ bytes: [UInt8]) {
        reference = BlobReference(digest: Digest.of(bytes, for: .blob), byteCount: bytes.count)
        self.bytes = bytes
    }

    public static func == (one: Blob, other: Blob) -> Bool { one.reference == other.reference }
    public func hash(into hasher: inout Hasher) { hasher.combine(reference) }

    var partDigests: [Digest] {
        (0..<reference.partCount).map {
            Digest.of(bytes.span.extracting(reference.range(ofPart: $0)), for: .blob)
        }
    }
}
