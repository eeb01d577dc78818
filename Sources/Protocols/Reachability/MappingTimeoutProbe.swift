public import Primitives

/// Measures the NAT mapping timeout: asks a peer to send a probe after a delay, and checks whether
/// it arrives (see Protocol.md).
public struct MappingTimeoutProbe: Sendable {
    /// One trial of the NAT timeout measurement: a delayed probe that was requested from a peer and
    /// has not arrived yet.
    private struct Trial: Sendable {
        let peer: NodeID
        let wait: Interval
        let begunAt: Instant
    }

    /// The longest idle time that this node's NAT mapping is known to survive.
    private var proven: Interval?
    private var trial: Trial?
    /// The number of consecutive probes that have arrived in the current measurement of the NAT
    /// mapping timeout.
    private var passedCount = 0
    private var nextTrialAt = Instant.origin

    /// The idle time after which a home relay is sent a keepalive: 90% of the time that the NAT
    /// mapping is known to survive, or else a default.
    public var keepAliveInterval: Interval {
        proven.map { $0 * 9 / 10 } ?? ReachabilitySettings.keepAliveInterval
    }

    /// The peer that is to send the delayed probe in the running NAT timeout trial, or nil if no
    /// trial is running.
    public var helper: NodeID? { trial?.peer }

    public func wantsTrial(at now: Instant) -> Bool { trial == nil && nextTrialAt <= now }

    /// Starts a trial of whether this node's NAT mapping survives a period without traffic.
    ///
    /// - Parameter peer: The peer that will send a probe at the end of that period. This node must
    ///   have no other traffic with it.
    /// - Returns: The delay after which the peer should send its probe.
    public mutating func begin(with peer: NodeID, at now: Instant) -> Interval {
        let wait = ReachabilitySettings.trialWaits[passedCount / ReachabilitySettings.trialCount]
        trial = Trial(peer: peer, wait: wait, begunAt: now)
        return wait
    }

    /// Evaluates the running NAT timeout trial from the state of the session with the peer that
    /// sends the probe.
    ///
    /// - Parameters:
    ///   - heardAt: When that peer's last packet arrived; nil if the session has ended.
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

    /// Ends a measurement of the NAT mapping timeout. Its result applies until the next one, a day
    /// later.
    private mutating func finish(at now: Instant) {
        proven =
            ReachabilitySettings.trialWaits.prefix(
                passedCount / ReachabilitySettings.trialCount
            ).last
        passedCount = 0
        nextTrialAt = now + ReachabilitySettings.measuringInterval
    }
}
