internal import Identity
public import Primitives
internal import Wire

/// What a node's gossip may cost and how fast it notices (Protocol.md, "Gossip").
public struct GossipSettings: Sendable {
    // MARK: how much is kept

    /// Peers that this node keeps links with: half of them the nearest, half by chance.
    public var activeLimit = 8
    /// Records kept in reserve for links that break.
    public var passiveLimit = 96
    /// States of other nodes kept; at the limit those fewer hops away stay, then those nearer by
    /// XOR distance.
    public var neighbourhoodLimit = 128
    /// While a node knows no more states than this, it hands on all newcomers and leavers, however
    /// far away.
    public var smallSwarmLimit = 64

    // MARK: what a node says at rest (`GossipCore.fire`)

    /// Each link is probed this often, by its two ends in turn; each probe carries a digest.
    public var probeInterval = Interval.seconds(2)
    /// Among patient nodes the gap is an eighth of the time since something changed, up to this.
    public var probeIntervalMaximum = Interval.seconds(12)
    /// The same where an end of the link is behind a router, and has channels to pay for as well.
    public var hiddenProbeIntervalMaximum = Interval.seconds(16)
    /// The same where an end of the link is on a metered line.
    public var meteredProbeInterval = Interval.seconds(25)
    /// Entries about others in a probe, beside those about the sender's own links.
    public var digestFarCount = 24
    /// The same among patient nodes, and the age from which news of a life is not worth an entry.
    public var patientDigestFarCount = 8
    public var patientDigestAge = Interval.seconds(60)
    /// The owner signs its state again at least this often; first after `stateRefreshFirst`, then
    /// in gaps that double.
    public var stateRefresh = Interval.minutes(5)
    public var stateRefreshFirst = Interval.seconds(20)
    /// Among patient nodes the second gap is the shorter of these, and all later ones the longer.
    public var patientStateRefreshSecond = Interval.minutes(4)
    public var patientStateRefresh = Interval.minutes(40)
    /// How often a sample of the views is exchanged. This gap and `reachOutInterval` double up to
    /// their maximum while no link is lost.
    public var shuffleInterval = Interval.seconds(30)
    public var shuffleIntervalMaximum = Interval.minutes(30)
    public var shuffleActiveCount = 3
    public var shufflePassiveCount = 4
    /// How often a node outside the neighbourhood is contacted, which heals partitions. In a small
    /// swarm, where nobody should be outside, the interval does not grow: not until so many outside
    /// answered that the swarm must be larger.
    static let strangerCount = 8
    public var reachOutInterval = Interval.seconds(5)
    public var reachOutIntervalMaximum = Interval.minutes(10)
    /// How often a far link may be exchanged for one of less than half the round trip. The gap
    /// doubles while no link ends.
    public var optimiseInterval = Interval.seconds(10)
    public var optimiseIntervalMaximum = Interval.minutes(10)
    public var optimiseGain = Interval.milliseconds(2)

    // MARK: failure detection

    /// Bounds of a probe's timeout; between them it is smoothed RTT + 4 deviations (RFC 6298).
    public var probeTimeoutMinimum = Interval.milliseconds(500)
    public var probeTimeoutMaximum = Interval.seconds(3)
    /// What a call takes longer where a common peer has to open a channel.
    public var channelDelay = Interval.milliseconds(2_500)
    public var indirectProbeCount = 3
    /// How long a peer that answers nobody stays suspect before its link is given up.
    public var suspicionTimeout = Interval.seconds(3)
    /// Rounds in a row that only others could reach a peer before its link is given up.
    public var indirectRoundLimit = 5
    /// Local health never gets worse than this (Lifeguard's awareness maximum).
    public var healthLimit = 8

    // MARK: states

    /// A state vanishes when its owner was heard by nobody for this long.
    public var stateExpiry = Interval.seconds(9)
    /// The same where the state's owner is on a metered line.
    public var meteredStateExpiry = Interval.seconds(90)
    /// The same between patient nodes. Of a death they hear sooner: whoever misses a neighbour has
    /// others ask it, and who gets no answer forgets it.
    public var patientStateExpiry = Interval.minutes(10)
    /// For a client that reports on the mesh. Idle patient nodes go unheard for far longer than
    /// `stateExpiry`, so it counts their states as fresh whenever a peer sends them.
    public var isObserver = false
    /// A state vanishes without a newer signature after this long, whatever others report.
    public var signedExpiry = Interval.minutes(15)
    /// The same between patient nodes.
    public var patientSignedExpiry = Interval.hours(2)
    /// Added to an age at each hop, more than the path's delay, so that hearsay never gets younger.
    public var hopAllowance = Interval.milliseconds(200)
    /// Changes of the own state sent at once; after them one each `pushInterval`.
    public var pushBurst = 10
    public var pushInterval = Interval.seconds(1)
    /// How long states are gathered before they are handed on in one message.
    public var passOnDelay = Interval.milliseconds(50)

    // MARK: new links

    /// A node with so many links, or on the way to them, joins through no more contacts.
    public var joinLinkCount = 3
    /// Steps of a join's and a shuffle's random walk, and where a join enters passive views.
    public var joinHops = 4
    public var passiveHops = 2
    public var shuffleHops = 3
    /// How often a node with free places asks candidates for links. The gap doubles while it has
    /// some links and loses none.
    public var promoteInterval = Interval.milliseconds(200)
    public var promoteIntervalMaximum = Interval.minutes(10)
    public var promoteCount = 3
    /// From this gap on it asks one.
    static let calmPromoteInterval = Interval.seconds(10)
    /// How often a node without a short way to most of those it knows asks one of them for a link,
    /// and how old its links must be by then: their digests have told who is behind them.
    public var bridgeInterval = Interval.milliseconds(500)
    /// A younger link keeps its place, or nodes that join together would only replace each other.
    public var newLinkTime = Interval.milliseconds(700)
    /// How long a peer that refused a link, or was lost, is not asked again.
    public var retryInterval = Interval.seconds(5)
    /// A first contact that can't be reached is tried again after `retryInterval`, and then in gaps
    /// that double up to this.
    public var silentContactInterval = Interval.minutes(30)
    /// How long a request for a link waits for its answer.
    static let requestTime = Interval.seconds(2)
    /// A first contact that is reached and says nothing is asked again after the first time, and
    /// then in gaps that double up to the second.
    static let contactWait = Interval.seconds(2)
    static let contactWaitMaximum = Interval.seconds(30)
    /// Failed tries in a row after which a peer leaves the reserve.
    static let reserveTryCount = 4
    /// How long a peer outside the neighbourhood is not contacted again.
    static let reachOutRest = Interval.seconds(5)
    /// How long a peer that passed on a forgery is ignored.
    public var banTime = Interval.minutes(10)

    public init() {}

    /// The same, or, for a node whose owner pays for each byte, fewer links and rarer messages.
    func adapted(to record: NodeRecord) -> GossipSettings {
        guard record.isMetered else { return self }
        var settings = self
        settings.activeLimit = min(activeLimit, 2)
        settings.joinLinkCount = min(joinLinkCount, 2)
        settings.passiveLimit = min(passiveLimit, 48)
        settings.shuffleInterval = .minutes(15)
        settings.shuffleIntervalMaximum = .minutes(60)
        settings.reachOutInterval = .minutes(5)
        settings.reachOutIntervalMaximum = .hours(1)
        settings.optimiseInterval = .minutes(5)
        settings.optimiseIntervalMaximum = .hours(1)
        return settings
    }
}
