import Primitives

/// When a process writes its ledger, and how long it waits for another process's lock on the file.
enum LedgerSettings {
    /// How often new work and vouchers are written to the ledger. A crash loses no more than that.
    static let bookingInterval = Interval.seconds(2)
    /// How often a node's time at work and energy are written while it has no work to book.
    static let usageInterval = Interval.seconds(10)
    /// How often an idle node writes its traffic to the ledger.
    static let trafficInterval = Interval.minutes(15)
    /// The first and the longest pause before a failed write to the ledger is tried again.
    static let retryPauses = Interval.milliseconds(300)...Interval.seconds(30)
    /// How long a write waits for the ledger's lock, during which other disk jobs wait too.
    static let lockWait = Interval.milliseconds(50)
    /// How long a process that is exiting waits for the ledger's lock.
    static let lastLockWait = Interval.seconds(2)
    /// How long other processes may keep the ledger locked before that is reported as a problem.
    static let lockPatience = Interval.seconds(10)
}
