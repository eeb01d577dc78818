public import Primitives

/// How a chain is watched and repaired, and how requests are batched over it.
public enum PipelineSettings {
    /// Replays under way on one hop, and bytes of one: more wait until some were run.
    static let replayWindowCount = 4
    static let replayByteCount = 1_024 * 1_024
    /// A stage that answers questions, but not its offer, for so long is lost for the request.
    static let openTimeout = Interval.seconds(10)
    /// Bounds of the time after which an entry asks its stages where a step is, and that time
    /// before the first step came back.
    static let stepTimeoutLowest = Interval.milliseconds(100)
    static let stepTimeoutHighest = Interval.seconds(2)
    static let stepTimeoutInitial = Interval.milliseconds(500)
    /// Bounds of the time in which an asked stage must answer; else it is lost for the request.
    static let answerTimeoutLowest = Interval.milliseconds(400)
    static let answerTimeoutHighest = Interval.seconds(3)
    /// A stage with a session gets at least this many of its path's probe timeouts.
    static let silenceProbeCount = 6
    /// For this long after a stage's outage, a broken hop beside it is reconnected, not replaced.
    static let revivalGraceTime = Interval.seconds(15)
    /// While a step is overdue, its stages are asked this often.
    static let askInterval = Interval.milliseconds(500)
    /// Stages of a request that waits for nothing are asked this often: they hear that it lives.
    static let keepAliveInterval = Interval.seconds(10)
    /// A stage that answers, but gets on with nothing for so long, is lost for the request.
    public static let stuckTimeout = Interval.seconds(60)
    /// A running request whose client asks for nothing is given up then.
    static let requestIdleTimeout = Interval.minutes(5)
    /// A stage that hears nothing of its request frees it then.
    public static let stageIdleTimeout = Interval.seconds(45)
    /// How long a closed request waits for its stages' receipts.
    static let receiptTimeout = Interval.seconds(2)
    /// Requests are batched in fewer groups where that lengthens a round by no more than this part.
    static let freeRowDivisor = 8
    /// Batches of a size that are measured before their time is relied on.
    public static let batchTimeSampleCount = 8
    /// The expected time of a batch rises by this part with every one that takes longer.
    static let batchTimeRiseDivisor = 32
    /// Batches after which the measured time of another size counts as outdated.
    static let batchTimeMemoryCount = 4_096
    /// How long a batch waits for the other requests of its group: this part of a batch's time,
    /// within these bounds.
    static let batchPauseDivisor = 16
    static let batchPauseLowest = Interval.microseconds(500)
    public static let batchPauseHighest = Interval.milliseconds(5)
    /// How long steps are held back at most, so that more run together, and after how many batches
    /// that is tried again: from the first number where it helped, up to the second where it did
    /// not.
    public static let holdTime = Interval.milliseconds(200)
    static let holdRestLowestCount = 8
    static let holdRestHighestCount = 256
}
