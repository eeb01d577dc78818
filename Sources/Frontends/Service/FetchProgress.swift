public import Primitives
public import Wire

/// How a piece comes in: patience is for silence, not for its size.
public struct FetchProgress: Sendable {
    /// When waiting ends if nothing comes.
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

    /// Returns a line for the person now and then, as long as something comes. `nil` chunks are
    /// missing where nothing is under way.
    public mutating func note(missingChunkCount count: Int?, at now: Instant) -> String? {
        guard let count, count < missingChunkCount else { return nil }
        missingChunkCount = count
        // Once all of it is here, the disk has to take the last chunks.
        deadline = now + (count == 0 ? max(patience, .seconds(30)) : patience)
        guard now >= nextLine else { return nil }
        nextLine = now + Self.lineInterval
        return "(\(summary) downloaded)"
    }
}
