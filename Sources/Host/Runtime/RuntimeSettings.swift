public import Primitives

/// How a node paces its threads, its batches and its sensors.
public enum RuntimeSettings {
    /// Batches received in a row before timers have their turn.
    static let datagramBatchesPerTurn = 4
    /// Rows of one batch at a stage: those of short steps first; long ones go in chunks that fill
    /// the batch up to the second number, and have at least the third. What is left waits.
    static let batchRowCount = 96
    static let batchFillRowCount = 72
    static let batchChunkRowCount = 16
    /// Batches that may run before a waiting step; then it is the first of the next one.
    static let batchPatienceCount = 4
    /// How long a prompt waits for its stages' receipts after its last token.
    static let receiptPatience = Interval.milliseconds(250)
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
    /// How long a first command waits for another import or removal; then it says so.
    static let embeddedImportPatience = Interval.seconds(60)
    /// How long a writer waits for a reader that has taken everything so far.
    static let outputPatience = Interval.milliseconds(20)
    /// How often a writer that waits for its reader looks whether a signal has come.
    static let outputLookInterval = Interval.milliseconds(100)
    /// How long a program that was told to end waits for a reader who takes nothing.
    static let outputFarewellTime = Interval.milliseconds(500)
    /// How long the stages of a node that is told to end may migrate before it goes.
    static let leaveMigrationTime = Interval.seconds(3)
    /// After the owner came back the step that runs is abandoned after this time.
    static let reclaimAbandonTime = Interval.milliseconds(120)
    /// How often sensors are read while the machine works for others, and while it does not.
    static let presenceLookInterval = Interval.milliseconds(100)
    static let presenceLookIntervalAtRest = Interval.milliseconds(500)
    /// How often power, temperature, the network connection and terminals are read.
    static let slowSensorInterval = Interval.seconds(2)
    /// The counters that the owner can ask for are updated this often.
    public static let metricsInterval = Interval.milliseconds(250)
    /// The day's traffic is written down this often, where it has changed.
    static let trafficKeepSeconds: UInt64 = 10
    /// Readings of energy counters further apart say nothing: the machine slept, or a counter went
    /// round more than once. The time between them isn't counted.
    static let energyReadingGap = Interval.seconds(30)
    /// Pauses between queries for the NAT64 prefix while the resolver does not respond.
    static let nat64RetrySeconds: [UInt32] = [1, 2, 4, 8, 16, 32]
    /// How often energy counters are read.
    static let energyReadingInterval = Interval.seconds(1)
}
