internal import Primitives

/// One session's share of this node's uplink: the targets that its congestion controller aims for.
struct UplinkShare {
    /// The standing queue at the uplink that congestion control aims for: a delay that is common to
    /// all sessions, plus some bytes per session, which make equal sessions converge to equal
    /// rates.
    var targetDelay: Interval
    var queuedByteCount: Int
    /// The smallest congestion window of a session, however long the queue at the uplink is.
    var minimumWindow: Int
    /// Whether other peer sessions are sending over this node's uplink at the same time.
    var isShared = false
    /// One session's equal share of this node's measured uplink rate, in bytes per second; 0 if the
    /// rate is unknown.
    var fairRate = 0
}

/// The access link that all wide-area sessions of a node share. Tracks its capacity, how many
/// sessions are sending, and when other traffic must yield to activations.
struct Uplink {
    private(set) var capacity = RateEstimate()
    private(set) var loss = LossEstimate()
    /// How many sessions sent over this node's uplink in the current time period, and in the last.
    private var senderCounts = (current: 0, previous: 0)
    private var period: UInt64 = 0
    /// The start and end of the latest stretch in which this node sent activations continuously.
    private var activationsSince = Instant.origin
    private(set) var activationsUntil = Instant.origin

    private var senderCount: Int { max(1, senderCounts.current, senderCounts.previous) }

    func share(isInteractive: Bool, isWide: Bool) -> UplinkShare {
        let (packet, count) = (Limits.datagramByteCount, isWide ? senderCount : 1)
        var share =
            isInteractive
            ? UplinkShare(
                targetDelay: CongestionSettings.interactiveDelay, queuedByteCount: packet,
                minimumWindow: 8 * packet)
            : UplinkShare(
                targetDelay: CongestionSettings.backgroundDelay, queuedByteCount: packet / 2,
                minimumWindow: 2 * packet)
        if isWide { share.fairRate = (capacity.bytesPerSecond ?? 0) / count }
        guard count > 1 else { return share }
        share.isShared = true
        // Half of the queue is divided equally among the sessions, which evens out their rates.
        share.targetDelay = share.targetDelay / 2
        share.queuedByteCount += share.targetDelay.byteCount(at: capacity.bytesPerSecond ?? 0)
        share.queuedByteCount /= count
        share.minimumWindow = max(share.minimumWindow / count, packet / 8)
        return share
    }

    /// Updates the uplink's estimated rate and its count of senders when a wide-area session
    /// completes a round trip.
    ///
    /// - Parameter countedPeriod: The period in which the session was last counted as a sender.
    mutating func add(_ round: Round, countedPeriod: inout UInt64, at now: Instant) {
        let present = now.nanoseconds / CongestionSettings.sharingPeriod.nanoseconds
        if present != period {
            senderCounts = (0, present == period + 1 ? senderCounts.current : 0)
            period = present
        }
        // Acknowledgements and small control messages take no share.
        guard round.byteCount >= Limits.datagramByteCount - 100 else { return }
        if exchange(&countedPeriod, with: present) != present { senderCounts.current += 1 }
        if let rate = round.deliveryRate, senderCount == 1 {
            capacity.add(rate, isSaturated: round.isSaturated)
        }
    }

    mutating func add(deliveredCount: Int, lostCount: Int) {
        loss.add(deliveredCount: deliveredCount, lostCount: lostCount)
    }

    mutating func sentActivations(at now: Instant) {
        if activationsUntil < now { activationsSince = now }
        activationsUntil = now + CongestionSettings.activationHoldTime
    }

    /// Whether this node's own activations have kept the uplink busy for a while.
    func isBacklogged(at now: Instant) -> Bool {
        now < activationsUntil && now.since(activationsSince) >= CongestionSettings.relayYieldTime
    }

    /// Discards the measured rate and packet loss of this node's uplink after its network changed.
    mutating func forgetMeasurements() { (capacity, loss) = (RateEstimate(), LossEstimate()) }
}
