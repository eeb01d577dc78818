public import Primitives

/// Timing of the event loop and of the presence thread.
public enum RuntimeSettings {
    /// Batches received in a row before timers have their turn.
    static let datagramBatchesPerTurn = 4
    /// How long the stages of a node that is told to end may migrate before it goes.
    static let leaveMigrationTime = Interval.seconds(3)
    /// After the owner came back the step that runs is abandoned after this time.
    static let reclaimAbandonTime = Interval.milliseconds(120)
    /// How often sensors are read while the machine works for others, and while it does not.
    static let presenceLookInterval = Interval.milliseconds(100)
    static let presenceLookIntervalAtRest = Interval.milliseconds(500)
    /// The counters that the owner can ask for are updated this often.
    public static let metricsInterval = Interval.milliseconds(250)
    /// The day's traffic is written down this often, where it has changed.
    static let trafficKeepSeconds: UInt64 = 10
}
