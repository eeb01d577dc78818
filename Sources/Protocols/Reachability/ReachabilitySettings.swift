internal import Primitives

/// The intervals and timeouts of address discovery and NAT traversal.
enum ReachabilitySettings {
    /// The minimum time between changes of the agreed external address.
    static let addressRest = Interval.minutes(1)
    /// How long an unsolicited handshake counts as proof that this node is publicly reachable.
    static let callLifetime = Interval.hours(2)
    /// How long a node waits for its first unsolicited handshake before it looks for home relays.
    static let strangerWait = Interval.seconds(3)
    /// How long the record keeps working home relays although better ones are known.
    static let reachRest = Interval.seconds(30)
    /// How long a requested circuit is awaited, and the interval before it may be requested again.
    static let channelWait = Interval.seconds(4)
    static let channelAskInterval = Interval.milliseconds(700)
    /// The interval for requests that are not urgent. It allows for dialing a distant home relay.
    static let calmChannelAskInterval = Interval.milliseconds(1_700)
    /// The shortest common NAT timeout is 30 s, and home relays are checked every 2 s.
    static let keepAliveInterval = Interval.seconds(26)
    /// The idle times to test, and the trials for each. Most NATs that last over 30 s last 60 s,
    /// 120 s or more, and a session times out after 180 s.
    static let trialWaits = [Interval.seconds(55), .seconds(110)]
    static let trialCount = 2
    /// Some carrier-grade NATs drop idle flows after 10 s. The trial that tests for this fits
    /// between two probes of an idle link. If it fails, home relays get keepalives at the short
    /// interval.
    static let shortTrialWait = Interval.seconds(11)
    static let shortKeepAliveInterval = Interval.seconds(7)
    /// The pause after a first miss, or after this many trials that other traffic interrupted.
    static let shortTrialRest = Interval.hours(1)
    static let shortTrialLimit = 16
    /// A port counts as closed once this many peers have needed a relay, provided that no
    /// unsolicited handshake has arrived for this long.
    static let failedDialCount = 2
    static let failedDialGrace = Interval.minutes(1)
    /// The allowance for a packet's transit time, and for a helper whose timer runs every 2 s.
    static let trialSlack = Interval.seconds(2)
    /// The pause after an inconclusive trial, and the interval between measurements.
    static let trialRest = Interval.minutes(2)
    static let measuringInterval = Interval.hours(24)
}
