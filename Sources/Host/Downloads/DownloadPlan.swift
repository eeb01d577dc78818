public import Primitives

/// Tracks a file's download progress and decides which range to request next.
///
/// The file is split into parts that are fetched over several connections. An interrupted part
/// resumes where it stopped, when its `RetryPolicy` allows.
public struct DownloadPlan: Hashable, Sendable {
    /// A byte range for a download to request over HTTP, and the index of the part of the file that
    /// it belongs to.
    public struct Request: Hashable, Sendable {
        public var part: Int
        public var range: Range<Int>
    }

    /// How one HTTP request of a file download ended, which decides the delay before the next.
    public enum Ending: Hashable, Sendable {
        /// A download's HTTP request either completed or was interrupted, with no rate limiting.
        case closed
        /// The download server is rate limiting, and may have said how long to wait.
        case busy(Interval?)
    }

    /// One byte range of a file being downloaded in parallel, and how much of it has arrived.
    private struct Part: Hashable {
        var range: Range<Int>
        /// How many bytes of this range of the downloaded file have arrived, counted from the
        /// range's start.
        var received = 0
        /// How many bytes of this range of the file had arrived when its current HTTP request
        /// began; nil if no request is running.
        var start: Int?
        var isComplete: Bool { received == range.count }
    }

    public let byteCount: Int
    /// Whether the download server supports HTTP range requests. If not, an interrupted transfer
    /// starts over.
    public let hasParts: Bool
    private var parts: [Part]
    private var retries: RetryPolicy
    /// How many byte ranges, counted from the first unfinished one, a download may request.
    private var windowCount = Int.max

    /// Plans a file's download by splitting it into byte ranges to fetch in parallel.
    ///
    /// - Parameter received: the bytes of each range that an earlier, interrupted download saved.
    public init(byteCount: Int, hasParts: Bool = true, received: [Int] = []) {
        self.byteCount = byteCount
        self.hasParts = hasParts
        let size = hasParts ? Self.partByteCount(of: byteCount) : max(1, byteCount)
        parts = stride(from: 0, to: byteCount, by: size).map { start in
            Part(range: start..<min(start + size, byteCount))
        }
        retries = RetryPolicy(connectionCount: hasParts ? Limits.downloadConnectionCount : 1)
        guard hasParts, received.count == parts.count else { return }
        for index in parts.indices where (0...parts[index].range.count).contains(received[index]) {
            parts[index].received = received[index]
        }
    }

    /// Plans the download of the given byte ranges in order, requesting only among the
    /// `windowCount` ranges from the first unfinished one.
    public init(ranges: [Range<Int>], windowCount: Int) {
        byteCount = ranges.reduce(0) { $0 + $1.count }
        hasParts = true
        parts = ranges.map { Part(range: $0) }
        retries = RetryPolicy(connectionCount: Limits.downloadConnectionCount)
        self.windowCount = windowCount
    }

    /// The size of the byte ranges in which a file is downloaded. It depends only on the file's
    /// size: 64 ranges, or fewer of 16 MiB.
    static func partByteCount(of byteCount: Int) -> Int {
        let mebibyte = 1 << 20
        let share = (byteCount / Limits.downloadPartCount + mebibyte) / mebibyte * mebibyte
        return max(Limits.downloadPartByteCount, share)
    }

    // MARK: progress

    public var received: [Int] { parts.map(\.received) }
    public var receivedByteCount: Int { parts.reduce(0) { $0 + $1.received } }
    public var isComplete: Bool { parts.allSatisfy(\.isComplete) }

    /// How many bytes from the start of the file have been downloaded without a gap.
    public var leadingByteCount: Int {
        parts.first { !$0.isComplete }.map { $0.range.lowerBound + $0.received } ?? byteCount
    }

    /// How many of a download's byte ranges, from the first, are complete with no request running.
    public private(set) var leadingPartCount = 0

    /// The byte ranges that a download may be requesting now.
    private var window: ArraySlice<Part> { parts[leadingPartCount...].prefix(windowCount) }

    private var hasFreeConnection: Bool {
        window.count(where: { $0.start != nil }) < retries.connectionCount
    }

    // MARK: requests

    /// The next byte range that the download should request now; nil if none is left, all
    /// connections are busy or it is backing off.
    public mutating func next(at now: Instant) -> Request? {
        guard now >= retries.pauseEnd, hasFreeConnection,
            let index = window.firstIndex(where: { $0.start == nil && !$0.isComplete })
        else { return nil }
        if !hasParts { parts[index].received = 0 }
        let part = parts[index]
        parts[index].start = part.received
        return Request(
            part: index, range: part.range.lowerBound + part.received..<part.range.upperBound)
    }

    /// The earliest time at which the download may start another HTTP request; `never` if a running
    /// one must end first.
    public var nextDeadline: Instant {
        window.contains { $0.start == nil && !$0.isComplete } && hasFreeConnection
            ? retries.pauseEnd : .never
    }

    /// Records that the running HTTP request for one range of a file has received `count` bytes in
    /// total.
    public mutating func arrived(_ count: Int, of part: Int) {
        guard let start = parts[part].start, count > 0 else { return }
        parts[part].received = min(start + count, parts[part].range.count)
        retries.noteProgress()
    }

    /// Records that the HTTP request for one range of a file has ended, and backs off if the range
    /// is incomplete. Returns false if the download should give up, because too many consecutive
    /// requests made no progress.
    public mutating func ended(_ part: Int, _ ending: Ending, at now: Instant) -> Bool {
        let hasGrown = parts[part].received > parts[part].start ?? 0
        parts[part].start = nil
        while let first = window.first, first.isComplete, first.start == nil {
            leadingPartCount += 1
        }
        var requestedPause: Interval?
        if case .busy(let pause) = ending {
            retries.noteBusyServer()
            requestedPause = pause
        }
        guard !parts[part].isComplete else { return true }
        return retries.backOff(hasProgressed: hasGrown, requestedPause: requestedPause, at: now)
    }
}
