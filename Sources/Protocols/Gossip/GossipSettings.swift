internal import Identity
public import Primitives
internal import Wire

/// The limits and intervals that trade gossip traffic against the speed of failure detection (see
/// Protocol.md).
///
/// A patient node is one whose record says that it assumes quiet neighbors are alive. Several
/// intervals are longer among such nodes.
public struct GossipSettings: Sendable {
    // MARK: table sizes

    /// The maximum number of direct gossip neighbors (HyParView's active view). Half are the
    /// closest peers and half are random.
    public var activeLimit = 8
    /// The maximum number of peers kept in reserve to replace lost gossip neighbors (HyParView's
    /// passive view).
    public var passiveLimit = 96
    /// The maximum number of other nodes whose states this node follows by gossip. At the limit,
    /// nodes that are fewer hops away are preferred, then those closer by XOR distance.
    public var neighbourhoodLimit = 128
    /// While a node knows no more than this many other nodes, it treats the swarm as small and
    /// gossips all joins and departures, however distant.
    public var smallSwarmLimit = 64

    // MARK: idle traffic (`GossipCore.fire`)

    /// The interval between liveness probes on a gossip link. The two endpoints take turns, and
    /// each probe carries a digest of known node states.
    public var probeInterval = Interval.seconds(2)
    /// The longest interval between liveness probes among nodes that assume quiet neighbors are
    /// alive. Below this cap, the interval is an eighth of the time since the neighborhood last
    /// changed.
    public var probeIntervalMaximum = Interval.seconds(12)
    /// The longest interval between liveness probes on an idle gossip link if either endpoint is
    /// behind NAT, and so also has to pay for relay circuits.
    public var hiddenProbeIntervalMaximum = Interval.seconds(16)
    /// The interval between liveness probes on a gossip link with a metered endpoint.
    public var meteredProbeInterval = Interval.seconds(25)
    /// How many nodes, besides the sender's direct neighbors, the digest in a gossip probe lists.
    public var digestFarCount = 24
    /// Among nodes that assume quiet neighbors are alive: how many non-neighbors a gossip digest
    /// lists, and how long a node can go unheard before the digest omits it.
    public var patientDigestFarCount = 8
    public var patientDigestAge = Interval.seconds(60)
    /// A node re-signs and gossips its unchanged state at least this often. The interval starts at
    /// `stateRefreshFirst` and doubles.
    public var stateRefresh = Interval.minutes(5)
    public var stateRefreshFirst = Interval.seconds(20)
    /// Among nodes that assume quiet neighbors are alive, the intervals at which a node re-signs
    /// its unchanged gossip state: the second interval, and all later ones.
    public var patientStateRefreshSecond = Interval.minutes(4)
    public var patientStateRefresh = Interval.minutes(40)
    /// The interval between HyParView shuffles, in which nodes exchange samples of the peers that
    /// they know. Like `reachOutInterval`, it doubles up to its maximum while no neighbor is lost.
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
    /// The interval between attempts to replace a gossip neighbor with one at less than half the
    /// round-trip time. It doubles while no neighbor is dropped.
    public var optimiseInterval = Interval.seconds(10)
    public var optimiseIntervalMaximum = Interval.minutes(10)
    public var optimiseGain = Interval.milliseconds(2)

    // MARK: failure detection

    /// The bounds of a liveness probe's timeout. Between them, it is the smoothed round-trip time
    /// plus four deviations (RFC 6298).
    public var probeTimeoutMinimum = Interval.milliseconds(500)
    public var probeTimeoutMaximum = Interval.seconds(3)
    /// The extra time that gossip allows for dialing a peer when a relay must first open a circuit.
    public var channelDelay = Interval.milliseconds(2_500)
    public var indirectProbeCount = 3
    /// How long an unresponsive gossip neighbor stays suspect before it is dropped.
    public var suspicionTimeout = Interval.seconds(3)
    /// A gossip neighbor is dropped after this many consecutive rounds in which only indirect
    /// probes, sent through other nodes, reach it.
    public var indirectRoundLimit = 5
    /// The upper bound of Lifeguard's local health multiplier, which stretches the failure
    /// detector's timeouts when this node itself seems slow.
    public var healthLimit = 8

    // MARK: states

    /// A node's gossiped state expires when no other node has heard from it for this long.
    public var stateExpiry = Interval.seconds(9)
    /// How long the gossiped state of a node on a metered connection lasts without news of the
    /// node.
    public var meteredStateExpiry = Interval.seconds(90)
    /// How long a silent node's gossiped state lasts between nodes that assume quiet neighbors are
    /// alive. They notice failures sooner than this: a node that loses a neighbor asks others to
    /// probe it, and each one that gets no answer drops its state.
    public var patientStateExpiry = Interval.minutes(10)
    /// Whether this node is a client that only reports on the mesh. Idle nodes with long gossip
    /// intervals go unheard for far longer than `stateExpiry`, so such a client counts their states
    /// as fresh whenever a peer sends them.
    public var isObserver = false
    /// A node's gossiped state expires if the node does not re-sign it within this time, even if
    /// others report that the node is alive.
    public var signedExpiry = Interval.minutes(15)
    /// How long a gossiped state lasts without being re-signed, between nodes that assume quiet
    /// neighbors are alive.
    public var patientSignedExpiry = Interval.hours(2)
    /// Added at each gossip hop to the reported time since a node was last heard from. It exceeds
    /// the path delay, so that a second-hand report never looks fresher than its source.
    public var hopAllowance = Interval.milliseconds(200)
    /// The rate limit for gossiping changes to this node's state: a burst of this many, then one
    /// per `pushInterval`.
    public var pushBurst = 10
    public var pushInterval = Interval.seconds(1)
    /// How long gossip collects other nodes' states so that it can forward them in one message.
    public var passOnDelay = Interval.milliseconds(50)

    // MARK: new links

    /// A node with this many gossip neighbors, counting pending requests, contacts no more
    /// bootstrap peers.
    public var joinLinkCount = 3
    /// The lengths of HyParView's random walks for joins and shuffles, and the hop at which a
    /// joining node is added to a passive view.
    public var joinHops = 4
    public var passiveHops = 2
    public var shuffleHops = 3
    /// The interval at which a node with room for more gossip neighbors asks peers to become one.
    /// It doubles while the node has some neighbors and loses none.
    public var promoteInterval = Interval.milliseconds(200)
    public var promoteIntervalMaximum = Interval.minutes(10)
    public var promoteCount = 3
    /// Once the search for more gossip neighbors has backed off to this interval, it asks only one
    /// candidate at a time.
    static let calmPromoteInterval = Interval.seconds(10)
    /// How often a node that is many gossip hops from most known nodes asks one of them to become a
    /// neighbor. Its existing links must also be this old, so that their digests have revealed the
    /// nodes behind them.
    public var bridgeInterval = Interval.milliseconds(500)
    /// A gossip link younger than this is never replaced, or nodes that join together would keep
    /// displacing each other.
    public var newLinkTime = Interval.milliseconds(700)
    /// How long to wait before again asking a peer to be a gossip neighbor, after it refused or was
    /// lost.
    public var retryInterval = Interval.seconds(5)
    /// The upper limit of the exponential backoff for retrying an unreachable bootstrap peer. The
    /// backoff starts at `retryInterval`.
    public var silentContactInterval = Interval.minutes(30)
    /// How long to wait for a peer to answer a request to become a gossip neighbor.
    static let requestTime = Interval.seconds(2)
    /// The initial and maximum backoff for a bootstrap peer that is reachable but does not reply.
    static let contactWait = Interval.seconds(2)
    static let contactWaitMaximum = Interval.seconds(30)
    /// A reserve gossip peer (in HyParView's passive view) is forgotten after this many consecutive
    /// failures to connect.
    static let reserveTryCount = 4
    /// How long to wait for a reply from a peer outside the gossip neighborhood that was contacted
    /// to detect a partition.
    static let reachOutRest = Interval.seconds(5)
    /// How long gossip ignores a peer that sent a node record or state with an invalid signature.
    public var banTime = Interval.minutes(10)

    public init() {}

    /// Returns the gossip settings for a node, with fewer neighbors and longer intervals if its
    /// connection is metered.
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
