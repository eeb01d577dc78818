internal import Primitives

/// The measurements of a path over one round trip. A round ends when a packet that was sent after
/// its start is acknowledged.
struct Round {
    /// Bytes acknowledged during the round.
    var byteCount = 0
    /// The lowest round-trip time and queueing delay of the round. Minima ignore jitter and ack
    /// aggregation: what remains is the standing queue.
    var roundTrip = Interval.hours(1)
    var queueDelay = Interval.hours(1)
    /// The highest queueing delay of the round, which also shows the queue of a short burst.
    var peakQueueDelay = Interval.zero
    /// The rate at which the round's packets arrived, in bytes per second; nil if there were too
    /// few to tell. A burst arrives at the bottleneck's rate even if the path is mostly idle.
    var deliveryRate: Int?
    /// Whether the sender ran out of data while the round's packets were sent or in flight.
    var isApplicationLimited = false

    /// Whether the bottleneck, and not the sender, limited the delivery rate.
    var isSaturated: Bool { queueDelay >= CongestionSettings.saturationDelay }
}

/// Measures a path from acknowledgements: queueing delay, delivery rate and loss.
struct PathModel {
    private(set) var capacity = RateEstimate()
    private(set) var loss = LossEstimate()
    private var baseRoundTrip = WindowedMinimum()
    /// Includes the offset between the two clocks, which cancels out of the queueing delay.
    private var baseOneWayDelay = WindowedMinimum()
    /// When the first packet was sent on this path. Earlier packets took a different path.
    private var startedAt = Instant.never
    private var round = Round()
    private var roundStartedAt = Instant.origin
    private var train = Train()
    private var applicationLimitedRoundCount = 0

    /// The packets of a round that arrived after its first acknowledged one.
    private struct Train {
        var first: Instant?
        var last = Instant.origin
        var byteCount = 0
        var usesPeerClock = false

        var rate: Int? {
            guard let first, byteCount >= CongestionSettings.rateSampleByteCount,
                last.since(first) >= CongestionSettings.rateSampleTime
            else { return nil }
            return last.since(first).rate(of: byteCount)
        }
    }

    /// Whether the path leaves the local network, and so crosses this node's uplink.
    var isWide: Bool {
        baseRoundTrip.value.map { $0 >= Interval.wideAreaRoundTrip.microseconds } ?? false
    }

    mutating func sent(at now: Instant) {
        if startedAt == .never { (startedAt, roundStartedAt) = (now, now) }
    }

    /// Marks this round and the next as application-limited, since the next packets are
    /// acknowledged a round later.
    mutating func ranOutOfData() { applicationLimitedRoundCount = 2 }

    mutating func lost(sentAt: Instant) {
        if sentAt >= startedAt { loss.add(lostCount: 1) }
    }

    /// - Returns: The round that the sample ended, if any.
    mutating func add(_ sample: AckSample, at now: Instant) -> Round? {
        loss.add(deliveredCount: sample.packetCount)
        round.byteCount += sample.byteCount
        guard let timing = sample.timing, timing.sentAt >= startedAt else { return nil }
        let delay = queueDelay(of: timing, at: now)
        round.roundTrip = min(round.roundTrip, timing.roundTrip)
        round.queueDelay = min(round.queueDelay, delay)
        round.peakQueueDelay = max(round.peakQueueDelay, delay)
        let arrivedAt = timing.receivedAt ?? timing.sentAt + timing.roundTrip
        let usesPeerClock = timing.receivedAt != nil
        guard timing.sentAt >= roundStartedAt else {
            if train.usesPeerClock == usesPeerClock {
                train.last = arrivedAt
                train.byteCount += sample.byteCount
            } else {
                train = Train(first: arrivedAt, usesPeerClock: usesPeerClock)
            }
            return nil
        }
        var ended = exchange(&round, with: Round())
        ended.deliveryRate = train.rate
        ended.isApplicationLimited = applicationLimitedRoundCount > 0
        if ended.isApplicationLimited { applicationLimitedRoundCount -= 1 }
        if let rate = ended.deliveryRate { capacity.add(rate, isSaturated: ended.isSaturated) }
        roundStartedAt = now
        train = Train(first: arrivedAt, usesPeerClock: usesPeerClock)
        return ended
    }

    /// Estimates the queue that this sender fills. The round-trip time also rises with queues on
    /// the return path, and the one-way delay with clock drift, so the smaller rise is the better
    /// estimate.
    private mutating func queueDelay(of timing: AckSample.Timing, at now: Instant) -> Interval {
        var excess = baseRoundTrip.add(Int(timing.roundTrip.microseconds), at: now)
        if let receivedAt = timing.receivedAt {
            let sent = Int(timing.sentAt.since(.origin).microseconds)
            let oneWay = Int(receivedAt.since(.origin).microseconds) - sent
            excess = min(excess, baseOneWayDelay.add(oneWay, at: now))
        }
        return .microseconds(excess)
    }
}

/// The minimum over the current and the previous period. Old samples expire, so that the value
/// follows route changes.
struct WindowedMinimum {
    private var current = Int.max
    private var previous = Int.max
    private var period: UInt64 = 0

    var value: Int? { current == .max ? nil : min(current, previous) }

    /// - Returns: The sample's excess over the minimum.
    mutating func add(_ sample: Int, at now: Instant) -> Int {
        let present = now.nanoseconds / CongestionSettings.baseDelayPeriod.nanoseconds
        if present != period {
            (previous, current) = (present == period + 1 ? current : .max, .max)
            period = present
        }
        current = min(current, sample)
        return sample - min(current, previous)
    }
}

/// Estimates a bottleneck's rate from delivery rates. Samples of an unsaturated link are lower
/// bounds.
struct RateEstimate {
    /// Nil before the first sample.
    private(set) var bytesPerSecond: Int?
    /// Whether the link was ever saturated.
    private(set) var isConfirmed = false

    mutating func add(_ sample: Int, isSaturated: Bool) {
        let known = bytesPerSecond ?? 0
        if !isConfirmed {
            bytesPerSecond = isSaturated ? sample : max(known, sample)
            isConfirmed = isSaturated
        } else if isSaturated || sample > known {
            bytesPerSecond = known + (sample - known) / 8
        }
    }
}

/// The packet loss rate over the last few thousand packets.
struct LossEstimate {
    private var lostCount = 0
    private var totalCount = 0

    var perMillion: Int { lostCount * 1_000_000 / max(1, totalCount) }
    var isLossy: Bool { lostCount > 0 }
    /// Whether there are enough samples to publish the estimate.
    var isSignificant: Bool { totalCount >= CongestionSettings.lossMemoryCount / 4 }

    mutating func add(deliveredCount: Int = 0, lostCount added: Int = 0) {
        lostCount += added
        totalCount += deliveredCount + added
        if totalCount >= CongestionSettings.lossMemoryCount {
            (lostCount, totalCount) = (lostCount / 2, totalCount / 2)
        }
    }
}
