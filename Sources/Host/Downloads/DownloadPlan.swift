public import Primitives

/// What is there of a file, and which part of it to ask for next.
///
/// A file is cut into parts that are fetched over several connections. A part that breaks off goes
/// on where it stopped; the more often in a row, the later.
public struct DownloadPlan: Hashable, Sendable {
    /// Bytes of the file to ask for, as a part of it.
    public struct Request: Hashable, Sendable {
        public var part: Int
        public var range: Range<Int>
    }

    /// How a request ended.
    public enum Ending: Hashable, Sendable {
        /// Everything came that was asked for, or the rest of it is lost.
        case closed
        /// The server wants fewer requests, and none before this time has passed.
        case busy(Interval?)
    }

    private struct Part: Hashable {
        var range: Range<Int>
        /// Bytes that are there, from the start of the part.
        var received = 0
        /// Of them, those that were there when its request began; nil while there is none.
        var start: Int?
        var isComplete: Bool { received == range.count }
    }

    public let byteCount: Int
    /// Whether the server sends parts of the file. If not, a broken transfer starts anew.
    public let hasParts: Bool
    private var parts: [Part]
    private var connectionCount: Int
    /// Requests in a row that brought nothing.
    private var failureCount = 0
    private var pauseEnd = Instant.origin

    /// - Parameter received: what is there of each part, as `received` gave it before.
    public init(byteCount: Int, hasParts: Bool = true, received: [Int] = []) {
        self.byteCount = byteCount
        self.hasParts = hasParts
        let size = hasParts ? Self.partByteCount(of: byteCount) : max(1, byteCount)
        parts = stride(from: 0, to: byteCount, by: size).map { start in
            Part(range: start..<min(start + size, byteCount))
        }
        connectionCount = hasParts ? Limits.downloadConnectionCount : 1
        guard hasParts, received.count == parts.count else { return }
        for index in parts.indices where (0...parts[index].range.count).contains(received[index]) {
            parts[index].received = received[index]
        }
    }

    /// The same for each file of this size, whenever it is fetched: 64 parts, or fewer of 16 MiB.
    static func partByteCount(of byteCount: Int) -> Int {
        let mebibyte = 1 << 20
        let share = (byteCount / Limits.downloadPartCount + mebibyte) / mebibyte * mebibyte
        return max(Limits.downloadPartByteCount, share)
    }

    // MARK: what is there

    public var received: [Int] { parts.map(\.received) }
    public var receivedByteCount: Int { parts.reduce(0) { $0 + $1.received } }
    public var isComplete: Bool { parts.allSatisfy(\.isComplete) }

    /// Bytes from the start of the file up to the first that is missing.
    public var leadingByteCount: Int {
        parts.first { !$0.isComplete }.map { $0.range.lowerBound + $0.received } ?? byteCount
    }

    // MARK: requests

    /// The next request to start now, or nil.
    public mutating func next(at now: Instant) -> Request? {
        guard now >= pauseEnd, parts.count(where: { $0.start != nil }) < connectionCount,
            let index = parts.firstIndex(where: { $0.start == nil && !$0.isComplete })
        else { return nil }
        if !hasParts { parts[index].received = 0 }
        let part = parts[index]
        parts[index].start = part.received
        return Request(
            part: index, range: part.range.lowerBound + part.received..<part.range.upperBound)
    }

    /// When `next` may have a request that it has not now; `never` where one has to end first.
    public var nextDeadline: Instant {
        parts.contains { $0.start == nil && !$0.isComplete }
            && parts.count(where: { $0.start != nil }) < connectionCount ? pauseEnd : .never
    }

    /// The request of a part has brought so many bytes until now.
    public mutating func arrived(_ count: Int, of part: Int) {
        guard let start = parts[part].start, count > 0 else { return }
        parts[part].received = min(start + count, parts[part].range.count)
        failureCount = 0
    }

    /// The request of a part has ended. False where it is time to give up: too many in a row have
    /// brought nothing.
    public mutating func ended(_ part: Int, _ ending: Ending, at now: Instant) -> Bool {
        let hasGrown = parts[part].received > parts[part].start ?? 0
        parts[part].start = nil
        if case .busy = ending { connectionCount = max(1, connectionCount - 1) }
        guard !parts[part].isComplete else { return true }
        if !hasGrown { failureCount += 1 }
        let pause = Interval.milliseconds(250 << min(max(1, failureCount), 7))
        var end = now + pause
        if case .busy(let wanted?) = ending {
            end = max(end, now + min(wanted, Limits.downloadPauseTime))
        }
        pauseEnd = max(pauseEnd, end)
        return failureCount < Limits.downloadFailureCount
    }
}

/// How fast something goes, from what was there at the last moments.
public struct SpeedEstimate: Sendable {
    private var samples: [(time: Instant, count: Int)] = []

    public init() {}

    /// So many bytes were there at this time.
    public mutating func add(_ count: Int, at now: Instant) {
        if let last = samples.last, now.since(last.time) < .milliseconds(250) { return }
        samples.append((now, count))
        // Ten seconds are enough to even out what several connections do.
        while let first = samples.first, now.since(first.time) > .seconds(10), samples.count > 2 {
            samples.removeFirst()
        }
    }

    /// Bytes in a second, or nil while too little is known.
    public var bytesPerSecond: Double? {
        guard let first = samples.first, let last = samples.last else { return nil }
        let seconds = last.time.since(first.time).seconds
        guard seconds >= 0.5, last.count > first.count else { return nil }
        return Double(last.count - first.count) / seconds
    }
}
