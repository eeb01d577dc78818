internal import Identity
public import Primitives
internal import Wire

/// The limits and intervals that trade gossip traffic against detection speed (see Protocol.md).
///
/// A patient node is one whose record says that it assumes quiet neighbors are alive. Several
/// intervals are longer among such nodes.
public struct GossipSettings: Sendable {
    // MARK: table sizes

    /// The maximum number of links. Half go to the closest peers and half to random ones.
    public var activeLimit = 8
    /// The maximum number of peers kept in reserve to replace broken links.
    public var passiveLimit = 96
    /// The maximum number of states kept. At the limit, nodes that are fewer hops away are
    /// preferred, then those closer by XOR distance.
    public var neighbourhoodLimit = 128
    /// While a node knows no more states than this, it forwards all joins and departures, however
    /// distant.
    public var smallSwarmLimit = 64

    // MARK: idle traffic (`GossipCore.fire`)

    /// The interval between probes on a link. The endpoints take turns, and each probe carries a
    /// digest.
    public var probeInterval = Interval.seconds(2)
    /// Among patient nodes, the interval is an eighth of the time since the last change, up to
    /// this.
    public var probeIntervalMaximum = Interval.seconds(12)
    /// The maximum if either endpoint is behind NAT, and so also has to pay for relay circuits.
    public var hiddenProbeIntervalMaximum = Interval.seconds(16)
    /// The probe interval if either endpoint is on a metered connection.
    public var meteredProbeInterval = Interval.seconds(25)
    /// The number of digest entries per probe for nodes other than the sender's links.
    public var digestFarCount = 24
    /// The corresponding number among patient nodes, and the age beyond which an entry is omitted.
    public var patientDigestFarCount = 8
    public var patientDigestAge = Interval.seconds(60)
    /// A node re-signs its state at least this often. The interval starts at `stateRefreshFirst`
    /// and doubles.
    public var stateRefresh = Interval.minutes(5)
    public var stateRefreshFirst = Interval.seconds(20)
    /// Among patient nodes, the second refresh interval and all later ones.
    public var patientStateRefreshSecond = Interval.minutes(4)
    public var patientStateRefresh = Interval.minutes(40)
    /// The interval between shuffles, which exchange samples of the views. Like `reachOutInterval`,
    /// it doubles up to its maximum while no link is lost.
    public var shuffleInterval = Interval.seconds(30)
    public var shuffleIntervalMaximum = Interval.minutes(30)
    public var shuffleActiveCount = 3
    public var shufflePassiveCount = 4
    /// A node contacts a peer outside its neighborhood every `reachOutInterval` to heal partitions.
    /// In a small swarm there should be no such peers, so the interval does not grow until this
    /// many have answered and shown that the swarm is larger.
    static let strangerCount = 8
    public var reachOutInterval = Interval.seconds(5)
    public var reachOutIntervalMaximum = Interval.minutes(10)
    /// The interval between attempts to replace a link with one of less than half the round-trip
    /// time. It doubles while no link ends.
    public var optimiseInterval = Interval.seconds(10)
    public var optimiseIntervalMaximum = Interval.minutes(10)
    public var optimiseGain = Interval.milliseconds(2)

    // MARK: failure detection

    /// Bounds of a probe's timeout; between them it is smoothed RTT + 4 deviations (RFC 6298).
    public var probeTimeoutMinimum = Interval.milliseconds(500)
    public var probeTimeoutMaximum = Interval.seconds(3)
    /// The extra time that dialing takes when a relay has to open a circuit.
    public var channelDelay = Interval.milliseconds(2_500)
    public var indirectProbeCount = 3
    /// How long an unresponsive peer stays suspect before its link is dropped.
    public var suspicionTimeout = Interval.seconds(3)
    /// A link is dropped after this many consecutive rounds in which only indirect probes succeed.
    public var indirectRoundLimit = 5
    /// The upper bound of the local health multiplier (Lifeguard's awareness maximum).
    public var healthLimit = 8

    // MARK: states

    /// A state expires when no node has heard from its owner for this long.
    public var stateExpiry = Interval.seconds(9)
    /// The expiry if the state's owner is on a metered connection.
    public var meteredStateExpiry = Interval.seconds(90)
    /// The expiry between patient nodes. They notice failures sooner than this: a node that loses a
    /// neighbor asks others to probe it, and each one that gets no answer drops its state.
    public var patientStateExpiry = Interval.minutes(10)
    /// For a client that reports on the mesh. Idle patient nodes go unheard for far longer than
    /// `stateExpiry`, so it counts their states as fresh whenever a peer sends them.
    public var isObserver = false
    /// A state expires after this long without a new signature, whatever other nodes report.
    public var signedExpiry = Interval.minutes(15)
    /// The signature expiry between patient nodes.
    public var patientSignedExpiry = Interval.hours(2)
    /// Added to an age at each hop. It exceeds the path delay, so that a second-hand report never
    /// gets younger.
    public var hopAllowance = Interval.milliseconds(200)
    /// The rate limit for changes to this node's state: a burst, then one per `pushInterval`.
    public var pushBurst = 10
    public var pushInterval = Interval.seconds(1)
    /// How long states are collected so that they can be forwarded in one message.
    public var passOnDelay = Interval.milliseconds(50)

    // MARK: new links

    /// A node with this many links, counting pending requests, contacts no more bootstrap peers.
    public var joinLinkCount = 3
    /// The random walk lengths of joins and shuffles, and the hop at which a join enters a passive
    /// view.
    public var joinHops = 4
    public var passiveHops = 2
    public var shuffleHops = 3
    /// The interval at which a node with free slots requests links. It doubles while the node has
    /// some links and loses none.
    public var promoteInterval = Interval.milliseconds(200)
    public var promoteIntervalMaximum = Interval.minutes(10)
    public var promoteCount = 3
    /// Once the interval is this long, only one candidate is asked at a time.
    static let calmPromoteInterval = Interval.seconds(10)
    /// How often a node that is far from most known nodes asks one of them for a link. Its links
    /// must also be this old, so that their digests have revealed the nodes behind them.
    public var bridgeInterval = Interval.milliseconds(500)
    /// A younger link is never replaced, or nodes that join together would keep displacing each
    /// other.
    public var newLinkTime = Interval.milliseconds(700)
    /// How long to wait before asking a peer again after it refused a link or was lost.
    public var retryInterval = Interval.seconds(5)
    /// An unreachable bootstrap peer is retried after `retryInterval`, with exponential backoff up
    /// to this limit.
    public var silentContactInterval = Interval.minutes(30)
    /// The timeout of a link request.
    static let requestTime = Interval.seconds(2)
    /// The initial and maximum backoff for a bootstrap peer that is reachable but does not reply.
    static let contactWait = Interval.seconds(2)
    static let contactWaitMaximum = Interval.seconds(30)
    /// A peer is removed from the passive view after this many consecutive failed attempts.
    static let reserveTryCount = 4
    /// How long a reply from a contacted peer outside the neighborhood is awaited.
    static let reachOutRest = Interval.seconds(5)
    /// How long a peer that forwarded a forgery is ignored.
    public var banTime = Interval.minutes(10)

    public init() {}

    /// These settings, with fewer links and longer intervals if the node's connection is metered.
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
