internal import Identity
internal import Primitives

/// Fetches a blob with several parts in flight, and verifies it.
struct BlobDownload: Sendable {
    enum Progress {
        /// The part of a blob was not expected, and changes nothing.
        case ignored
        case advanced
        case complete(Blob)
        /// The peer sent bytes that don't match a blob's hash.
        case failed
    }

    let reference: BlobReference
    let ticket: UInt64
    private(set) var peer: NodeID
    /// The parts of a blob that have arrived without a gap, and their number.
    private(set) var bytes: [UInt8] = []
    private(set) var partCount = 0
    /// The parts that have overtaken an earlier one, by index.
    private var early: [Int: [UInt8]] = [:]
    private var askedCount = 0
    /// The hashes of a blob's parts, if they come from a worker that may have altered them.
    private var partDigests: [Digest]?
    private var advancedAt: Instant

    init(_ reference: BlobReference, ticket: UInt64, from peer: NodeID, at now: Instant) {
        (self.reference, self.ticket, self.peer, advancedAt) = (reference, ticket, peer, now)
    }

    /// Asks for more parts of a blob, until `window` of them are pending.
    mutating func ask(window: Int, _ out: inout TaskOutput) {
        askedCount = max(askedCount, partCount)
        while askedCount < min(reference.partCount, partCount + window) {
            if early[askedCount] == nil {
                let offset = askedCount * Limits.blobPartByteCount
                out.send(.askBlob(ticket: ticket, reference.digest, offset: offset), to: peer)
            }
            askedCount += 1
        }
    }

    /// Makes the next requests go to another peer, starting again at the first missing part.
    mutating func redirect(to peer: NodeID, partDigests: [Digest]? = nil) {
        (self.peer, self.partDigests, askedCount) = (peer, partDigests, partCount)
    }

    mutating func take(_ part: [UInt8], of digest: Digest, offset: Int, at now: Instant) -> Progress
    {
        let (index, rest) = offset.quotientAndRemainder(dividingBy: Limits.blobPartByteCount)
        let expected = partCount..<min(reference.partCount, partCount + Limits.blobWindowPartCount)
        guard digest == reference.digest, rest == 0, expected.contains(index), early[index] == nil
        else { return .ignored }
        guard part.count == reference.range(ofPart: index).count,
            partDigests.map({ $0[index] == Digest.of(part, for: .blob) }) ?? true
        else { return .failed }
        (early[index], advancedAt) = (part, now)
        while let next = early.removeValue(forKey: partCount) {
            bytes.reserveCapacity(reference.byteCount)
            bytes += next
            partCount += 1
        }
        guard partCount == reference.partCount else { return .advanced }
        let blob = Blob(bytes)
        return blob.reference == reference ? .complete(blob) : .failed
    }

    /// Whether the peer has stopped sending a blob. Messages are reliable, so asking again would
    /// only add to the load of a slow link.
    func isStalled(at now: Instant) -> Bool { now.since(advancedAt) >= TaskSettings.transferTime }
}

/// Answers a peer's requests for the blobs of one task, with each part at most once.
struct BlobUpload: Sendable {
    private let blobs: [Blob]
    /// The indexes of the parts that have been sent, for each blob.
    private var sent: [Digest: Set<Int>] = [:]

    init(_ blobs: [Blob]) { self.blobs = blobs }

    func blob(_ digest: Digest) -> Blob? { blobs.first { $0.reference.digest == digest } }

    mutating func part(of digest: Digest, offset: Int, ticket: UInt64) -> TaskMessage? {
        guard let blob = blob(digest), offset <= blob.bytes.count,
            sent[digest, default: []].insert(offset / Limits.blobPartByteCount).inserted
        else { return nil }
        let bytes = blob.bytes[offset...].prefix(Limits.blobPartByteCount)
        return .blobPart(ticket: ticket, digest, offset: offset, Array(bytes))
    }
}
