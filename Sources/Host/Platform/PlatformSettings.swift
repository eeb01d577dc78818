public import Primitives

/// Timing constants for the thread pool and the output queue.
public enum PlatformSettings {
    /// Spin iterations before a pool thread or its caller sleeps. They take some tens of
    /// microseconds, the gap between two matmuls of a layer.
    static let poolSpinCount = 1_000
    /// A wait this long for the last part of a job counts as a stall: another program took a core.
    static let poolStallTime = Interval.microseconds(300)
    /// The cap on the saved time credited to pool threads, and thus the most that consecutive
    /// stalls may cost before a thread is paused.
    static let poolCredit = Interval.milliseconds(5)
    /// The initial and maximum pause for a thread whose stalls cost more time than it saved.
    static let poolRestMinimum = Interval.milliseconds(20)
    public static let poolRestMaximum = Interval.seconds(2)
    /// Spin iterations before the compute thread sleeps. Few, because steps are usually far apart.
    static let computeSpinCount = 100
    /// How long a writer waits for a reader that has kept up so far.
    static let outputPatience = Interval.milliseconds(20)
    /// How often a blocked writer checks for a signal.
    static let outputLookInterval = Interval.milliseconds(100)
    /// How long to wait for a stalled reader after a termination signal.
    static let outputFarewellTime = Interval.milliseconds(500)
}
