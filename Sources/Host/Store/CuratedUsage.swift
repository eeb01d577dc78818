public import Platform
public import Primitives

/// The disk space that a curated swarm has taken on each day, and the models' bytes that were
/// downloaded for it. The file `usage` has a line `DAY DISK DOWNLOADED` for each.
public struct CuratedUsage: Hashable, Sendable {
    public struct Day: Hashable, Sendable {
        /// The size of the stored layers at the end of the day.
        public var diskByteCount: UInt64 = 0
        public var downloadedByteCount: UInt64 = 0
    }

    /// The period of the download limit. It slides, so that volunteers don't all stop and resume
    /// on the same date.
    public static let monthDayCount = 30

    public private(set) var days: [CalendarDay: Day] = [:]
    private let path: String

    /// Reads the file, without its damaged lines.
    public init(in folder: String) {
        path = folder + "/usage"
        let bytes = (try? Files.read(path, limit: Limits.curatedUsageDayCount * 64)) ?? []
        for line in String(decoding: bytes, as: UTF8.self).split(separator: "\n") {
            let words = line.split(separator: " ")
            guard words.count >= 3, let day = CalendarDay(String(words[0])),
                let disk = UInt64(words[1]), let downloaded = UInt64(words[2])
            else { continue }
            days[day] = Day(diskByteCount: disk, downloadedByteCount: downloaded)
        }
    }

    public var latestDiskByteCount: UInt64 {
        days.max { $0.key < $1.key }?.value.diskByteCount ?? 0
    }

    /// What the downloads of the last 30 days have left of a limit.
    public func remainder(of limit: UInt64, on today: CalendarDay) -> UInt64 {
        (0..<Self.monthDayCount).reduce(limit) { left, age in
            left - min(left, days[today + -age]?.downloadedByteCount ?? 0)
        }
    }

    public mutating func note(diskByteCount: UInt64, downloaded: UInt64, on day: CalendarDay) {
        if days[day] == nil, days.count >= Limits.curatedUsageDayCount, let first = days.keys.min()
        {
            days[first] = nil
        }
        days[day, default: Day()].diskByteCount = diskByteCount
        days[day, default: Day()].downloadedByteCount &+= downloaded
    }

    public func save() throws(SystemError) {
        let lines = days.map { "\($0) \($1.diskByteCount) \($1.downloadedByteCount)\n" }
        try Files.write(Array(lines.sorted().joined().utf8), to: path, isDurable: false)
    }
}
