public import Primitives

/// Timeouts and tuning constants for pipeline-parallel inference: failure detection, failover and
/// batching.
public enum PipelineSettings {
    /// When activations are replayed to a replacement stage: the most messages that may be
    /// unconfirmed, and the maximum size of each.
    static let replayWindowCount = 4
    static let replayByteCount = 1_024 * 1_024
    /// The most bytes of activations that a request with large steps has in flight, unless they
    /// are a single step. Together with a replay, they fit in a session's send queue.
    public static let flightByteCount = 8 * 1_024 * 1_024
    /// The most halves of a request's large steps that wait for their other half.
    static let waitingHalfCount = 4
    /// A node that is alive but leaves the entry's offer to run a stage unanswered for this long
    /// counts as lost.
    static let openTimeout = Interval.seconds(10)
    /// How long a stage generates without any packet from the entry, which by then would have
    /// acknowledged a report or asked for the stage's status.
    static let orderSilenceTimes = (live: Interval.seconds(7), background: Interval.seconds(15))
    /// A request fails once stages have failed this often to compute the same tokens, because the
    /// cause is then the model or the prompt rather than a node.
    static let computeFailureCount = 3
    /// The bounds of how long an entry waits for a step's result before it queries its stages, and
    /// that timeout's value before the first step completes.
    static let stepTimeoutLowest = Interval.milliseconds(100)
    static let stepTimeoutHighest = Interval.seconds(2)
    static let stepTimeoutInitial = Interval.milliseconds(500)
    /// The bounds of the time in which a stage must answer a status query before it is lost.
    static let answerTimeoutLowest = Interval.milliseconds(400)
    static let answerTimeoutHighest = Interval.seconds(3)
    /// A stage that has a session with the entry may stay silent for at least this many of the
    /// transport's probe timeouts (PTO) before it counts as lost.
    static let silenceProbeCount = 6
    /// For this long after a stage returns from a network outage, a broken connection to a
    /// neighboring stage is reestablished instead of causing a failover.
    static let revivalGraceTime = Interval.seconds(15)
    /// The interval at which an entry queries the status of its stages while a step is overdue. It
    /// grows with the wait, up to the second value.
    static let askInterval = Interval.milliseconds(500)
    static let askIntervalHighest = Interval.seconds(5)
    /// Nobody waits for a background request, and a failover repeats its work. In a large swarm,
    /// its stages may therefore be silent for this long, as when a mobile link drops out.
    static let backgroundSilenceTime = Interval.seconds(30)
    /// The extra time for which other requests may keep a background request from progressing.
    static let backgroundWaitTime = Interval.minutes(4)
    /// The interval at which an entry queries the stages of an idle request, as a keepalive.
    static let keepAliveInterval = Interval.seconds(10)
    /// A stage that answers the entry's status queries but makes no progress for this long counts
    /// as lost.
    public static let stuckTimeout = Interval.seconds(60)
    /// The entry abandons a running request after this long without a step (forward pass).
    static let requestIdleTimeout = Interval.minutes(5)
    /// A stage frees a request after this long without a message about it.
    public static let stageIdleTimeout = Interval.seconds(45)
    /// How long the entry of a closed request waits for its stages' signed receipts for their work.
    static let receiptTimeout = Interval.seconds(2)
    /// How many tokens of a prompt a core or two compute in the time of one generated token. More
    /// cores compute more, so estimates that use it err toward slow prompts.
    package static let promptSpeedup = 4
    /// The sizes, in tokens, of a stage's batches. Short steps (decoding) go first, up to
    /// `batchRowCount`. Long steps (prefill) are added in chunks of at least `batchChunkRowCount`
    /// until the batch reaches `batchFillRowCount`. The rest waits.
    package static let batchRowCount = 96
    package static let batchFillRowCount = 72
    static let batchChunkRowCount = 16
    /// The chunk of a background prompt while a stage has an interactive request.
    static let yieldingChunkRowCount = 8
    /// How many of a stage's batches may pass over a waiting step before it goes first in the next
    /// one, so that no step starves.
    static let batchPatienceCount = 4
    /// The batch scheduler prefers fewer, larger batches if they lose at most 1/n of the best
    /// throughput, where n is this value.
    static let freeRowDivisor = 8
    /// How many timings of a batch size the batch scheduler needs before it uses their estimate.
    public static let batchTimeSampleCount = 8
    /// A batch that runs slower than estimated raises the estimated time for its size by at most
    /// 1/n, where n is this value.
    static let batchTimeRiseDivisor = 32
    /// The estimated compute time for a batch size expires after this many batches without a
    /// sample.
    static let batchTimeMemoryCount = 4_096
    /// A stage waits for straggling decoding steps for 1/n of a batch's compute time, where n is
    /// this value, clamped to the two bounds that follow.
    static let batchPauseDivisor = 16
    static let batchPauseLowest = Interval.microseconds(500)
    public static let batchPauseHighest = Interval.milliseconds(5)
    /// The longest time for which a first stage delays steps to form a larger batch, and the bounds
    /// of the number of batches between such delays. That number starts at the lower bound and
    /// backs off to the upper one while delays do not help.
    public static let holdTime = Interval.milliseconds(200)
    static let holdRestLowestCount = 8
    static let holdRestHighestCount = 256
}
