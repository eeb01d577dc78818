public import Identity
import MeshNode
import Platform
public import Primitives
public import Runtime
public import Store
import Wire

/// The configuration of an `AnswerService`.
public struct ServiceSettings: Sendable {
    /// The keys with which the service's node signs its requests.
    public var keys: NodeKeys
    public var loop: NodeLoopSettings
    public var store: ModelStore
    /// The keys that sign the built-in model's manifest when it is added to the store.
    public var storeKeys: NodeKeys
    /// Whether this process computes everything itself, as a node without peers.
    public var isAlone = false
    /// Whether this is the installed system service, whose models only an administrator can change.
    public var isInstalled = false
    /// The bootstrap peers to contact at startup.
    public var contacts: [PeerAddress] = []
    /// Returns the bootstrap peers. It is called repeatedly while no peer responds, on a thread
    /// that may block on DNS.
    public var findContacts: @Sendable () -> [PeerAddress] = { [] }
    /// The model for requests that name none. If nil, `DefaultModel` chooses.
    public var modelName: String?
    /// Returns the node currently running on this computer. It may read a file.
    public var findNode: @Sendable () -> RunningNode? = { nil }
    /// How long a request waits for busy nodes and missing layers.
    public var patience = Interval.seconds(15)
    /// For requests that name no activation format.
    public var activations = ActivationFormat.f32
    public var draft = DraftSource.automatic
    public var privateLayerCount = PrivateLayerCount.none
    /// How long peers are queried for a model before its name counts as unknown.
    public var modelSearchTime = Interval.seconds(3)
    /// How long a download of model pieces from peers may make no progress. A node gives up sooner
    /// on a piece that no peer has.
    public var downloadStallTime = Interval.seconds(60)
    /// Whether a request waits for its model's download for as long as that makes progress. If not,
    /// the request fails after `patience`, and the download continues.
    public var waitsForDownloads = true
    /// Whether the service downloads a model's MTP layer in the background, to speed up later
    /// requests.
    public var fetchesMTPLayers = true

    /// The handler for SIGTERM and SIGINT. If nil, those signals end the process.
    public var signalled: (@Sendable () -> Void)?

    /// Whether this process can generate text with models from its own store.
    var computesText: Bool { isAlone || loop.node.runsOwnLayers }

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
        self.init(keys: keys, loop: loop, store: store)
    }
}

/// Timeouts and limits shared by all services.
extension ServiceSettings {
    /// How often a service without peers searches for them. It backs off to ten times this
    /// interval.
    static let peerLookInterval = Interval.seconds(1)
    /// How long a stream's headers wait for its chain, so that an early failure gets an HTTP
    /// status.
    static let streamHeaderTime = Interval.seconds(10)
    /// The idle time after which a stream gets a keepalive comment, so that proxies don't close it.
    static let streamSilenceTime = Interval.seconds(15)
    /// The grace period for running responses after a signal.
    static let gatewayStopTime = Interval.seconds(20)
    /// The time allowed for flushing output at shutdown.
    static let gatewayFarewellTime = Interval.milliseconds(200)
    /// How often a node's mesh metrics are refreshed.
    static let metricsMeshInterval = Interval.seconds(1)
    /// How long a new service waits for peers to name their models before it picks a default model.
    static let defaultModelTime = Interval.seconds(1)
    /// How long a finished response waits for the signed receipts of its stages.
    static let receiptTime = Interval.milliseconds(250)
    /// The number of concurrent response slots reserved for clients that hold few.
    static let keptPlaceCount = 8
    /// Rate-limits status lines in the log, because many requests share the same status.
    public static let noticeRate = TokenBucket(burst: 2, each: .minutes(1), at: .origin)
    /// A first token that takes this long is worth advice about its cause.
    static let slowPromptTime = Interval.seconds(3)
    /// How long a mesh snapshot waits for peers' replies.
    static let lookTime = Interval.milliseconds(500)
    /// The minimum interval between queries for peers' states.
    static let lookInterval = Interval.seconds(1)
}
