public import Primitives
public import Wire

/// Identifies a disk read that the piece transfer core has requested from its driver.
public struct ReadToken: Hashable, Comparable, Sendable {
    public let number: UInt64

    public static func < (left: ReadToken, right: ReadToken) -> Bool { left.number < right.number }
}

/// Identifies a model to search for, by its manifest's digest or by its name.
public enum ManifestQuery: Hashable, Sendable {
    case digest(Digest)
    case name(String)
}

/// The reason why the download of a model piece from peers failed.
public enum FetchFailure: Hashable, Sendable {
    /// A piece's download failed because no peer was left to fetch it from, and no new one appeared
    /// for 30 seconds.
    case noSources
    /// A piece's download was rejected because the piece has too many chunks, or too many pieces
    /// are being fetched.
    case overLimit
    /// A piece's download failed because the disk has no room for it.
    case notStored
}

/// A notification or disk operation that the piece transfer core hands to its driver.
public enum PieceEvent: Sendable {
    /// A search for a model's manifest found a validly signed one. A match by name proves nothing
    /// about its publisher.
    case manifestArrived(SignedManifest)
    /// A search for a model's manifest failed, because none of the queried peers had it.
    case manifestMissing(ManifestQuery)
    /// Asks the driver to read one chunk of a model piece from disk for a peer, and to pass it to
    /// `chunkRead`.
    case readChunk(ReadToken, root: Digest, index: Int)
    /// Asks the driver to read the list of a model piece's chunk digests from disk, and to pass it
    /// to `chunkListRead`.
    case readChunkList(ReadToken, root: Digest)
    /// The list of a model piece's chunk digests has arrived and matches the piece's root hash. The
    /// driver should store it with the chunks.
    case chunkListArrived(root: Digest, [Digest])
    /// A downloaded and verified chunk of a model piece, for the driver to write to disk.
    case storeChunk(root: Digest, index: Int, bytes: [UInt8])
    /// A model piece's download is complete: all its chunks have been handed to the driver to
    /// store, now or in an earlier attempt.
    case pieceComplete(root: Digest)
    case fetchFailed(root: Digest, FetchFailure)
}

/// Counters for piece transfers since the core was created.
public struct PieceCounters: NamedCounters, Hashable {
    public var chunksServed: UInt64 = 0
    public var chunksFetched: UInt64 = 0
    public var bytesServed: UInt64 = 0
    public var bytesFetched: UInt64 = 0
    /// The number of peers' requests for model pieces or manifests that this node refused, for any
    /// reason.
    public var requestsRefused: UInt64 = 0
    /// The number of this node's requests for model pieces or manifests that were refused, and of
    /// those that timed out.
    public var refusalsMet: UInt64 = 0
    public var requestsMissed: UInt64 = 0
    public var messagesMalformed: UInt64 = 0
    /// The number of piece transfer replies that matched no request or came from the wrong peer.
    public var repliesUnexpected: UInt64 = 0
    /// The number of downloaded model chunks, chunk digest lists and manifests that failed
    /// verification. The peer that sent one is banned.
    public var wrongAnswers: UInt64 = 0
    /// The number of model pieces and manifests that this node did not offer to peers because a
    /// limit was reached.
    public var offersDropped: UInt64 = 0

    public init() {}

    public var named: KeyValuePairs<String, UInt64> {
        [
            "chunksServed": chunksServed,
            "chunksFetched": chunksFetched,
            "bytesServed": bytesServed,
            "bytesFetched": bytesFetched,
            "requestsRefused": requestsRefused,
            "refusalsMet": refusalsMet,
            "requestsMissed": requestsMissed,
            "messagesMalformed": messagesMalformed,
            "repliesUnexpected": repliesUnexpected,
            "wrongAnswers": wrongAnswers,
            "offersDropped": offersDropped,
        ]
    }
}
