public import Primitives

/// Timing constants and limits that are the same for every node.
extension NodeSettings {
    /// The maximum backoff for a bootstrap peer that doesn't respond.
    static let bootstrapIntervalMaximum = Interval.seconds(30)
    /// The same maximum for a client.
    static let visitorContactInterval = Interval.seconds(2)
    /// How often a node that already has peers contacts each bootstrap peer.
    static let bootstrapRestInterval = Interval.minutes(30)
    /// How often peer records are persisted for the next start.
    static let seedInterval = Interval.seconds(30)
    /// The delay before they are first persisted. A restarted node may have no other way to rejoin.
    static let seedWait = Interval.seconds(5)
    /// How long neighborhood changes are batched for placement, unless it is about to choose.
    static let placementGatherTime = Interval.milliseconds(100)
    /// How often the network coordinate is updated with the sessions' round trips.
    static let roundTripSampleInterval = Interval.seconds(2)
    /// How often provider records are republished. The DHT drops them after their lifetime.
    static let adPublishInterval = Interval.minutes(25)
    static let adLifetimeSeconds: UInt32 = 3_600
    /// The interval when nearby nodes can't hold a whole model, and so rely on the DHT to learn
    /// what distant nodes currently hold.
    static let farAdPublishInterval = Interval.minutes(2)
    static let farAdLifetimeSeconds: UInt32 = 600
    /// The delay before new layers are first advertised, in which a new node learns its
    /// neighborhood.
    static let adGatherTime = Interval.seconds(3)
    /// How many holders of a layer, across the swarm, publish provider records in each round.
    static let advertisersPerLayer = 16
    /// How long a holder from a provider record is remembered.
    static let adHolderSeconds: UInt32 = 600
    /// Peers asked for one piece at a time.
    static let pieceSourceCount = 8
    /// How many peers are asked for a manifest at once, and the retry interval.
    static let manifestAskCount = 16
    static let manifestSearchInterval = Interval.seconds(1)
    /// While layers are missing: how often the DHT is asked for holders, and for how many blocks of
    /// layers.
    static let holderSearchInterval = Interval.milliseconds(500)
    static let holderSearchCount = 8
    /// While a running request lacks holders: how often it asks one more node to load the layers
    /// and polls the earlier ones, and how many nodes it asks at most.
    static let wantedLayersInterval = Interval.milliseconds(200)
    static let wantedLayersAskCount = 8
    /// For a node that is asked to load layers: how often it considers such a request, how many
    /// known holders it probes first, and how long it waits for their replies.
    static let wantedLayersRest = Interval.seconds(1)
    static let wantedLayersHolderCount = 16
    static let suspicionAnswerTime = Interval.milliseconds(60)
    /// Liveness probes of spare nodes when a step is overdue: how many per stage and in total, the
    /// minimum interval, and the reply timeout.
    static let spareAskCount = 3
    static let spareAskCountOfAll = 16
    static let spareAskInterval = Interval.seconds(2)
    static let spareAnswerTime = Interval.milliseconds(300)
    /// How long a node that missed such a probe stays suspected, unless it is heard from. Gossip
    /// detects a real failure within this time.
    static let suspicionTime = Interval.seconds(10)
    /// When nearby nodes can't hold a whole model: how often the DHT is asked for holders of the
    /// missing layers, and the maximum age of their provider records.
    static let farQuestionInterval = Interval.seconds(5)
    static let farAdAge = Interval.seconds(150)
    /// How many peers a client asks for node states, and how often it polls during a request so
    /// that the states don't expire.
    public static let stateAskCount = 3
    static let visitorRefreshInterval = Interval.milliseconds(2_500)
    /// How long a request excludes a node that was lost, or that refused it.
    static let lostNodeRest = Interval.seconds(5)
    static let refusedNodeRest = Interval.milliseconds(500)
    /// After this node was offline for at least `offlineTime`, its stages get `reconnectTime` to
    /// respond again.
    static let offlineTime = Interval.seconds(1)
    static let reconnectTime = Interval.seconds(2)
    /// A peer that has been silent this long will probably stay silent during a NAT timeout probe.
    static let helperSilence = Interval.seconds(10)
    /// The number of unanswered handshake attempts after which a supposedly reachable peer is
    /// dialed through a relay. The second attempt goes to all of its addresses.
    static let directTryCount = 2
    /// The number of home relays on a metered connection.
    static let meteredAnchorCount = 2
    /// The round trip that is assumed before one was measured.
    static let unknownRoundTripMicroseconds = 50_000
    /// The uplink of a node that has not measured it, in bytes per second; half if it is metered.
    static let assumedUplinkRate = 1_250_000
    /// The size of an uplink probe, the minimum interval between probes, and the minimum interval
    /// between changes of the rate in the node's record.
    static let uplinkProbeByteCount = 128 * 1_024
    static let uplinkProbeInterval = Interval.minutes(10)
    static let uplinkClaimInterval = Interval.seconds(30)
    /// Sending this much between two samples is more than background traffic.
    static let uplinkBusyByteCount: UInt64 = 24 * 1_024
    /// The time that a step of a prompt should take on the slowest link of its chain.
    static let stepUploadTime = Interval.milliseconds(250)
    /// For choosing a chain: the cost of NAT traversal, and the average cost of a wrong choice
    /// based on a stale state. Both delay the first token, which weighs as much as `setupStepCount`
    /// later tokens.
    static let traversalTime = Interval.milliseconds(600)
    static let staleStateTime = Interval.milliseconds(1_500)
    static let setupStepCount = 4
    /// With this many known states or more, gossip keeps only those within two hops current,
    /// refreshing them within `freshStateAge`.
    static let largeNeighbourhoodCount = 64
    static let freshStateAge = Interval.seconds(30)
    /// For choosing a chain: the cap on the assumed response length, and the number of prompt
    /// tokens that a node processes in the time of one generated token.
    static let usualResponseCount = 256
    static let promptSpeedup = 8
    /// The initial and maximum backoff for an unreachable peer.
    static let unreachableRest = Interval.seconds(10)
    static let unreachableRestMaximum = Interval.minutes(30)
    /// How many bootstrap peers are contacted at once, and the interval between batches.
    static let firstContactTurnCount = 16
    static let firstContactTurn = Interval.milliseconds(200)
    /// The backoff range of a request whose stages are at capacity. The delay doubles with each
    /// retry, and jitter adds up to 100%.
    static let turnTimes = Interval.milliseconds(500)...Interval.seconds(2)
    /// How long a client waits to hear of holders before it loads missing layers itself.
    static let ownLayersWait = Interval.milliseconds(600)
    /// How long an opened request keeps its other stages while it is queued.
    static let lineKeepTime = Interval.seconds(2)
    /// How long a request waits before the driver is notified.
    static let lineTellTime = Interval.seconds(2)
    /// How long a leaving node waits for the acknowledgements of its last messages.
    public static let leaveTime = Interval.milliseconds(150)
    /// Once a node stops being idle, it starts no step after `reclaimServeTime` and keeps no KV
    /// cache after `reclaimKeepTime`.
    public static let reclaimServeTime = Interval.milliseconds(90)
    public static let reclaimKeepTime = Interval.milliseconds(1_500)
}
