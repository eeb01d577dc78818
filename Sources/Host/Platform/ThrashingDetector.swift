package import Primitives

/// Corrects the available memory when this process and another keep evicting each other's files.
///
/// The kernel calls mapped files available, even the weights of another inference program. They
/// count as used here once evicted pages are being read again (refaults, see the kernel's
/// mm/workingset.c). A copy maps nothing, so it changes nothing, however many pages it evicts.
package struct ThrashingDetector: Sendable {
    /// How long refaults add up, which lets even a hard disk reach the threshold.
    private static let window = Interval.seconds(30)
    /// How long mapped files count as used. After that, their program may have become idle.
    private static let holdTime = Interval.minutes(10)

    private var last: MemoryReading?
    private var refaultByteCount: UInt64 = 0
    private var windowEnd = Instant.origin
    private var holdEnd = Instant.origin

    package init() {}

    /// Returns the memory that this process can use without evicting what others need.
    package mutating func availableByteCount(after reading: MemoryReading, at now: Instant)
        -> UInt64
    {
        if windowEnd <= now {
            refaultByteCount = 0
            windowEnd = now + Self.window
        }
        if let last = exchange(&self.last, with: reading) {
            // The pages with which this process grows are its own load, and no sign of a conflict.
            let growth = reading.ownMappedByteCount.less(last.ownMappedByteCount)
            refaultByteCount += reading.refaultByteCount.less(last.refaultByteCount)
            refaultByteCount = refaultByteCount.less(growth)
        }
        if refaultByteCount > reading.totalByteCount / 32 { holdEnd = now + Self.holdTime }
        guard now < holdEnd else { return reading.availableByteCount }
        // Every computer maps programs and libraries, for which a budget leaves this much.
        let contested = reading.othersMappedByteCount.less(reading.totalByteCount / 10)
        return reading.availableByteCount.less(contested)
    }
}
