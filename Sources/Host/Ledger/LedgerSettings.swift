import Primitives

/// When a process writes its ledger, and how long it waits for another process's lock on the file.
enum LedgerSettings {
    /// The first and the longest pause before a failed write to the ledger is tried again.
    static let retryPauses = Interval.milliseconds(300)...Interval.seconds(30)
    /// How long a write waits for the ledger's lock, during which other disk jobs wait too.
    static let lockWait = Interval.milliseconds(50)
    /// How long a process that is exiting waits for the ledger's lock.
    static let lastLockWait = Interval.seconds(2)
    /// How long other processes may keep the ledger locked before that is reported as a problem.
    static let lockPatience = Interval.seconds(10)
}
