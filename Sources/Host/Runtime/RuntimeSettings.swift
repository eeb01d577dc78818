public import Primitives

/// Timing constants for a node's event loop and its idle detection thread.
public enum RuntimeSettings {
    /// How many batches of datagrams are received before timers get a turn.
    static let datagramBatchesPerTurn = 4
    /// A timer that is this late shows that the event loop was stalled by other work.
    static let stallTime = Interval.milliseconds(10)
    /// The length of the disk thread's queue at which downloads wait for it. The rest is for the
    /// chunks that were already requested, and for other jobs.
    static let diskBacklogCount = Limits.computeJobCount / 2
    /// How long a node that is shutting down waits for its stages to migrate.
    static let leaveMigrationTime = Interval.seconds(3)
    /// How long a running forward pass may continue after the machine's owner returns.
    static let reclaimAbandonTime = Interval.milliseconds(120)
    /// How often the idle sensors are read while the node is working for others, and while it is
    /// not.
    static let presenceLookInterval = Interval.milliseconds(100)
    static let presenceLookIntervalAtRest = Interval.milliseconds(500)
    /// How often the counters reported on the control socket are refreshed.
    public static let metricsInterval = Interval.milliseconds(250)
    /// How often the count of the node's traffic today is saved to disk, if it has changed.
    static let trafficKeepSeconds: UInt64 = 10
    /// After comparing its loaded weights with their hashes, a node waits this many times as long
    /// as that took before it does so again, and at least the time that follows.
    static let weightCheckRestFactor = 50
    static let weightCheckRestLowest = Interval.seconds(60)
    /// How long a leaving node or client waits for the last claims and vouchers of its requests.
    static let leaveSettlementTime = Interval.milliseconds(500)
    /// How long a node keeps a model loaded after the last task that used it.
    static let taskMemoryTime = Interval.seconds(60)
}
