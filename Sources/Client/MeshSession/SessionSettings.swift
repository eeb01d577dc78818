public import Circle
public import Identity
import MeshNode
import Platform
public import Primitives
public import Runtime
public import Store
import Wire

/// The configuration of `AnswerService`, the mesh client behind `bored prompt`, `chat`, `serve` and
/// `batch`.
public struct ServiceSettings: Sendable {
    /// The keys with which a client's node signs its requests.
    public var keys: NodeKeys
    public var loop: NodeLoopSettings
    public var store: ModelStore
    /// The keys that sign the built-in model's manifest when it is added to the store.
    public var storeKeys: NodeKeys
    /// Whether the client runs every layer in its own process and contacts no peers (`--alone`).
    public var isAlone = false
    /// Whether this process is the installed system service, whose models only an administrator can
    /// change.
    public var isInstalled = false
    /// The bootstrap peers to contact at startup.
    public var contacts: [PeerAddress] = []
    /// Finds bootstrap peers for a client. It is called repeatedly while no peer responds, on a
    /// thread that may block on DNS.
    public var findContacts: @Sendable () -> [PeerAddress] = { [] }
    /// Reads the current key of the user's circle, after each search for bootstrap peers.
    public var findCircleKey: @Sendable () -> CircleKey? = { nil }
    /// The model for requests that name none. If nil, the client picks one from the local node's,
    /// the store's or the mesh's models.
    public var modelName: String?
    /// Returns the node currently running on this computer. It may read a file.
    public var findNode: @Sendable () -> RunningNode? = { nil }
    /// How long a request waits for busy nodes and missing layers.
    public var patience = Interval.seconds(15)
    /// The number format of the activations between stages, for requests that don't specify one.
    public var activations = ActivationFormat.f32
    /// Returns whether the user has joined a mesh, invited someone or named a peer. If not, prompts
    /// that this computer can answer stay on it. It may read a file.
    public var hasChosenMesh: @Sendable () -> Bool = { true }
    /// Whether the user is told when a prompt first goes to a node on another computer.
    public var announcesReaders = false
    /// The most tokens that an image may take in a prompt, or nil for each model's default.
    public var imageTokenLimit: Int?
    public var draft = DraftSource.automatic
    public var privateLayerCount = PrivateLayerCount.none
    /// How long peers are queried for a model before its name counts as unknown.
    public var modelSearchTime = Interval.seconds(3)
    /// How long a download of model pieces from peers may make no progress. A node gives up sooner
    /// on a piece that no peer has.
    public var downloadStallTime = Interval.seconds(60)
    /// Whether a request waits for its model's download for as long as that makes progress. If not,
    /// the request fails after the timeout for finding nodes (`--wait`), and the download
    /// continues.
    public var waitsForDownloads = true
    /// Whether the client downloads a model's multi-token prediction (MTP) layer in the background,
    /// so that later requests can use it for speculative decoding.
    public var fetchesMTPLayers = true

    /// The handler for SIGTERM and SIGINT. If nil, those signals end the process.
    public var signalled: (@Sendable () -> Void)?

    /// Whether this process can generate text with models from its own store.
    var computesText: Bool { isAlone || loop.node.runsOwnLayers }

    /// The timeouts for finding a model on the mesh and downloading its pieces.
    var searchPatience: ModelSearch.Patience {
        .init(name: modelSearchTime, peer: patience, part: max(patience, downloadStallTime))
    }

    public init(keys: NodeKeys, loop: NodeLoopSettings, store: ModelStore) {
        self.keys = keys
        storeKeys = keys
        self.loop = loop
        self.store = store
    }

    /// The settings of a client whose prompts run on the nodes of a swarm. Its node is transient,
    /// so peers keep it out of their tables.
    ///
    /// - Parameters:
    ///   - firstSequence: must exceed every sequence number that these keys have signed.
    ///   - runsOwnLayers: whether the client runs stored layers itself when no node can.
    public init(
        client keys: NodeKeys, swarm: String, firstSequence: UInt64, store: ModelStore,
        runsOwnLayers: Bool
    ) {
        var node = NodeSettings(swarm: SwarmKey(name: swarm), firstSequence: firstSequence)
        node.flags = [.transient]
        node.runsOwnLayers = runsOwnLayers
        node.memoryByteCount = runsOwnLayers ? MachineMemory.byteCount : 0
        // Bind to all addresses even if every bootstrap peer is local, because other machines may
        // hold the remaining layers.
        self.init(keys: keys, node, listen: PeerAddress(high: 0, low: 0, port: 0), store: store)
    }

    /// The settings of a client that runs every layer itself. Its node is the only member of a
    /// swarm with a random name, and listens on loopback.
    public init(alone store: ModelStore) {
        let name = SystemEntropy.bytes(16).map { String($0, radix: 16) }.joined()
        var node = NodeSettings(swarm: SwarmKey(name: name), firstSequence: 1)
        node.memoryByteCount = MachineMemory.byteCount
        self.init(
            keys: NodeKeys.make(entropy: SystemEntropy.bytes(64)), node,
            listen: PeerAddress(127, 0, 0, 1, port: 0), store: store)
        isAlone = true
    }

    private init(keys: NodeKeys, _ node: NodeSettings, listen: PeerAddress, store: ModelStore) {
        var loop = NodeLoopSettings(node: node, listen: listen)
        loop.cacheByteLimit = min(loop.cacheByteLimit, Int(clamping: MachineMemory.byteCount / 4))
        // The node computes only for its own user, so the limit that protects owners is lifted.
        loop.positionCountMaximum = Limits.positionCount
        self.init(keys: keys, loop: loop, store: store)
    }
}

/// Timeouts and limits of the mesh client and the API server that are not configurable.
extension ServiceSettings {
    /// How often a client without peers searches for them. It backs off to ten times this interval.
    static let peerLookInterval = Interval.seconds(1)
    /// How long a streaming HTTP response holds back its headers while its chain opens, so that an
    /// early failure still gets an error status.
    static let streamHeaderTime = Interval.seconds(10)
    /// The idle time after which a server-sent event stream gets a keepalive comment, so that
    /// proxies don't close it.
    static let streamSilenceTime = Interval.seconds(15)
    /// The minimum time between two reports on the progress of encoding an image.
    static let imageProgressInterval = Interval.milliseconds(500)
    /// How long the API server lets running responses continue after SIGTERM or SIGINT.
    static let gatewayStopTime = Interval.seconds(20)
    /// How long the API server spends flushing output to its HTTP clients at shutdown.
    static let gatewayFarewellTime = Interval.milliseconds(200)
    /// How long a `bored model` command that the API server runs may print nothing before it is
    /// stopped.
    static let actionSilenceTime = Interval.minutes(60)
    /// How long a `bored model` command that the API server stops has to exit before it is killed.
    static let actionStopTime = Interval.seconds(2)
    /// How often the API server saves its customers' usage, which is the most that a crash loses.
    static let usageSaveInterval = Interval.seconds(1)
    /// How long HTTP requests wait for the API server to read changed API keys, before the keys
    /// that it has in memory decide.
    static let keyReloadTime = Interval.seconds(30)
    /// How often HTTP requests that wait for changed API keys check whether those have been read.
    static let keyReloadPollInterval = Interval.milliseconds(2)
    /// How often a node refreshes its Prometheus metrics about the mesh.
    static let metricsMeshInterval = Interval.seconds(1)
    /// How long a newly started client waits for peers to name their models before it picks a
    /// default model.
    static let defaultModelTime = Interval.seconds(1)
    /// How long a finished response waits for the signed receipts of its stages.
    static let receiptTime = Interval.milliseconds(250)
    /// How many of a client process's slots for concurrent responses are reserved for API clients
    /// that have few responses running.
    static let keptPlaceCount = 8
    /// Rate-limits log lines about waiting requests, because many requests share the same status.
    public static let noticeRate = TokenBucket(burst: 2, each: .minutes(1), at: .origin)
    /// The time to first token from which the user gets advice, if uploading activations caused
    /// most of the delay.
    static let slowPromptTime = Interval.seconds(3)
    /// How long a client waits for peers to report their states before it returns a snapshot of the
    /// mesh.
    static let lookTime = Interval.milliseconds(500)
    /// The minimum interval between a client's queries for node states to build mesh snapshots.
    static let lookInterval = Interval.seconds(1)
}
