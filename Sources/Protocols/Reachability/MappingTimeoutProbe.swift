public import Primitives

/// For how long this node's router lets a peer in to which nothing was sent. It is found by
/// trials: a peer is asked to knock after some time, and is heard or not (Protocol.md,
/// "Reachability").
public struct MappingTimeoutProbe: Sendable {
    private struct Trial: Sendable {
        let peer: NodeID
        let wait: Interval
        let begunAt: Instant
    }

    /// The longest wait that the router has passed.
    private var proven: Interval?
    private var trial: Trial?
    /// Trials passed in a row since the measuring began.
    private var passedCount = 0
    private var nextTrialAt = Instant.origin

    /// After what silence an anchor gets a packet.
    public var keepAliveInterval: Interval {
        proven.map { $0 * 9 / 10 } ?? ReachabilitySettings.keepAliveInterval
    }

    /// Who is to knock.
    public var helper: NodeID? { trial?.peer }

    public func wantsTrial(at now: Instant) -> Bool { trial == nil && nextTrialAt <= now }

    /// - Parameter peer: one with which this node has nothing else to say.
    /// - Returns: after what time it is to knock.
    public mutating func begin(with peer: NodeID, at now: Instant) -> Interval {
        let wait = ReachabilitySettings.trialWaits[passedCount / ReachabilitySettings.trialCount]
        trial = Trial(peer: peer, wait: wait, begunAt: now)
        return wait
    }

    /// Looks at the session with the helper.
    ///
    /// - Parameters:
    ///   - heardAt: when its last packet came; nil where the session has ended.
    ///   - silence: the longest time without a packet either way after which one came.
    public mutating func look(heardAt: Instant?, silence: Interval, at now: Instant) {
        guard let trial else { return }
        let slack = ReachabilitySettings.trialSlack
        if silence + slack >= trial.wait {
            passedCount += 1
            let (waits, count) = (ReachabilitySettings.trialWaits, ReachabilitySettings.trialCount)
            if passedCount % count == 0 { proven = max(proven ?? .zero, trial.wait) }
            if passedCount == waits.count * count { finish(at: now) }
        } else if heardAt.map({ $0 > trial.begunAt + slack }) ?? true {
            // The two had something to say after all.
            nextTrialAt = now + ReachabilitySettings.trialRest
        } else if now > trial.begunAt + trial.wait + slack * 2 {
            finish(at: now)
        } else {
            return
        }
        self.trial = nil
    }

    /// What was passed this time counts, until the next day.
    private mutating func finish(at now: Instant) {
        proven =
            ReachabilitySettings.trialWaits.prefix(
                passedCount / ReachabilitySettings.trialCount
            ).last
        passedCount = 0
        nextTrialAt = now + ReachabilitySettings.measuringInterval
    }
}
