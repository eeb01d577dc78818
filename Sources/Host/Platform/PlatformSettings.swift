public import Primitives

/// Timing of the thread pool and of the output queue.
public enum PlatformSettings {
    /// Checks for work before a thread of the pool or its caller sleeps: some tens of microseconds,
    /// the time between two products of one layer.
    static let poolSpinCount = 1_000
    /// From here on, waiting for the last part of a pool's work counts as a stall: something else
    /// took a core.
    static let poolStallTime = Interval.microseconds(300)
    /// Time saved by a thread that a pool counts at most: what stalls in a row may cost before that
    /// thread rests.
    static let poolCredit = Interval.milliseconds(5)
    /// How long a thread rests whose stalls cost more than it saved: at first, and at most.
    static let poolRestMinimum = Interval.milliseconds(20)
    public static let poolRestMaximum = Interval.seconds(2)
    /// Checks for work before the compute thread sleeps: steps usually come far apart.
    static let computeSpinCount = 100
    /// How long a writer waits for a reader that has taken everything so far.
    static let outputPatience = Interval.milliseconds(20)
    /// How often a writer that waits for its reader looks whether a signal has come.
    static let outputLookInterval = Interval.milliseconds(100)
    /// How long a program that was told to end waits for a reader who takes nothing.
    static let outputFarewellTime = Interval.milliseconds(500)
}
