internal import CCurl

/// A SHA-256 hash whose intermediate value can be saved, so that a later run can finish hashing a
/// file whose start is no longer on disk.
struct ResumableHash: Hashable {
    /// The block size of SHA-256. Only the end of a file may be a partial block.
    static let blockByteCount = 64

    /// The intermediate value of a SHA-256 hash, which is the digest once the whole file is hashed.
    var words = [UInt32](repeating: 0, count: 8)
    var byteCount = 0

    mutating func add(_ bytes: [UInt8], isLast: Bool) throws(DownloadError) {
        precondition(words.count == 8 && (isLast || bytes.count % Self.blockByteCount == 0))
        // There are 8 words, and the bytes are passed with their count.
        let result = unsafe bored_sha256_continue(
            &words, Int64(byteCount), bytes, Int64(bytes.count), isLast ? 1 : 0)
        guard result == 0 else { throw .missingHashLibrary }
        byteCount += bytes.count
    }

    /// The digest of a completely hashed file, in hexadecimal.
    var digits: String {
        words.map { String(String(UInt64($0) | 1 << 32, radix: 16).dropFirst()) }.joined()
    }
}
