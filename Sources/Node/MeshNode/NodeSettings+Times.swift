public import Primitives

/// What every node does at the same pace.
extension NodeSettings {
    /// The longest time between two tries at a first contact that does not answer.
    static let bootstrapIntervalMaximum = Interval.seconds(30)
    /// The same for a visitor.
    static let visitorContactInterval = Interval.seconds(2)
    /// How often a node that has peers asks each of its first contacts.
    static let bootstrapRestInterval = Interval.minutes(30)
    /// How often records of peers are written down for the next start.
    static let seedInterval = Interval.seconds(30)
    /// How soon they are first written: a node that restarts may have no other way back in.
    static let seedWait = Interval.seconds(5)
    /// How long changes of the neighbourhood are gathered before placement looks at them, unless
    /// it is about to choose.
    static let placementGatherTime = Interval.milliseconds(100)
    /// How often the network coordinate is updated with the sessions' round trips.
    static let roundTripSampleInterval = Interval.seconds(2)
    /// How often ads are stored in the DHT again; there they expire after their lifetime.
    static let adPublishInterval = Interval.minutes(25)
    static let adLifetimeSeconds: UInt32 = 3_600
    /// The same where the nodes nearby have no room for a whole model: each asks the DHT what
    /// others far away hold now.
    static let farAdPublishInterval = Interval.minutes(2)
    static let farAdLifetimeSeconds: UInt32 = 600
    /// How long the first ad of new layers waits: by then a newcomer knows its neighbourhood.
    static let adGatherTime = Interval.seconds(3)
    /// Holders of one layer in the whole swarm that publish ads at a time.
    static let advertisersPerLayer = 16
    /// How long a holder named by an ad is remembered.
    static let adHolderSeconds: UInt32 = 600
    /// Peers asked for one piece at a time.
    static let pieceSourceCount = 8
    /// Peers asked for one manifest at a time, and how long until the next are asked.
    static let manifestAskCount = 16
    static let manifestSearchInterval = Interval.seconds(1)
    /// While layers are missing: how often the DHT is asked for holders, and for how many blocks of
    /// layers.
    static let holderSearchInterval = Interval.milliseconds(500)
    static let holderSearchCount = 8
    /// While a running request lacks holders of some layers: how often one more node is asked to
    /// load them, and the nodes asked before for their progress; and how many nodes are asked.
    static let wantedLayersInterval = Interval.milliseconds(200)
    static let wantedLayersAskCount = 8
    /// A node that is asked to load layers: how often it considers that, how many of the holders it
    /// knows it asks first whether they are alive, and how long it waits for their answers.
    static let wantedLayersRest = Interval.seconds(1)
    static let wantedLayersHolderCount = 16
    static let suspicionAnswerTime = Interval.milliseconds(60)
    /// When a step is overdue, possible replacements are asked whether they are alive: how many for
    /// each stage and in all, how often at most, and after what silence a node is not chosen.
    static let spareAskCount = 3
    static let spareAskCountOfAll = 16
    static let spareAskInterval = Interval.seconds(2)
    static let spareAnswerTime = Interval.milliseconds(300)
    /// How long a node that did not answer such a question is suspected to be gone, unless it is
    /// heard from: by then gossip has noticed.
    static let suspicionTime = Interval.seconds(10)
    /// Where the nodes nearby have no room for a whole model: how often the DHT is asked for
    /// holders of the missing layers, and the age up to which their ads count.
    static let farQuestionInterval = Interval.seconds(5)
    static let farAdAge = Interval.seconds(150)
    /// Peers that a visitor asks for the states they know, and how often it asks again while it has
    /// a request, before these states expire.
    public static let stateAskCount = 3
    static let visitorRefreshInterval = Interval.milliseconds(2_500)
    /// A node that a request lost or that refused it is left out of its chain for so long.
    static let lostNodeRest = Interval.seconds(5)
    static let refusedNodeRest = Interval.milliseconds(500)
    /// After this node was offline for the first time, its stages get the second to answer again.
    static let offlineTime = Interval.seconds(1)
    static let reconnectTime = Interval.seconds(2)
    /// A peer that was silent for so long will probably stay so while the router is measured.
    static let helperSilence = Interval.seconds(10)
    /// Unanswered handshake tries after which a peer that should be reachable is dialled through a
    /// relay. The second one goes to all of its addresses.
    static let directTryCount = 2
    /// Anchors of a node that pays for each byte.
    static let meteredAnchorCount = 2
    /// The round trip that is assumed before one was measured.
    static let unknownRoundTripMicroseconds = 50_000
    /// The uplink of a node that has not measured it, in bytes per second; half if it is metered.
    static let assumedUplinkRate = 1_250_000
    /// An uplink probe, how often it is repeated at most, and how often a record's claim changes.
    static let uplinkProbeByteCount = 128 * 1_024
    static let uplinkProbeInterval = Interval.minutes(10)
    static let uplinkClaimInterval = Interval.seconds(30)
    /// Sending so much between two looks shows more than a node at rest does.
    static let uplinkBusyByteCount: UInt64 = 24 * 1_024
    /// The time that a step of a prompt should take on the slowest link of its chain.
    static let stepUploadTime = Interval.milliseconds(250)
    /// For choosing a chain: what NAT traversal takes, and what a wrong choice by a stale state
    /// costs on average. Both delay the first token, which weighs as much as so many later ones.
    static let traversalTime = Interval.milliseconds(600)
    static let staleStateTime = Interval.milliseconds(1_500)
    static let setupStepCount = 4
    /// From so many known states on, gossip keeps only those within two hops current. Those are
    /// heard of within this time.
    static let largeNeighbourhoodCount = 64
    static let freshStateAge = Interval.seconds(30)
    /// For choosing a chain: the length of a response that may be longer, and how many tokens of a
    /// prompt a node computes in the time of one generated token.
    static let usualResponseCount = 256
    static let promptSpeedup = 8
    /// How long a peer that could not be reached rests: at first, and at most after it failed again
    /// and again.
    static let unreachableRest = Interval.seconds(10)
    static let unreachableRestMaximum = Interval.minutes(30)
    /// First contacts that are asked at once, and after which time others are.
    static let firstContactTurnCount = 16
    static let firstContactTurn = Interval.milliseconds(200)
    /// A request whose stages have no room asks again after such a time, doubled each time up to
    /// the second one, and up to twice as long by chance.
    static let turnTimes = Interval.milliseconds(500)...Interval.seconds(2)
    /// How long others have a request's layers to themselves, before a visitor that can runs what
    /// they lack: by then it has heard of them.
    static let ownLayersWait = Interval.milliseconds(600)
    /// How long a request that has begun keeps its other stages while it waits in line.
    static let lineKeepTime = Interval.seconds(2)
    /// When the shell is told that a request waits in line.
    static let lineTellTime = Interval.seconds(2)
    /// How long a leaving node waits for the acknowledgements of its last messages.
    public static let leaveTime = Interval.milliseconds(150)
    /// After the owner came back a node begins no step any more after this time, and keeps no cache
    /// longer than this.
    public static let reclaimServeTime = Interval.milliseconds(90)
    public static let reclaimKeepTime = Interval.milliseconds(1_500)
}
