import Platform
import Primitives
import Runtime
import Store

/// Records a `CuratedNode`'s disk use and downloads, and holds it to its monthly download limit.
struct CuratedMeter {
    private static let interval = Interval.seconds(5)

    private let store: ModelStore
    private let limit: UInt64
    private var usage: CuratedUsage
    private var countedByteCount: UInt64 = 0
    private var nextLook = Instant.origin
    private var today: CalendarDay { CalendarDay(unixSeconds: SystemClock.wallSeconds()) }

    init(of store: ModelStore, in directory: DataDirectory, _ settings: Settings) throws {
        (self.store, usage) = (store, CuratedUsage(in: directory.path))
        limit = try Self.monthlyLimit(settings)
    }

    /// Enough to fill the disk and replace all of it once, and at least five days' traffic.
    static func monthlyLimit(_ settings: Settings) throws -> UInt64 {
        func size(_ name: OptionName) throws -> UInt64 {
            min(UInt64(try settings.byteCount(name) ?? .max), .max / 5)
        }
        return try max(2 * size(.disk), 5 * size(.dailyData))
    }

    mutating func advance(_ loop: inout NodeLoop, at now: Instant) {
        if nextLook <= now {
            nextLook = now + Self.interval
            record(loop)
        }
        let left = usage.remainder(of: limit, on: today)
        loop.limitDownloads(to: left - min(left, loop.downloadedByteCount - countedByteCount))
    }

    mutating func record(_ loop: borrowing NodeLoop) {
        let (before, total) = (usage, loop.downloadedByteCount)
        usage.note(
            diskByteCount: store.pieceByteCount, downloaded: total - countedByteCount, on: today)
        countedByteCount = total
        // If the disk is full, the count goes on in memory.
        if usage != before { try? usage.save() }
    }
}
