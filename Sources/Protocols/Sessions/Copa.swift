internal import Primitives

/// A delay-based congestion controller after Copa (Arun and Balakrishnan, NSDI 2018).
///
/// Once per round trip it moves the window towards the size that keeps a small standing queue at
/// the bottleneck. Random loss therefore costs no throughput, and loss-based TCP, which builds a
/// longer queue, takes the link. It differs from the paper in three ways (decision 29):
///
/// - The queue target is a time plus a few packets, so scheduling noise does not starve a fast
///   link. Background traffic has a lower target, and so yields to activations.
/// - It has no TCP-competitive mode.
/// - Heavy loss sets a ceiling, as in BBRv2, for policers and buffers shorter than the target.
struct Copa: CongestionController {
    private static let packet = Limits.datagramByteCount

    private var steadyWindow = CongestionSettings.initialPacketCount * packet
    /// The congestion window under which most packets of the current round trip were sent.
    private var previousWindow = CongestionSettings.initialPacketCount * packet
    private var isInSlowStart = true
    /// The highest delivery rate measured on a path so far, which determines where slow start ends.
    private var peakRate: Int?
    private var targetDelay = CongestionSettings.interactiveDelay
    /// Consecutive round trips without a queue at the bottleneck. The congestion window grows
    /// faster as this count rises (Copa's velocity).
    private var emptyRoundCount = 0

    /// The congestion controller periodically drains the bottleneck's queue, so that it can measure
    /// the path's base delay again. This is the phase of that drain.
    private var drain = Drain.notDue
    private var drainPeriod: UInt64?

    /// How far packet loss exceeds the share that congestion control tolerates as random. Each loss
    /// adds `packetsPerToleratedLoss`, and each acknowledged packet subtracts one.
    private var lossExcess = 0
    private var lossReactedAt = Instant.origin
    private var ceiling = Limits.congestionWindowByteCount
    private var ceilingRoundCount = 0
    /// A path's bandwidth-delay product in bytes: the delivery rate times the round-trip time, from
    /// the latest round trip with a rate sample.
    private var bandwidthDelayProduct = 0

    /// The phase of the congestion controller's periodic drain of the bottleneck's queue, which
    /// lets it measure the path's base delay.
    private enum Drain {
        case notDue
        case draining(window: Int)
        /// The round trip after the bottleneck's queue was drained on purpose. Its low delay is no
        /// reason to grow the congestion window.
        case refilling
    }

    var window: Int {
        if case .draining(let window) = drain { min(window, steadyWindow) } else { steadyWindow }
    }

    func pacingRate(smoothedRoundTrip: Interval) -> Int {
        let rate = smoothedRoundTrip.rate(of: window)
        // Sending too fast for a whole round trip builds a queue in proportion to its length.
        let long = Int(CongestionSettings.longRoundTrip.microseconds)
        func raised(_ rate: Int, byOneIn count: Int) -> Int {
            rate
                + (rate / count).scaled(
                    by: long, over: max(long, Int(smoothedRoundTrip.microseconds)))
        }
        guard isInSlowStart else { return max(1, raised(rate, byOneIn: 8)) }
        return max(1, min(2 * rate, peakRate.map { max(rate, raised($0, byOneIn: 4)) } ?? .max))
    }

    func burstByteCount(pacingRate: Int) -> Int {
        // The first flight is unpaced: its dispersion reveals the bottleneck rate.
        let least = isInSlowStart && peakRate == nil ? CongestionSettings.initialPacketCount : 2
        return max(least * Self.packet, CongestionSettings.burstTime.byteCount(at: pacingRate))
    }

    mutating func acknowledged(packetCount: Int) {
        lossExcess = max(0, lossExcess - packetCount)
    }

    mutating func lost(sentAt: Instant, at now: Instant) {
        guard sentAt > lossReactedAt else { return }
        lossExcess += CongestionSettings.packetsPerToleratedLoss
        guard lossExcess >= CongestionSettings.lossExcessLimit else { return }
        (lossExcess, lossReactedAt, isInSlowStart) = (0, now, false)
        // The delivery rate shows what the link can carry, so a burst of loss costs little more
        // window than the queue took up.
        let proven = min(max(bandwidthDelayProduct, steadyWindow / 2), steadyWindow * 7 / 8)
        ceiling = max(proven, 2 * Self.packet)
        (ceilingRoundCount, bandwidthDelayProduct) = (0, 0)
        steadyWindow = min(steadyWindow, ceiling)
        previousWindow = steadyWindow
    }

    mutating func roundEnded(_ round: Round, share: UplinkShare, at now: Instant) {
        targetDelay = share.targetDelay
        if round.isLong, peakRate == nil { peakRate = round.burstRate }
        if let rate = round.deliveryRate {
            // A rate that only reflects the sender's pauses would end slow start far too early.
            if peakRate != nil || !round.isLong || round.isSaturated {
                peakRate = max(peakRate ?? 0, rate)
            }
            bandwidthDelayProduct = round.roundTrip.byteCount(at: rate)
        }
        let full = fullWindow(round)
        // A drain would keep slow start's oversized window for three more round trips.
        let hasOvershot = isInSlowStart && full != nil
        guard hasOvershot || !advanceDrain(round, isShared: share.isShared, at: now) else { return }
        var proposed = isInSlowStart ? slowStartWindow(round, share) : nextWindow(round, share)
        if let full { (proposed, isInSlowStart) = (min(proposed, full), false) }
        previousWindow = steadyWindow
        raiseCeiling()
        steadyWindow = min(max(min(proposed, usableWindow(round)), share.minimumWindow), ceiling)
    }

    /// The congestion window that just fills the link, if a lasting queue has revealed the link's
    /// rate and nothing else would shrink the window.
    ///
    /// A busy receiver or a shaper makes a burst seem faster than the link. The window is then sent
    /// too fast, and its queue empties in between, where a round's lowest delay hides it.
    private func fullWindow(_ round: Round) -> Int? {
        guard let rate = round.queuedRate, isInSlowStart || round.queueDelay < targetDelay * 2
        else { return nil }
        let full = (round.roundTrip - round.queueDelay + targetDelay).byteCount(at: rate)
        return max(full, steadyWindow / 2)
    }

    /// The cap on the congestion window's growth: as much as the sender has shown that it can use.
    private func usableWindow(_ round: Round) -> Int {
        let paced = round.deliveryRate.map { (round.roundTrip + targetDelay).byteCount(at: $0) }
        let delivered = max(steadyWindow, (paced ?? 0) * 9 / 8)
        // Bursts with pauses between them leave no standing queue, however large the window is.
        // If they queue up, the window already sends them faster than the link does.
        let areBurstsQueued = round.isApplicationLimited && round.peakQueueDelay > targetDelay * 2
        if areBurstsQueued, !isInSlowStart, paced != nil { return delivered }
        // These bytes were sent under the previous window, so doubling them takes two round trips.
        let factor = isInSlowStart && round.isLong && peakRate != nil ? 4 : 2
        return max(delivered, factor * round.byteCount + Self.packet)
    }

    /// Slow start: doubles the congestion window until it covers the rate at which bursts are
    /// delivered. Waiting for a queue to form would overshoot by a whole round trip.
    private mutating func slowStartWindow(_ round: Round, _ share: UplinkShare) -> Int {
        guard isBusy(round) || peakRate == nil else { return steadyWindow }
        guard round.queueDelay < targetDelay * 2 else {
            isInSlowStart = round.deliveryRate == nil && round.byteCount < steadyWindow / 2
            return steadyWindow
        }
        guard let peakRate else { return 2 * steadyWindow }
        let rate = max(peakRate, share.fairRate * 3 / 4)
        let full = (round.roundTrip - round.queueDelay).byteCount(at: rate)
        // A window's delivery rate is known only one round later.
        if full < previousWindow + previousWindow / 8 { isInSlowStart = false }
        return min(2 * steadyWindow, max(steadyWindow, full))
    }

    /// Whether a round trip carried enough data to adjust the congestion window. A few small
    /// messages neither cause a queue nor measure it well.
    private func isBusy(_ round: Round) -> Bool {
        round.deliveryRate != nil || 4 * round.byteCount >= steadyWindow
    }

    private mutating func nextWindow(_ round: Round, _ share: UplinkShare) -> Int {
        guard isBusy(round) else { return steadyWindow }
        let roundTrip = max(1, Int(round.roundTrip.microseconds))
        let wanted = Int((round.roundTrip - round.queueDelay + targetDelay).microseconds)
        let own = min(share.queuedByteCount, max(steadyWindow / 4, Self.packet))
        let balanced = previousWindow.scaled(by: wanted, over: roundTrip) + own
        emptyRoundCount = round.queueDelay * 4 < targetDelay ? emptyRoundCount + 1 : 0
        // Small corrections are damped, because they take effect only two rounds later.
        guard balanced > steadyWindow * 7 / 8 else { return max(balanced, steadyWindow / 2) }
        let smoothed = min((steadyWindow + balanced) / 2, 2 * steadyWindow)
        guard emptyRoundCount >= 2 else { return smoothed }
        // An overshoot adds at most this step to the queue. The step stays small until the queue
        // has been empty for a long time.
        let step = CongestionSettings.growthDelay * (1 << min((emptyRoundCount - 2) / 3, 4))
        let growth = steadyWindow.scaled(by: Int(step.microseconds), over: roundTrip)
        // Uplink capacity that other sessions have measured needs no gradual probing.
        let known = min(round.roundTrip.byteCount(at: share.fairRate) * 3 / 4, 2 * steadyWindow)
        return max(smoothed, known, steadyWindow + min(growth, steadyWindow / 4))
    }

    /// Raises the cap that heavy packet loss put on the congestion window: by one packet at first,
    /// then exponentially.
    private mutating func raiseCeiling() {
        guard ceiling < Limits.congestionWindowByteCount, steadyWindow >= ceiling else { return }
        ceiling += (Self.packet / 2) << min(ceilingRoundCount / 2, 12)
        ceiling = min(ceiling, Limits.congestionWindowByteCount)
        ceilingRoundCount += 1
    }

    /// Advances the periodic drain of the bottleneck's queue, in which the congestion window
    /// shrinks briefly to measure the path's base delay. All sessions on a computer share a clock,
    /// so they drain a shared queue together.
    ///
    /// - Returns: Whether the congestion window must stay unchanged in this round trip.
    private mutating func advanceDrain(_ round: Round, isShared: Bool, at now: Instant) -> Bool {
        let period = now.nanoseconds / CongestionSettings.drainPeriod.nanoseconds
        defer { drainPeriod = period }
        switch drain {
        case .draining: drain = .refilling
        case .refilling: drain = .notDue
        case .notDue:
            // A late starter mistakes the existing queue for base delay, and so sees no queue.
            guard period != drainPeriod ?? period, round.isSaturated || isShared else {
                return false
            }
            let withoutQueue = steadyWindow.scaled(
                by: Int((round.roundTrip - round.queueDelay).microseconds),
                over: max(1, Int(round.roundTrip.microseconds)))
            drain = .draining(window: max(withoutQueue * (isShared ? 4 : 7) / 8, steadyWindow / 4))
        }
        return true
    }
}
