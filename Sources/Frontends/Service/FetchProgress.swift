public import Primitives
public import Wire

/// Tracks the download of one piece. The timeout measures inactivity, so it does not depend on the
/// piece's size.
public struct FetchProgress: Sendable {
    /// The time at which the download counts as stalled.
    public private(set) var deadline: Instant
    private let piece: PieceEntry
    private let patience: Interval
    private var missingChunkCount: Int
    private var nextLine: Instant
    private static let lineInterval = Interval.seconds(5)

    public init(_ piece: PieceEntry, patience: Interval, at now: Instant) {
        self.piece = piece
        self.patience = patience
        missingChunkCount = piece.chunkCount
        deadline = now + patience
        nextLine = now + Self.lineInterval
    }

    /// `12.0 MiB of 700.0 MiB`
    public var summary: String {
        let missing = UInt64(missingChunkCount * Limits.chunkByteCount)
        let present = piece.byteCount - min(piece.byteCount, missing)
        let sizes = [present, piece.byteCount].map {
            FailureText.size($0, .toNearestOrAwayFromZero)
        }
        return sizes.joined(separator: " of ")
    }

    /// Records progress and periodically returns a status line while data arrives. `count` is nil
    /// if no download is active.
    public mutating func note(missingChunkCount count: Int?, at now: Instant) -> String? {
        guard let count, count < missingChunkCount else { return nil }
        missingChunkCount = count
        // After the last chunk arrives, allow time for writing it to disk.
        deadline = now + (count == 0 ? max(patience, .seconds(30)) : patience)
        guard now >= nextLine else { return nil }
        nextLine = now + Self.lineInterval
        return "(\(summary) downloaded)"
    }
}
