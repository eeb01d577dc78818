internal import Primitives

/// The paces at which a node learns how it is reached.
enum ReachabilitySettings {
    /// For how long the address that peers agreed on does not change again.
    static let addressRest = Interval.minutes(1)
    /// A stranger's call shows for so long that strangers reach this node.
    static let callLifetime = Interval.hours(2)
    /// How long a node that called others waits for a first stranger, before it looks for anchors.
    static let strangerWait = Interval.seconds(3)
    /// How long the record keeps anchors that still serve, though better ones are known.
    static let reachRest = Interval.seconds(30)
    /// How long a channel is waited for, and after what time it may be asked for again.
    static let channelWait = Interval.seconds(4)
    static let channelAskInterval = Interval.milliseconds(700)
    /// The same where nobody waits: by then an anchor far away was called, and has answered.
    static let calmChannelAskInterval = Interval.milliseconds(1_700)
    /// Routers forget a way that nothing used for 30 s at the worst; anchors are looked after every
    /// 2 s.
    static let keepAliveInterval = Interval.seconds(26)
    /// Silences that are tried, each so often. Most routers that pass 30 s have 60, 120 or more,
    /// and a session is idle after 180.
    static let trialWaits = [Interval.seconds(55), .seconds(110)]
    static let trialCount = 2
    /// Some carrier-grade NATs drop idle flows after 10 s. The silence that tests for one fits
    /// between two probes of an idle link; if it fails, anchors get a packet this often.
    static let shortTrialWait = Interval.seconds(11)
    static let shortKeepAliveInterval = Interval.seconds(7)
    /// The pause after a first miss, or after so many trials that other traffic interrupted.
    static let shortTrialRest = Interval.hours(1)
    static let shortTrialLimit = 16
    /// So many peers that needed a relay show that a port has closed, if no unsolicited handshake
    /// arrived for this long.
    static let failedDialCount = 2
    static let failedDialGrace = Interval.minutes(1)
    /// For the way of a packet, and for a helper that looks at its clock every 2 s.
    static let trialSlack = Interval.seconds(2)
    /// The pause after a trial that has shown nothing, and after the last one.
    static let trialRest = Interval.minutes(2)
    static let measuringInterval = Interval.hours(24)
}
