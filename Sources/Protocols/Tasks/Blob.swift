internal import Identity
public import Primitives

/// The hash and size that identify a task's input or result.
public struct BlobReference: Hashable, Sendable {
    public let digest: Digest
    public let byteCount: Int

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
}
