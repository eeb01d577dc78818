public import Gossip
public import Identity
public import Kademlia
public import Placement
public import Primitives
public import Sessions
public import Trust

/// Everything a node is told at its start. Values, so that a simulated node is told the same.
public struct NodeSettings: Sendable {
    public var swarm: SwarmKey
    /// `.simulated` only in the simulator.
    public var suite: CryptoSuite
    public var puzzleBitCount: Int
    public var flags: RecordFlags
    /// The owner's claim of where the node is; at most eight ASCII bytes.
    public var region: String
    /// Where peers reach this node, as its owner says: a published or forwarded port. Empty where
    /// the node finds that out by itself.
    public var advertisedAddresses: [PeerAddress]
    /// Memory lent for weights.
    public var memoryByteCount: UInt64
    /// Disk lent for pieces fetched from peers; what was imported by hand does not count. Nil: no
    /// limit.
    public var diskByteLimit: UInt64?
    /// At most so many layers of each model; nil leaves it to the memory.
    public var layerLimit: Int?
    /// Whether a visitor runs layers itself where others can't, for its own requests alone: those
    /// that its disk has and `memoryByteCount` holds.
    public var runsOwnLayers = false
    /// Whether the node relays packets between peers that can't reach each other, while strangers
    /// reach it and its line is not metered.
    public var isRelay = true
    /// Whether this identity may prompt again, so that others do well to keep what its rows left.
    public var allowsPrefixCache: Bool
    /// How long a request waits at least for a silent stage that nobody can replace: a tunnel or
    /// a cell handover. It must end before the stages give up on an entry that is offline.
    public var outagePatience = Interval.seconds(40)
    public var sessions: SessionSettings
    public var kademlia: KademliaSettings
    public var gossip: GossipSettings
    public var placement: PlacementSettings
    public var trust = TrustSettings()
    /// Above every state sequence and request number this identity ever used: wall-clock
    /// milliseconds at the start.
    public var firstSequence: UInt64

    /// States of other nodes kept: an observer of a whole swarm wants more than a node does.
    public var neighbourhoodLimit: Int {
        get { gossip.neighbourhoodLimit }
        set { gossip.neighbourhoodLimit = newValue }
    }

    /// Whether a client keeps every state that its peers still hold, to report on the mesh.
    public var isObserver: Bool {
        get { gossip.isObserver }
        set { gossip.isObserver = newValue }
    }

    /// What each buffer for rows and messages may take (`Limits.bufferByteCount`).
    public var bufferByteLimit: Int {
        get { sessions.bufferByteLimit }
        set { sessions.bufferByteLimit = newValue }
    }

    /// How long a node without neighbours waits for some before it chooses layers.
    public var lonelyWait: Interval {
        get { placement.lonelyWait }
        set { placement.lonelyWait = newValue }
    }

    public init(swarm: SwarmKey, firstSequence: UInt64) {
        self.swarm = swarm
        suite = .sodium
        puzzleBitCount = Limits.puzzleBitCount
        flags = [.patient]
        region = ""
        advertisedAddresses = []
        memoryByteCount = 0
        diskByteLimit = nil
        layerLimit = nil
        allowsPrefixCache = true
        sessions = SessionSettings(swarm: swarm)
        kademlia = KademliaSettings()
        gossip = GossipSettings()
        placement = PlacementSettings()
        self.firstSequence = firstSequence
    }
}
