public import Primitives
public import Wire

/// Tracks a download of model pieces. The timeout measures inactivity, so it does not depend on
/// their size.
public struct FetchProgress: Sendable {
    /// The time at which a download of model pieces counts as stalled, unless more data arrives.
    public private(set) var deadline: Instant
    private let byteCount: UInt64
    private let timeout: Interval
    private var missingChunkCount: Int
    private var nextLine: Instant
    private static let lineInterval = Interval.seconds(5)

    public init(_ pieces: [PieceEntry], timeout: Interval, at now: Instant) {
        byteCount = pieces.reduce(0) { $0 + $1.byteCount }
        self.timeout = timeout
        missingChunkCount = pieces.reduce(0) { $0 + $1.chunkCount }
        deadline = now + timeout
        nextLine = now + Self.lineInterval
    }

    /// A download's progress as text, such as `12.0 MiB of 700.0 MiB`.
    public var summary: String {
        let missing = UInt64(missingChunkCount * Limits.chunkByteCount)
        let present = byteCount - min(byteCount, missing)
        let sizes = [present, byteCount].map {
            FailureText.size($0, .toNearestOrAwayFromZero)
        }
        return sizes.joined(separator: " of ")
    }

    /// Records how many chunks of a model download are still missing, and periodically returns a
    /// status line while data arrives. `count` is nil if no download is active.
    public mutating func note(missingChunkCount count: Int?, at now: Instant) -> String? {
        guard let count, count < missingChunkCount else { return nil }
        missingChunkCount = count
        // After the last chunk arrives, allow time for writing it to disk.
        deadline = now + (count == 0 ? max(timeout, .seconds(30)) : timeout)
        guard now >= nextLine else { return nil }
        nextLine = now + Self.lineInterval
        return "\(summary) downloaded"
    }
}
