public import Accounting
public import Circle
public import Gossip
public import Groups
public import Identity
public import Kademlia
public import Placement
public import Policies
public import Primitives
public import Sessions
public import Trust
public import Wire

/// A node's configuration. It consists of plain values, so that simulated nodes use it too.
public struct NodeSettings: Sendable {
    /// The secret from the node's invite code, which it uses until it has the fleet's policy.
    public var rendezvousSecret: RendezvousSecret?
    public var swarm: SwarmKey
    /// Nil unless `swarm` is a curated one.
    public var curatedSwarm: CuratedSwarm?
    /// Whether a client's driver carries out `HubOrder`s, as that of a volunteer always does.
    public var usesHubAsClient = false
    /// Whether the fleet has a policy of which this computer has lost its copy. The node then works
    /// only for its owner until a peer sends it.
    public var awaitsPolicy = false
    /// Whether a peer takes part in gossip and chains. The simulator's light nodes don't.
    package var isCompletePeer: @Sendable (NodeRecord) -> Bool = { _ in true }
    /// The cryptography for signatures and key exchange. Only the simulator uses the fast, insecure
    /// `.simulated` suite.
    public var suite: CryptoSuite
    public var puzzleBitCount: Int
    public var flags: RecordFlags
    /// The region that the owner claims for the node, at most eight ASCII bytes.
    public var region: String
    /// The program version that the node reports in its record, for `bored health`.
    public var software: SoftwareVersion?
    /// Addresses configured by the owner, such as a published or forwarded port. If empty, the node
    /// discovers its addresses.
    public var advertisedAddresses: [PeerAddress]
    /// The memory that the node offers for model weights.
    public var memoryByteCount: UInt64
    /// Lowers that offer while other programs need the memory. Nil if the owner has fixed it.
    public var memoryBudget: MemoryBudget?
    /// The node's measured speed, by which a household's layouts go.
    public var weightsPerSecond: UInt64 = 0
    /// How long the node keeps a model that it has loaded for its owner after the last request.
    public var ownerKeepTime = Limits.cacheKeepTimeDefault
    /// The disk quota for pieces downloaded from peers, or nil for no limit. Manually imported
    /// models don't count.
    public var diskByteLimit: UInt64?
    /// The maximum number of layers that the node holds of each model. If nil, only memory limits
    /// it.
    public var layerLimit: Int?
    /// Whether a client runs layers that no peer can, for its own requests only. The layers must be
    /// on its disk and fit in `memoryByteCount`.
    public var runsOwnLayers = false
    /// Whether such a client leaves a model that it could run itself to the node on its computer.
    public var usesLocalNode = true
    /// The number of tasks that the node runs at once. A client runs only its own.
    public var taskSlotCount = 0
    /// Whether the node relays packets between peers that can't reach each other. It does so only
    /// while it is publicly reachable and its connection is not metered.
    public var isRelay = true
    /// Whether this client may send more prompts under the same key, so that stages should keep a
    /// prefix cache for it.
    public var allowsPrefixCache: Bool
    /// Whether the driver's stages take cache tags.
    public var restoresPrefixes = false
    /// Whether the driver's stages take orders to generate.
    public var generates = false
    /// Whether the CPU lacks FMA instructions, which attention and batched matmuls need most.
    public var hasSlowPrompts = false
    /// The minimum time that a request waits for a silent stage with no replacement, as in a tunnel
    /// or a cell handover. It must expire before the stages give up on an offline entry.
    public var outagePatience = Interval.seconds(40)
    public var sessions: SessionSettings
    public var kademlia: KademliaSettings
    public var gossip: GossipSettings
    public var placement: PlacementSettings
    public var accounting = AccountingSettings()
    /// Derives the work of each of a model's layers from its manifest. If it returns nil, the node
    /// neither claims nor pays for work on that model.
    public var layerWork: @Sendable (ModelManifest) -> [LayerWork]? = { _ in nil }
    /// Derives what a model's layers need for a context, or returns nil if that can't be told.
    public var layerNeeds:
        @Sendable (ModelManifest, _ positionCount: Int, CacheFormat) -> [LayerNeeds]? = {
            _, _, _ in nil
        }
    /// The percentage of each mixture-of-experts layer that stays in memory if its model is larger
    /// than the node's memory. Below 100, the other experts are read from disk.
    public var expertMemoryPercent = 100
    /// Derives from a manifest the memory that each of a model's layers takes if only a percentage
    /// of it stays there. Returns nil if it can't be told.
    public var residentByteCounts: ResidentByteCounts = { _, _ in nil }
    public typealias ResidentByteCounts = @Sendable (ModelManifest, _ percent: Int) -> [UInt64]?
    /// The driver's memory for KV caches, which the node announces.
    public var cacheByteCount: Int?
    /// Whether the node shares matmuls with other computers, which its driver has to support.
    public var tensorParallelism = TensorParallelism.off
    /// Whether a GPU runs the node's layers, which helpers would not make faster.
    public var hasGPU = false
    /// The memory for weights that a GPU adds to `memoryByteCount` when the node starts.
    public var deviceByteCount: UInt64 = 0
    public var trust = TrustSettings()
    public var circle = CircleSettings()
    /// The hours, threads and daily traffic to which the owner limits the node. The driver enforces
    /// them, and the node reports to its fleet where they are stricter than the fleet's policy.
    public var ownerRules = NodeRules()
    /// A number above every state sequence and request number that this identity has used: the
    /// wall-clock time at startup, in milliseconds.
    public var firstSequence: UInt64

    /// The flags of a node's record: the configured ones, and the extensions that it implements.
    var recordFlags: RecordFlags {
        flags.union([.linkAware, .keepsAccounts, .separatesCaches])
            .union(policySigner == nil ? [] : .followsPolicies)
            .union(taskSlotCount == 0 || flags.contains(.transient) ? [] : .runsTasks)
    }

    /// The fleet or curator whose policies the node follows.
    public var policySigner: Fleet? { sessions.door?.fleet ?? curatedSwarm?.signer }

    /// Whether the node generates the responses of other nodes' batches as tasks.
    public var keepsBacklogs: Bool { generates && taskSlotCount > 0 }

    var capabilities: Capabilities {
        [
            .quantizedCache, .tentativeSteps, .tensorParallel, .stageTerms,
            expertMemoryPercent < 100 ? .readsExperts : [],
            trust.privateLayerCount > 0 ? .privateLayers : [],
            circle.takesLayers && circle.takesModels ? .takesLayers : [],
            restoresPrefixes ? .restoresPrefixes : [], hasSlowPrompts ? .slowPrompts : [],
            sessions.door?.members == nil ? [] : .keepsMemberList,
            circle.key == .fleet ? .wakeOnLAN : [], generates ? .generates : [],
            keepsBacklogs ? .keepsBacklogs : [],
        ]
    }

    public func fit(ofByteCount byteCount: UInt64) -> Fit {
        Fit(byteCount: byteCount, in: memoryByteCount)
    }

    var completedPlacement: PlacementSettings {
        var completed = placement
        completed.isHome = circle.isHome
        completed.defersCopies = curatedSwarm == nil
        return completed
    }

    /// The memory that each of a model's layers takes on this node.
    public func layerByteCounts(of manifest: ModelManifest) -> [UInt64] {
        let sizes = manifest.layerPieces.map(\.byteCount)
        guard expertMemoryPercent < 100, sizes.reduce(0, +) > memoryByteCount else { return sizes }
        return residentByteCounts(manifest, expertMemoryPercent) ?? sizes
    }

    func byteCount(of layers: LayerRange, in manifest: ModelManifest) -> UInt64 {
        layerByteCounts(of: manifest)[layers.range].reduce(0, +)
    }

    func needs(of manifest: ModelManifest, positionCount: Int, format: CacheFormat = .f16)
        -> [LayerNeeds]
    {
        layerNeeds(manifest, positionCount, format)
            ?? manifest.layerPieces.map {
                LayerNeeds(byteCount: $0.byteCount, weightCount: $0.byteCount)
            }
    }

    /// Describes a model to this node's layer placement.
    func wanted(_ manifest: ModelManifest) -> WantedModel {
        var model = WantedModel(manifest)
        model.layerByteCounts = layerByteCounts(of: manifest)
        return model
    }

    /// The maximum number of peers whose gossiped state is kept. A client that surveys a whole
    /// swarm needs more than an ordinary node.
    public var neighbourhoodLimit: Int {
        get { gossip.neighbourhoodLimit }
        set { gossip.neighbourhoodLimit = newValue }
    }

    /// Whether a client keeps every gossiped node state that its peers still hold, in order to
    /// report on the mesh.
    public var isObserver: Bool {
        get { gossip.isObserver }
        set { gossip.isObserver = newValue }
    }

    /// The size limit of each buffer for activations and messages (`Limits.bufferByteCount`).
    public var bufferByteLimit: Int {
        get { sessions.bufferByteLimit }
        set { sessions.bufferByteLimit = newValue }
    }

    /// How long a node without neighbors waits for some before it chooses layers.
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
