internal import Primitives

/// Fetches a blob from one peer, a part at a time, and verifies it.
struct BlobDownload: Sendable {
    enum Progress {
        /// The part of a blob was not the one asked for, and changes nothing.
        case ignored
        /// A blob's download needs this message to go on.
        case ask(TaskMessage)
        case complete(Blob)
        /// The peer sent bytes that don't match a blob's hash, or stopped sending.
        case failed
    }

    let reference: BlobReference
    private let ticket: UInt64
    private var bytes: [UInt8] = []
    private var askedAt: Instant
    private var retryCount = 0

    init(_ reference: BlobReference, ticket: UInt64, at now: Instant) {
        (self.reference, self.ticket, askedAt) = (reference, ticket, now)
    }

    /// The request for the next part of a blob.
    var request: TaskMessage { .askBlob(ticket: ticket, reference.digest, offset: bytes.count) }

    mutating func take(_ part: [UInt8], of digest: Digest, offset: Int, at now: Instant) -> Progress
    {
        guard digest == reference.digest, offset == bytes.count else { return .ignored }
        guard part.count == min(Limits.blobPartByteCount, reference.byteCount - offset) else {
            return .failed
        }
        bytes += part
        (askedAt, retryCount) = (now, 0)
        guard bytes.count == reference.byteCount else { return .ask(request) }
        let blob = Blob(bytes)
        return blob.reference == reference ? .complete(blob) : .failed
    }

    /// Asks again for a part of a blob that is overdue. A full send queue drops messages.
    mutating func tick(at now: Instant) -> Progress {
        guard now.since(askedAt) >= TaskSettings.leaseTime else { return .ignored }
        (askedAt, retryCount) = (now, retryCount + 1)
        return retryCount > TaskSettings.partRetryCount ? .failed : .ask(request)
    }
}

/// Answers a peer's requests for the blobs of one task, but not for much more than their size.
struct BlobUpload: Sendable {
    private let blobs: [Blob]
    private var partAllowance: Int

    init(_ blobs: [Blob]) {
        self.blobs = blobs
        partAllowance = blobs.reduce(TaskSettings.partRetryCount) {
            $0 + 2 * (1 + $1.bytes.count / Limits.blobPartByteCount)
        }
    }

    mutating func part(of digest: Digest, offset: Int, ticket: UInt64) -> TaskMessage? {
        guard partAllowance > 0, let blob = blobs.first(where: { $0.reference.digest == digest }),
            offset <= blob.bytes.count
        else { return nil }
        partAllowance -= 1
        let bytes = blob.bytes[offset...].prefix(Limits.blobPartByteCount)
        return .blobPart(ticket: ticket, digest, offset: offset, Array(bytes))
    }
}
