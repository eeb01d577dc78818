public import Primitives

/// Timeouts and tuning constants for failure detection, failover and batching.
public enum PipelineSettings {
    /// The maximum number of unconfirmed replays on one hop, and the maximum size of each.
    static let replayWindowCount = 4
    static let replayByteCount = 1_024 * 1_024
    /// A live stage that leaves its offer unanswered for this long is lost.
    static let openTimeout = Interval.seconds(10)
    /// The bounds of the step timeout, after which an entry queries its stages, and its value
    /// before the first step completes.
    static let stepTimeoutLowest = Interval.milliseconds(100)
    static let stepTimeoutHighest = Interval.seconds(2)
    static let stepTimeoutInitial = Interval.milliseconds(500)
    /// The bounds of the time in which a stage must answer a status query before it is lost.
    static let answerTimeoutLowest = Interval.milliseconds(400)
    static let answerTimeoutHighest = Interval.seconds(3)
    /// A stage with a session gets at least this many of its path's probe timeouts.
    static let silenceProbeCount = 6
    /// For this long after a stage's outage, a broken hop beside it is reconnected, not replaced.
    static let revivalGraceTime = Interval.seconds(15)
    /// The interval between status queries while a step is overdue.
    static let askInterval = Interval.milliseconds(500)
    /// The interval between status queries for an idle request. They serve as keepalives.
    static let keepAliveInterval = Interval.seconds(10)
    /// A stage that replies but makes no progress for this long is lost.
    public static let stuckTimeout = Interval.seconds(60)
    /// A running request is abandoned after this long without a step.
    static let requestIdleTimeout = Interval.minutes(5)
    /// A stage frees a request after this long without a message about it.
    public static let stageIdleTimeout = Interval.seconds(45)
    /// How long a closed request waits for its stages' receipts.
    static let receiptTimeout = Interval.seconds(2)
    /// Fewer batches are preferred if they lose at most 1/n of the best throughput.
    static let freeRowDivisor = 8
    /// The number of samples needed before the estimate for a batch size is used.
    public static let batchTimeSampleCount = 8
    /// Each slower batch raises the estimated batch time by at most 1/n.
    static let batchTimeRiseDivisor = 32
    /// The estimate for a batch size expires after this many batches without a sample.
    static let batchTimeMemoryCount = 4_096
    /// A batch waits for stragglers for 1/n of its own duration, clamped to these bounds.
    static let batchPauseDivisor = 16
    static let batchPauseLowest = Interval.microseconds(500)
    public static let batchPauseHighest = Interval.milliseconds(5)
    /// The longest delay used to form a larger batch, and the number of batches between delays.
    /// That number starts at the lower bound and backs off to the upper one while delays do not
    /// help.
    public static let holdTime = Interval.milliseconds(200)
    static let holdRestLowestCount = 8
    static let holdRestHighestCount = 256
}
