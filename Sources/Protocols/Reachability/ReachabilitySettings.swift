internal import Primitives

/// The intervals and timeouts of address discovery and NAT traversal.
enum ReachabilitySettings {
    /// The minimum time between changes of the external address that a node announces on the basis
    /// of peers' observations.
    static let addressRest = Interval.minutes(1)
    /// How long an unsolicited handshake counts as proof that this node is publicly reachable.
    static let callLifetime = Interval.hours(2)
    /// How long a node waits for an unsolicited handshake, which would prove it publicly reachable,
    /// before it looks for home relays.
    static let strangerWait = Interval.seconds(3)
    /// The minimum time between changes to the NAT type and home relays in a node's record, unless
    /// a change affects whether peers can connect.
    static let reachRest = Interval.seconds(30)
    /// How long a node waits for a relay circuit that it requested, and the interval before it may
    /// repeat an urgent request.
    static let channelWait = Interval.seconds(4)
    static let channelAskInterval = Interval.milliseconds(700)
    /// The interval before a request for a relay circuit is repeated if it is not urgent. It gives
    /// the request time to reach a distant home relay.
    static let calmChannelAskInterval = Interval.milliseconds(1_700)
    /// The default interval between keepalives to a home relay. The shortest common NAT timeout is
    /// 30 s, and the keepalive timer is checked every 2 s.
    static let keepAliveInterval = Interval.seconds(26)
    /// The idle times that a NAT mapping is tested to survive, and the number of trials for each.
    /// Most mappings that last over 30 s last 60 s, 120 s or more, and a session times out after
    /// 180 s.
    static let trialWaits = [Interval.seconds(55), .seconds(110)]
    static let trialCount = 2
    /// The idle time that tests for carrier-grade NATs that drop flows after 10 s, and the
    /// keepalive interval for home relays if the test fails. The idle time fits between two
    /// liveness probes of a quiet peer.
    static let shortTrialWait = Interval.seconds(11)
    static let shortKeepAliveInterval = Interval.seconds(7)
    /// The pause before the test for a short NAT timeout is repeated, after a first lost probe or
    /// after `shortTrialLimit` trials that other traffic interrupted.
    static let shortTrialRest = Interval.hours(1)
    static let shortTrialLimit = 16
    /// A node's publicly reachable port counts as closed once this many peers have needed a relay
    /// to reach it, provided that no unsolicited handshake has arrived for the grace period.
    static let failedDialCount = 2
    static let failedDialGrace = Interval.minutes(1)
    /// A node that only one peer sees directly takes its NAT for symmetric once hole punching has
    /// failed with this many others.
    static let failedPunchCount = 3
    /// The timing tolerance of a NAT timeout trial. It allows for the probe's transit time, and for
    /// its sender's timer, which runs every 2 s.
    static let trialSlack = Interval.seconds(2)
    /// The pause after an inconclusive NAT timeout trial, and the interval between complete
    /// measurements of that timeout.
    static let trialRest = Interval.minutes(2)
    static let measuringInterval = Interval.hours(24)
}
