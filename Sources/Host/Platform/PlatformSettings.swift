public import Primitives

/// Timing constants for the compute thread pool and for the queue that writes stdout and stderr.
public enum PlatformSettings {
    /// Spin iterations before a thread of the compute pool, or the pool's caller, sleeps. They take
    /// some tens of microseconds, the gap between two matmuls of a layer.
    static let poolSpinCount = 1_000
    /// If the thread pool waits this long for the last part of a parallel loop, it counts a stall:
    /// another program took a core.
    static let poolStallTime = Interval.microseconds(300)
    /// The cap on the time savings that the thread pool credits to its threads. It is also the most
    /// time that consecutive stalls from preemption may cost before the pool pauses a thread.
    static let poolCredit = Interval.milliseconds(5)
    /// The initial and maximum time for which the thread pool pauses a thread that, by being
    /// preempted, cost more time than it saved.
    static let poolRestMinimum = Interval.milliseconds(20)
    public static let poolRestMaximum = Interval.seconds(2)
    /// Spin iterations before the compute thread sleeps. Few, because steps are usually far apart.
    static let computeSpinCount = 100
    /// How long a write to stdout or stderr waits for its queued text to go out, if the reader has
    /// kept up so far.
    static let outputPatience = Interval.milliseconds(20)
    /// How often a thread that is blocked on writing stdout or stderr checks for a termination
    /// signal.
    static let outputLookInterval = Interval.milliseconds(100)
    /// How long, after a termination signal, the program waits for a stalled reader of stdout or
    /// stderr to take the remaining output.
    static let outputFarewellTime = Interval.milliseconds(500)
}
