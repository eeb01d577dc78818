internal import Primitives

/// Congestion control's measurements of a network path over one round trip. A round ends when a
/// packet that was sent after its start is acknowledged.
struct Round {
    /// The bytes that the peer acknowledged during one round trip.
    var byteCount = 0
    /// The lowest round-trip time and queueing delay among the packets of one round trip. Minima
    /// ignore jitter and ack aggregation: what remains is the standing queue.
    var roundTrip = Interval.hours(1)
    var queueDelay = Interval.hours(1)
    /// The highest queueing delay among the packets of one round trip, which also shows the queue
    /// of a short burst.
    var peakQueueDelay = Interval.zero
    /// The rate at which the packets of one round trip reached the peer, in bytes per second; nil
    /// if there were too few to tell. A burst arrives at the bottleneck's rate even if the path is
    /// mostly idle.
    var deliveryRate: Int?
    /// The rate at which the round trip's last burst arrived, if it had one. Unlike the delivery
    /// rate, it is not lowered by the sender's pauses.
    var burstRate: Int?
    /// The rate at which packets left a queue that lasted for `longRoundTrip`, if there was one. A
    /// round trip's minimum delay can miss such a queue.
    var queuedRate: Int?
    /// Whether the sender ran out of data while the packets of one round trip were sent or in
    /// flight.
    var isApplicationLimited = false

    var isLong: Bool { roundTrip - queueDelay >= CongestionSettings.longRoundTrip }

    /// Whether the bottleneck link, and not the sender, limited a round trip's delivery rate.
    var isSaturated: Bool { queueDelay >= CongestionSettings.saturationDelay }
}

/// Measures a path from acknowledgements: queueing delay, delivery rate and loss.
struct PathModel {
    private(set) var capacity = RateEstimate()
    private(set) var loss = LossEstimate()
    private var baseRoundTrip = WindowedMinimum()
    /// The lowest recent one-way delay to a peer. It includes the offset between the two clocks,
    /// which cancels out when the queueing delay is computed.
    private var baseOneWayDelay = WindowedMinimum()
    /// When the first packet was sent on a session's current network path. Acks and losses of
    /// earlier packets say nothing about this path.
    private var startedAt = Instant.never
    private var round = Round()
    private var roundStartedAt = Instant.origin
    private var train = Train()
    /// The packets that were sent back to back, as far as they have been acknowledged.
    private var burst = (sentAt: Instant.origin, train: Train())
    /// The latest packets that all waited in a queue.
    private var queued = Train()
    private var applicationLimitedRoundCount = 0

    /// A packet train for measuring a path's delivery rate: the packets of one round trip that
    /// arrived after its first acknowledged one.
    private struct Train {
        var first: Instant?
        var last = Instant.origin
        var byteCount = 0
        var usesPeerClock = false

        /// Starts over if the arrival is timed by another clock.
        mutating func add(_ count: Int, arrivedAt: Instant, usesPeerClock: Bool) {
            if first != nil, self.usesPeerClock == usesPeerClock {
                (last, byteCount) = (arrivedAt, byteCount + count)
            } else {
                self = Train(first: arrivedAt, usesPeerClock: usesPeerClock)
            }
        }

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

    /// Records that the sender has no more data. This round trip and the next count as
    /// application-limited for congestion control, since packets are acknowledged a round later.
    mutating func ranOutOfData() { applicationLimitedRoundCount = 2 }

    mutating func lost(sentAt: Instant) {
        if sentAt >= startedAt { loss.add(lostCount: 1) }
    }

    /// Adds an ack frame's sample to a path's delay, rate and loss estimates. If the ack ends a
    /// round trip, returns that round's measurements.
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
        if delay < CongestionSettings.lastingQueueDelay {
            queued = Train()
        } else {
            queued.add(sample.byteCount, arrivedAt: arrivedAt, usesPeerClock: usesPeerClock)
            if arrivedAt.since(queued.first ?? arrivedAt) >= CongestionSettings.longRoundTrip {
                round.queuedRate = queued.rate
            }
        }
        if timing.sentAt.since(burst.sentAt) < CongestionSettings.burstTime {
            burst.train.add(sample.byteCount, arrivedAt: arrivedAt, usesPeerClock: usesPeerClock)
            round.burstRate = burst.train.rate ?? round.burstRate
        } else {
            burst = (timing.sentAt, Train(first: arrivedAt, usesPeerClock: usesPeerClock))
        }
        guard timing.sentAt >= roundStartedAt else {
            train.add(sample.byteCount, arrivedAt: arrivedAt, usesPeerClock: usesPeerClock)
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

    /// Estimates the queueing delay on the way to a peer from one acknowledged packet. The
    /// round-trip time also rises with queues on the return path, and the one-way delay with clock
    /// drift, so the smaller rise is the better estimate.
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

/// The minimum of a path's delay samples over the current and the previous time period. Old samples
/// expire, so that the value follows route changes.
struct WindowedMinimum {
    private var current = Int.max
    private var previous = Int.max
    private var period: UInt64 = 0

    var value: Int? { current == .max ? nil : min(current, previous) }

    /// Adds a delay sample, and returns by how much it exceeds the path's recent minimum delay.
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
    /// The estimated rate of a path's bottleneck link, in bytes per second; nil before any sample.
    private(set) var bytesPerSecond: Int?
    /// Whether a link was ever saturated, so that its estimated rate is more than a lower bound.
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
    /// Whether enough packets have been sent for the estimated loss rate to be published.
    var isSignificant: Bool { totalCount >= CongestionSettings.lossMemoryCount / 4 }

    mutating func add(deliveredCount: Int = 0, lostCount added: Int = 0) {
        lostCount += added
        totalCount += deliveredCount + added
        if totalCount >= CongestionSettings.lossMemoryCount {
            (lostCount, totalCount) = (lostCount / 2, totalCount / 2)
        }
    }
}
