public import Wire

/// The time, traffic and energy that a node has spent in some period.
public struct Usage: Hashable, Sendable {
    /// The time during which a node had at least one request open as a stage.
    public var workMilliseconds: UInt64 = 0
    /// The bytes that a node has sent and received, including IP and UDP headers.
    public var trafficByteCount: UInt64 = 0
    /// The energy of a node's work according to the CPU's energy counters.
    public var measuredMillijoules: UInt64 = 0
    /// A node's work whose energy could not be measured, as time at full CPU load.
    public var unmeasuredMilliseconds: UInt64 = 0

    public init() {}

    public static func += (sum: inout Usage, other: Usage) { sum = sum.combined(other, by: &+) }

    /// The usage between two readings of a node's running totals, which never decrease.
    func since(_ earlier: Usage) -> Usage { combined(earlier) { $0 - min($0, $1) } }

    private func combined(_ other: Usage, by combine: (UInt64, UInt64) -> UInt64) -> Usage {
        var result = Usage()
        result.workMilliseconds = combine(workMilliseconds, other.workMilliseconds)
        result.trafficByteCount = combine(trafficByteCount, other.trafficByteCount)
        result.measuredMillijoules = combine(measuredMillijoules, other.measuredMillijoules)
        result.unmeasuredMilliseconds = combine(
            unmeasuredMilliseconds, other.unmeasuredMilliseconds)
        return result
    }
}

/// What a ledger holds for one day: a node's work, and what it spent on that work.
public struct DailySums: Hashable, Sendable {
    public var work: WorkTally
    public var usage: Usage

    public init(work: WorkTally = WorkTally(), usage: Usage = Usage()) {
        (self.work, self.usage) = (work, usage)
    }

    public static func += (sum: inout DailySums, other: DailySums) {
        sum.work += other.work
        sum.usage += other.usage
    }
}
