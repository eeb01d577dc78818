public import Primitives

/// Measures the NAT mapping timeout: asks a peer to send a probe after a delay, and checks whether
/// it arrives (see Protocol.md).
public struct MappingTimeoutProbe: Sendable {
    /// A requested probe that has not arrived yet.
    private struct Trial: Sendable {
        let peer: NodeID
        let wait: Interval
        let begunAt: Instant
    }

    /// The longest idle time that the mapping is known to survive.
    private var proven: Interval?
    private var trial: Trial?
    /// The number of consecutive successful trials in the current measurement.
    private var passedCount = 0
    private var nextTrialAt = Instant.origin

    /// The idle time after which a home relay is sent a keepalive.
    public var keepAliveInterval: Interval {
        proven.map { $0 * 9 / 10 } ?? ReachabilitySettings.keepAliveInterval
    }

    /// The peer that sends the probe in the running trial.
    public var helper: NodeID? { trial?.peer }

    public func wantsTrial(at now: Instant) -> Bool { trial == nil && nextTrialAt <= now }

    /// Starts a trial.
    ///
    /// - Parameter peer: A peer with which this node has no other traffic.
    /// - Returns: The delay after which the peer should send its probe.
    public mutating func begin(with peer: NodeID, at now: Instant) -> Interval {
        let wait = ReachabilitySettings.trialWaits[passedCount / ReachabilitySettings.trialCount]
        trial = Trial(peer: peer, wait: wait, begunAt: now)
        return wait
    }

    /// Evaluates the running trial from the state of the helper's session.
    ///
    /// - Parameters:
    ///   - heardAt: When the helper's last packet arrived; nil if the session has ended.
    ///   - silence: The longest idle period in both directions after which a packet arrived.
    public mutating func look(heardAt: Instant?, silence: Interval, at now: Instant) {
        guard let trial else { return }
        let slack = ReachabilitySettings.trialSlack
        if silence + slack >= trial.wait {
            passedCount += 1
            let (waits, count) = (ReachabilitySettings.trialWaits, ReachabilitySettings.trialCount)
            if passedCount % count == 0 { proven = max(proven ?? .zero, trial.wait) }
            if passedCount == waits.count * count { finish(at: now) }
        } else if heardAt.map({ $0 > trial.begunAt + slack }) ?? true {
            // Other traffic interrupted the trial, or the helper left.
            nextTrialAt = now + ReachabilitySettings.trialRest
        } else if now > trial.begunAt + trial.wait + slack * 2 {
            finish(at: now)
        } else {
            return
        }
        self.trial = nil
    }

    /// Ends the measurement. Its result applies until the next one, a day later.
    private mutating func finish(at now: Instant) {
        proven =
            ReachabilitySettings.trialWaits.prefix(
                passedCount / ReachabilitySettings.trialCount
            ).last
        passedCount = 0
        nextTrialAt = now + ReachabilitySettings.measuringInterval
    }
}
