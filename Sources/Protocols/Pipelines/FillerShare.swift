internal import Primitives

/// Decides how many tokens of background orders a stage runs while it has a live request.
///
/// A decoding step leaves most of the arithmetic units unused, and a remote entry's round trip all
/// of them. These fillers use both. They may delay each live step by a quarter of its compute time
/// and an eighth of its round trip on average, as measured on this computer.
struct FillerShare: Sendable {
    /// A batch whose layers have run beside a live request.
    struct Batch: Sendable {
        let time: Interval
        let endedAt: Instant
        var fillerCount = 0
        /// The other requests' tokens, whether some are a prompt's, and when the first arrived.
        var liveCount = 0
        var hasPrompt = false
        var cameAt = Instant.never
    }

    /// After so many live batches, one runs without fillers again, to be timed.
    private static let timingInterval = 64
    /// The most that fillers can save up and owe, in the allowances of so many live batches.
    private static let balanceCounts: (saved: Int64, owed: Int64) = (4, 16)
    /// A longer pause between live steps is no round trip.
    private static let awayMaximum = Interval.seconds(1)

    /// The fillers' tokens in a batch.
    private var rowCount = 1
    /// The nanoseconds by which the fillers have stayed below their allowance.
    private var balance: Int64 = 0
    /// The time of a batch without fillers by its token count, and which batch that was.
    private var aloneTimes = [(time: Interval, number: Int)?](
        repeating: nil, count: Limits.shortStepRowCount + 1)
    private var batchNumber = 0
    /// The time of the latest batch without a live prompt.
    private var batchTime = Interval.zero
    /// When the latest live batch ended, and the pause before it.
    private var leftAt: Instant?
    private var away = Interval.zero
    /// When the latest batch of only fillers ended.
    private var filledAt = Instant.origin

    /// From when no live step is expected any longer.
    var idleAt: Instant { leftAt.map { $0 + max(away * 2, batchTime) } ?? .origin }

    /// The fillers' tokens in a batch with so many tokens of other requests' short steps.
    func rowCount(beside liveCount: Int, at now: Instant) -> Int {
        guard liveCount == 0 else {
            return balance >= 0 && aloneTime(of: liveCount) != nil ? rowCount : 0
        }
        guard now < idleAt else { return max(rowCount, PipelineSettings.yieldingChunkRowCount) }
        return batchTime * 2 <= away ? rowCount : 0
    }

    private func aloneTime(of liveCount: Int) -> Interval? {
        guard liveCount < aloneTimes.count, let (time, number) = aloneTimes[liveCount],
            batchNumber - number < Self.timingInterval
        else { return nil }
        return time
    }

    /// Notes a batch, whose results are ready now.
    mutating func note(_ batch: Batch, at now: Instant) {
        let time = batch.time + now.since(batch.endedAt)
        if batch.liveCount == 0 {
            (batchTime, filledAt) = (time, now)
        } else if batch.hasPrompt {
            (leftAt, away) = (now, .zero)
        } else {
            noteDecoding(batch, took: time, at: now)
        }
    }

    private mutating func noteDecoding(_ batch: Batch, took time: Interval, at now: Instant) {
        let (liveCount, fillerCount, cameAt) = (batch.liveCount, batch.fillerCount, batch.cameAt)
        let alone = fillerCount == 0 ? time : aloneTime(of: liveCount) ?? time
        if fillerCount == 0, liveCount < aloneTimes.count {
            aloneTimes[liveCount] = (time, batchNumber)
        }
        let wait = leftAt == nil ? .zero : filledAt.since(cameAt)
        away = min(cameAt.since(leftAt ?? cameAt), Self.awayMaximum)
        (leftAt, batchTime, batchNumber) = (now, time, batchNumber + 1)
        let allowance = Int64((alone / 4 + away / 8).nanoseconds)
        let delay = Int64((time + wait).nanoseconds) - Int64(alone.nanoseconds)
        balance = min(
            max(balance + allowance - delay, -Self.balanceCounts.owed * allowance),
            Self.balanceCounts.saved * allowance)
        if delay > allowance, balance < allowance {
            rowCount = max(1, rowCount - 1)
        } else if delay <= allowance, balance >= allowance, fillerCount >= rowCount {
            rowCount = min(rowCount + 1, Limits.promptStepRowCount)
        }
    }

    /// Notes that the stage has no live request. What fits into a batch stays known.
    mutating func rest() { (leftAt, away, balance) = (nil, .zero, 0) }
}
