public import Primitives
public import Wire

/// Identifies a disk read that the core has requested from its shell.
public struct ReadToken: Hashable, Comparable, Sendable {
    public let number: UInt64

    public static func < (left: ReadToken, right: ReadToken) -> Bool { left.number < right.number }
}

/// Identifies a model to search for, by its manifest's digest or by its name.
public enum ManifestQuery: Hashable, Sendable {
    case digest(Digest)
    case name(String)
}

/// The reason why a piece's download failed.
public enum FetchFailure: Hashable, Sendable {
    /// No sources were left, and no new one appeared for 30 seconds.
    case noSources
    /// The piece has too many chunks, or too many pieces are being fetched.
    case overLimit
    /// The disk has no room for it.
    case notStored
}

/// A notification or disk operation that `PieceCore` hands to its shell.
public enum PieceEvent: Sendable {
    /// An authentic manifest that matches the query. A name proves nothing about the publisher.
    case manifestArrived(SignedManifest)
    /// None of the queried peers had the manifest.
    case manifestMissing(ManifestQuery)
    /// The shell reads the chunk and answers with `chunkRead`.
    case readChunk(ReadToken, root: Digest, index: Int)
    /// The shell reads the chunk list and answers with `chunkListRead`.
    case readChunkList(ReadToken, root: Digest)
    /// The chunk list that matches the piece's root. The shell should store it with the chunks.
    case chunkListArrived(root: Digest, [Digest])
    /// A verified chunk for the shell to write.
    case storeChunk(root: Digest, index: Int, bytes: [UInt8])
    /// All chunks of the piece have been handed to the shell, now or in an earlier attempt.
    case pieceComplete(root: Digest)
    case fetchFailed(root: Digest, FetchFailure)
}

/// Counters for piece transfers since the core was created.
public struct PieceCounters: NamedCounters, Hashable {
    public var chunksServed: UInt64 = 0
    public var chunksFetched: UInt64 = 0
    public var bytesServed: UInt64 = 0
    public var bytesFetched: UInt64 = 0
    /// Incoming requests that were refused, for any reason.
    public var requestsRefused: UInt64 = 0
    /// Outgoing requests that were refused, and those that timed out.
    public var refusalsMet: UInt64 = 0
    public var requestsMissed: UInt64 = 0
    public var messagesMalformed: UInt64 = 0
    /// Replies that matched no request or came from the wrong peer.
    public var repliesUnexpected: UInt64 = 0
    /// Chunks, chunk lists and manifests that failed verification. Their source is banned.
    public var wrongAnswers: UInt64 = 0
    /// Offers that were dropped because a limit was reached.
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
