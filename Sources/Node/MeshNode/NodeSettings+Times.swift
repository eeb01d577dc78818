public import Primitives

/// Timing constants and limits that are the same for every node.
extension NodeSettings {
    /// The maximum backoff for a bootstrap peer that doesn't respond.
    static let bootstrapIntervalMaximum = Interval.seconds(30)
    /// The maximum backoff of a client for a bootstrap peer that doesn't respond.
    static let clientBootstrapIntervalMaximum = Interval.seconds(2)
    /// How often a node that already has peers contacts each bootstrap peer.
    static let bootstrapRestInterval = Interval.minutes(30)
    /// How often peer records are persisted for the next start.
    static let seedInterval = Interval.seconds(30)
    /// The delay after startup before a node first saves its peers' records. A restarted node may
    /// have no other way to rejoin.
    static let seedWait = Interval.seconds(5)
    /// How long changes in the states of nearby nodes are batched for layer placement, unless it is
    /// about to choose layers.
    static func placementGatherTime(isCrowded: Bool) -> Interval {
        isCrowded ? .seconds(2) : .milliseconds(100)
    }
    /// How often a node updates its network coordinate, which predicts latency, from measured
    /// round-trip times.
    static let roundTripSampleInterval = Interval.seconds(2)
    /// How late that update must be for the node to conclude that it has slept.
    static let leastSleepTime = Interval.seconds(1)
    /// How often provider records are republished. The DHT drops them after their lifetime.
    static let adPublishInterval = Interval.minutes(25)
    static let adLifetimeSeconds: UInt32 = 3_600
    /// How often provider records are republished when nearby nodes can't hold a whole model, and
    /// so rely on the DHT to learn what distant nodes currently hold.
    static let farAdPublishInterval = Interval.minutes(2)
    static let farAdLifetimeSeconds: UInt32 = 600
    /// The delay before newly loaded layers are first advertised in the DHT, during which a new
    /// node learns its neighborhood.
    static let adGatherTime = Interval.seconds(3)
    /// A spot check gives up on a chain that has lost this many stages without completing a step.
    static let thrashingLossCount = 4
    /// While no neighbor in a curated swarm has a model's embedding, one of them makes room for it
    /// in about this many ticks of 2 s.
    static let endsSacrificeTickCount = 30
    /// How many holders of a layer, across the swarm, publish provider records in each round.
    static let advertisersPerLayer = 16
    /// A model is widespread if neighbors in this many networks have it.
    static let widespreadNetworkCount = 16
    /// How long after joining a node relies on its neighbors alone, and looks up no topic.
    static let neighborWait = Interval.milliseconds(1_500)
    /// How long after joining a large swarm a node may wait to learn whether its layers are rare.
    static let adSettleTime = Interval.minutes(1)
    /// How long a node remembers a holder that it learned of from a provider record in the DHT.
    static let adHolderSeconds: UInt32 = 600
    /// The maximum number of peers from which one model piece is downloaded at a time.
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
    /// The most nodes that a waiting request asks to free memory for its model.
    static let memoryAskCount = 32
    /// For a node that is asked to load layers: how often it considers such a request, how many
    /// known holders it probes first, and how long it waits for their replies.
    static let wantedLayersRest = Interval.seconds(1)
    /// The most nodes of its circle that a client asks to serve a model at once, and the most that
    /// a node tries for a piece that nobody announces.
    static let circleAskCount = 16
    /// The round trip below which a nearer node is not worth a copy of a model.
    static let closeMicroseconds = 20_000
    /// How long a NATed node with open stages hears from no peer before it contacts its home
    /// relays.
    static let stageSilenceTime = Interval.seconds(2)
    /// How long a request waits for the circle nodes that should suffice, before it asks them all.
    static let circleEscalationTime = Interval.seconds(8)
    /// The longest that a request waits while its circle is downloading layers, plus the time to
    /// send the model at `assumedUplinkRate`.
    static let circleLoadingTime = Interval.hours(1)
    /// How long a running request waits for a household's computer that nobody can replace.
    public static let rebootTime = Interval.minutes(10)
    /// How long a client may miss the state of a quiet node, which its peers probe only every 12 s.
    static let quietMemberTime = Interval.seconds(7)
    /// How long a household's request waits for other requests that take the memory.
    static let householdQueueTime = Interval.minutes(30)
    /// A household's stage is not stuck before it could have read its weights at this rate, in
    /// bytes per second, which is that of a busy hard disk.
    static let slowDiskRate = 20_000_000
    static let wantedLayersHolderCount = 16
    static let suspicionAnswerTime = Interval.milliseconds(60)
    /// Liveness probes of spare nodes when a step is overdue: how many per stage and in total, the
    /// minimum interval, and the reply timeout.
    static let spareAskCount = 3
    static let spareAskCountOfAll = 16
    static let spareAskInterval = Interval.seconds(2)
    static let spareAnswerTime = Interval.milliseconds(300)
    /// How long a node that missed a liveness probe is suspected of being down, unless it is heard
    /// from. Gossip detects a real failure within this time.
    static let suspicionTime = Interval.seconds(10)
    /// When nearby nodes can't hold a whole model: how often the DHT is asked for holders of the
    /// missing layers, and the maximum age of their provider records.
    static let farQuestionInterval = Interval.seconds(5)
    static let farAdAge = Interval.seconds(150)
    /// How many peers a client asks for node states, and how often it polls during a request so
    /// that the states don't expire.
    public static let stateAskCount = 3
    static let clientRefreshInterval = Interval.milliseconds(2_500)
    /// How long a request excludes a node that was lost, or that refused it.
    static let lostNodeRest = Interval.seconds(5)
    static let refusedNodeRest = Interval.milliseconds(500)
    /// How long a waiting request hears from no peer before it blames its own connection.
    static let cutOffTime = Interval.seconds(5)
    /// After a node's own connection was down for at least `offlineTime`, the stages of its
    /// requests get `reconnectTime` to respond again before they are replaced.
    static let offlineTime = Interval.seconds(1)
    static let reconnectTime = Interval.seconds(2)
    /// A peer that has been silent this long will probably stay silent during a NAT timeout probe.
    static let helperSilence = Interval.seconds(10)
    /// The number of unanswered handshake attempts after which a supposedly reachable peer is
    /// dialed through a relay. The second attempt goes to all of its addresses.
    static let directTryCount = 2
    /// The number of home relays that a node behind NAT stays connected to while its connection is
    /// metered.
    static let meteredAnchorCount = 2
    /// The round-trip time that is assumed for a peer before one has been measured.
    static let unknownRoundTripMicroseconds = 50_000
    /// The upload rate assumed for a node that has not measured its own, in bytes per second. It is
    /// halved on a metered connection.
    static let assumedUplinkRate = 1_250_000
    /// The size of an uplink probe, the minimum interval between probes, and the minimum interval
    /// between changes of the rate in the node's record.
    static let uplinkProbeByteCount = 128 * 1_024
    static let uplinkProbeInterval = Interval.minutes(10)
    static let uplinkClaimInterval = Interval.seconds(30)
    /// A node that sends this many bytes between two samples of its upload rate is sending more
    /// than background traffic.
    static let uplinkBusyByteCount: UInt64 = 24 * 1_024
    /// The time that a step of a prompt should take on the slowest link of its chain.
    static let stepUploadTime = Interval.milliseconds(250)
    /// For choosing a chain: the cost of NAT traversal, and the average cost of a wrong choice
    /// based on a stale state. Both delay the first token, which weighs as much as `setupStepCount`
    /// later tokens.
    static let traversalTime = Interval.milliseconds(600)
    static let staleStateTime = Interval.milliseconds(1_500)
    static let setupStepCount = 4
    /// With this many known node states or more, gossip keeps only those of nodes within two hops
    /// current, refreshing them within `freshStateAge`.
    static let largeNeighborhoodCount = 56
    static let freshStateAge = Interval.seconds(30)
    /// In such a neighborhood, a state reaches dozens of nodes and some state is always changing. A
    /// node then gossips a large or a small change of its load, and updates its placement, only
    /// this often.
    static let crowdedLoadIntervals = (large: Interval.minutes(2), small: Interval.minutes(4))
    /// How often a client polls there, and how long it keeps the state of a quiet node.
    static let crowdedClientRefreshInterval = Interval.seconds(10)
    static let crowdedClientStateExpiry = Interval.seconds(60)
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
    /// The longest backoff of a background request that admission control holds back.
    static let backgroundTurnTime = Interval.seconds(30)
    /// How long a client waits to hear of holders before it loads missing layers itself.
    static let ownLayersWait = Interval.milliseconds(600)
    /// How long a running request keeps its remaining stages while it queues for a replacement
    /// stage that is at capacity.
    static let lineKeepTime = Interval.seconds(2)
    static let backgroundKeepTime = Interval.minutes(4)
    /// How long a request waits for stages before the driver is told that it is waiting.
    static let waitReportTime = Interval.seconds(2)
    /// How long a leaving node waits for the acknowledgments of its last messages.
    public static let leaveTime = Interval.milliseconds(150)
    /// Once a node stops being idle, it starts no step after `reclaimServeTime` and keeps no KV
    /// cache after `reclaimKeepTime`.
    public static let reclaimServeTime = Interval.milliseconds(90)
    public static let reclaimKeepTime = Interval.milliseconds(1_500)

    /// How often a node publishes its provider records, and how long they last.
    static func adTimes(isFar: Bool) -> (interval: Interval, lifetimeSeconds: UInt32) {
        isFar
            ? (farAdPublishInterval, farAdLifetimeSeconds) : (adPublishInterval, adLifetimeSeconds)
    }
}
