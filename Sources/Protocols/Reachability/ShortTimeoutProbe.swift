public import Primitives

/// Detects a NAT that drops idle flows sooner than the default keepalive interval assumes (see
/// Protocol.md).
///
/// A packet from a home relay that ends a long silence proves that the timeout is long enough. Once
/// the session with a home relay becomes quiet, the relay is asked to send such a packet.
public struct ShortTimeoutProbe: Sendable {
    /// The progress of the test for a NAT that drops idle flows unusually soon.
    private enum State: Sendable {
        /// The NAT timeout test cannot start, because the session with the home relay has not been
        /// idle for long enough.
        case waitingForSilence
        /// The session with the home relay is quiet, so a NAT timeout trial starts right after its
        /// next packet exchange.
        case armed
        case running(anchor: NodeID, since: Instant)
        case decided(until: Instant)
    }

    private var state = State.waitingForSilence
    private var trialCount = 0
    private var hasMissedBefore = false
    /// Whether the NAT dropped the last probe sent after a short idle time, so that keepalives must
    /// be more frequent.
    public private(set) var isTimeoutShort = false

    /// The home relay that is to send the delayed probe in the running NAT timeout trial, or nil if
    /// no trial is running.
    public var anchor: NodeID? { if case .running(let anchor, _) = state { anchor } else { nil } }

    /// Advances the test for a short NAT timeout, given the state of the session with a home relay.
    ///
    /// - Parameters:
    ///   - heardAt: When the relay's last packet arrived; nil if the session has ended.
    ///   - longestSilence: The longest idle time after which one of its packets arrived.
    /// - Returns: If a trial starts, the delay after which the relay should send its packet.
    public mutating func advance(
        anchor: NodeID, heardAt: Instant?, longestSilence: Interval, at now: Instant
    ) -> Interval? {
        let (wait, slack) = (ReachabilitySettings.shortTrialWait, ReachabilitySettings.trialSlack)
        let silence = heardAt.map { now.since($0) } ?? .zero
        switch state {
        case .decided(let end):
            // Frequent keep-alives would prevent the next measurement.
            if end <= now { (state, trialCount, isTimeoutShort) = (.waitingForSilence, 0, false) }
            return nil
        case _ where longestSilence >= wait:
            hasMissedBefore = false
            state = .decided(until: now + ReachabilitySettings.measuringInterval)
        case .waitingForSilence where silence > wait / 2: state = .armed
        case .running(_, let start):
            let end = start + wait + slack
            if heardAt.map({ $0 > start + slack && $0 <= end }) ?? (now <= end) {
                // Other traffic refreshed the mapping, or the relay left: nothing was measured.
                let isExhausted = trialCount >= ReachabilitySettings.shortTrialLimit
                state =
                    isExhausted
                    ? .decided(until: now + ReachabilitySettings.shortTrialRest) : .armed
            } else if now > end + slack {
                noteMiss(at: now)
            }
        case .waitingForSilence, .armed: break
        }
        guard case .armed = state, heardAt != nil, silence <= slack else { return nil }
        trialCount += 1
        state = .running(anchor: anchor, since: now)
        return wait
    }

    /// Records that a NAT timeout probe did not arrive. A first miss may be ordinary packet loss,
    /// so the test is repeated soon.
    private mutating func noteMiss(at now: Instant) {
        let rest =
            hasMissedBefore
            ? ReachabilitySettings.measuringInterval : ReachabilitySettings.shortTrialRest
        (isTimeoutShort, hasMissedBefore) = (true, true)
        state = .decided(until: now + rest)
    }
}
