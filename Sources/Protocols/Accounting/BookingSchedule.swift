public import Primitives

/// Decides when a node's event loop hands its work and usage to the ledger, and counts its time at
/// work. Traffic alone never wakes the loop.
public struct BookingSchedule: Sendable {
    /// How often new work and vouchers are written to the ledger. A crash loses no more than that.
    private static let bookingInterval = Interval.seconds(2)
    /// How often a node's time at work and energy are written while it has no work to book.
    private static let usageInterval = Interval.seconds(10)
    /// How often an idle node writes its traffic to the ledger.
    private static let trafficInterval = Interval.minutes(15)

    private var totals = Usage()
    private var booked = Usage()
    private var bookedAt: Instant
    private var workTime = Interval.zero
    private var workingSince: Instant?

    public init(at now: Instant) { bookedAt = now }

    /// Takes in a node's traffic and energy since it started, and whether it is running a stage.
    public mutating func note(_ usage: Usage, isWorking: Bool, at now: Instant) {
        if let workingSince { workTime = workTime + now.since(workingSince) }
        workingSince = isWorking ? now : nil
        totals = usage
        totals.workMilliseconds = workTime.milliseconds
    }

    /// When a node's event loop has to wake up to write the ledger.
    public func nextDeadline(hasBookings: Bool) -> Instant {
        if hasBookings { return bookedAt + Self.bookingInterval }
        var effort = totals.since(booked)
        effort.trafficByteCount = 0
        return effort == Usage() ? .never : bookedAt + Self.usageInterval
    }

    /// Whether a node's event loop, which is awake, should write the ledger now.
    public func isDue(hasBookings: Bool, at now: Instant) -> Bool {
        nextDeadline(hasBookings: hasBookings) <= now
            || totals != booked && bookedAt + Self.trafficInterval <= now
    }

    /// Returns a node's usage since the last call, and starts the wait for the next ledger write.
    public mutating func take(at now: Instant) -> Usage {
        defer { (booked, bookedAt) = (totals, now) }
        return totals.since(booked)
    }
}
