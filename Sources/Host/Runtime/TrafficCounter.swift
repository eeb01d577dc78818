import Platform
import Store

/// Counts the bytes sent and received per local day, across restarts.
struct TrafficCounter {
    private let directory: DataDirectory?
    private var day: Int
    /// The bytes that the node sent and received today before this process started. It is 0 after
    /// midnight.
    private var base: UInt64
    /// The bytes that this process had sent and received at the last midnight.
    private var totalAtMidnight: UInt64 = 0
    private var total: UInt64 = 0
    private var savedByteCount: UInt64
    private var nextSaveSeconds: UInt64

    init(directory: DataDirectory?, at wall: WallTime) {
        self.directory = directory
        day = wall.day
        base = directory?.traffic(onDay: wall.day) ?? 0
        savedByteCount = base
        nextSaveSeconds = wall.seconds + RuntimeSettings.trafficKeepSeconds
    }

    var todayByteCount: UInt64 { base + (total - totalAtMidnight) }

    /// Updates today's traffic count from the number of bytes that this process has sent and
    /// received since it started.
    mutating func count(_ total: UInt64, at wall: WallTime) {
        self.total = max(self.total, total)
        if wall.day != day {
            day = wall.day
            base = 0
            totalAtMidnight = self.total
        }
        if wall.seconds >= nextSaveSeconds { save(at: wall) }
    }

    /// Saves today's traffic count in the data directory if it has changed.
    mutating func save(at wall: WallTime) {
        nextSaveSeconds = wall.seconds + RuntimeSettings.trafficKeepSeconds
        guard let directory, todayByteCount != savedByteCount else { return }
        savedByteCount = todayByteCount
        // If the disk is full, the count goes on in memory.
        try? directory.keep(traffic: todayByteCount, onDay: day)
    }
}
